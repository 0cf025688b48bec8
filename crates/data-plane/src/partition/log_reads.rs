//! Reads of a log on behalf of a request.
//!
//! Data in memory, including the page cache, is read on the calling thread. Other reads wait for the disk on a
//! blocking thread. Each log directory has its own limits, so that a hung disk cannot use up those of the others.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Semaphore;
use tokio::time::Instant;
use trimaran_commit_log::{LogReader, without_blocking};

use super::PartitionHandle;
use crate::blocking::{self, BlockingTaskError};

/// The maximum concurrent disk reads per directory. It saturates a disk, yet a hung disk occupies
/// few of the runtime's 512 blocking threads.
const CONCURRENT_READS_MAX: usize = 32;

/// A log directory counts as stalled while one of its reads has been running for this long.
const STALLED_AFTER: Duration = Duration::from_millis(500);

/// The reads that wait for one log directory. Cheap to clone; clones share the limit.
#[derive(Debug, Clone)]
pub struct DiskReads {
    permits: Arc<Semaphore>,
    /// When each running read started, oldest first.
    running: Arc<Mutex<Vec<Instant>>>,
    /// Whether the broker has other log directories. If not, a request gains nothing by giving up on this one.
    has_siblings: bool,
}

impl Default for DiskReads {
    fn default() -> Self {
        Self::new(false)
    }
}

impl DiskReads {
    /// Creates the read limit for one log directory. `has_siblings` is true if the broker has other
    /// log directories.
    pub(crate) fn new(has_siblings: bool) -> Self {
        Self {
            permits: Arc::new(Semaphore::new(CONCURRENT_READS_MAX)),
            running: Arc::default(),
            has_siblings,
        }
    }

    async fn run<T: Send + 'static>(
        &self,
        read: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, BlockingTaskError> {
        let permit = Arc::clone(&self.permits).acquire_owned().await;
        let permit = permit.map_err(blocking::task_error)?;
        let running = RunningRead::start(&self.running);
        blocking::run_with_permit(permit, move || {
            let _running = running;
            read()
        })
        .await
    }

    async fn stalled(&self) {
        if !self.has_siblings {
            return std::future::pending().await;
        }
        loop {
            let now = Instant::now();
            let oldest = self.running.lock().first().copied();
            let stalls_at = oldest.unwrap_or(now) + STALLED_AFTER;
            if stalls_at <= now {
                return;
            }
            tokio::time::sleep_until(stalls_at).await;
        }
    }
}

/// A guard that marks a read as running until its thread finishes, even if the request has stopped waiting.
struct RunningRead {
    running: Arc<Mutex<Vec<Instant>>>,
    started: Instant,
}

impl RunningRead {
    fn start(running: &Arc<Mutex<Vec<Instant>>>) -> Self {
        let mut starts = running.lock();
        let started = Instant::now();
        starts.push(started);
        let running = Arc::clone(running);
        Self { running, started }
    }
}

impl Drop for RunningRead {
    fn drop(&mut self) {
        let mut starts = self.running.lock();
        if let Some(index) = starts.iter().position(|at| *at == self.started) {
            starts.remove(index);
        }
    }
}

impl PartitionHandle {
    /// Returns the result of `read` if it needs no disk I/O.
    pub(crate) fn read_cached<T>(&self, read: impl Fn(&LogReader) -> T) -> Option<T> {
        without_blocking(|| read(self.reader()))
    }

    /// Runs `read` inline, or reruns it on a blocking thread if it needs disk I/O.
    ///
    /// # Errors
    /// Fails if the runtime is shutting down or `read` panics.
    pub(crate) async fn read_log<T: Send + 'static>(
        &self,
        read: impl Fn(&LogReader) -> T + Send + 'static,
    ) -> Result<T, BlockingTaskError> {
        if let Some(cached) = self.read_cached(&read) {
            return Ok(cached);
        }
        let reader = self.reader().clone();
        self.disk_reads().run(move || read(&reader)).await
    }

    /// Completes when reads from this partition's log directory are stalled, so that a request can
    /// continue with the partitions in other directories. Never completes on a broker with one log
    /// directory.
    pub async fn directory_stalled(&self) {
        self.disk_reads().stalled().await;
    }

    /// Returns whether the broker has another log directory besides this partition's.
    pub(crate) fn has_sibling_directories(&self) -> bool {
        self.disk_reads().has_siblings
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_directory_is_stalled_while_an_abandoned_read_is_overdue() {
        for has_siblings in [true, false] {
            let reads = DiskReads::new(has_siblings);
            let is_stalled = || reads.stalled().now_or_never().is_some();
            let (release, released) = std::sync::mpsc::channel::<()>();
            assert!(reads.run(move || released.recv()).now_or_never().is_none());
            assert!(!is_stalled());
            tokio::time::advance(STALLED_AFTER).await;
            assert_eq!(is_stalled(), has_siblings);
            release.send(()).unwrap();
            let all = u32::try_from(CONCURRENT_READS_MAX).unwrap();
            drop(reads.permits.acquire_many(all).await.unwrap());
            assert!(!is_stalled());
        }
    }
}
