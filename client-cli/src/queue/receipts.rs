//! `trimaran queue acknowledge`, `extend`, `release` and `reject`: act on records by their receipts.

use std::time::Duration;

use clap::Args;
use serde::Deserialize as _;
use serde_json::json;
use trimaran_api::client::CallError;
use trimaran_api::paths;
use trimaran_api::rest::queues::{AppliedReceipts, FailedReceipt, FailedReceipts};

use super::values::Group;
use crate::connection::{Connection, MUTATION_TIMEOUT, RequestError};
use crate::failure::{Failure, Result};
use crate::output::{Printer, table};

/// The arguments of the commands that take receipts.
#[derive(Debug, Args)]
pub(crate) struct ReceiptArguments {
    /// The group.
    group: Group,
    /// Receipts from `trimaran queue receive`. If some leases have ended, the other receipts are
    /// still applied, and the exit code is 1.
    #[arg(required = true, value_name = "RECEIPT")]
    receipts: Vec<String>,
}

/// What to do with leased records.
#[derive(Debug, Clone, Copy)]
pub(super) enum Action {
    Acknowledge,
    Extend { lease_ms: Option<u32> },
    Release { delay_ms: Option<u32> },
    Reject,
}

impl ReceiptArguments {
    pub(super) async fn run(
        &self,
        action: Action,
        connection: &Connection,
        printer: &mut Printer,
    ) -> Result {
        let sending = action.send(connection, &self.group, &self.receipts, MUTATION_TIMEOUT);
        match sending.await {
            Ok(result) => printer.result(&result, |result| {
                format!("records {}: {}", action.participle(), result.applied)
            }),
            Err(error) => Err(match failed_receipts(&error) {
                Some(failures) => Failure::from(error).with_note(format_failures(&failures)),
                None => error.into(),
            }),
        }
    }
}

impl Action {
    /// Applies the action to the record of each receipt.
    pub(super) async fn send(
        self,
        connection: &Connection,
        group: &Group,
        receipts: &[String],
        timeout: Duration,
    ) -> Result<AppliedReceipts, RequestError> {
        let (path, option) = match self {
            Self::Acknowledge => (paths::QUEUE_ACKNOWLEDGE, None),
            Self::Extend { lease_ms } => (paths::QUEUE_EXTEND, Some("lease_ms").zip(lease_ms)),
            Self::Release { delay_ms } => (paths::QUEUE_RELEASE, Some("delay_ms").zip(delay_ms)),
            Self::Reject => (paths::QUEUE_REJECT, None),
        };
        let mut body = json!({ "receipts": receipts });
        if let Some((name, ms)) = option {
            body[name] = ms.into();
        }
        let path = group.path(path);
        connection.post_at_most_once(&path, &body, timeout).await
    }

    const fn participle(self) -> &'static str {
        match self {
            Self::Acknowledge => "acknowledged",
            Self::Extend { .. } => "with an extended lease",
            Self::Release { .. } => "released",
            Self::Reject => "rejected",
        }
    }
}

/// Returns the receipts that were not applied, if the error says that all others were.
pub(super) fn failed_receipts(error: &RequestError) -> Option<Vec<FailedReceipt>> {
    let CallError::Refused(response) = &error.cause else {
        return None;
    };
    let details = FailedReceipts::deserialize(response.body.details.as_ref()?);
    details.ok().map(|details| details.failures)
}

fn format_failures(failures: &[FailedReceipt]) -> String {
    let row = |it: &FailedReceipt| vec![it.receipt.clone(), it.message.clone()];
    table(&["RECEIPT", "CAUSE"], failures.iter().map(row).collect())
}
