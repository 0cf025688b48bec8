//! [`Log`]: one replica of a partition on disk.
//!
//! One owner appends, truncates and asks for flushes; any number of readers read beside it. What
//! is appended can be read at once; it is durable when [`Log::flushed_end`] has passed it.
//! `log_start ≤ flushed_end ≤ log_end`.

pub(crate) mod cleaner;
pub(crate) mod config;
mod files;
pub(crate) mod inspect;
mod open;
pub(crate) mod reader;
mod record_times;
mod recover;
pub(crate) mod retention;
mod shared;
mod swap;
mod sync;
mod tail;
mod truncate;
mod write;

use std::path::Path;
use std::sync::Arc;

use trimaran_types::{LeaderEpoch, Offset, Timestamp, TopicPartition};

pub use open::OpenError;
pub(crate) use open::replay::Replay;
pub use recover::{RecoveryReport, TornTail};
pub use retention::delete_segments::DeleteError;
pub use retention::retain::Retained;
pub(crate) use swap::finish_swap::finish_swap as end_swaps;
pub use swap::replace_segments::{ReplaceError, Replaced};
pub use sync::checkpoint::CloseError;
pub use truncate::TruncateError;
pub use write::append::{AppendError, Appended, AppendedBatch};

use crate::dir::context::LogContext;
use crate::disk::DiskFile;
use crate::log::config::{InvalidLogConfig, LogConfig};
use crate::log::reader::LogReader;
use crate::log::shared::{SegmentView, Shared};
use crate::segment::aborted::AbortedSums;
use crate::segment::epochs::{EpochCache, EpochStart, StaleEpoch};
use crate::segment::index::Indexer;
use crate::segment::names::SegmentFile;
use crate::segment::open_files::SegmentId;
use crate::segment::producers::{ProducerStates, SnapshotFiles};
use retention::retain::KnownAge;
use sync::flush::FlushState;
use sync::journalled::UnsyncedAppends;
use write::age::Began;
use write::flush_sizes::FlushSizes;
use write::preallocated::Preallocated;

/// The segment that is being written, as the owner sees it.
#[derive(Debug)]
struct Active {
    id: SegmentId,
    base: Offset,
    /// Opened at the first append and kept: a sync must go through the descriptor that wrote.
    file: Option<Arc<dyn DiskFile>>,
    /// Bytes of whole batches; the file is longer by `preallocated`.
    bytes: u64,
    preallocated: Preallocated,
    /// When it began; `None` when empty or not known yet.
    began: Option<Began>,
    /// When it was last appended to, by the owner's clock; `None` when this process has not.
    last_append: Option<Timestamp>,
    indexer: Indexer,
    /// Held for the moment at which the segment is finished; else others have them.
    indexes: Vec<(SegmentFile, Arc<dyn DiskFile>)>,
}

impl Active {
    /// A segment that is written from now on.
    fn new(segment: SegmentView, indexer: Indexer, context: &LogContext) -> Self {
        Self {
            id: segment.id,
            base: segment.base,
            file: None,
            bytes: segment.bytes,
            preallocated: Preallocated::none(Arc::clone(&context.preallocated)),
            began: None,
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
    /// `None` when the directory is not named like a partition.
    topic_partition: Option<TopicPartition>,
    config: LogConfig,
    epochs: EpochCache,
    /// What `leader-epoch-checkpoint` holds; `None` after a write that failed half way.
    epochs_on_disk: Option<Vec<EpochStart>>,
    /// What `txnindex-checksums` holds; `None` when it is damaged, or after a write that failed half way.
    aborted_on_disk: Option<AbortedSums>,
    active: Active,
    log_start: Offset,
    log_end: Offset,
    flush: FlushState,
    flush_sizes: FlushSizes,
    /// `None` where the directory has no journal.
    unsynced: Option<UnsyncedAppends>,
    oldest_age: Option<KnownAge>,
    producers: ProducerStates,
    snapshots: SnapshotFiles,
}

impl Log {
    /// The first offset that can be read.
    pub const fn log_start(&self) -> Offset {
        self.log_start
    }

    /// The offset that the next record gets.
    pub const fn log_end(&self) -> Offset {
        self.log_end
    }

    /// Every record below it is durable.
    pub const fn flushed_end(&self) -> Offset {
        self.flush.flushed_end
    }

    /// The latest leader epoch that the log knows, with or without records.
    pub fn latest_epoch(&self) -> Option<LeaderEpoch> {
        self.epochs.latest()
    }

    /// All leader epochs that the log knows.
    pub const fn epochs(&self) -> &EpochCache {
        &self.epochs
    }

    /// The largest known epoch not above `epoch`, and where its records end (KIP-101, KIP-279).
    pub fn end_offset_for_epoch(&self, epoch: LeaderEpoch) -> Option<(LeaderEpoch, Offset)> {
        self.epochs.end_offset_for(epoch, self.log_end)
    }

    /// Notes that `epoch` starts at the log's end: a leader's first deed, before any append.
    ///
    /// Touches no disk. The entry becomes durable at the next checkpoint; before that, recovery
    /// learns it from the batches themselves, because the recovery point never passes an epoch
    /// that is not on disk. An epoch without records needs no memory at all.
    ///
    /// # Errors
    /// The log knows a later epoch, or records already follow the start.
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

    /// A reader that needs no owner. Cheap to clone and to send.
    pub fn reader(&self) -> LogReader {
        LogReader::new(Arc::clone(&self.shared))
    }

    /// The settings in force.
    pub const fn config(&self) -> &LogConfig {
        &self.config
    }

    /// Puts other settings in force. Whether offsets may have gaps stays as it is; see
    /// [`Log::allow_gaps`].
    ///
    /// # Errors
    /// A setting out of bounds; the old ones stay.
    pub fn set_config(&mut self, config: LogConfig) -> Result<(), InvalidLogConfig> {
        config.check()?;
        self.config = LogConfig {
            compacted: self.config.compacted,
            ..config
        };
        Ok(())
    }

    /// The log's directory.
    pub fn dir(&self) -> &Path {
        &self.shared.dir
    }

    /// Raises the log's start, never past its end; lower offsets can no longer be read. Their
    /// files stay until [`Log::delete_segments`]. The caller makes it durable with the log-start
    /// checkpoint, which has taken note of it.
    pub fn raise_log_start(&mut self, to: Offset) {
        let to = to.min(self.log_end);
        if to <= self.log_start {
            return;
        }
        self.log_start = to;
        self.epochs.raise_start(to);
        self.shared.write().log_start = to;
        self.note_log_start();
    }

    /// Puts the log start where the directory's next checkpoint finds it.
    fn note_log_start(&self) {
        if let Some(partition) = &self.topic_partition {
            self.context().log_starts.set(partition, self.log_start);
        }
    }

    fn context(&self) -> &LogContext {
        &self.shared.context
    }
}

/// Why an epoch cannot start where it should.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum AssignEpochError {
    /// It is older than what the log knows.
    #[error(transparent)]
    Stale(#[from] StaleEpoch),
    /// A leader's epoch starts at the end of its log.
    #[error("leader epoch {epoch} cannot start at offset {start}, the log ends at {log_end}")]
    NotAtEnd {
        /// The epoch.
        epoch: LeaderEpoch,
        /// Where it was to start.
        start: Offset,
        /// Where the log ends.
        log_end: Offset,
    },
}
