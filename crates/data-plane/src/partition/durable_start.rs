//! [`DurableStart`]: ensures that a follower reports only a persisted log start offset to its leader.
//!
//! DeleteRecords completes when every in-sync replica has reported the new offset. A replica that
//! reported it too early could lose power, restart with the old offset and be elected, which would
//! restore the records. A raised offset is therefore written immediately, and the old one is
//! reported until the write completes.
//!
//! Whether the next fetch waits for the write affects only latency. After a response with records
//! it does not wait, because another fetch will follow soon. After an empty one it does, because
//! the leader may park the next fetch and so delay the deletion. A failed write blocks nothing and
//! is retried later.

use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::oneshot;
use trimaran_commit_log::LogContext;
use trimaran_types::{MonotonicTime, Offset};

use super::owner::Owner;
use super::role::Role;

/// The delay before a failed write is retried.
const RETRY_AFTER_MS: u64 = 5_000;

/// Tracks the persisted log start offset.
#[derive(Debug)]
pub(super) struct DurableStart {
    writer: LogStartWriter,
    /// A lower bound on the log start offset on disk.
    persisted: Offset,
    pending_write: Option<PendingWrite>,
    retry_at: Option<MonotonicTime>,
}

/// A write in flight.
#[derive(Debug)]
struct PendingWrite {
    up_to: Offset,
    done: oneshot::Receiver<bool>,
}

/// The result of a finished write.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct StartWritten {
    up_to: Offset,
    is_written: bool,
}

impl DurableStart {
    /// Creates the tracker for a log that was opened with the log start offset `persisted`.
    pub(super) const fn new(writer: LogStartWriter, persisted: Offset) -> Self {
        Self {
            writer,
            persisted,
            pending_write: None,
            retry_at: None,
        }
    }

    /// Waits for the write in flight. Never completes if there is none.
    pub(super) async fn wait_for_write(&mut self) -> StartWritten {
        let Some(current) = &mut self.pending_write else {
            return std::future::pending().await;
        };
        let is_written = (&mut current.done).await.unwrap_or(false);
        let up_to = current.up_to;
        self.pending_write = None;
        StartWritten { up_to, is_written }
    }

    pub(super) const fn is_being_written(&self) -> bool {
        self.pending_write.is_some()
    }

    /// Returns the offset that may be reported for a log that starts at `log_start`.
    pub(super) fn reportable_start(&self, log_start: Offset) -> Offset {
        self.persisted.min(log_start)
    }

    /// Records that the log starts at `log_start` after a truncation, which makes any write in
    /// flight obsolete.
    pub(super) fn on_truncate(&mut self, log_start: Offset) {
        self.pending_write = None;
        self.persisted = self.persisted.min(log_start);
    }

    /// Discards all knowledge of the persisted offset.
    pub(super) fn reset(&mut self) {
        self.on_truncate(Offset::ZERO);
    }
}

impl Owner {
    /// Starts writing a follower's log start offset if it exceeds the persisted one.
    pub(super) fn persist_log_start(&mut self) {
        let (log_start, now) = (self.log.log_start(), self.broker.clock.now());
        let durable = &mut self.durable_start;
        let is_due = log_start > durable.persisted
            && durable.pending_write.is_none()
            && durable.retry_at.is_none_or(|retry_at| retry_at <= now);
        if is_due && matches!(self.role, Role::Follower(_)) {
            durable.pending_write = Some(PendingWrite {
                up_to: log_start,
                done: durable.writer.write(),
            });
        }
    }

    pub(super) fn on_log_start_written(&mut self, written: StartWritten) {
        let now = self.broker.clock.now();
        let durable = &mut self.durable_start;
        if written.is_written {
            durable.persisted = durable.persisted.max(written.up_to);
            durable.retry_at = None;
        } else {
            durable.retry_at = Some(now.plus_ms(RETRY_AFTER_MS));
        }
        self.persist_log_start();
        self.send_ready_replies();
    }
}

/// Writes a directory's log start offsets on a blocking thread. Requests that arrive during a write
/// share the next one. Cheap to clone.
#[derive(Debug, Clone)]
pub struct LogStartWriter(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    context: LogContext,
    queue: Mutex<Queue>,
}

#[derive(Debug, Default)]
struct Queue {
    /// At most one entry per replica, because each has at most one write in flight.
    waiting: Vec<oneshot::Sender<bool>>,
    is_writing: bool,
}

/// Fails all queued requests if the writer panics, so that none waits indefinitely.
struct PanicGuard<'a>(&'a Inner);

impl LogStartWriter {
    /// Creates the writer for the directory whose logs share `context`.
    pub fn new(context: LogContext) -> Self {
        let queue = Mutex::default();
        Self(Arc::new(Inner { context, queue }))
    }

    /// Requests a write of the current log start offsets. The receiver yields whether they reached
    /// the disk.
    pub(super) fn write(&self) -> oneshot::Receiver<bool> {
        let (reply, written) = oneshot::channel();
        let mut queue = self.0.queue.lock();
        queue.waiting.push(reply);
        if !std::mem::replace(&mut queue.is_writing, true) {
            let inner = Arc::clone(&self.0);
            tokio::task::spawn_blocking(move || inner.drain_queue());
        }
        written
    }
}

impl Inner {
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
