//! History entries for consumer reads.

use std::time::Duration;

use trimaran_types::{Offset, PartitionIndex};

use super::ValueId;

/// A record returned to a consumer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ObservedRecord {
    /// The record's offset.
    pub offset: Offset,
    /// The value's id, or `None` if the value was not written by this run's producers.
    pub value: Option<ValueId>,
}

/// One successful read, which may be empty.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Read {
    /// The consumer's id.
    pub consumer: u32,
    /// The partition that was read.
    pub partition: PartitionIndex,
    /// The requested offset.
    pub from: Offset,
    /// When the response arrived.
    pub completed: Duration,
    /// The returned records.
    pub records: Vec<ObservedRecord>,
}

/// A read rejected as out of range at a position that the consumer had reached by reading.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RejectedPosition {
    /// The consumer's id.
    pub consumer: u32,
    /// The partition that was read.
    pub partition: PartitionIndex,
    /// The rejected offset.
    pub position: Offset,
    /// When the error arrived.
    pub completed: Duration,
    /// The error message.
    pub message: String,
}

/// A whole partition, read after the load has stopped and the cluster has recovered.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FinalRead {
    /// The broker that served the read.
    pub through: String,
    /// The partition that was read.
    pub partition: PartitionIndex,
    /// The log start offset.
    pub start: Offset,
    /// The exclusive end of the readable range.
    pub end: Offset,
    /// The records in `start..end`.
    pub records: Vec<ObservedRecord>,
}
