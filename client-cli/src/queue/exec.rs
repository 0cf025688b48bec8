//! `trimaran queue receive --exec`: runs a shell command for each record of a batch.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::convert::Infallible;
use std::future::pending;
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use tokio::io::AsyncWriteExt as _;
use tokio::process::Command;
use trimaran_api::rest::queues::ReceiptFailure;

use super::delivery::{Batch, Delivery};
use super::receipts::Action;
use super::worker::Worker;
use crate::failure::{Failure, Result};
use crate::output::notice;

/// The receipts of the records that are running or waiting, and whose leases are not known to have
/// ended.
type HeldReceipts = RefCell<BTreeSet<String>>;

/// Processes a batch, and returns the number of its records that were not acknowledged.
pub(super) async fn run(worker: &Worker<'_>, command: &str, batch: &Batch) -> Result<usize> {
    let held = HeldReceipts::new(batch.records.iter().map(|it| it.receipt.clone()).collect());
    tokio::select! {
        result = Box::pin(run_commands(worker, command, batch, &held)) => result,
        never = Box::pin(extend_leases(worker, &held, batch.lease_ms)) => match never {},
    }
}

async fn run_commands(
    worker: &Worker<'_>,
    command: &str,
    batch: &Batch,
    held: &HeldReceipts,
) -> Result<usize> {
    let mut unfinished = batch.records.len();
    for record in &batch.records {
        if worker.is_stopping.get() {
            let receipts: Vec<String> = held.take().into_iter().collect();
            let release = Action::Release { delay_ms: Some(0) };
            worker
                .end_leases(release, &receipts, batch.lease_ms)
                .await?;
            break;
        }
        // Another worker may already have a record whose lease has ended.
        if !held.borrow().contains(&record.receipt) {
            continue;
        }
        let status = run_command(command, record).await?;
        held.borrow_mut().remove(&record.receipt);
        let action = if status.success() {
            Action::Acknowledge
        } else {
            notice(&format!(
                "releasing offset {} of {}-{} after delivery {}: the command failed ({status})",
                record.offset, record.topic, record.partition, record.delivery_count
            ));
            Action::Release { delay_ms: None }
        };
        let receipts = std::slice::from_ref(&record.receipt);
        let failures = worker.end_leases(action, receipts, batch.lease_ms).await?;
        unfinished -= usize::from(status.success() && failures == 0);
    }
    Ok(unfinished)
}

async fn run_command(command: &str, record: &Delivery) -> Result<ExitStatus> {
    let failure = |error: std::io::Error| Failure::failed(format!("cannot run /bin/sh: {error}"));
    let value = record.value_bytes()?;
    let mut child = Command::new("/bin/sh")
        .args(["-c", command])
        .env("TRIMARAN_TOPIC", record.topic.as_str())
        .env("TRIMARAN_PARTITION", record.partition.to_string())
        .env("TRIMARAN_OFFSET", record.offset.to_string())
        .env("TRIMARAN_DELIVERY_COUNT", record.delivery_count.to_string())
        .stdin(Stdio::piped())
        .kill_on_drop(true)
        .spawn()
        .map_err(failure)?;
    let stdin = child.stdin.take();
    let write_value = async move {
        if let Some(mut stdin) = stdin {
            // A command need not read its input. Only its exit code counts.
            let _ = stdin.write_all(&value).await;
        }
        pending::<Infallible>().await
    };
    tokio::select! {
        status = child.wait() => status.map_err(failure),
        never = write_value => match never {},
    }
}

/// Extends the held leases whenever a third of their duration has passed.
async fn extend_leases(worker: &Worker<'_>, held: &HeldReceipts, lease_ms: u32) -> Infallible {
    let extend = Action::Extend { lease_ms: None };
    loop {
        tokio::time::sleep(Duration::from_millis(lease_ms.into()) / 3).await;
        let receipts: Vec<String> = held.borrow().iter().cloned().collect();
        let failures = match worker.apply(extend, &receipts, lease_ms).await {
            Ok(failures) => failures,
            Err(error) => {
                notice(&format!("warning: cannot extend leases: {}", error.cause));
                continue;
            }
        };
        for failure in failures {
            if failure.cause == ReceiptFailure::ExtensionDisabled {
                notice(&format!("warning: {}", failure.message));
                // The leases have at most two thirds of their duration left.
                tokio::time::sleep(Duration::from_millis(lease_ms.into()) * 2 / 3).await;
                held.borrow_mut().clear();
                pending::<()>().await;
            }
            // A record that was finished during the request is no longer held.
            if held.borrow_mut().remove(&failure.receipt) {
                notice(&format!("warning: {}", failure.message));
            }
        }
    }
}
