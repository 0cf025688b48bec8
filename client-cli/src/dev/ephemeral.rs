//! `trimaran dev --ephemeral`: a cluster that exists only as long as the test that started it.
//!
//! The system closes the standard input however that test ends, so even a killed one leaves nothing behind.

use std::fs::Permissions;
use std::io;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::time::Duration;

use tokio::sync::oneshot;

use super::UpArguments;
use super::cluster::Cluster;
use super::layout::{Layout, LayoutOptions};
use super::ports::PortBlock;
use super::signals::Signals;
use super::up::{summary, supervise};
use crate::failure::{Failure, Result};
use crate::output::Printer;

const KEEP_LOGS: &str =
    "trimaran dev with these options but without --ephemeral, which keeps the log files";

/// How often a non-blocking standard input is read.
const INPUT_POLL_INTERVAL: Duration = Duration::from_millis(50);

pub(super) async fn run(arguments: UpArguments, printer: Printer) -> Result {
    let signals = Signals::install()?;
    let mut builder = tempfile::Builder::new();
    builder
        .prefix("trimaran-")
        .permissions(Permissions::from_mode(0o700));
    let directory = builder.tempdir().map_err(|error| {
        Failure::failed(format!("cannot create a temporary directory: {error}"))
            .try_next("another directory in TMPDIR")
    })?;
    run_in(directory.path(), arguments, signals, printer).await?;
    directory
        .close()
        .map_err(|error| Failure::failed(format!("cannot delete the cluster's data: {error}")))
}

async fn run_in(
    directory: &Path,
    arguments: UpArguments,
    mut signals: Signals,
    mut printer: Printer,
) -> Result {
    let ports = PortBlock::reserve()?;
    let options = LayoutOptions {
        base_port: Some(ports.base),
        ..arguments.layout_options()
    };
    let cluster = Cluster::start(
        Layout::open_or_create(directory, options)?,
        arguments.broker_settings(),
    )
    .await?;
    let serve = async {
        let views = tokio::select! {
            ready = cluster.wait_until_ready() => ready.map_err(|failure| failure.try_next(KEEP_LOGS))?,
            () = signals.next() => return Ok(()),
        };
        printer.json_line(&summary(&cluster, &views))?;
        printer.flush()?;
        tokio::select! {
            () = supervise(&cluster, &mut signals) => {}
            () = end_of_input() => {}
        }
        Ok(())
    };
    let result = serve.await;
    // The data is about to be deleted, so a graceful stop would only take time.
    cluster.kill().await;
    result
}

/// Completes when the standard input has ended. Tokio's own reader would keep the runtime from stopping.
async fn end_of_input() {
    let (sender, ended) = oneshot::channel();
    std::thread::spawn(move || {
        // Any other error counts as the end.
        let is_still_open = |error: io::Error| error.kind() == io::ErrorKind::WouldBlock;
        while io::copy(&mut io::stdin(), &mut io::sink()).is_err_and(is_still_open) {
            std::thread::sleep(INPUT_POLL_INTERVAL);
        }
        sender.send(())
    });
    let _ = ended.await;
}
