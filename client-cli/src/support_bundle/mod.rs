//! `trimaran support-bundle`: writes the state of all reachable nodes into one archive.
//!
//! `server` sends the requests, `collect` decides what to request, `redaction` removes what must not
//! leave the cluster, and `bundle` holds the files and writes the archive.

mod bundle;
mod collect;
mod redaction;
mod server;

use std::io::{ErrorKind, IsTerminal as _, Write as _};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use clap::Args;
use serde_json::json;

use self::bundle::{Bundle, Manifest};
use crate::connection::Connection;
use crate::failure::{Failure, Result};
use crate::files::{self, Readers};
use crate::output::{OutputFormat, Printer, Report, counted, notice, progress_bar};

/// A longer `--timeout` has no effect, because each request has a timeout of its own.
const TIMEOUT_MAX: Duration = Duration::from_secs(24 * 3600);

/// Arguments of `trimaran support-bundle`.
#[derive(Debug, Args)]
#[command(
    after_help = "The archive holds no secrets and no records, but it names topics, groups, users \
        and hosts. Its manifest.json lists what could not be collected, which does not change the \
        exit code. The command needs Alter and DescribeConfigs on the cluster."
)]
pub(crate) struct SupportBundleArguments {
    /// The file to create, or - for standard output [default: trimaran-support-TIME.tar.gz].
    file: Option<PathBuf>,
    /// Stop collecting after this long, and write what has arrived.
    #[arg(long, value_name = "TIME", default_value = "60s", value_parser = crate::units::parse_duration)]
    timeout: Duration,
}

impl SupportBundleArguments {
    pub(crate) async fn run(self, connection: &Connection, mut printer: Printer) -> Result {
        let mut bundle = Bundle::new(SystemTime::now());
        let default_path = || format!("{}.tar.gz", bundle.name()).into();
        let path = self.file.unwrap_or_else(default_path);
        let is_stdout = path == Path::new("-");
        if !is_stdout {
            check_destination(&path)?;
        } else if std::io::stdout().is_terminal() {
            return Err(Failure::usage("cannot write an archive to a terminal")
                .try_next("trimaran support-bundle - > FILE, and kubectl exec without -t"));
        }

        let progress = progress_bar();
        let timeout = self.timeout.min(TIMEOUT_MAX);
        let result = collect::collect(connection, timeout, &progress, &mut bundle).await;
        progress.finish_and_clear();
        result?;

        let write_failure =
            |error: std::io::Error| Failure::failed(format!("cannot write the archive: {error}"));
        let archive = bundle.to_archive().map_err(write_failure)?;
        let manifest = bundle.manifest();
        let result = json!({
            "file": path.to_string_lossy(),
            "bytes": archive.len(),
            "manifest": manifest,
        });
        if !is_stdout {
            files::create_binary(&path, &archive, Readers::Owner)?;
            return printer.result(&result, |_| summary(&path.to_string_lossy(), &manifest));
        }
        // The printer would take a closed pipe for a success, although the archive is truncated.
        let mut stdout = std::io::stdout();
        stdout.write_all(&archive).map_err(write_failure)?;
        stdout.flush().map_err(write_failure)?;
        notice(&match printer.format() {
            OutputFormat::Table => summary("standard output", &manifest),
            OutputFormat::Json => format!("{result:#}"),
        });
        Ok(())
    }
}

/// Rejects a file that cannot be created, before any time is spent on collecting.
fn check_destination(path: &Path) -> Result {
    let cause = if path.symlink_metadata().is_ok() {
        "it already exists".to_owned()
    } else {
        match tempfile::tempfile_in(files::absolute(path)?.with_file_name("")) {
            Ok(_) => return Ok(()),
            Err(error) if error.kind() == ErrorKind::NotFound => "no such directory".to_owned(),
            Err(error) => error.kind().to_string(),
        }
    };
    let failure = Failure::failed(format!("cannot create {}: {cause}", path.display()));
    Err(failure.try_next("name another file, or - for standard output"))
}

fn summary(destination: &str, manifest: &Manifest<'_>) -> String {
    let reached = manifest.versions.values().flatten().count();
    let mut report = Report::default();
    report.paragraph(format!(
        "wrote {} from {reached} of {} to {destination}",
        counted(manifest.files.len() as u64, "file"),
        counted(manifest.versions.len() as u64, "known node"),
    ));
    let missing = manifest.missing.iter();
    let lines = missing.map(|(item, reason)| format!("{item}: {reason}"));
    report.section("Not collected", &lines.collect::<Vec<_>>());
    report.finish()
}
