//! Offline inspection, which lists the content of a partition's files and reports problems.
//!
//! It only reads and takes no lock. It verifies the checksum, offset and epoch of every batch, and
//! checks every index entry against its batch. A finding's severity depends on what the next start
//! would do, which is determined by a dry run in memory. The directory of a running broker can be
//! inspected, but its last batch may then appear torn, followed by preallocated zeros.

mod checkpoints;
mod contiguity;
mod dir_state;
mod dry_run;
mod epochs;
mod finding;
mod indexes;
mod partition;
mod producers;
mod reporter;
mod segment;
mod targets;

pub use checkpoints::{
    CheckpointFile, CleanShutdownFile, inspect_checkpoints, inspect_clean_shutdown,
    inspect_flushed_ends, stored_flushed_end,
};
pub use dir_state::DirState;
pub use finding::{Finding, Problem, Severity};
pub use partition::{Checkpointed, PartitionSummary, inspect_partition, lost_partitions};
pub use targets::{InspectTargets, find_inspect_targets};

use std::ops::ControlFlow;
use std::path::Path;

use trimaran_records::{BatchHeader, RecordBatch};
use trimaran_types::{Offset, Timestamp, TopicId};

use crate::segment::aborted::AbortedTransaction;
use crate::segment::epochs::EpochStart;
use crate::segment::producers::SnapshotProducer;

/// An item that inspection reports, in file order.
#[derive(Debug)]
pub enum InspectEvent<'a> {
    /// The topic id from `partition.metadata` (KIP-516).
    Topic(TopicId),
    /// The entries of the leader epoch checkpoint (KIP-101).
    Epochs(&'a [EpochStart]),
    /// The start of a segment.
    Segment {
        /// Its log file.
        file: &'a Path,
        /// Its base offset.
        base: Offset,
        /// The file's length.
        bytes: u64,
    },
    /// A batch with a valid checksum.
    Batch {
        /// The batch's position in the segment file.
        position: u64,
        /// Its header.
        header: &'a BatchHeader,
        /// The whole batch.
        batch: &'a RecordBatch,
    },
    /// An entry of an offset index.
    OffsetEntry {
        /// The last offset of the batch that it points to.
        last: Offset,
        /// The position of that batch in the segment file.
        position: u32,
    },
    /// An entry of a time index.
    TimeEntry {
        /// The largest timestamp up to this batch.
        timestamp: Timestamp,
        /// The last offset of the batch that contains this timestamp.
        last: Offset,
    },
    /// An aborted transaction whose marker is in the segment.
    Aborted(&'a AbortedTransaction),
    /// The start of a producer snapshot.
    Snapshot {
        /// The file.
        file: &'a Path,
        /// The number of producers in the snapshot.
        producers: usize,
    },
    /// A producer in a snapshot.
    Producer(&'a SnapshotProducer),
    /// A problem.
    Finding(&'a Finding),
}

/// The callback for each event. It can stop the inspection.
pub type OnInspectEvent<'a> = dyn FnMut(&InspectEvent<'_>) -> ControlFlow<()> + 'a;
