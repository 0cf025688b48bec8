//! History entries for the committed offsets of consumer groups.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use trimaran_types::{Offset, PartitionIndex};

use super::Outcome;

/// One attempt to commit one partition's offset.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct OffsetCommit {
    /// The consumer group.
    pub group: String,
    /// The topic.
    pub topic: String,
    /// The partition.
    pub partition: PartitionIndex,
    /// The offset of the next record to consume.
    pub offset: Offset,
    /// When the request was sent.
    #[serde(with = "super::micros")]
    pub invoked: Duration,
    /// When the response arrived or the request failed.
    #[serde(with = "super::micros")]
    pub completed: Duration,
    /// The outcome that the client observed.
    pub outcome: Outcome,
    /// The id of the [`Transaction`](super::Transaction) that contains the commit.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub transaction: Option<u64>,
    /// The member's generation, in a group with the classic protocol.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub generation: Option<i32>,
    /// Whether the coordinator may have stored a higher offset, as it does for an automatic commit,
    /// or for a commit without a body after a lost poll.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub at_least: bool,
}

impl Default for OffsetCommit {
    fn default() -> Self {
        Self {
            group: String::new(),
            topic: String::new(),
            partition: PartitionIndex(0),
            offset: Offset::ZERO,
            invoked: Duration::ZERO,
            completed: Duration::ZERO,
            outcome: Outcome::default(),
            transaction: None,
            generation: None,
            at_least: false,
        }
    }
}

/// A successful query for one partition's committed offset.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct OffsetFetch {
    /// The consumer group.
    pub group: String,
    /// The topic.
    pub topic: String,
    /// The partition.
    pub partition: PartitionIndex,
    /// The committed offset, if there is one.
    pub offset: Option<Offset>,
    /// When the request was sent.
    #[serde(with = "super::micros")]
    pub invoked: Duration,
    /// When the response arrived.
    #[serde(with = "super::micros")]
    pub completed: Duration,
    /// Whether the request had `require_stable`, and so waited for transaction markers.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub stable: bool,
    /// Whether all clients had stopped and all transactions had ended.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_final: bool,
}

impl Default for OffsetFetch {
    fn default() -> Self {
        Self {
            group: String::new(),
            topic: String::new(),
            partition: PartitionIndex(0),
            offset: None,
            invoked: Duration::ZERO,
            completed: Duration::ZERO,
            stable: false,
            is_final: false,
        }
    }
}
