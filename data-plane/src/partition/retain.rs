//! Old records go: the log decides within what is committed, its files go when the new start is on
//! the disk.

use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::{Notify, oneshot};
use trimaran_commit_log::{DeleteError, DeletedSegments, Retained};
use trimaran_types::{Offset, TopicIdPartition};

use super::event::Event;
use super::owner::Owner;
use super::role::Role;
use super::{Clock, PartitionHandle};

impl PartitionHandle {
    /// Applies the retention settings, and returns what may be deleted once the log start offset is durable.
    ///
    /// The log may need a segment's record timestamps first. They are read here, outside the partition's task.
    pub(crate) async fn retain(&self) -> Option<Retained> {
        let mut retained = self.apply_retention().await;
        // Each existing segment is scanned once at most, so the loop ends even while records keep arriving.
        let mut unscanned = Offset::ZERO..self.status().log_end;
        while let Some(base) = self.reader().pending_retention_scan()
            && unscanned.contains(&base)
        {
            unscanned.start = base.next();
            let reader = self.reader().clone();
            let scanned = tokio::task::spawn_blocking(move || reader.scan_for_retention()).await;
            if let Err(error) = scanned.unwrap_or_else(|error| Err(io::Error::other(error))) {
                tracing::warn!(
                    partition = %self.name(), %base, %error,
                    "cannot read the record timestamps of a segment; retention keeps it for now"
                );
                break;
            }
            retained = self.apply_retention().await.or(retained);
        }
        retained
    }

    async fn apply_retention(&self) -> Option<Retained> {
        let (reply, answer) = oneshot::channel();
        if !self.send(Event::Retain(reply)).await {
            return None;
        }
        answer.await.ok().flatten()
    }

    /// Takes segments out of the log that end at or below `durable_start`.
    pub(crate) async fn delete_segments(&self, durable_start: Offset) -> Option<DeletedSegments> {
        let (reply, answer) = oneshot::channel();
        let event = Event::DeleteSegments(Box::new((durable_start, reply)));
        if !self.send(event).await {
            return None;
        }
        answer.await.ok().flatten()
    }
}

impl Owner {
    pub(super) fn retain(&mut self, reply: oneshot::Sender<Option<Retained>>) {
        if matches!(self.role, Role::Failed) {
            return;
        }
        let high_watermark = self.known_high_watermark();
        let retained = self.log.retain(high_watermark, Clock::wall());
        let retained = self.checked(retained);
        if retained.is_some() {
            self.log_start_moved();
        }
        let _ = reply.send(retained);
    }

    pub(super) fn delete_segments(
        &mut self,
        durable_start: Offset,
        reply: oneshot::Sender<Option<DeletedSegments>>,
    ) {
        if matches!(self.role, Role::Failed) {
            return;
        }
        let deleted = self.log.delete_segments(durable_start);
        let _ = reply.send(self.checked(deleted));
    }

    fn checked<T>(&mut self, result: Result<Option<T>, DeleteError>) -> Option<T> {
        result.unwrap_or_else(|error| {
            match &error {
                DeleteError::DirFailed(failed) => self.fail(&failed.to_string()),
                DeleteError::Io { .. } => {
                    tracing::error!(
                        partition = %self.name,
                        %error,
                        "cannot delete old segments now; trying again at the next check"
                    );
                }
            }
            None
        })
    }

    /// Raises the log start by somebody's wish; segments that nobody can read any more go soon.
    pub(super) fn raise_log_start(&mut self, to: Offset) {
        self.log.raise_log_start(to);
        self.log_start_moved();
        if self.log.has_segment_below_start() {
            self.dir.retention.records_deleted(self.id);
        }
    }

    /// The log starts later: the core and everybody else hear of it.
    fn log_start_moved(&mut self) {
        let log_start = self.log.log_start();
        match &mut self.role {
            Role::Leader(leader) => leader.log_start_raised(log_start),
            Role::Follower(follower) => follower.log_start_raised(log_start),
            Role::Idle(_) | Role::Failed => {
                self.high_watermark = self.high_watermark.max(log_start);
            }
        }
        self.publish();
    }
}

/// What the replicas of a log directory want done before retention looks again: whoever deletes records on a full
/// disk does so for the space, and does not mean in five minutes. Cheap to clone.
#[derive(Debug, Clone, Default)]
pub struct RetentionCalls(Arc<Inner>);

#[derive(Debug, Default)]
struct Inner {
    called: Mutex<Called>,
    bell: Notify,
}

/// What was called for since the last answer.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Called {
    /// Replicas of which whole segments lie below the log start.
    pub(crate) records_deleted: BTreeSet<TopicIdPartition>,
    /// An append found the disk full.
    pub(crate) found_no_space: bool,
}

impl RetentionCalls {
    pub(super) fn records_deleted(&self, id: TopicIdPartition) {
        self.call(|called| {
            called.records_deleted.insert(id);
        });
    }

    pub(super) fn found_no_space(&self) {
        self.call(|called| called.found_no_space = true);
    }

    fn call(&self, note: impl FnOnce(&mut Called)) {
        note(&mut self.0.called.lock());
        self.0.bell.notify_one();
    }

    fn take(&self) -> Called {
        std::mem::take(&mut *self.0.called.lock())
    }

    /// Waits until there is something to do. Dropped while it waits, it has taken nothing.
    pub(crate) async fn next(&self) -> Called {
        loop {
            let called = self.take();
            if called != Called::default() {
                return called;
            }
            self.0.bell.notified().await;
        }
    }
}
