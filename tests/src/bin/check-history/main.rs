//! Checks histories that clients recorded as JSON lines, and prints the verdict.

use std::fs::File;
use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::{Context as _, Result, ensure};
use clap::Parser;
use trimaran_tests::checker::check;
use trimaran_tests::history::History;

/// Check a history of client operations against the guarantees in docs/internals/invariants.md
///
/// Exits with 0 if the history passes, 1 if it has anomalies, and 2 if it cannot be read.
#[derive(Debug, Parser)]
struct Options {
    /// Print the verdict as a JSON object
    #[arg(long)]
    json: bool,
    /// Files with one JSON event on each line, which together form one history
    #[arg(required = true)]
    files: Vec<PathBuf>,
}

fn main() -> ExitCode {
    let options = Options::parse();
    let verdict = match read_history(&options.files) {
        Ok(history) => check(&history),
        Err(error) => {
            eprintln!("error: {error:#}");
            return ExitCode::from(2);
        }
    };
    let passed = verdict.anomalies.is_empty();
    if options.json {
        println!("{}", verdict.to_json());
    } else {
        for anomaly in &verdict.anomalies {
            println!("{anomaly}");
        }
        let result = if passed { "passed" } else { "failed" };
        println!("{result}: {} operations; {verdict}", verdict.operations);
    }
    ExitCode::from(u8::from(!passed))
}

fn read_history(paths: &[PathBuf]) -> Result<History> {
    let mut history = History::default();
    for path in paths {
        let context = || format!("cannot read {}", path.display());
        let file = File::open(path).with_context(context)?;
        history.append_json_lines(file).with_context(context)?;
    }
    ensure!(
        history.event_count() > 0,
        "the history is empty; check that the clients ran and wrote to these files"
    );
    Ok(history)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_are_merged_and_an_empty_or_invalid_history_is_an_error() {
        let directory = tempfile::tempdir().unwrap();
        let file = |name: &str, text: &str| {
            let path = directory.path().join(name);
            std::fs::write(&path, text).unwrap();
            path
        };
        let line = "{\"type\":\"topic\",\"topic\":\"orders\"}\n";
        let history = read_history(&[file("a", line), file("b", line)]).unwrap();
        assert_eq!(history.topics.len(), 2);
        let error = read_history(&[file("empty", "")]).unwrap_err();
        assert!(error.to_string().starts_with("the history is empty"));
        let error = read_history(&[file("invalid", "{}\n")]).unwrap_err();
        assert!(format!("{error:#}").contains("invalid: line 1 is not a history event"));
    }
}
