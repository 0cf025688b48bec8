//! [`DirShared`]: the state that the replicas in one log directory share. It persists log start
//! offsets, rejects appends to a full disk and triggers retention.

use std::collections::BTreeSet;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::{Notify, oneshot};
use trimaran_commit_log::{Flusher, LogContext};
use trimaran_types::{DirectoryId, MonotonicTime, TopicIdPartition};

use super::high_watermarks::HighWatermarkCheckpoint;
use super::read::DiskReads;

/// The state shared by the replicas in one log directory. Cheap to clone.
#[derive(Debug, Clone)]
pub struct DirShared {
    /// The log directory's id.
    pub directory_id: DirectoryId,
    /// Syncs the directory's logs.
    pub flusher: Arc<Flusher>,
    /// Limits concurrent disk reads.
    pub disk_reads: DiskReads,
    /// Persists the log start offsets.
    pub log_starts: LogStartWriter,
    /// Persists the high watermarks.
    pub high_watermarks: Arc<HighWatermarkCheckpoint>,
    /// Rejects appends while the disk is full.
    pub full_disk_gate: FullDiskGate,
    /// Lets replicas trigger retention early.
    pub retention: RetentionTrigger,
}

impl DirShared {
    /// Returns whether the directory has failed.
    pub(super) fn has_failed(&self) -> bool {
        self.log_starts.0.context.health.failure().is_some()
    }
}

/// Writes a directory's log start offsets on a blocking thread. Requests that arrive during a write
/// share the next one. Cheap to clone.
#[derive(Debug, Clone)]
pub struct LogStartWriter(Arc<WriterState>);

#[derive(Debug)]
struct WriterState {
    context: LogContext,
    queue: Mutex<WriteQueue>,
}

#[derive(Debug, Default)]
struct WriteQueue {
    /// At most one entry per replica, because each has at most one write in flight.
    waiting: Vec<oneshot::Sender<bool>>,
    is_writing: bool,
}

/// Fails all queued requests if the writer panics, so that none waits indefinitely.
struct PanicGuard<'a>(&'a WriterState);

impl LogStartWriter {
    /// Creates the writer for the directory whose logs share `context`.
    pub fn new(context: LogContext) -> Self {
        let queue = Mutex::default();
        Self(Arc::new(WriterState { context, queue }))
    }

    /// Requests a write of the current log start offsets. The receiver yields whether they reached
    /// the disk.
    pub(super) fn write(&self) -> oneshot::Receiver<bool> {
        let (reply, written) = oneshot::channel();
        let mut queue = self.0.queue.lock();
        queue.waiting.push(reply);
        if !std::mem::replace(&mut queue.is_writing, true) {
            let inner = Arc::clone(&self.0);
            trimaran_runtime::spawn_blocking(move || inner.drain_queue());
        }
        written
    }
}

impl WriterState {
    fn drain_queue(&self) {
        let _guard = PanicGuard(self);
        loop {
            let mut queue = self.queue.lock();
            if queue.waiting.is_empty() {
                queue.is_writing = false;
                return;
            }
            let waiting = std::mem::take(&mut queue.waiting);
            drop(queue);
            let written = self.context.write_log_starts();
            if let Err(error) = &written {
                tracing::error!(%error, "cannot write log start offsets; trying again");
            }
            for reply in waiting {
                let _ = reply.send(written.is_ok());
            }
        }
    }
}

impl Drop for PanicGuard<'_> {
    fn drop(&mut self) {
        if std::thread::panicking() {
            let mut queue = self.0.queue.lock();
            queue.waiting.clear();
            queue.is_writing = false;
        }
    }
}

/// How long large appends are rejected after a failed write. Ten attempts a second, of a few
/// milliseconds each, cost about 5% of a thread and delay recovery by at most 100 ms.
pub(super) const REJECTION_PERIOD_MS: u64 = 100;

/// Briefly rejects large appends to a log directory after a write has failed for lack of space.
/// Cheap to clone; all of the broker's clones share one clock.
///
/// Undoing a failed append costs a truncation and a sync on a thread that also serves requests and
/// heartbeats, and producers retry hundreds of times a second. After a failure, the directory
/// therefore briefly rejects large appends without touching the disk. Appends of at most half the
/// failed size are still attempted, so that large batches do not block small ones and the number of
/// attempts is logarithmic.
#[derive(Debug, Clone, Default)]
pub struct FullDiskGate(Arc<Mutex<Option<FailedWrite>>>);

/// The most recent write that failed for lack of space.
#[derive(Debug, Clone, Copy)]
struct FailedWrite {
    bytes: u64,
    until: MonotonicTime,
}

impl FullDiskGate {
    /// Returns whether an append of `bytes` should be attempted.
    pub(super) fn admits(&self, bytes: u64, now: MonotonicTime) -> bool {
        let failure = *self.0.lock();
        failure.is_none_or(|failure| failure.until <= now || bytes <= failure.bytes / 2)
    }

    /// Records that a write of `bytes` failed for lack of space.
    pub(super) fn record_failure(&self, bytes: u64, now: MonotonicTime) {
        let until = now.plus_ms(REJECTION_PERIOD_MS);
        let mut last = self.0.lock();
        *last = Some(FailedWrite { bytes, until });
    }
}

/// Lets replicas trigger retention before its next round, for example to free a full disk promptly.
/// Cheap to clone.
#[derive(Debug, Clone, Default)]
pub struct RetentionTrigger(Arc<TriggerState>);

#[derive(Debug, Default)]
struct TriggerState {
    requests: Mutex<RetentionRequests>,
    notify: Notify,
}

/// The requests since retention last checked.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct RetentionRequests {
    /// The replicas that have whole segments below their log start offset.
    pub(crate) records_deleted: BTreeSet<TopicIdPartition>,
    /// Whether an append failed because the disk was full.
    pub(crate) disk_full: bool,
}

impl RetentionTrigger {
    pub(crate) fn records_deleted(&self, id: TopicIdPartition) {
        self.trigger(|requests| {
            requests.records_deleted.insert(id);
        });
    }

    pub(super) fn report_disk_full(&self) {
        self.trigger(|requests| requests.disk_full = true);
    }

    fn trigger(&self, update: impl FnOnce(&mut RetentionRequests)) {
        update(&mut self.0.requests.lock());
        self.0.notify.notify_one();
    }

    fn take(&self) -> RetentionRequests {
        std::mem::take(&mut *self.0.requests.lock())
    }

    /// Waits for the next requests. Cancel safe.
    pub(crate) async fn next(&self) -> RetentionRequests {
        loop {
            let requests = self.take();
            if requests != RetentionRequests::default() {
                return requests;
            }
            self.0.notify.notified().await;
        }
    }
}

#[cfg(test)]
mod tests {

    use super::*;

    #[test]
    fn gate_briefly_rejects_appends_above_half_the_failed_size() {
        let gate = FullDiskGate::default();
        let at = MonotonicTime;
        assert!(gate.admits(u64::MAX, at(0)));
        gate.record_failure(1_000, at(50));
        for bytes in [501, 1_000, u64::MAX] {
            assert!(!gate.admits(bytes, at(50)));
            assert!(!gate.clone().admits(bytes, at(149)), "another partition");
            assert!(gate.admits(bytes, at(150)));
        }
        assert!(gate.admits(500, at(50)));
    }

    #[test]
    fn consecutive_attempts_are_logarithmically_bounded() {
        let gate = FullDiskGate::default();
        let mut attempts = 0;
        for bytes in (0..=100_000_u64).rev() {
            if gate.admits(bytes, MonotonicTime(1)) {
                attempts += 1;
                gate.record_failure(bytes, MonotonicTime(1));
            }
        }
        assert!((10..=20).contains(&attempts), "{attempts}");
    }
}
