//! Requests flushes from the directory's flusher and handles their completion.
//!
//! At most one flush is in flight. Writes made in the meantime share the next one.

use tokio::sync::oneshot;
use trimaran_commit_log::{DirFailed, FlushRequest, FlushToken};
use trimaran_types::{MonotonicTime, Offset};

use super::event::NextFetch;
use super::owner::{Owner, SyncedReply};
use super::role::Role;
use trimaran_replication::Durability;

/// A flush in flight.
#[derive(Debug)]
pub(super) struct Flushing {
    token: FlushToken,
    done: oneshot::Receiver<Result<(), DirFailed>>,
    /// Dropped on completion, which notifies the caller of a checkpoint.
    _checkpoint: Option<oneshot::Sender<()>>,
}

impl Flushing {
    /// Resolves when the flush in flight has ended; never, when there is none.
    pub(super) async fn done(flushing: &mut Option<Self>) -> Result<FlushToken, String> {
        let Some(current) = flushing else {
            return std::future::pending().await;
        };
        let result = (&mut current.done).await;
        let ended = flushing.take().map(|flushing| flushing.token);
        match (result, ended) {
            (Ok(Ok(())), Some(token)) => Ok(token),
            (Ok(Err(error)), _) => Err(error.to_string()),
            _ => Err("the flusher has ended".to_owned()),
        }
    }
}

impl Owner {
    /// Starts a flush if the topic's settings require one and none is in flight.
    pub(super) fn flush_if_due(&mut self) {
        if self.log.unflushed_records() == 0 {
            self.unflushed_since = None;
            return;
        }
        let now = self.now();
        let since = *self.unflushed_since.get_or_insert(now);
        let waited_ms = now.ms_since(since);
        let is_old = self
            .settings
            .log
            .flush_ms
            .is_some_and(|flush_ms| waited_ms >= flush_ms);
        if self.flushing.is_some() || !(self.log.is_flush_due() || is_old) {
            return;
        }
        if let Some(request) = self.log.begin_flush() {
            self.unflushed_since = None;
            self.submit(request, None);
        }
    }

    /// Returns when `flush.ms` requires the next flush.
    pub(super) fn flush_deadline(&self) -> Option<MonotonicTime> {
        if self.flushing.is_some() {
            return None;
        }
        Some(self.unflushed_since?.plus_ms(self.settings.log.flush_ms?))
    }

    /// Writes a recovery point, below which a restart need not scan. `done` receives a value if
    /// there was nothing to write, and is dropped otherwise.
    pub(super) fn checkpoint(&mut self, done: oneshot::Sender<()>) {
        if matches!(self.role, Role::Failed) {
            return;
        }
        // A busy partition is nearly always flushing, so queue the checkpoint after the current
        // flush.
        if self.flushing.is_some() {
            self.checkpoint_due = Some(done);
            return;
        }
        match self.log.begin_checkpoint() {
            Ok(Some(request)) => self.submit(request, Some(done)),
            // Nothing was written since the last checkpoint.
            Ok(None) => {
                self.log.close_idle_file();
                self.waiting.shrink_to_fit();
                // Signal that no further checkpoint is needed.
                let _ = done.send(());
            }
            Err(error) => {
                tracing::error!(
                    partition = %self.name,
                    %error,
                    "cannot write a log's indexes and epochs; trying again later"
                );
            }
        }
    }

    /// Returns whether writes must wait for the current flush, because so much is unflushed that
    /// the kernel would soon throttle all writers.
    pub(super) fn waits_for_disk(&self) -> bool {
        self.flushing.is_some() && self.log.must_throttle_appends()
    }

    fn submit(&mut self, request: FlushRequest, checkpoint: Option<oneshot::Sender<()>>) {
        let (sender, done) = oneshot::channel();
        let token = request.token();
        self.flushing = Some(Flushing {
            token,
            done,
            _checkpoint: checkpoint,
        });
        let on_done = move |result: Result<(), DirFailed>| {
            let _ = sender.send(result);
        };
        self.dir.flusher.enqueue(request, Box::new(on_done));
        self.has_queued_flush = true;
    }

    /// Yields so that other ready owners can queue their flushes, and then starts the flusher on
    /// all of them.
    pub(super) async fn start_queued_flushes(&mut self) {
        if std::mem::take(&mut self.has_queued_flush) {
            tokio::task::yield_now().await;
            self.dir.flusher.dispatch();
        }
    }

    pub(super) fn flush_done(&mut self, done: Result<FlushToken, String>) {
        match done {
            Ok(token) => {
                match self.role {
                    Role::Follower(_) => self.log.flushed_as_follower(&token),
                    _ => self.log.flushed(&token),
                }
                self.after_flush();
            }
            Err(cause) => self.fail(&cause),
        }
    }

    fn after_flush(&mut self) {
        let (now, flushed_end) = (self.now(), self.log.flushed_end());
        let mut actions = Vec::new();
        match &mut self.role {
            Role::Leader(leader) => leader.on_flush(now, flushed_end, &mut actions),
            Role::Follower(follower) => follower.on_flush(flushed_end),
            Role::Idle(_) | Role::Failed => {}
        }
        self.execute_actions(actions);
        self.publish();
        self.send_ready_replies();
        if self.checkpoint_due.is_none() {
            self.flush_if_due();
        }
    }

    /// Replies to the fetcher once the current log end is synced and, if `waits_for_start`, the log
    /// start offset is persisted, so that the next fetch reports both. The reply also waits while
    /// too much is unflushed.
    pub(super) fn reply_when_synced(
        &mut self,
        reply: oneshot::Sender<NextFetch>,
        pause: bool,
        waits_for_start: bool,
    ) {
        self.catch_up_window.reset();
        let end = Some(self.log.log_end());
        self.reply_when(end, reply, pause, waits_for_start);
    }

    /// Replies to the fetcher of a replica below the high watermark, which may run several
    /// responses ahead of its disk.
    pub(super) fn reply_while_catching_up(
        &mut self,
        reply: oneshot::Sender<NextFetch>,
        pause: bool,
    ) {
        let end = self.catch_up_window.on_append(self.log.log_end());
        self.reply_when(end, reply, pause, false);
    }

    fn reply_when(
        &mut self,
        end: Option<Offset>,
        reply: oneshot::Sender<NextFetch>,
        pause: bool,
        waits_for_start: bool,
    ) {
        self.synced_replies.push(SyncedReply {
            end,
            waits_for_start,
            reply,
            pause,
        });
        self.send_ready_replies();
    }

    pub(super) fn send_ready_replies(&mut self) {
        let flushed_end = self.log.flushed_end();
        let follows = matches!(self.role, Role::Follower(_));
        let waits = follows && self.settings.durability() == Durability::Synced;
        let is_ahead = follows && self.waits_for_disk();
        let is_writing_start = follows && self.durable_start.is_being_written();
        let must_wait = |waiting: &SyncedReply| {
            is_ahead
                || (waiting.waits_for_start && is_writing_start)
                || (waits && waiting.end.is_some_and(|end| end > flushed_end))
        };
        let (later, now): (Vec<_>, Vec<_>) = std::mem::take(&mut self.synced_replies)
            .into_iter()
            .partition(must_wait);
        self.synced_replies = later;
        for SyncedReply { reply, pause, .. } in now {
            let _ = reply.send(self.follower_next(pause));
        }
    }
}
