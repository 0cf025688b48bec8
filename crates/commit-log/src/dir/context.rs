//! [`LogContext`]: the resources shared by the logs of one directory.

use std::io;
use std::path::Path;
use std::sync::Arc;

use crate::dir::journal::{Journal, JournalLimits, ReplayedJournal};
use crate::dir::preallocation_budget::{PreallocationBudget, PreallocationLimits};
use crate::dir::read_buffers::ReadBuffers;
use crate::dir::tail_budget::TailBudget;
use crate::dir::unsynced_budget::{UnsyncedBudget, UnsyncedLimits};
use crate::dir::{CLEANER_OFFSETS, LOG_STARTS, RECOVERY_POINTS, RecoveryPoints};
use crate::disk::change_error::ChangeError;
use crate::disk::{DirHealth, Disk, DiskDir, DiskFile, OpenMode, RemovalSteps, Remover, Reserve};
use crate::segment::open_files::OpenFiles;

/// The default limit on open files of inactive segments.
pub const OPEN_FILES_DEFAULT: usize = 512;

/// The default memory limit, in bytes, for all tail caches (the recently appended batches that each
/// log keeps in memory).
pub const TAILS_BYTES_DEFAULT: usize = 256 * 1024 * 1024;

/// The resources shared by the logs of one directory. Cheap to clone.
#[derive(Debug, Clone)]
pub struct LogContext {
    /// The file system.
    pub disk: Arc<dyn Disk>,
    /// Whether the directory has failed.
    pub health: Arc<DirHealth>,
    /// The memory limit for tail caches.
    pub tails: Arc<TailBudget>,
    /// The bound on preallocated space.
    pub preallocated: Arc<PreallocationBudget>,
    /// The limit on bytes that are written but not yet synced.
    pub unsynced: Arc<UnsyncedBudget>,
    /// Reserved space for writes that must succeed on a full disk.
    pub reserve: Arc<Reserve>,
    /// The cache of open segment files.
    pub files: Arc<OpenFiles>,
    /// The pool of read buffers.
    pub buffers: Arc<ReadBuffers>,
    /// Removes files that no longer belong to a log.
    pub remover: Arc<Remover>,
    /// The checkpoint of each log's recovery point.
    pub recovery_points: Arc<RecoveryPoints>,
    /// The checkpoint of each log's cleaner offset.
    pub cleaner_offsets: Arc<RecoveryPoints>,
    /// The checkpoint of each log's start offset.
    pub log_starts: Arc<RecoveryPoints>,
    /// The journal that makes small flushes of many logs durable with one sync, if enabled.
    pub journal: Option<Arc<Journal>>,
}

impl LogContext {
    /// Opens a file without caching it; see [`OpenFiles::open_with_retry`].
    pub(crate) fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn DiskFile>> {
        self.files.open_with_retry(|| self.disk.open(path, mode))
    }

    /// Opens a directory; see [`OpenFiles::open_with_retry`].
    pub(crate) fn open_dir(&self, dir: &Path) -> io::Result<Box<dyn DiskDir>> {
        self.files.open_with_retry(|| self.disk.open_dir(dir))
    }

    /// Creates a context for logs under `logs_dir`, with default limits and empty checkpoints.
    /// [`crate::LogDir`] creates one with the checkpoints from disk.
    pub fn standalone(disk: Arc<dyn Disk>, logs_dir: &Path) -> Self {
        let reserve = Arc::new(Reserve::new(Arc::clone(&disk), logs_dir));
        let points = |name| RecoveryPoints::empty(Arc::clone(&disk), &reserve, logs_dir, name);
        let health = Arc::new(DirHealth::new(logs_dir));
        let steps = RemovalSteps::default();
        Self {
            remover: Arc::new(Remover::new(Arc::clone(&disk), Arc::clone(&health), steps)),
            health,
            tails: Arc::new(TailBudget::new(TAILS_BYTES_DEFAULT)),
            preallocated: Arc::new(PreallocationBudget::new(PreallocationLimits::default())),
            unsynced: Arc::new(UnsyncedBudget::new(UnsyncedLimits::default())),
            files: Arc::new(OpenFiles::new(OPEN_FILES_DEFAULT)),
            buffers: Arc::default(),
            recovery_points: Arc::new(points(RECOVERY_POINTS)),
            cleaner_offsets: Arc::new(points(CLEANER_OFFSETS)),
            log_starts: Arc::new(points(LOG_STARTS)),
            reserve,
            journal: None,
            disk,
        }
    }

    /// Replays any existing journal in `logs_dir` and then enables the journal. Must be called
    /// before any log is opened.
    pub fn with_journal(self, logs_dir: &Path, limits: JournalLimits) -> io::Result<Self> {
        let replayed = ReplayedJournal::replay(self.disk.as_ref(), logs_dir, false);
        let emptied = replayed.and_then(|replayed| replayed.empty());
        emptied.map_err(ChangeError::into_io)?;
        let health = Arc::clone(&self.health);
        let journal = Journal::open(self.disk.as_ref(), health, logs_dir, limits);
        let journal = journal.map_err(ChangeError::into_io)?;
        Ok(Self {
            journal: Some(journal),
            ..self
        })
    }
}
