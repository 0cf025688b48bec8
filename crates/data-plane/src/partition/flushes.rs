//! [`Flushes`]: decides when a replica's log is flushed, and submits the flush to the directory's
//! flusher.
//!
//! A write joins the next sync. It extends the log's journalled flush while that is queued, and begins another one while
//! that is being written. At most one sync of the log's own files is in flight, and the writes that need one share the next.

use std::future::poll_fn;
use std::pin::Pin;
use std::task::Poll;

use tokio::sync::oneshot;
use trimaran_commit_log::{DirFailed, FlushRequest, FlushToken, Flusher, Log};
use trimaran_types::MonotonicTime;

use super::broker_shared::Clock;
use crate::scheduling::run_queued_tasks;

/// With this many flushes of a log in flight, a write begins no other. One is queued for the journal, one is being written, one has been synced but not yet
/// reported, and one syncs the files. More could only wait for file syncs, to which a full journal passes its entries.
const IN_FLIGHT_MAX: usize = 4;

/// A flush in flight.
#[derive(Debug)]
struct Flushing {
    token: FlushToken,
    done: oneshot::Receiver<Result<(), DirFailed>>,
    /// Dropped on completion, which notifies the caller of a checkpoint.
    _checkpoint: Option<oneshot::Sender<()>>,
}

/// The flushes in flight, and the work that waits for the next one.
#[derive(Debug, Default)]
pub(super) struct Flushes {
    /// Oldest first.
    in_flight: Vec<Flushing>,
    /// Whether a flush is queued that the flusher has not been signalled to start.
    needs_dispatch: bool,
    /// The caller of a checkpoint that runs after the current sync of the files.
    deferred_checkpoint: Option<oneshot::Sender<()>>,
    /// When the oldest record that no flush covers was written.
    unflushed_since: Option<MonotonicTime>,
}

impl Flushes {
    pub(super) const fn is_in_flight(&self) -> bool {
        !self.in_flight.is_empty()
    }

    /// Returns whether a flush in flight syncs the log's own files.
    pub(super) fn is_syncing_files(&self) -> bool {
        self.in_flight.iter().any(|it| !it.token.is_journalled())
    }

    /// Waits for any flush in flight, because each covers the whole log up to its end. Never completes if there is none.
    /// Cancel safe.
    pub(super) async fn completion(&mut self) -> Result<FlushToken, String> {
        let (index, result) = poll_fn(|context| {
            for (index, flushing) in self.in_flight.iter_mut().enumerate() {
                if let Poll::Ready(result) = Pin::new(&mut flushing.done).poll(context) {
                    return Poll::Ready((index, result));
                }
            }
            Poll::Pending
        })
        .await;
        let ended = self.in_flight.remove(index);
        match result {
            Ok(Ok(())) => Ok(ended.token),
            Ok(Err(error)) => Err(error.to_string()),
            Err(_) => Err("the flusher has ended".to_owned()),
        }
    }

    /// Makes a flush cover the whole log, if the log or `flush_ms` requires that and it can begin now.
    pub(super) fn flush_if_due(
        &mut self,
        log: &mut Log,
        flush_ms: Option<u64>,
        flusher: &Flusher,
        clock: &Clock,
    ) {
        let is_covered = |it: &Flushing| log.is_covered_by(&it.token);
        if log.unflushed_records() == 0 || self.in_flight.iter().any(is_covered) {
            self.unflushed_since = None;
            return;
        }
        let is_due = log.is_flush_due() || {
            let now = clock.now();
            let waited_ms = now.ms_since(*self.unflushed_since.get_or_insert(now));
            flush_ms.is_some_and(|flush_ms| waited_ms >= flush_ms)
        };
        if is_due && self.cover(log, flusher) {
            self.unflushed_since = None;
        }
    }

    /// Extends or begins a flush, and returns whether that was possible.
    fn cover(&mut self, log: &mut Log, flusher: &Flusher) -> bool {
        let latest = self
            .in_flight
            .iter_mut()
            .rfind(|it| it.token.is_journalled());
        if let Some(latest) = latest
            && let Some(token) = log.extend_flush()
        {
            latest.token = token;
            return true;
        }
        let request = if self.in_flight.len() >= IN_FLIGHT_MAX {
            None
        } else if self.may_sync_files() {
            log.begin_flush()
        } else {
            log.begin_journalled_flush()
        };
        request.map(|it| self.submit(flusher, it, None)).is_some()
    }

    /// A deferred checkpoint is the next sync of the files.
    fn may_sync_files(&self) -> bool {
        !self.is_syncing_files() && self.deferred_checkpoint.is_none()
    }

    /// Syncs the segment beside the journalled flushes, if the log needs that.
    pub(super) fn sync_segment_if_due(&mut self, log: &Log, flusher: &Flusher) {
        if self.may_sync_files()
            && let Some(request) = log.begin_segment_sync()
        {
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
        // A broker has thousands of these lists.
        self.in_flight.reserve_exact(1);
        self.in_flight.push(Flushing {
            token: request.token(),
            done,
            _checkpoint: checkpoint,
        });
        let on_done = move |result: Result<(), DirFailed>| {
            let _ = sender.send(result);
        };
        flusher.enqueue(request, Box::new(on_done));
        self.needs_dispatch = true;
    }

    /// Lets other ready owners queue their flushes, and then starts the flusher on all of them.
    pub(super) async fn dispatch(&mut self, flusher: &Flusher) {
        if std::mem::take(&mut self.needs_dispatch) && flusher.needs_dispatch() {
            run_queued_tasks().await;
            flusher.dispatch();
        }
    }

    /// Holds a checkpoint back until the sync of the files has ended.
    pub(super) fn defer_checkpoint(&mut self, done: oneshot::Sender<()>) {
        self.deferred_checkpoint = Some(done);
    }

    /// Returns the deferred checkpoint once it can sync the files.
    pub(super) fn take_due_checkpoint(&mut self) -> Option<oneshot::Sender<()>> {
        let is_due = !self.is_syncing_files();
        self.deferred_checkpoint.take_if(|_| is_due)
    }

    pub(super) fn cancel_checkpoint(&mut self) {
        self.deferred_checkpoint = None;
    }
}
