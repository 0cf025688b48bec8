//! [`Attempt`]: one attempt to produce one value.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use trimaran_types::{Offset, PartitionIndex};

use super::ValueId;

/// One value in one request. A value that is sent again is another attempt, with the same
/// partition, key and transaction.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Attempt {
    /// The topic.
    pub topic: String,
    /// The target partition.
    pub partition: PartitionIndex,
    /// The value that was sent. A tombstone has an id too, but does not carry it.
    pub value: ValueId,
    /// When the request was sent, relative to the start of the run.
    #[serde(with = "super::micros")]
    pub invoked: Duration,
    /// When the response arrived or the request failed.
    #[serde(with = "super::micros")]
    pub completed: Duration,
    /// The outcome that the client observed.
    pub outcome: AttemptOutcome,
    /// How the cluster recognises a retry.
    #[serde(default)]
    pub idempotence: Idempotence,
    /// The record's key.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key: Option<u32>,
    /// Whether the record has a null value.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub tombstone: bool,
    /// The id of the [`Transaction`](super::Transaction) that contains the record.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub transaction: Option<u64>,
    /// The record that this one copies exactly once.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub source: Option<CopySource>,
}

impl Default for Attempt {
    fn default() -> Self {
        Self {
            topic: String::new(),
            partition: PartitionIndex(0),
            value: ValueId::default(),
            invoked: Duration::ZERO,
            completed: Duration::ZERO,
            outcome: AttemptOutcome::default(),
            idempotence: Idempotence::default(),
            key: None,
            tombstone: false,
            transaction: None,
            source: None,
        }
    }
}

/// The outcome of an attempt from the client's point of view.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum AttemptOutcome {
    /// Acknowledged with `acks=all`, at this offset.
    Acked(Offset),
    /// Definitely not written: the connection failed, or the error guarantees it.
    Rejected(String),
    /// Possibly written: a timeout, a broken connection or an ambiguous error.
    Unknown(String),
}

impl Default for AttemptOutcome {
    fn default() -> Self {
        Self::Unknown(String::new())
    }
}

/// The protection of a value against duplicates.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Idempotence {
    /// Every attempt may store a copy.
    #[default]
    None,
    /// All attempts have the same `Idempotency-Key`.
    Keyed,
    /// An idempotent Kafka producer sends its values in the order of their sequence numbers.
    Sequenced,
}

/// An input record of a copier, which commits its group's offsets in the transactions that write
/// the copies.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CopySource {
    /// The consumer group.
    pub group: String,
    /// The topic.
    pub topic: String,
    /// The partition.
    pub partition: PartitionIndex,
    /// The input record's offset.
    pub offset: Offset,
}

impl Attempt {
    /// Returns the offset if the attempt was acknowledged.
    pub const fn acked_offset(&self) -> Option<Offset> {
        match self.outcome {
            AttemptOutcome::Acked(offset) => Some(offset),
            AttemptOutcome::Rejected(_) | AttemptOutcome::Unknown(_) => None,
        }
    }
}
