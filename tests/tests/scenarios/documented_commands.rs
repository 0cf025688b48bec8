//! Every command that the README and the pages for users show, as a reader would try it: at a cluster
//! that `trimaran dev` started.

use anyhow::{Result, ensure};
use trimaran_tests::cluster::{Cluster, ClusterSpec, scenario};

use super::dev_cluster::Dev;

const README: &str = include_str!("../../../README.md");
const PAGES: [&str; 4] = [
    include_str!("../../../docs/concepts.md"),
    include_str!("../../../docs/operations.md"),
    include_str!("../../../docs/settings.md"),
    include_str!("../../../docs/clients.md"),
];

/// Errors that are expected when a command has nothing to do.
const NOTHING_TO_DO: &[(&str, &str)] = &[("trimaran reassign cancel", "is not being moved")];

#[test]
fn every_command_of_the_docs_works() {
    // The empty cluster only serialises this test with the other scenarios.
    scenario(&ClusterSpec::new(0, 0), async |_: &mut Cluster| {
        // One broker more than replicas, so that one can be emptied.
        let dev = Dev::start(&["--brokers", "4"])?;
        let mut failures = Vec::new();
        for command in commands() {
            println!("$ {command}");
            if let Err(error) = run(&dev, &command) {
                failures.push(format!("{error:#}"));
            }
        }
        ensure!(failures.is_empty(), "{}", failures.join("\n"));
        Ok(())
    });
}

/// The scripts in the README's part for users and in the pages, then the commands in their tables and
/// sentences, in order.
fn commands() -> Vec<String> {
    let (_, used) = README
        .split_once("## Use\n")
        .expect("the README has a Use section");
    let (used, _) = used.split_once("\n## ").expect("another section follows");
    let scripts_in = |text: &'static str| {
        let begun = text.split("```sh\n").skip(1);
        begun.filter_map(|rest| rest.split("```").next())
    };
    // The README's commands after the kill must work without that broker. The other pages assume
    // that it is running.
    let scripts = scripts_in(used)
        .chain(["trimaran dev start broker-2"])
        .chain(PAGES.into_iter().flat_map(scripts_in))
        .map(str::to_owned);
    let spans = std::iter::once(used)
        .chain(PAGES)
        .flat_map(|text| text.split("```").step_by(2))
        .flat_map(|prose| prose.split('`').skip(1).step_by(2))
        .filter(|span| span.starts_with("trimaran "))
        .map(|span| match span {
            // The cluster runs already.
            "trimaran dev" => "trimaran dev status".to_owned(),
            // Only the command's name is meant.
            _ if span.split(' ').count() == 2 => format!("{span} --help"),
            // Words in capitals stand for the reader's own.
            _ if span.contains(is_placeholder) => format!("{} --help", before_placeholder(span)),
            // A table has no other way to write a pipe.
            _ => span.replace("\\|", "|"),
        });
    let commands: Vec<String> = scripts.chain(spans).collect();
    assert!(commands.len() > 20, "only {commands:?} were found");
    commands
}

fn is_placeholder(letter: char) -> bool {
    letter.is_ascii_uppercase()
}

fn before_placeholder(span: &str) -> &str {
    let end = span.find(is_placeholder).unwrap_or(span.len());
    let known = span.get(..end).unwrap_or(span).trim_end_matches(['[', ' ']);
    // An option that lacks its value would take the next word for it.
    match known.rsplit_once(' ') {
        Some((before, option)) if option.starts_with('-') => before,
        _ => known,
    }
}

fn run(dev: &Dev, command: &str) -> Result<()> {
    let needs_kcat = command.contains("kcat");
    if needs_kcat && !dev.shell("command -v kcat")?.status.success() {
        eprintln!("skipped, there is no kcat: {command}");
        return Ok(());
    }
    let output = dev.shell(command)?;
    let stderr = String::from_utf8_lossy(&output.stderr);
    let has_nothing_to_do = NOTHING_TO_DO
        .iter()
        .any(|(start, fragment)| command.starts_with(start) && stderr.contains(fragment));
    ensure!(
        output.status.success() || has_nothing_to_do,
        "{command}\n  ended with {}: {stderr}{}",
        output.status,
        String::from_utf8_lossy(&output.stdout)
    );
    Ok(())
}
