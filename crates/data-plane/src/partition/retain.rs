//! Applies retention to committed records. Segment files are deleted only after the new log start
//! offset is persisted.

use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::{Notify, oneshot};
use trimaran_commit_log::{DeleteError, DeletedSegments, RetentionOutcome};
use trimaran_types::{Offset, TopicIdPartition};

use super::event::Event;
use super::owner::Owner;
use super::role::Role;
use super::{Clock, PartitionHandle};

impl PartitionHandle {
    /// Applies the retention settings, and returns what may be deleted once the log start offset is durable.
    ///
    /// The log may need a segment's record timestamps first. They are read here, outside the partition's task.
    pub(crate) async fn retain(&self) -> Option<RetentionOutcome> {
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

    async fn apply_retention(&self) -> Option<RetentionOutcome> {
        let (reply, receiver) = oneshot::channel();
        if !self.send(Event::Retain(reply)).await {
            return None;
        }
        receiver.await.ok().flatten()
    }

    /// Removes the segments that end at or below `durable_start` from the log.
    pub(crate) async fn delete_segments(&self, durable_start: Offset) -> Option<DeletedSegments> {
        let (reply, receiver) = oneshot::channel();
        let event = Event::DeleteSegments(Box::new((durable_start, reply)));
        if !self.send(event).await {
            return None;
        }
        receiver.await.ok().flatten()
    }
}

impl Owner {
    pub(super) fn retain(&mut self, reply: oneshot::Sender<Option<RetentionOutcome>>) {
        if matches!(self.role, Role::Failed) {
            return;
        }
        let high_watermark = self.known_high_watermark();
        let retained = self.log.apply_retention(high_watermark, Clock::wall());
        let retained = self.handle_delete_result(retained);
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
        let _ = reply.send(self.handle_delete_result(deleted));
    }

    fn handle_delete_result<T>(&mut self, result: Result<Option<T>, DeleteError>) -> Option<T> {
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

    /// Raises the log start offset on request, and triggers deletion of the segments below it.
    pub(super) fn raise_log_start(&mut self, to: Offset) {
        self.log.advance_log_start(to);
        self.log_start_moved();
        if self.log.has_segment_below_start() {
            self.dir.retention.records_deleted(self.id);
        }
    }

    /// Passes the new log start offset to the state machine and publishes it.
    fn log_start_moved(&mut self) {
        let log_start = self.log.log_start();
        match &mut self.role {
            Role::Leader(leader) => leader.on_log_start_raised(log_start),
            Role::Follower(follower) => follower.on_log_start_raised(log_start),
            Role::Idle(_) | Role::Failed => {
                self.high_watermark = self.high_watermark.max(log_start);
            }
        }
        self.publish();
    }
}

/// Lets replicas trigger retention before its next round, for example to free a full disk promptly.
/// Cheap to clone.
#[derive(Debug, Clone, Default)]
pub struct RetentionTrigger(Arc<Inner>);

#[derive(Debug, Default)]
struct Inner {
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
    pub(super) fn records_deleted(&self, id: TopicIdPartition) {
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
