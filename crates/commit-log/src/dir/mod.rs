//! [`LogDir`]: one data directory of a broker, with its identity, its logs and the checkpoints that the next start reads.
//!
//! ```text
//! data_dir/meta.properties          cluster, node and directory id
//! data_dir/LOCK                     held while the process runs
//! data_dir/logs/<topic>-<n>/        one log each
//! data_dir/logs/<id>.parked-<n>/    a closed log that may be opened again
//! data_dir/logs/<id>-<n>.future/    an incomplete copy of a log in another directory
//! data_dir/logs/<topic>-<n>.<id>-delete, -stray, -damaged, -distrusted
//!                                   retired logs; only -delete may be removed
//! data_dir/logs/<topic>-<n>.<id>_…-tail   records that a replica has saved before a truncation
//! data_dir/logs/*-offset-checkpoint, flushed-ends, reserved-space, flush-journal.*, .kafka_cleanshutdown
//! ```
//!
//! A log that the metadata does not mention is renamed as stray and never deleted (invariant
//! P-TOMBSTONE). The caller decides whether a metadata record has deleted it.

mod cache_limits;
mod checkpoint_file;
mod checkpoints;
mod clean_shutdown;
mod coalescer;
pub(crate) mod context;
mod error;
mod flushed_ends;
pub(crate) mod flusher;
pub(crate) mod journal;
mod meta_properties;
mod ownership;
mod parking;
mod partitions;
pub(crate) mod preallocation_budget;
pub(crate) mod read_buffers;
mod recovery_points;
mod registered_logs;
pub(crate) mod saved_tails;
mod set_aside;
pub(crate) mod tail_budget;
pub(crate) mod unsynced_budget;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use trimaran_types::{BrokerId, ClusterId, DirectoryId, Offset, TopicId, TopicPartition};

pub(crate) use checkpoint_file::parse as parse_checkpoint;
pub use clean_shutdown::CleanShutdown;
pub(crate) use clean_shutdown::exists as is_marked_clean;
pub(crate) use clean_shutdown::{CLEAN_SHUTDOWN, parse as parse_clean_shutdown};
pub use error::LogDirError;
use error::io_error_at;
pub(crate) use flushed_ends::FlushedEndSlot;
pub use flushed_ends::StoredFlushedEnds;
pub use meta_properties::{InvalidMetaProperties, MetaProperties};
pub use parking::parked_name;
pub use partitions::{
    DiscoveredLog, LastRecords, RetireReason, UncomparedStray, parse_partition_dir,
};
pub(crate) use recovery_points::RECOVERY_POINTS;
pub use recovery_points::RecoveryPoints;
pub use saved_tails::SavedTail;
pub use set_aside::SetAsideDir;

use crate::dir::context::LogContext;
use crate::dir::journal::{Journal, JournalLimits, ReplayedJournal, retire_distrusted_logs};
use crate::dir::preallocation_budget::{PreallocationBudget, PreallocationLimits};
use crate::dir::unsynced_budget::{UnsyncedBudget, UnsyncedLimits};
use crate::disk::change_error::ChangeError;
use crate::disk::{Disk, RemovalSteps, Remover, Reserve};

const LOCK: &str = "LOCK";
const LOGS: &str = "logs";
/// The reserved space released per attempt when journal replay at startup hits a full disk.
const REPLAY_RESERVE_BYTES: usize = 256 * 1024;
const HIGH_WATERMARKS: &str = "replication-offset-checkpoint";
pub(crate) const LOG_STARTS: &str = "log-start-offset-checkpoint";
/// The checkpoint of cleaner offsets. Below its cleaner offset, a log has at most one record per
/// key.
///
/// Before a log is truncated below that offset, the checkpoint must be lowered. Otherwise new
/// records would count as cleaned, and a tombstone could be removed before the record that it
/// deletes.
pub(crate) const CLEANER_OFFSETS: &str = "cleaner-offset-checkpoint";

/// What the caller knows about a log before it is opened.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LogOpenParams {
    /// The topic that the directory must belong to.
    pub topic_id: TopicId,
    /// All records below this offset were synced, so any damage there is corruption rather than a
    /// torn tail. It is a lower bound, and 0 for a new or unknown log.
    pub recovery_point: Offset,
    /// The checkpointed log start offset, if any.
    pub log_start: Option<Offset>,
    /// Whether the previous process closed and synced every log in the directory.
    pub clean_shutdown: bool,
}

/// One data directory, locked for this process.
pub struct LogDir {
    data_dir: PathBuf,
    logs_dir: PathBuf,
    meta: MetaProperties,
    context: LogContext,
    clean_shutdown: Option<CleanShutdown>,
    high_watermarks: BTreeMap<TopicPartition, Offset>,
    has_checkpoints: bool,
    _lock: Box<dyn Send + Sync>,
}

impl std::fmt::Debug for LogDir {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("LogDir")
            .field("data_dir", &self.data_dir)
            .finish_non_exhaustive()
    }
}

impl LogDir {
    /// Opens and locks `data_dir` for this node. An empty directory is initialised with
    /// `new_directory_id`. The clean shutdown marker is read and durably removed, so that a later
    /// crash counts as unclean.
    pub fn open(
        disk: Arc<dyn Disk>,
        data_dir: &Path,
        cluster_id: ClusterId,
        node_id: BrokerId,
        new_directory_id: DirectoryId,
    ) -> Result<Self, LogDirError> {
        let logs_dir = data_dir.join(LOGS);
        disk.create_dir(&logs_dir).map_err(io_error_at(&logs_dir))?;
        let lock_path = data_dir.join(LOCK);
        let lock = disk.lock(&lock_path).map_err(io_error_at(&lock_path))?;
        let lock = lock.ok_or_else(|| LogDirError::InUse {
            data_dir: data_dir.to_owned(),
        })?;
        let new_meta = MetaProperties {
            cluster_id,
            node_id,
            directory_id: new_directory_id,
        };
        let is_new = MetaProperties::read(disk.as_ref(), data_dir)?.is_none();
        let meta = ownership::verify_or_format(disk.as_ref(), data_dir, &logs_dir, new_meta)?;
        // The previous process may have exited before its directory entries were durable.
        for dir in [logs_dir.as_path(), data_dir] {
            disk.sync_dir(dir).map_err(io_error_at(dir))?;
        }
        let reserve = Arc::new(Reserve::new(Arc::clone(&disk), &logs_dir));
        let to_dir_error = |error: ChangeError| io_error_at(&logs_dir)(error.into_io());
        retire_distrusted_logs(disk.as_ref(), &logs_dir).map_err(to_dir_error)?;
        // Handle the journal before removing the marker: after a crash in between, the marker must
        // still show that the journal is obsolete.
        let is_marked =
            clean_shutdown::exists(disk.as_ref(), &logs_dir).map_err(io_error_at(&logs_dir))?;
        // Replay may need space: a power failure may have freed the blocks that it rewrites, and
        // other writers may have filled the disk since.
        let replayed = reserve.with_reserve(REPLAY_RESERVE_BYTES, || {
            ReplayedJournal::replay(disk.as_ref(), &logs_dir, is_marked)
        });
        let replayed = replayed.map_err(to_dir_error)?;
        let (recovery_points, was_intact) =
            RecoveryPoints::read(Arc::clone(&disk), &reserve, &logs_dir)?;
        let raised = recovery_points.raise_flushed_ends(&replayed.flushed);
        raised
            .and_then(|()| replayed.empty())
            .map_err(to_dir_error)?;
        let clean_shutdown = clean_shutdown::take(disk.as_ref(), &logs_dir)?;
        let high_watermarks =
            checkpoint_file::read_or_warn(disk.as_ref(), &logs_dir.join(HIGH_WATERMARKS))?;
        let read = |name| {
            let read = RecoveryPoints::read_named(Arc::clone(&disk), &reserve, &logs_dir, name)?;
            Ok::<_, LogDirError>(read.0)
        };
        let log_starts = read(LOG_STARTS)?;
        let cleaner_offsets = read(CLEANER_OFFSETS)?;
        if is_new {
            // Create the recovery point checkpoint now, so that a later start can treat a missing file as
            // lost checkpoints.
            recovery_points.force_write().map_err(to_dir_error)?;
        }
        let context = LogContext {
            recovery_points: Arc::new(recovery_points),
            cleaner_offsets: Arc::new(cleaner_offsets),
            log_starts: Arc::new(log_starts),
            reserve,
            ..LogContext::standalone(disk, &logs_dir)
        };
        Ok(Self {
            data_dir: data_dir.to_owned(),
            logs_dir,
            meta,
            context,
            clean_shutdown,
            high_watermarks,
            has_checkpoints: is_new || was_intact,
            _lock: lock,
        })
    }

    /// Shares the limits on open files, read buffers, cached tails and unsynced bytes with another
    /// directory, so that they apply to both together. Must be called before any log is opened.
    pub fn share_limits_with(&mut self, other: &LogContext) {
        self.context.tails = Arc::clone(&other.tails);
        self.context.files = Arc::clone(&other.files);
        self.context.buffers = Arc::clone(&other.buffers);
        self.context.unsynced = Arc::clone(&other.unsynced);
    }

    /// Sets the limits on preallocated space. Must be called before any log is opened.
    pub fn limit_preallocation(&mut self, limits: PreallocationLimits) {
        self.context.preallocated = Arc::new(PreallocationBudget::new(limits));
    }

    /// Sets the limits on unsynced data. Must be called before any log is opened.
    pub fn limit_unsynced(&mut self, limits: UnsyncedLimits) {
        self.context.unsynced = Arc::new(UnsyncedBudget::new(limits));
    }

    /// Sets the rate at which large files are removed. Must be called before any log is opened.
    pub fn set_removal_steps(&mut self, steps: RemovalSteps) {
        let LogContext { disk, health, .. } = &self.context;
        let remover = Remover::new(Arc::clone(disk), Arc::clone(health), steps);
        self.context.remover = Arc::new(remover);
    }

    /// Enables the flush journal for small flushes. Must be called at most once, before any log is
    /// opened.
    pub fn enable_journal(&mut self, limits: JournalLimits) -> Result<(), LogDirError> {
        let LogContext {
            disk,
            health,
            reserve,
            ..
        } = &self.context;
        let journal = reserve.with_reserve(0, || {
            let health = Arc::clone(health);
            Journal::open(disk.as_ref(), health, &self.logs_dir, limits)
        });
        let journal = journal.map_err(|error| io_error_at(&self.logs_dir)(error.into_io()))?;
        self.context.journal = Some(journal);
        Ok(())
    }

    /// Returns the path of the data directory.
    pub fn data_dir(&self) -> &Path {
        &self.data_dir
    }

    /// Returns the shared context that [`crate::Log::open`] needs.
    pub const fn context(&self) -> &LogContext {
        &self.context
    }

    /// Returns the directory id (KIP-858).
    pub const fn directory_id(&self) -> DirectoryId {
        self.meta.directory_id
    }

    /// Returns the directory that contains the logs.
    pub fn logs_dir(&self) -> &Path {
        &self.logs_dir
    }

    /// Returns the clean shutdown marker, if the previous process left one.
    pub const fn clean_shutdown(&self) -> Option<CleanShutdown> {
        self.clean_shutdown
    }

    /// Returns the directory of a partition's log.
    pub fn partition_dir(&self, partition: &TopicPartition) -> PathBuf {
        self.logs_dir.join(partition.to_string())
    }

    /// Returns the checkpointed state for opening a partition's log.
    pub fn open_params(&self, partition: &TopicPartition, topic_id: TopicId) -> LogOpenParams {
        LogOpenParams {
            topic_id,
            recovery_point: self
                .context
                .recovery_points
                .get(partition)
                .unwrap_or(Offset::ZERO),
            log_start: self.context.log_starts.get(partition),
            clean_shutdown: self.clean_shutdown.is_some(),
        }
    }

    /// Returns the high watermarks that the checkpoint had when the directory was opened.
    pub const fn high_watermarks(&self) -> &BTreeMap<TopicPartition, Offset> {
        &self.high_watermarks
    }

    /// Returns the partition's checkpointed high watermark.
    pub fn high_watermark(&self, partition: &TopicPartition) -> Option<Offset> {
        self.high_watermarks.get(partition).copied()
    }
}
