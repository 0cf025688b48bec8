//! [`Log`]: one replica of a partition on disk.
//!
//! A single owner appends, truncates and requests flushes, while any number of readers read
//! concurrently. An appended record is readable immediately, and durable once [`Log::flushed_end`]
//! has passed it. Invariant: `log_start ≤ flushed_end ≤ log_end`.

pub(crate) mod cleaner;
pub(crate) mod config;
pub(crate) mod copy;
mod files;
pub(crate) mod inspect;
mod open;
mod read_positions;
pub(crate) mod reader;
mod record_times;
mod recover;
pub(crate) mod retention;
pub(crate) mod salvage;
mod save_tail;
mod shared;
mod swap;
mod sync;
mod tail;
mod truncate;
mod verified;
mod write;

use std::path::Path;
use std::sync::Arc;

use trimaran_types::{LeaderEpoch, Offset, Timestamp, TopicPartition};

pub use open::OpenError;
pub(crate) use open::replay::ProducerReplay;
pub use recover::{RecoveryReport, TornTail};
pub use retention::delete_segments::DeleteError;
pub use retention::retain::RetentionOutcome;
pub(crate) use swap::finish_swap::finish_swap as end_swaps;
pub use swap::replace_segments::{ReplaceError, ReplacedFiles};
pub use sync::checkpoint::CloseError;
pub use truncate::TruncateError;
pub use write::append::{AppendError, AppendInfo, AppendedBatch};

use crate::dir::context::LogContext;
use crate::disk::DiskFile;
use crate::log::config::{InvalidLogConfig, LogConfig};
use crate::log::reader::LogReader;
use crate::log::shared::{SegmentView, Shared};
use crate::segment::aborted::TxnIndexChecksums;
use crate::segment::epochs::{EpochCache, EpochStart, StaleEpoch};
use crate::segment::index::Indexer;
use crate::segment::names::SegmentFile;
use crate::segment::open_files::SegmentId;
use crate::segment::producers::{ProducerStates, SnapshotFiles};
use retention::retain::CachedAge;
use sync::flush::FlushState;
use sync::journalled::UnsyncedAppends;
use write::age::SegmentStartTime;
use write::flush_sizes::FlushSizes;
use write::preallocated::Preallocated;

/// The owner's state for the active segment.
#[derive(Debug)]
struct ActiveSegment {
    id: SegmentId,
    base: Offset,
    /// Opened on the first append and kept open, because a sync must use the descriptor that did
    /// the writes.
    file: Option<Arc<dyn DiskFile>>,
    /// The size of the complete batches. The file is longer by `preallocated`.
    bytes: u64,
    preallocated: Preallocated,
    /// When the segment was started; `None` if it is empty or the time is not known yet.
    start_time: Option<SegmentStartTime>,
    /// The time of the last append by the owner's clock; `None` if this process has not appended.
    last_append: Option<Timestamp>,
    indexer: Indexer,
    /// Index files that are held open only while the segment is rolled. Otherwise the open file
    /// cache holds them.
    indexes: Vec<(SegmentFile, Arc<dyn DiskFile>)>,
}

impl ActiveSegment {
    /// Creates the state for a segment that becomes active.
    fn new(segment: SegmentView, indexer: Indexer, context: &LogContext) -> Self {
        Self {
            id: segment.id,
            base: segment.base,
            file: None,
            bytes: segment.bytes,
            preallocated: Preallocated::none(Arc::clone(&context.preallocated)),
            start_time: None,
            last_append: None,
            indexer,
            indexes: Vec::new(),
        }
    }
}

/// One replica of a partition on disk. Dropping it is like a crash; [`Log::close`] is clean.
#[derive(Debug)]
pub struct Log {
    shared: Arc<Shared>,
    /// The partition, or `None` if the directory is not named like a partition.
    topic_partition: Option<TopicPartition>,
    config: LogConfig,
    epochs: EpochCache,
    /// The content of `leader-epoch-checkpoint`; `None` after a failed write.
    epochs_on_disk: Option<Vec<EpochStart>>,
    /// The content of `txnindex-checksums`; `None` if the file must be written whatever it holds.
    txn_checksums_on_disk: Option<TxnIndexChecksums>,
    /// Whether a transaction marker was appended since the log was opened.
    has_appended_marker: bool,
    active: ActiveSegment,
    log_start: Offset,
    /// The stored start, while the segments between it and `log_start` are missing.
    lost_from: Option<Offset>,
    log_end: Offset,
    flush: FlushState,
    flush_sizes: FlushSizes,
    /// The appends not yet synced, tracked for the flush journal. `None` if the directory has no
    /// journal.
    unsynced: Option<UnsyncedAppends>,
    oldest_age: Option<CachedAge>,
    producers: ProducerStates,
    snapshots: SnapshotFiles,
}

impl Log {
    /// Returns the log start offset, which is the first readable offset.
    pub const fn log_start(&self) -> Offset {
        self.log_start
    }

    /// Returns the offset from which the log has lost its oldest segments, although nothing has deleted them.
    pub const fn lost_from(&self) -> Option<Offset> {
        self.lost_from
    }

    /// Returns the log end offset, which the next appended record receives.
    pub const fn log_end(&self) -> Offset {
        self.log_end
    }

    /// Returns the flushed end offset. All records below it are durable.
    pub const fn flushed_end(&self) -> Offset {
        self.flush.flushed_end
    }

    /// Returns the latest leader epoch, whether or not it has records.
    pub fn latest_epoch(&self) -> Option<LeaderEpoch> {
        self.epochs.latest()
    }

    /// Returns the log's leader epoch cache.
    pub const fn epochs(&self) -> &EpochCache {
        &self.epochs
    }

    /// Returns the largest epoch in the log that is at most `epoch`, and its end offset (KIP-101,
    /// KIP-279).
    pub fn end_offset_for_epoch(&self, epoch: LeaderEpoch) -> Option<(LeaderEpoch, Offset)> {
        self.epochs.end_offset_for(epoch, self.log_end)
    }

    /// Starts `epoch` at the log end offset. A new leader calls this before its first append.
    ///
    /// This performs no I/O; the entry becomes durable at the next checkpoint. Until then, recovery
    /// rebuilds it from the batches, because the recovery point never passes an epoch that is not
    /// on disk. An epoch without records does not need to be persisted.
    ///
    /// # Errors
    /// Fails if the log has a later epoch, or `start` is not the log end offset.
    pub fn assign_epoch(
        &mut self,
        epoch: LeaderEpoch,
        start: Offset,
    ) -> Result<(), AssignEpochError> {
        if self.latest_epoch() != Some(epoch) && start != self.log_end {
            return Err(AssignEpochError::NotAtEnd {
                epoch,
                start,
                log_end: self.log_end,
            });
        }
        Ok(self.epochs.assign(epoch, start)?)
    }

    /// Returns a reader that works independently of the owner. It is cheap to clone and send.
    pub fn reader(&self) -> LogReader {
        LogReader::new(Arc::clone(&self.shared))
    }

    /// Returns the current settings.
    pub const fn config(&self) -> &LogConfig {
        &self.config
    }

    /// Replaces the settings, except for whether offsets may have gaps; see [`Log::allow_gaps`].
    ///
    /// # Errors
    /// Fails if a setting is out of bounds. The old settings then remain.
    pub fn set_config(&mut self, config: LogConfig) -> Result<(), InvalidLogConfig> {
        config.check()?;
        self.config = LogConfig {
            compacted: self.config.compacted,
            ..config
        };
        Ok(())
    }

    /// Returns the log's directory.
    pub fn dir(&self) -> &Path {
        &self.shared.dir
    }

    /// Advances the log start offset, at most to the log end offset. Lower offsets become
    /// unreadable, but their files remain until [`Log::delete_segments`]. The caller makes the
    /// change durable by writing the log start offset checkpoint.
    pub fn advance_log_start(&mut self, to: Offset) {
        let to = to.min(self.log_end);
        if to <= self.log_start {
            return;
        }
        (self.log_start, self.lost_from) = (to, None);
        self.epochs.advance_start(to);
        self.shared.write().log_start = to;
        self.record_log_start();
    }

    /// Records the log start offset for the directory's next checkpoint. Lost segments stay within it, so that
    /// the next start misses them too.
    fn record_log_start(&self) {
        if let Some(partition) = &self.topic_partition {
            let start = self.lost_from.unwrap_or(self.log_start);
            self.context().log_starts.set(partition, start);
        }
    }

    fn context(&self) -> &LogContext {
        &self.shared.context
    }
}

/// The reason why a leader epoch cannot be assigned.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum AssignEpochError {
    /// The epoch is older than the log's latest epoch.
    #[error(transparent)]
    Stale(#[from] StaleEpoch),
    /// A new epoch must start at the log end offset.
    #[error("leader epoch {epoch} cannot start at offset {start}, the log ends at {log_end}")]
    NotAtEnd {
        /// The epoch.
        epoch: LeaderEpoch,
        /// The requested start offset.
        start: Offset,
        /// The log end offset.
        log_end: Offset,
    },
}
