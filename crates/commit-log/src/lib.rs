//! The partition log: append, read, truncate, recover and compact.
//!
//! The crate is synchronous, does not depend on an async runtime, and performs all I/O through
//! [`Disk`]. Its file formats are identical to Kafka's.
//!
//! A single owner modifies a [`Log`], while [`LogReader`]s read it concurrently. Nothing is durable
//! until it is flushed: the owner creates a [`FlushRequest`], a [`Flusher`] syncs it together with
//! the requests of other logs, and the owner reports the result back to the log. A [`LogDir`] holds
//! many logs, along with the checkpoints that make a restart fast.
//!
//! There are four layers, each depending only on those after it: `log` (one partition), `dir`
//! (state shared by the logs in a directory), `segment` (the files of a log) and `disk` (file
//! system access). Start reading at `log/mod.rs`.
//!
//! This crate upholds the invariants P-ORDER and P-CORRUPT, the durability part of P-ACKED, and the
//! part of P-TOMBSTONE that keeps unexplained data instead of deleting it.

mod dir;
mod disk;
mod log;
mod segment;

pub use dir::SetAsideDir;
pub use dir::context::{LogContext, OPEN_FILES_DEFAULT, TAILS_BYTES_DEFAULT};
pub use dir::flusher::{
    CompletedFlushes, FLUSH_THREADS_DEFAULT, FlushRequest, FlushToken, Flusher, OnFlushed,
    SyncEvent,
};
pub use dir::journal::{
    JOURNAL_BYTES_DEFAULT, JOURNAL_BYTES_MAX, JOURNAL_BYTES_MIN, Journal, JournalEntry,
    JournalFiles, JournalGroup, JournalLimits, JournalSummary, ReadThroughJournal, inspect_journal,
};
pub use dir::preallocation_budget::{PreallocationBudget, PreallocationLimits};
pub use dir::read_buffers::ReadBuffers;
pub use dir::tail_budget::TailBudget;
pub use dir::unsynced_budget::{UnsyncedBudget, UnsyncedLimits};
pub use dir::{
    CleanShutdown, DiscoveredLog, InvalidMetaProperties, LastRecords, LogDir, LogDirError,
    LogOpenParams, MetaProperties, RecoveryPoints, RetireReason, SavedTail, StoredFlushedEnds,
    UncomparedStray, parked_name, parse_partition_dir,
};
pub use disk::{
    DirFailed, DirHealth, Disk, DiskDir, DiskEntry, DiskFile, FLUSH_PANICKED, OpenMode,
    RESERVE_BYTES_DEFAULT, ReadOnlyDisk, RealDisk, RemovalSteps, Remover, Reserve,
    check_blocking_allowed, is_cache_only, is_exhausted, is_unreadable, without_blocking,
};
pub use log::cleaner::{
    CleanControl, CleanError, CleanJob, CleanPlan, CleanReport, CleanedSegment, Cleaner,
    CleanerSettings, CompactionSettings, RecordsError, filthiest,
};
pub use log::config::{InvalidLogConfig, LogConfig};
pub use log::copy::LogCopy;
pub use log::inspect::{
    CheckpointFile, Checkpointed, CleanShutdownFile, DirState, Finding, InspectEvent,
    InspectTargets, OnInspectEvent, PartitionSummary, Problem, Severity, find_inspect_targets,
    inspect_checkpoints, inspect_clean_shutdown, inspect_flushed_ends, inspect_partition,
    lost_partitions, stored_flushed_end,
};
pub use log::reader::{FileRange, LogReader, ReadError, ScrubCursor, ScrubProgress, SealedSegment};
pub use log::retention::DeletedSegments;
pub use log::salvage::{
    BatchOutcome, Patch, SalvageParams, SetAsideLog, last_intact_record, salvage_log,
};
pub use log::{
    AppendError, AppendInfo, AppendedBatch, AssignEpochError, CloseError, DeleteError, Log,
    OpenError, RecoveryReport, ReplaceError, ReplacedFiles, RetentionOutcome, TornTail,
    TruncateError,
};
pub use segment::aborted::AbortedTransaction;
pub use segment::damage::Damage;
pub use segment::epochs::{EpochCache, EpochStart, StaleEpoch};
pub use segment::loss_report::{LossReport, describe_offsets};
pub use segment::open_files::OpenFiles;
pub use segment::producers::{
    EvictableProducer, Evictions, LOOKUP_EPOCH, PRODUCERS_MAX, ProducerAccount, ProducerPosition,
    ProducerStateError, Sequence, SnapshotProducer, eviction_quotas,
};
