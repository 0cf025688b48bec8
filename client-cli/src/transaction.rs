//! `trimaran transaction`: ends the hanging transactions that `trimaran health` reports.

use clap::{Args, Subcommand};
use reqwest::Method;
use trimaran_api::paths;
use trimaran_api::rest::transactions::{
    EndHangingTransaction, EndedTransaction, TransactionOutcome,
};
use trimaran_types::{Offset, TopicPartition};

use crate::connection::Connection;
use crate::failure::Result;
use crate::output::Printer;
use crate::reassign::partition_name;

/// The subcommands of `trimaran transaction`.
#[derive(Debug, Subcommand)]
pub(crate) enum TransactionCommand {
    /// Commit a hanging transaction in one partition: read_committed consumers receive its records.
    Commit(HangingTransaction),
    /// Abort a hanging transaction in one partition: read_committed consumers skip its records.
    Abort(HangingTransaction),
}

/// Identifies a hanging transaction.
#[derive(Debug, Args)]
pub(crate) struct HangingTransaction {
    /// The partition, such as orders-0.
    #[arg(value_name = "TOPIC-P", value_parser = partition_name)]
    partition: TopicPartition,
    /// The offset of the transaction's first record, as `trimaran health` reports it.
    #[arg(long, value_parser = clap::value_parser!(i64).range(0..))]
    offset: i64,
}

impl TransactionCommand {
    /// Writes the transaction's marker.
    ///
    /// # Errors
    /// Fails unless a transaction that no coordinator will end begins at the offset.
    pub(crate) async fn run(self, connection: &Connection, mut printer: Printer) -> Result {
        let (transaction, outcome, verb) = match self {
            Self::Commit(transaction) => (transaction, TransactionOutcome::Commit, "committed"),
            Self::Abort(transaction) => (transaction, TransactionOutcome::Abort, "aborted"),
        };
        let HangingTransaction { partition, offset } = transaction;
        let request = EndHangingTransaction {
            topic: partition.topic.clone(),
            partition: partition.partition,
            first_offset: Offset(offset),
            outcome,
        };
        let ended: EndedTransaction = connection
            .send_mutation(Method::POST, paths::END_HANGING_TRANSACTION, Some(&request))
            .await?;
        printer.result(&ended, |ended| {
            let producer = ended.producer_id;
            format!(
                "{verb} the transaction of producer {producer} at offset {offset} of {partition}"
            )
        })
    }
}
