//! [`DataDirs`]: the broker's log directories. Each has its own lock, health, flusher and checkpoints, so that a failed directory takes only its own replicas offline.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use parking_lot::Mutex;
use tokio::runtime::{Builder, EnterGuard, Handle, Runtime};
use tokio::sync::{Notify, watch};
use trimaran_commit_log::{FLUSH_THREADS_DEFAULT, Flusher, LogDir, LogDirError, SetAsideDir};
use trimaran_types::DirectoryId;

use crate::partition::{
    DirShared, DiskReads, FullDiskGate, HighWatermarkCheckpoint, LogStartWriter, RetentionTrigger,
};

/// One log directory and its runtime state.
#[derive(Debug)]
pub struct DataDir {
    pub(super) dir: LogDir,
    /// The state shared by the directory's replicas.
    pub(super) shared: Arc<DirShared>,
    /// Locked during a measurement on request, so that a hung disk blocks only one thread.
    pub(super) measuring: Arc<tokio::sync::Mutex<()>>,
    /// Whether retention has had its first chance to allocate the reserved space.
    pub(crate) has_reserve: AtomicBool,
    owner_threads: OwnerThreads,
}

/// The threads on which the partition owners of one log directory run, if the broker has several directories.
///
/// Owners write to their files without leaving their thread. On the network threads, one hung write would stop
/// requests for every directory. With a single directory there is nothing to protect, and the switch between threads
/// would only add latency.
#[derive(Debug)]
struct OwnerThreads(Option<Runtime>);

impl OwnerThreads {
    /// Starts as many threads as the current runtime has, or none if this is the broker's only log
    /// directory or the broker is simulated.
    fn start(has_siblings: bool) -> std::io::Result<Self> {
        if !has_siblings || trimaran_runtime::is_simulated() {
            return Ok(Self(None));
        }
        let threads = Handle::try_current()
            .map_or(1, |runtime_handle| runtime_handle.metrics().num_workers());
        let runtime = Builder::new_multi_thread()
            .worker_threads(threads)
            .thread_name("log-dir")
            .thread_keep_alive(crate::blocking::BLOCKING_THREAD_IDLE_MAX)
            .enable_time()
            .build()?;
        Ok(Self(Some(runtime)))
    }
}

impl Drop for OwnerThreads {
    /// Does not wait for the threads: they may hang, and the caller may be an asynchronous task.
    fn drop(&mut self) {
        if let Some(runtime) = self.0.take() {
            runtime.shutdown_background();
        }
    }
}

impl DataDir {
    /// Enters this directory's runtime, so that partition owners started while the guard is held
    /// run on its threads.
    pub(super) fn enter_owner_threads(&self) -> Option<EnterGuard<'_>> {
        self.owner_threads.0.as_ref().map(Runtime::enter)
    }

    /// Returns the underlying log directory.
    pub const fn dir(&self) -> &LogDir {
        &self.dir
    }

    /// Returns the flusher that syncs the directory's logs.
    pub fn flusher(&self) -> &Arc<Flusher> {
        &self.shared.flusher
    }

    /// Returns the directory id.
    pub const fn id(&self) -> DirectoryId {
        self.dir.directory_id()
    }

    /// Returns the directory's retention trigger.
    pub(crate) fn retention(&self) -> &RetentionTrigger {
        &self.shared.retention
    }

    /// Returns whether the directory has failed. A failure lasts until the broker restarts.
    pub fn has_failed(&self) -> bool {
        self.dir.context().health.failure().is_some()
    }
}

/// The log directories that the broker has locked, in configuration order. Never empty.
#[derive(Debug)]
pub struct DataDirs {
    all: Vec<DataDir>,
    /// Directories that could not be opened at start-up, with the reasons.
    unusable: Vec<(PathBuf, String)>,
    /// The ids of the failed directories.
    pub(super) failed: watch::Sender<Vec<DirectoryId>>,
    /// Notified when a directory fails. Only `Replicas::watch_directories` may wait for it.
    pub(super) dir_failed: Arc<Notify>,
    /// The last count of quarantined logs.
    damaged_logs: AtomicU64,
    /// The last count of stray logs.
    strays: AtomicU64,
    /// The last count of those stray logs that have committed records which their partitions lack.
    committed_strays: AtomicU64,
    uncompared_strays: AtomicU64,
    /// The logs that were set aside, as of the last count.
    set_aside: Mutex<Arc<[SetAsideDir]>>,
}

impl DataDirs {
    /// Creates the set from locked directories, which then share the limits on open files and
    /// cached log tails.
    ///
    /// # Errors
    /// Fails if a directory's threads cannot be started.
    pub fn new(mut dirs: Vec<LogDir>, unusable: Vec<(PathBuf, String)>) -> std::io::Result<Self> {
        if let Some(first) = dirs.first().map(|first| first.context().clone()) {
            dirs.iter_mut()
                .for_each(|dir| dir.share_limits_with(&first));
        }
        let has_siblings = dirs.len() > 1;
        let dir_failed = Arc::new(Notify::new());
        let with_flusher = |dir: LogDir| {
            let health = Arc::clone(&dir.context().health);
            let dir_failed = Arc::clone(&dir_failed);
            health.set_observer(move || dir_failed.notify_one());
            let flusher = Flusher::start(health, FLUSH_THREADS_DEFAULT)?;
            Ok(DataDir {
                shared: Arc::new(DirShared {
                    directory_id: dir.directory_id(),
                    flusher: Arc::new(flusher),
                    disk_reads: DiskReads::new(has_siblings),
                    log_starts: LogStartWriter::new(dir.context().clone()),
                    high_watermarks: Arc::new(HighWatermarkCheckpoint::new(
                        dir.context().clone(),
                        dir.high_watermarks().clone(),
                    )),
                    full_disk_gate: FullDiskGate::default(),
                    retention: RetentionTrigger::default(),
                }),
                dir,
                owner_threads: OwnerThreads::start(has_siblings)?,
                measuring: Arc::default(),
                has_reserve: AtomicBool::new(false),
            })
        };
        let all = dirs
            .into_iter()
            .map(with_flusher)
            .collect::<std::io::Result<_>>()?;
        Ok(Self {
            all,
            unusable,
            failed: watch::Sender::new(Vec::new()),
            dir_failed,
            damaged_logs: AtomicU64::new(0),
            strays: AtomicU64::new(0),
            committed_strays: AtomicU64::new(0),
            uncompared_strays: AtomicU64::new(0),
            set_aside: Mutex::default(),
        })
    }

    /// Iterates over all directories, including failed ones.
    pub fn iter(&self) -> std::slice::Iter<'_, DataDir> {
        self.all.iter()
    }

    /// Returns the directory with this id.
    pub fn get(&self, id: DirectoryId) -> Option<&DataDir> {
        self.all.iter().find(|dir| dir.id() == id)
    }

    /// Returns whether every directory has failed.
    pub fn have_all_failed(&self) -> bool {
        self.all.iter().all(DataDir::has_failed)
    }

    pub(super) fn ids(&self) -> Vec<DirectoryId> {
        self.all.iter().map(DataDir::id).collect()
    }

    pub(super) fn unusable(&self) -> &[(PathBuf, String)] {
        &self.unusable
    }

    /// Returns the directories that have not failed.
    pub(super) fn working(&self) -> impl Iterator<Item = &DataDir> {
        self.all.iter().filter(|dir| !dir.has_failed())
    }

    /// Returns the number of quarantined logs at the last count.
    pub fn damaged_logs_kept(&self) -> u64 {
        self.damaged_logs.load(Ordering::Relaxed)
    }

    /// Returns the number of stray logs, which an operator should inspect and delete.
    pub fn strays_kept(&self) -> u64 {
        self.strays.load(Ordering::Relaxed)
    }

    /// Returns the number of stray logs that have committed records which their partitions lack.
    pub fn committed_strays_kept(&self) -> u64 {
        self.committed_strays.load(Ordering::Relaxed)
    }

    /// Returns whether a stray log is still to be compared with its leader.
    pub(super) fn has_uncompared_strays(&self) -> bool {
        self.uncompared_strays.load(Ordering::Relaxed) > 0
    }

    /// Returns the logs that were set aside, as of the last count.
    pub fn set_aside_dirs(&self) -> Arc<[SetAsideDir]> {
        Arc::clone(&self.set_aside.lock())
    }

    /// Lists the logs that were set aside again. Blocks.
    pub(crate) fn list_set_aside(&self) {
        // A count reports a directory that cannot be listed.
        let listed = self
            .working()
            .filter_map(|dir| dir.dir.set_aside_dirs().ok());
        let listed = listed.flatten().collect();
        *self.set_aside.lock() = listed;
    }

    /// Recounts the logs that were set aside, if there were any, because an operator may have deleted
    /// them. Blocks.
    pub(crate) fn recount_set_aside(&self) {
        if !self.set_aside_dirs().is_empty() {
            self.count_damaged();
            self.count_strays();
        }
    }

    /// Recounts the quarantined logs.
    pub(super) fn count_damaged(&self) -> usize {
        self.list_set_aside();
        self.count(LogDir::damaged_logs, &self.damaged_logs)
    }

    /// Recounts the stray logs.
    pub(super) fn count_strays(&self) -> usize {
        self.list_set_aside();
        self.count(LogDir::committed_strays, &self.committed_strays);
        self.count(
            |dir| Ok(dir.uncompared_strays()?.len()),
            &self.uncompared_strays,
        );
        self.count(LogDir::strays, &self.strays)
    }

    /// Sums `count` over the working directories. One that cannot be listed counts as zero, because
    /// a failed count must not fail the caller or the directory.
    fn count(&self, count: fn(&LogDir) -> Result<usize, LogDirError>, last: &AtomicU64) -> usize {
        let counted = self.working().map(|dir| {
            count(&dir.dir).unwrap_or_else(|error| {
                tracing::warn!(
                    %error,
                    "cannot count the -damaged and -stray directories in a log directory"
                );
                0
            })
        });
        let counted: usize = counted.sum();
        last.store(counted as u64, Ordering::Relaxed);
        counted
    }
}
