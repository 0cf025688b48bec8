//! The messages with which an operator ends a hanging transaction.

use serde::{Deserialize, Serialize};
use trimaran_types::{Offset, PartitionIndex, TopicName};

/// How a transaction ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub enum TransactionOutcome {
    /// `read_committed` consumers receive its records.
    Commit,
    /// `read_committed` consumers skip its records.
    Abort,
}

/// Body of `POST /v1/hanging-transactions/end`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct EndHangingTransaction {
    /// The topic.
    pub topic: TopicName,
    /// The partition.
    pub partition: PartitionIndex,
    /// The offset of the transaction's first record in that partition.
    pub first_offset: Offset,
    /// The marker to write.
    pub outcome: TransactionOutcome,
}

/// Response to `POST /v1/hanging-transactions/end`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct EndedTransaction {
    /// The id of the transaction's producer.
    pub producer_id: i64,
    /// The marker that was written.
    pub outcome: TransactionOutcome,
}
