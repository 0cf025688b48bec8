//! [`Flusher`] syncs the files of many logs in parallel, and merges requests that one sync can
//! serve.
//!
//! While a file is being synced, new requests for it accumulate and share the next sync (group
//! commit). A request never joins a sync that has already started, because that sync may miss its
//! bytes. The first failed sync takes the directory offline, and nothing is synced after that.
//!
//! Requests that can use the journal accumulate for its next group in the same way. Entries that do
//! not fit in the journal fall back to syncing their segment files. The files that must be synced
//! before journal space can be reused are synced one at a time in the background.

mod monitor;
mod queue;
mod request;

use std::io;
use std::path::Path;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};

use parking_lot::{Mutex, MutexGuard};
use trimaran_runtime::{Condvar, Thread, catch_panic, spawn_thread};

use crate::dir::journal::{Journal, PendingEntry, file_id};
use crate::disk::{DirFailed, DirHealth, DiskDir, DiskFile};
pub use monitor::SyncEvent;
use monitor::{SyncMonitor, SyncTimer};
use queue::{Job, JobKey, JobOutput, Queue};
pub use request::{FlushRequest, FlushToken};

/// The default number of concurrent syncs. A thread that waits for the device uses no CPU.
pub const FLUSH_THREADS_DEFAULT: usize = 16;

/// The callback for a completed request. It runs on a flusher thread or in its relay, so it must be short.
pub type OnFlushed = Box<dyn FnOnce(Result<(), DirFailed>) + Send>;

/// The requests that one sync has completed, whose callbacks have not been called yet.
pub struct CompletedFlushes(Vec<Outcome>);

impl CompletedFlushes {
    /// Calls the callbacks.
    pub fn notify(self) {
        for (on_done, result) in self.0 {
            // A panicking callback must neither kill the thread nor silence the other requests.
            if catch_panic(|| on_done(result)).is_err() {
                tracing::error!("a task that waited for a flush has panicked, please report it");
            }
        }
    }
}

type Relay = Box<dyn Fn(CompletedFlushes) + Send + Sync>;

/// What a job syncs.
pub(super) enum SyncTarget {
    File {
        file: Arc<dyn DiskFile>,
        log_dir: Arc<Path>,
        /// The journal to notify when the file is synced.
        journal: Option<Arc<Journal>>,
    },
    Directory(Arc<dyn DiskDir>, Arc<Path>),
    Journal(Arc<Journal>, Vec<PendingEntry>),
    /// The next file that must be synced before this journal can reuse its inactive half.
    JournalReclaim(Arc<Journal>),
}

impl SyncTarget {
    fn key(&self) -> JobKey {
        match self {
            Self::File { file, .. } => JobKey::File(file_id(file)),
            Self::Directory(_, dir) => JobKey::Directory(Arc::clone(dir)),
            Self::Journal(journal, _) => JobKey::Journal(Arc::as_ptr(journal).addr()),
            Self::JournalReclaim(journal) => JobKey::JournalReclaim(Arc::as_ptr(journal).addr()),
        }
    }
}

struct Inner {
    health: Arc<DirHealth>,
    queue: Mutex<Queue>,
    /// One for each thread, so that the thread that has slept the shortest can be woken. Its caches are the warmest.
    wakers: Vec<Condvar>,
    /// The number of queued jobs for which no thread has been woken yet.
    pending_wakeups: AtomicUsize,
    monitor: SyncMonitor,
    relay: OnceLock<Relay>,
}

/// The flusher of one log directory. Dropping it completes all pending requests.
pub struct Flusher {
    inner: Arc<Inner>,
    threads: Vec<Thread>,
}

impl std::fmt::Debug for Flusher {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Flusher")
            .field("threads", &self.threads.len())
            .finish_non_exhaustive()
    }
}

impl Flusher {
    /// Starts `threads` threads for the directory that `health` tracks. Each log has only a few
    /// requests in flight, so the number of logs bounds the queue.
    pub fn start(health: Arc<DirHealth>, threads: usize) -> io::Result<Self> {
        let threads = threads.max(1);
        let mut flusher = Self::with_wakers(health, threads);
        for number in 0..threads {
            let inner = Arc::clone(&flusher.inner);
            let thread =
                spawn_thread(&format!("flush-{number}"), move || inner.run_worker(number))?;
            flusher.threads.push(thread);
        }
        Ok(flusher)
    }

    /// Creates a flusher without threads, for deterministic execution. The caller drives it with
    /// [`Self::run_pending`] and [`Self::run_reclaim`].
    pub fn without_threads(health: Arc<DirHealth>) -> Self {
        Self::with_wakers(health, 0)
    }

    fn with_wakers(health: Arc<DirHealth>, threads: usize) -> Self {
        let inner = Arc::new(Inner {
            health,
            queue: Mutex::new(Queue::default()),
            wakers: (0..threads).map(|_| Condvar::new()).collect(),
            pending_wakeups: AtomicUsize::new(0),
            monitor: SyncMonitor::default(),
            relay: OnceLock::new(),
        });
        Self {
            inner,
            threads: Vec::new(),
        }
    }

    /// Queues `request` and returns immediately. `on_done` is called exactly once, when everything
    /// is synced or the request fails. A rejected request calls it on this thread.
    pub fn submit(&self, request: FlushRequest, on_done: OnFlushed) {
        self.enqueue(request, on_done);
        self.dispatch();
    }

    /// Queues a request like `submit`, but wakes no thread until [`Self::dispatch`]. This lets
    /// simultaneous requests from several logs share one journal group.
    pub fn enqueue(&self, request: FlushRequest, on_done: OnFlushed) {
        if let Some((on_done, result)) = self.inner.submit(request, on_done) {
            on_done(result);
        }
    }

    /// Returns whether a queued request waits for [`Self::dispatch`]. One that follows a running sync does not.
    pub fn needs_dispatch(&self) -> bool {
        self.inner.pending_wakeups.load(Ordering::Relaxed) > 0
    }

    /// Wakes threads for all queued requests, including those of other callers.
    pub fn dispatch(&self) {
        self.inner
            .wake(self.inner.pending_wakeups.swap(0, Ordering::Relaxed));
    }

    /// Sets a callback that is called after every sync, on the thread that ran it. Only the first
    /// observer takes effect.
    pub fn set_observer(&self, observer: impl Fn(SyncEvent) + Send + Sync + 'static) {
        self.inner.monitor.set(Box::new(observer));
    }

    /// Sets where the callbacks run if one sync completes several requests. A relay to the callers' own
    /// thread wakes that thread once instead of once for each request. Only the first relay takes effect.
    pub fn set_relay(&self, relay: impl Fn(CompletedFlushes) + Send + Sync + 'static) {
        self.inner.relay.get_or_init(|| Box::new(relay));
    }

    /// Returns the number of queued and running requests.
    pub fn pending_requests(&self) -> usize {
        self.inner.queue.lock().pending_requests()
    }

    /// Runs on this thread all jobs that requests are waiting for and that no other thread is
    /// running.
    pub fn run_pending(&self) {
        while self.run_one() {}
    }

    /// Runs the oldest of those jobs, and returns whether there was one.
    pub fn run_one(&self) -> bool {
        self.run(Queue::take_foreground)
    }

    /// Runs one background journal reclaim job on this thread, and returns whether there was one.
    pub fn run_reclaim(&self) -> bool {
        self.run(Queue::take_reclaim)
    }

    fn run(&self, take: fn(&mut Queue) -> Option<Job>) -> bool {
        let mut queue = self.inner.queue.lock();
        let Some(job) = take(&mut queue) else {
            return false;
        };
        drop(self.inner.run_job(queue, job));
        true
    }
}

impl Drop for Flusher {
    fn drop(&mut self) {
        self.inner.queue.lock().stop();
        self.inner.wake_all();
        if self.threads.is_empty() {
            self.run_pending();
        }
        for thread in self.threads.drain(..) {
            if thread.join().is_err() {
                tracing::error!("a flush thread has panicked, please report it");
            }
        }
    }
}

type Outcome = (OnFlushed, Result<(), DirFailed>);

impl Inner {
    /// Queues a request, or returns its callback and result if it completes immediately.
    fn submit(&self, request: FlushRequest, on_done: OnFlushed) -> Option<Outcome> {
        let mut queue = self.queue.lock();
        // Check under the lock, because a failure drains the queue under the same lock. No request
        // can then be left in the queue.
        if let Err(failed) = self.health.check() {
            return Some((on_done, Err(failed)));
        }
        if let Some(journal) = &request.journal {
            journal.record_request(|count| queue.are_logs_waiting(&request.log_dir, count));
        }
        let log_dir = Arc::clone(&request.log_dir);
        let jobs = match queue.submit(log_dir, targets(request), on_done) {
            Ok(jobs) => jobs,
            Err(on_done) => return Some((on_done, Ok(()))),
        };
        // Update under the lock, so that any later `dispatch` wakes a thread for this request.
        self.pending_wakeups.fetch_add(jobs, Ordering::Relaxed);
        None
    }

    fn wake(&self, jobs: usize) {
        for _ in 0..jobs {
            // Without an idle thread, one that is busy takes the job next.
            let Some(thread) = self.queue.lock().idle_threads.pop() else {
                return;
            };
            self.wakers[thread].notify_one();
        }
    }

    fn wake_all(&self) {
        self.wakers.iter().for_each(Condvar::notify_all);
    }

    fn run_worker(&self, number: usize) {
        let mut queue = self.queue.lock();
        loop {
            if let Some(job) = queue.take_job(|_| true) {
                queue = self.run_job(queue, job);
            } else if queue.is_stopped() {
                self.wake_all();
                return;
            } else {
                queue.idle_threads.push(number);
                self.wakers[number].wait(&mut queue);
                // The wakeup may have been spurious.
                queue.idle_threads.retain(|idle| *idle != number);
            }
        }
    }

    /// Releases the lock, runs a job, calls the callbacks of completed requests, and locks again.
    fn run_job<'a>(&'a self, queue: MutexGuard<'a, Queue>, job: Job) -> MutexGuard<'a, Queue> {
        drop(queue);
        let (key, requests) = (job.key, job.requests);
        let timer = SyncTimer::start(&job.target, requests.len());
        // After a panic it is unknown what was synced, so only the recovery at the next start can
        // return the directory to service. Without a result, the job would look like a hung disk.
        let result = catch_panic(|| self.sync(job.target))
            .unwrap_or_else(|_| Err(self.health.fail_after_panic()));
        self.monitor.record(&timer);
        let mut queue = self.queue.lock();
        let (outcomes, wakeups) = queue.finish(&key, requests, result);
        drop(queue);
        self.wake(wakeups);
        match self.relay.get() {
            Some(relay) if outcomes.len() > 1 => relay(CompletedFlushes(outcomes)),
            _ => CompletedFlushes(outcomes).notify(),
        }
        self.queue.lock()
    }

    fn sync(&self, target: SyncTarget) -> Result<JobOutput, DirFailed> {
        self.health.check()?;
        match target {
            SyncTarget::File {
                file,
                log_dir,
                journal,
            } => {
                let write_seq = journal.as_ref().map(|journal| journal.write_seq());
                let synced = file.sync_data();
                synced.map_err(|error| self.health.fail("sync a file in", &log_dir, &error))?;
                if let (Some(journal), Some(write_seq)) = (journal, write_seq) {
                    journal.record_sync(file_id(&file), write_seq);
                }
                Ok(JobOutput::default())
            }
            SyncTarget::Directory(dir_handle, dir) => {
                let synced = dir_handle.sync();
                synced.map_err(|error| self.health.fail("sync", &dir, &error))?;
                Ok(JobOutput::default())
            }
            SyncTarget::Journal(journal, entries) => {
                let rejected = journal.write(entries)?;
                Ok(JobOutput {
                    journal: Some(journal),
                    rejected,
                })
            }
            SyncTarget::JournalReclaim(journal) => {
                journal.reclaim_next()?;
                Ok(JobOutput {
                    journal: Some(journal),
                    rejected: Vec::new(),
                })
            }
        }
    }
}

/// Returns the jobs for a request: one journal write, or a sync of each file and the directory.
fn targets(request: FlushRequest) -> impl Iterator<Item = SyncTarget> {
    let FlushRequest {
        mut files,
        mut dir_handle,
        log_dir,
        entry,
        journal,
        ..
    } = request;
    let journalled = entry.and_then(|it| Some(SyncTarget::Journal(journal.clone()?, vec![it])));
    if journalled.is_some() {
        (files, dir_handle) = (Vec::new(), None);
    }
    let dir = dir_handle.map(|handle| SyncTarget::Directory(handle, Arc::clone(&log_dir)));
    let files = files.into_iter().map(move |file| SyncTarget::File {
        file,
        log_dir: Arc::clone(&log_dir),
        journal: journal.clone(),
    });
    journalled.into_iter().chain(files).chain(dir)
}
