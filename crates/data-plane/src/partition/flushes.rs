//! [`Flushes`]: decides when a replica's log is flushed, and submits the flush to the directory's
//! flusher.
//!
//! At most one flush is in flight. Writes made in the meantime share the next one.

use tokio::sync::oneshot;
use trimaran_commit_log::{DirFailed, FlushRequest, FlushToken, Flusher, Log};
use trimaran_types::MonotonicTime;

use super::broker_shared::Clock;

/// A flush in flight.
#[derive(Debug)]
struct Flushing {
    token: FlushToken,
    done: oneshot::Receiver<Result<(), DirFailed>>,
    /// Dropped on completion, which notifies the caller of a checkpoint.
    _checkpoint: Option<oneshot::Sender<()>>,
}

/// The flush in flight, and the work that waits for the next one.
#[derive(Debug, Default)]
pub(super) struct Flushes {
    in_flight: Option<Flushing>,
    /// Whether a flush is queued that the flusher has not been signalled to start.
    needs_dispatch: bool,
    /// The caller of a checkpoint that runs after the current flush.
    deferred_checkpoint: Option<oneshot::Sender<()>>,
    /// When the oldest record that no flush covers was written.
    unflushed_since: Option<MonotonicTime>,
}

impl Flushes {
    pub(super) const fn is_in_flight(&self) -> bool {
        self.in_flight.is_some()
    }

    /// Waits for the flush in flight. Never completes if there is none. Cancel safe.
    pub(super) async fn completion(&mut self) -> Result<FlushToken, String> {
        let Some(current) = &mut self.in_flight else {
            return std::future::pending().await;
        };
        let result = (&mut current.done).await;
        let ended = self.in_flight.take().map(|flushing| flushing.token);
        match (result, ended) {
            (Ok(Ok(())), Some(token)) => Ok(token),
            (Ok(Err(error)), _) => Err(error.to_string()),
            _ => Err("the flusher has ended".to_owned()),
        }
    }

    /// Submits a flush if the log or `flush_ms` requires one and none is in flight.
    pub(super) fn flush_if_due(
        &mut self,
        log: &mut Log,
        flush_ms: Option<u64>,
        flusher: &Flusher,
        clock: &Clock,
    ) {
        if log.unflushed_records() == 0 {
            self.unflushed_since = None;
            return;
        }
        let now = clock.now();
        let since = *self.unflushed_since.get_or_insert(now);
        let waited_ms = now.ms_since(since);
        let is_old = flush_ms.is_some_and(|flush_ms| waited_ms >= flush_ms);
        if self.is_in_flight() || !(log.is_flush_due() || is_old) {
            return;
        }
        if let Some(request) = log.begin_flush() {
            self.unflushed_since = None;
            self.submit(flusher, request, None);
        }
    }

    /// Returns when `flush.ms` requires the next flush.
    pub(super) fn next_deadline(&self, flush_ms: Option<u64>) -> Option<MonotonicTime> {
        if self.is_in_flight() {
            return None;
        }
        Some(self.unflushed_since?.plus_ms(flush_ms?))
    }

    /// Returns whether writes must wait for the current flush, because so much is unflushed that
    /// the kernel would soon throttle all writers.
    pub(super) fn throttles_appends(&self, log: &Log) -> bool {
        self.is_in_flight() && log.must_throttle_appends()
    }

    /// Queues a flush, which starts with [`Self::dispatch`]. `checkpoint` is dropped when it ends.
    pub(super) fn submit(
        &mut self,
        flusher: &Flusher,
        request: FlushRequest,
        checkpoint: Option<oneshot::Sender<()>>,
    ) {
        let (sender, done) = oneshot::channel();
        let token = request.token();
        self.in_flight = Some(Flushing {
            token,
            done,
            _checkpoint: checkpoint,
        });
        let on_done = move |result: Result<(), DirFailed>| {
            let _ = sender.send(result);
        };
        flusher.enqueue(request, Box::new(on_done));
        self.needs_dispatch = true;
    }

    /// Yields so that other ready owners can queue their flushes, and then starts the flusher on
    /// all of them.
    pub(super) async fn dispatch(&mut self, flusher: &Flusher) {
        if std::mem::take(&mut self.needs_dispatch) {
            tokio::task::yield_now().await;
            flusher.dispatch();
        }
    }

    /// Holds a checkpoint back until the flush in flight has ended.
    pub(super) fn defer_checkpoint(&mut self, done: oneshot::Sender<()>) {
        self.deferred_checkpoint = Some(done);
    }

    pub(super) const fn has_deferred_checkpoint(&self) -> bool {
        self.deferred_checkpoint.is_some()
    }

    /// Returns the deferred checkpoint once no flush is in flight.
    pub(super) fn take_due_checkpoint(&mut self) -> Option<oneshot::Sender<()>> {
        self.deferred_checkpoint
            .take_if(|_| self.in_flight.is_none())
    }

    pub(super) fn cancel_checkpoint(&mut self) {
        self.deferred_checkpoint = None;
    }
}
