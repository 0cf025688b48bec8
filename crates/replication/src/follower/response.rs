//! The metadata of a leader's fetch response, without the record bytes.

use trimaran_types::{KafkaError, LeaderEpoch, Offset};

/// The leader's offsets, which every fetch response includes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LeaderBounds {
    /// The leader's log start offset.
    pub log_start: Offset,
    /// The leader's high watermark.
    pub high_watermark: Offset,
}

/// A summary of the headers of the fetched batches.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FetchedRecords {
    /// First offset of the first batch.
    pub base_offset: Offset,
    /// The highest leader epoch among the batches.
    pub last_epoch: LeaderEpoch,
}

/// The leader's response to a fetch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LeaderResponse {
    /// The fetch succeeded.
    Records {
        /// The leader's offsets.
        bounds: LeaderBounds,
        /// The fetched batches, or `None` if there are no new records.
        records: Option<FetchedRecords>,
    },
    /// The follower's log diverges from the leader's.
    Diverging {
        /// The latest epoch that the two logs may have in common.
        epoch: LeaderEpoch,
        /// The end offset of that epoch in the leader's log.
        end: Offset,
        /// The leader's log start offset.
        log_start: Offset,
        /// The end of the leader's last batch below `end`, if its log is compacted and it has
        /// reported that.
        records_end: Option<Offset>,
    },
    /// The leader rejected the fetch.
    Rejected {
        /// The cause.
        error: KafkaError,
        /// The leader's offsets, if the error comes with them.
        bounds: LeaderBounds,
    },
}
