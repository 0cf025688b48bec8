//! Flushes: asked for here, done by the directory's flusher, answered as an event.
//!
//! One is in flight at most; what is written meanwhile goes into the next one, so a busy partition
//! syncs many appends at once.

use tokio::sync::oneshot;
use trimaran_commit_log::{DirFailed, FlushRequest, FlushToken};
use trimaran_types::{MonotonicTime, Offset};

use super::event::FollowerNext;
use super::owner::{Owner, SyncedReply};
use super::role::Role;
use trimaran_replication::Durability;

/// A flush in flight.
#[derive(Debug)]
pub(super) struct Flushing {
    token: FlushToken,
    done: oneshot::Receiver<Result<(), DirFailed>>,
    /// Dropped when it has ended, for whoever asked for a checkpoint.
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
    /// Begins a flush if the topic's settings ask for one and none is in flight.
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

    /// When `flush.ms` asks for the next flush.
    pub(super) fn flush_deadline(&self) -> Option<MonotonicTime> {
        if self.flushing.is_some() {
            return None;
        }
        Some(self.unflushed_since?.plus_ms(self.settings.log.flush_ms?))
    }

    /// Prepares a recovery point, so that a restart need not look at what lies below. `done` is told when there
    /// was nothing left to do, and dropped when there was.
    pub(super) fn checkpoint(&mut self, done: oneshot::Sender<()>) {
        if matches!(self.role, Role::Failed) {
            return;
        }
        // A busy partition is nearly always flushing: its turn comes after the flush in flight.
        if self.flushing.is_some() {
            self.checkpoint_due = Some(done);
            return;
        }
        match self.log.begin_checkpoint() {
            Ok(Some(request)) => self.submit(request, Some(done)),
            // Nothing was written since the last one.
            Ok(None) => {
                self.log.close_idle_file();
                self.waiting.shrink_to_fit();
                // Who asked need not ask again.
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

    /// Whether nothing more is to be written before the flush in flight has ended: too much is in memory
    /// alone, and soon the system would hold up everybody.
    pub(super) fn waits_for_disk(&self) -> bool {
        self.flushing.is_some() && self.log.is_ahead_of_disk()
    }

    fn submit(&mut self, request: FlushRequest, checkpoint: Option<oneshot::Sender<()>>) {
        let (tell, done) = oneshot::channel();
        let token = request.token();
        self.flushing = Some(Flushing {
            token,
            done,
            _checkpoint: checkpoint,
        });
        let on_done = move |result: Result<(), DirFailed>| {
            let _ = tell.send(result);
        };
        self.dir.flusher.gather(request, Box::new(on_done));
        self.flush_gathers = true;
    }

    /// Has the flusher begin with what this owner and others have asked for, once all owners that are
    /// ready have had their turn. Nobody is waited for: with nothing else to do, this returns at once.
    pub(super) async fn begin_gathered(&mut self) {
        if std::mem::take(&mut self.flush_gathers) {
            tokio::task::yield_now().await;
            self.dir.flusher.begin();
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
            Role::Leader(leader) => leader.flushed(now, flushed_end, &mut actions),
            Role::Follower(follower) => follower.flushed(flushed_end),
            Role::Idle(_) | Role::Failed => {}
        }
        self.carry_out(actions);
        self.publish();
        self.reply_to_synced();
        if self.checkpoint_due.is_none() {
            self.flush_if_due();
        }
    }

    /// Tells the fetcher to go on: at once, or when what the log has now is synced and, if it is to wait
    /// for that, its start on the disk, so that the next fetch reports both. Also not before the disk has
    /// caught up, where it has to.
    pub(super) fn reply_when_synced(
        &mut self,
        reply: oneshot::Sender<FollowerNext>,
        pause: bool,
        waits_for_start: bool,
    ) {
        self.copy_window.forget();
        let end = Some(self.log.log_end());
        self.reply_when(end, reply, pause, waits_for_start);
    }

    /// The same of a replica that lacks committed records, which may go on some answers ahead of the disk.
    pub(super) fn reply_to_copying(&mut self, reply: oneshot::Sender<FollowerNext>, pause: bool) {
        let end = self.copy_window.appended(self.log.log_end());
        self.reply_when(end, reply, pause, false);
    }

    fn reply_when(
        &mut self,
        end: Option<Offset>,
        reply: oneshot::Sender<FollowerNext>,
        pause: bool,
        waits_for_start: bool,
    ) {
        self.synced_replies.push(SyncedReply {
            end,
            waits_for_start,
            reply,
            pause,
        });
        self.reply_to_synced();
    }

    pub(super) fn reply_to_synced(&mut self) {
        let flushed_end = self.log.flushed_end();
        let follows = matches!(self.role, Role::Follower(_));
        let waits = follows && self.settings.durability() == Durability::Synced;
        let is_ahead = follows && self.waits_for_disk();
        let is_writing_start = follows && self.durable_start.is_being_written();
        let is_early = |waiting: &SyncedReply| {
            is_ahead
                || (waiting.waits_for_start && is_writing_start)
                || (waits && waiting.end.is_some_and(|end| end > flushed_end))
        };
        let (later, now): (Vec<_>, Vec<_>) = std::mem::take(&mut self.synced_replies)
            .into_iter()
            .partition(is_early);
        self.synced_replies = later;
        for SyncedReply { reply, pause, .. } in now {
            let _ = reply.send(self.follower_next(pause));
        }
    }
}
