//! [`DiskMonitor`]: times the calls to one directory, and probes it so that an idle disk is measured too.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use trimaran_types::MonotonicTime;

use crate::timings::{SLOW_MS, StartedCall, Timings};
use crate::{DiskCall, DiskStatus};

/// The file that a probe uses. Its name is hidden, so the checks of a directory's contents ignore it.
pub const PROBE_FILE: &str = ".disk-probe";
/// What a probe writes.
pub const PROBE_CONTENT: &[u8] = b"Trimaran rewrites this file to time the disk.\n";

const SAMPLE_INTERVAL_MS: u64 = 250;
/// How late a sample must be to show a pause of the process. A busy machine causes shorter delays.
const PAUSE_MS_MIN: u64 = 150;
/// The pause after a quick probe. A slow one is repeated immediately.
const PROBE_INTERVAL: Duration = Duration::from_secs(1);

/// The kind of thread that runs [`DiskMonitor::watch`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MonitorThread {
    /// It has little else to do, so a late timer shows that the process was paused or got no processor time.
    Dedicated,
    /// It also serves requests, which can delay a timer.
    Shared,
}

/// The measurements of one directory.
#[derive(Debug)]
pub struct DiskMonitor {
    path: PathBuf,
    origin: Instant,
    timings: Mutex<Timings>,
    free_bytes: Mutex<Option<u64>>,
    may_block_writes: AtomicBool,
}

/// Records the end of a call when it is dropped, so that a panic does not look like a hung disk.
struct CallGuard<'a> {
    monitor: &'a DiskMonitor,
    call: StartedCall,
    bytes: usize,
}

impl Drop for CallGuard<'_> {
    fn drop(&mut self) {
        let now = self.monitor.now();
        let mut timings = self.monitor.timings.lock();
        timings.finish(now, self.call, self.bytes as u64);
    }
}

impl DiskMonitor {
    /// Creates the monitor of the directory at `path`.
    pub fn new(path: &Path) -> Arc<Self> {
        Arc::new(Self {
            path: path.to_owned(),
            origin: Instant::now(),
            timings: Mutex::default(),
            free_bytes: Mutex::default(),
            may_block_writes: AtomicBool::new(false),
        })
    }

    fn now(&self) -> MonotonicTime {
        MonotonicTime(u64::try_from(self.origin.elapsed().as_millis()).unwrap_or(u64::MAX))
    }

    fn start(&self, kind: DiskCall) -> CallGuard<'_> {
        let now = self.now();
        CallGuard {
            monitor: self,
            call: self.timings.lock().start(now, kind),
            bytes: 0,
        }
    }

    /// Times a call that transfers little data.
    pub fn time<T>(&self, kind: DiskCall, call: impl FnOnce() -> T) -> T {
        let _guard = self.start(kind);
        call()
    }

    /// Times a call that returns the number of bytes that it has transferred.
    ///
    /// # Errors
    /// Returns the call's error.
    pub fn time_transfer(
        &self,
        kind: DiskCall,
        call: impl FnOnce() -> io::Result<usize>,
    ) -> io::Result<usize> {
        let mut guard = self.start(kind);
        guard.bytes = call()?;
        Ok(guard.bytes)
    }

    /// Records the free space, which a probe has measured.
    pub fn set_free_bytes(&self, free_bytes: Option<u64>) {
        *self.free_bytes.lock() = free_bytes;
    }

    /// Returns the directory's current state.
    pub fn status(&self) -> DiskStatus {
        let path = self.path.display().to_string();
        let free_bytes = *self.free_bytes.lock();
        let timings = self.timings.lock();
        DiskStatus {
            path,
            free_bytes,
            latency_ms: timings.latency_ms(self.now()),
            is_suspect: timings.is_suspect(),
            fault: timings.fault().cloned(),
        }
    }

    /// Returns whether a write is likely to block its thread for long.
    pub fn may_block_writes(&self) -> bool {
        self.may_block_writes.load(Ordering::Relaxed)
    }

    /// Keeps the status up to date until the future is dropped. It must run on a thread that the disk cannot
    /// block. `probe` runs on a blocking thread; it writes, syncs and reads the file at the given path.
    pub async fn watch(
        &self,
        thread: MonitorThread,
        probe: impl Fn(&Path) -> io::Result<()> + Clone + Send + 'static,
    ) {
        tokio::join!(self.sample_forever(thread), self.probe_forever(probe));
    }

    async fn sample_forever(&self, thread: MonitorThread) {
        loop {
            let due = self.now().plus_ms(SAMPLE_INTERVAL_MS);
            tokio::time::sleep(Duration::from_millis(SAMPLE_INTERVAL_MS)).await;
            let now = self.now();
            let mut timings = self.timings.lock();
            if thread == MonitorThread::Dedicated && now.ms_since(due) >= PAUSE_MS_MIN {
                timings.record_pause(now, due);
            }
            timings.sample(now);
            let may_block = timings.are_writes_stalled(now)
                || (self.may_block_writes() && timings.fault().is_some());
            self.may_block_writes.store(may_block, Ordering::Relaxed);
        }
    }

    async fn probe_forever(
        &self,
        probe: impl Fn(&Path) -> io::Result<()> + Clone + Send + 'static,
    ) {
        let mut was_slow = false;
        loop {
            if !was_slow {
                tokio::time::sleep(PROBE_INTERVAL).await;
            }
            let probe = probe.clone();
            let path = self.path.join(PROBE_FILE);
            let started_at = self.now();
            let guard = self.start(DiskCall::Probe);
            let result = trimaran_runtime::spawn_blocking(move || probe(&path)).await;
            drop(guard);
            was_slow = self.now().ms_since(started_at) >= SLOW_MS;
            let error = result.ok().and_then(Result::err).filter(is_disk_error);
            let text =
                error.map(|error| format!("cannot write, sync and read {PROBE_FILE}: {error}"));
            self.timings.lock().set_probe_error(text);
        }
    }
}

/// Returns false for a lack of space or of file descriptors, which have their own reports and remedies.
fn is_disk_error(error: &io::Error) -> bool {
    use io::ErrorKind::{FileTooLarge, QuotaExceeded, StorageFull};
    // These have no `ErrorKind`, and the same numbers on Linux and macOS.
    const ENFILE: i32 = 23;
    const EMFILE: i32 = 24;
    !matches!(error.kind(), StorageFull | QuotaExceeded | FileTooLarge)
        && !matches!(error.raw_os_error(), Some(ENFILE | EMFILE))
}
