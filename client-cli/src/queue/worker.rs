//! [`Worker`]: the state of `trimaran queue receive`, and its requests about the leases it holds.

use std::cell::Cell;
use std::time::Duration;

use tokio::time::Instant;
use trimaran_api::rest::queues::{FailedReceipt, ReceiptFailure};
use trimaran_types::Backoff;

use super::receipts::{Action, failed_receipts};
use super::values::Group;
use crate::connection::{Connection, RequestError};
use crate::failure::Result;
use crate::output::notice;

/// The pauses between attempts during a failover.
pub(super) const RETRY_BACKOFF: Backoff = Backoff::from_millis(50, 1_000);
/// The bounds of a request's timeout. Within them it is a third of the lease, which leaves time to
/// try another broker if one hangs.
const TIMEOUT_MIN: Duration = Duration::from_secs(2);
const TIMEOUT_MAX: Duration = Duration::from_secs(15);
/// How long a request is retried. The length of the lease is no bound, because a new coordinator
/// restarts all leases.
const RETRY_TIMEOUT: Duration = Duration::from_secs(60);

/// A worker of one queue.
#[derive(Debug)]
pub(super) struct Worker<'a> {
    pub(super) connection: &'a Connection,
    group: &'a Group,
    /// Whether the worker is processing a batch.
    pub(super) is_busy: Cell<bool>,
    /// Whether the user has interrupted the command.
    pub(super) is_stopping: Cell<bool>,
}

impl<'a> Worker<'a> {
    pub(super) fn new(connection: &'a Connection, group: &'a Group) -> Self {
        Self {
            connection,
            group,
            is_busy: Cell::new(false),
            is_stopping: Cell::new(false),
        }
    }

    /// Acknowledges or releases records. Reports those for which that failed, and returns their
    /// number.
    pub(super) async fn end_leases(
        &self,
        action: Action,
        receipts: &[String],
        lease_ms: u32,
    ) -> Result<usize> {
        match self.apply(action, receipts, lease_ms).await {
            Ok(failures) => {
                for failure in &failures {
                    notice(&format!("warning: {}", failure.message));
                }
                Ok(failures.len())
            }
            Err(error) if error.is_transient() => {
                let cause = error.cause;
                notice(&format!("warning: records may be delivered again: {cause}"));
                Ok(receipts.len())
            }
            Err(error) => Err(error.into()),
        }
    }

    /// Applies an action, and returns the receipts that were not applied. Retries are safe, because
    /// a receipt cannot affect a later delivery.
    pub(super) async fn apply(
        &self,
        action: Action,
        receipts: &[String],
        lease_ms: u32,
    ) -> Result<Vec<FailedReceipt>, RequestError> {
        let timeout = (Duration::from_millis(lease_ms.into()) / 3).clamp(TIMEOUT_MIN, TIMEOUT_MAX);
        let deadline = Instant::now() + RETRY_TIMEOUT;
        let (mut backoff, mut is_retry) = (RETRY_BACKOFF, false);
        loop {
            let sending = action.send(self.connection, self.group, receipts, timeout);
            let Err(error) = sending.await else {
                return Ok(Vec::new());
            };
            if let Some(mut failures) = failed_receipts(&error) {
                if is_retry && matches!(action, Action::Acknowledge) {
                    // An earlier attempt may have been applied without a response.
                    failures.retain(|it| it.cause != ReceiptFailure::Finished);
                }
                return Ok(failures);
            }
            if !error.is_transient() || Instant::now() >= deadline {
                return Err(error);
            }
            is_retry = true;
            tokio::time::sleep(backoff.next_delay()).await;
        }
    }
}
