//! What consumers saw.

use std::time::Duration;

use trimaran_types::{Offset, PartitionIndex};

use super::ValueId;

/// A record as a consumer saw it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ObservedRecord {
    /// Its offset.
    pub offset: Offset,
    /// Its value; `None` when it is not one that the run's producers make.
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
    /// The position.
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
    /// Which partition.
    pub partition: PartitionIndex,
    /// Its first offset.
    pub start: Offset,
    /// The first offset that cannot be read.
    pub end: Offset,
    /// Everything between.
    pub records: Vec<ObservedRecord>,
}
