//! History entries for queues (share groups). The run never resets or redrives a queue.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use trimaran_types::{Offset, PartitionIndex};

use super::{Outcome, ValueId};

/// One record that a worker received with a lease.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Delivery {
    /// The share group.
    pub group: String,
    /// The topic.
    pub topic: String,
    /// The partition.
    pub partition: PartitionIndex,
    /// The record's offset.
    pub offset: Offset,
    /// The value's id, or `None` if the run's producers did not write the value.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub value: Option<ValueId>,
    /// The id of the HTTP request or of the share session, which is unique within the run.
    pub holder: u32,
    /// Whether the holder is a share session.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub in_session: bool,
    /// The number of deliveries that the broker reported, including this one.
    pub delivery_count: u16,
    /// The duration of the lease. It is zero if the client library hides its share sessions.
    #[serde(with = "super::micros")]
    pub lease: Duration,
    /// When the request was sent, or any earlier time.
    #[serde(with = "super::micros")]
    pub invoked: Duration,
    /// When the response arrived.
    #[serde(with = "super::micros")]
    pub completed: Duration,
}

/// What a worker does with a leased record.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Disposition {
    /// It has processed the record.
    Accept,
    /// It returns the record for another delivery, with or without a delay.
    Release,
    /// It makes the record a dead letter.
    Reject,
    /// It restarts the lease with this duration, which may shorten it.
    Extend(#[serde(with = "super::micros")] Duration),
}

/// One attempt to apply a [`Disposition`] to one record.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Acknowledgement {
    /// The share group.
    pub group: String,
    /// The topic.
    pub topic: String,
    /// The partition.
    pub partition: PartitionIndex,
    /// The record's offset.
    pub offset: Offset,
    /// The holder of the [`Delivery`].
    pub holder: u32,
    /// What the worker requested.
    pub disposition: Disposition,
    /// When the request was sent.
    #[serde(with = "super::micros")]
    pub invoked: Duration,
    /// When the response arrived or the request failed.
    #[serde(with = "super::micros")]
    pub completed: Duration,
    /// The outcome that the client observed. A response that the lease has ended is an unknown
    /// outcome, because the broker may have retried an attempt that was applied.
    pub outcome: Outcome,
}

/// A queue that reported no backlog after all producers had stopped. It started at the earliest
/// offset of a topic without retention, compaction or transactions.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct DrainedQueue {
    /// The share group.
    pub group: String,
    /// The topic.
    pub topic: String,
    /// The values that the dead-letter topic contained afterwards. A value may occur twice.
    pub dead_letters: Vec<ValueId>,
}
