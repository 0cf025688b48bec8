//! [`Following`]: decides when a follower may send its next fetch, and what that fetch reports.
//!
//! The leader counts the offsets in a fetch as durable, so the reply that releases the fetcher waits
//! for the disk.

use std::collections::VecDeque;

use tokio::sync::oneshot;
use trimaran_replication::Durability;
use trimaran_replication::follower::FetchPosition;
use trimaran_types::{LeaderEpoch, MonotonicTime, Offset};

use super::dir_shared::LogStartWriter;
use super::mailbox::NextFetch;
use super::role::Role;

/// A reply to the fetcher that waits for a sync.
#[derive(Debug)]
struct SyncedReply {
    /// The offset that must be flushed first, if any.
    end: Option<Offset>,
    /// Whether the reply also waits for a pending write of the log start offset.
    waits_for_start: bool,
    reply: oneshot::Sender<NextFetch>,
    pause: bool,
}

/// The state of a follower between a fetch response and its next fetch.
#[derive(Debug)]
pub(super) struct Following {
    /// Replies to the fetcher that wait for a sync.
    synced_replies: Vec<SyncedReply>,
    catch_up_window: CatchUpWindow,
    durable_start: DurableStart,
    reported_stall: ReportedStall,
    /// Whether the leader rejected the latest fetch of this leader epoch.
    is_rejected: bool,
    /// The offset from which a leader lacked this replica's committed records. It outlives the
    /// leader epoch, until the replica leads or agrees with a leader.
    kept_from: Option<Offset>,
}

impl Following {
    /// Creates the state for a log that was opened with the log start offset `log_start`.
    pub(super) fn new(writer: LogStartWriter, log_start: Offset) -> Self {
        Self {
            synced_replies: Vec::new(),
            catch_up_window: CatchUpWindow::default(),
            durable_start: DurableStart::new(writer, log_start),
            reported_stall: ReportedStall::default(),
            is_rejected: false,
            kept_from: None,
        }
    }

    pub(super) const fn is_rejected(&self) -> bool {
        self.is_rejected || self.kept_from.is_some()
    }

    pub(super) const fn kept_from(&self) -> Option<Offset> {
        self.kept_from
    }

    pub(super) const fn set_kept_from(&mut self, kept_from: Option<Offset>) {
        self.kept_from = kept_from;
    }

    pub(super) const fn set_rejected(&mut self, is_rejected: bool) {
        self.is_rejected = is_rejected;
    }

    pub(super) const fn durable_start(&self) -> &DurableStart {
        &self.durable_start
    }

    pub(super) const fn durable_start_mut(&mut self) -> &mut DurableStart {
        &mut self.durable_start
    }

    /// Returns the instructions for the next fetch.
    pub(super) fn next_fetch(&self, role: &Role, pause: bool) -> NextFetch {
        match role {
            Role::Follower(follower) => NextFetch {
                position: follower.next_fetch().map(|next| FetchPosition {
                    log_start: self.durable_start.reportable_start(next.log_start),
                    ..next
                }),
                pause,
            },
            _ => NextFetch::STOP,
        }
    }

    /// Queues a reply until `log_end` is synced and, if `waits_for_start`, the log start offset is
    /// persisted, so that the next fetch reports both.
    pub(super) fn reply_when_synced(
        &mut self,
        reply: oneshot::Sender<NextFetch>,
        log_end: Offset,
        pause: bool,
        waits_for_start: bool,
    ) {
        self.catch_up_window.reset();
        self.synced_replies.push(SyncedReply {
            end: Some(log_end),
            waits_for_start,
            reply,
            pause,
        });
    }

    /// Queues the reply of a replica below the high watermark, which may run several responses ahead
    /// of its disk.
    pub(super) fn reply_while_catching_up(
        &mut self,
        reply: oneshot::Sender<NextFetch>,
        log_end: Offset,
        pause: bool,
    ) {
        self.synced_replies.push(SyncedReply {
            end: self.catch_up_window.on_append(log_end),
            waits_for_start: false,
            reply,
            pause,
        });
    }

    /// Sends the replies that need not wait any longer. All of them wait while `is_disk_behind`.
    pub(super) fn send_ready_replies(
        &mut self,
        role: &Role,
        durability: Durability,
        flushed_end: Offset,
        is_disk_behind: bool,
    ) {
        let follows = matches!(role, Role::Follower(_));
        let waits = follows && durability == Durability::Synced;
        let is_ahead = follows && is_disk_behind;
        let is_writing_start = follows && self.durable_start.is_being_written();
        let must_wait = |waiting: &SyncedReply| {
            is_ahead
                || (waiting.waits_for_start && is_writing_start)
                || (waits && waiting.end.is_some_and(|end| end > flushed_end))
        };
        let mut replies = std::mem::take(&mut self.synced_replies);
        for SyncedReply { reply, pause, .. } in replies.extract_if(.., |it| !must_wait(it)) {
            let _ = reply.send(self.next_fetch(role, pause));
        }
        // An idle replica keeps no list.
        if !replies.is_empty() {
            self.synced_replies = replies;
        }
    }

    /// Stops the fetcher for this leader epoch.
    pub(super) fn stop_fetching(&mut self) {
        self.is_rejected = false;
        for SyncedReply { reply, .. } in self.synced_replies.drain(..) {
            let _ = reply.send(NextFetch::STOP);
        }
    }

    /// Records a stall, and returns whether its position or cause differs from the last one.
    pub(super) fn record_stall(
        &mut self,
        leader_epoch: Option<LeaderEpoch>,
        log_end: Offset,
        cause: &str,
    ) -> bool {
        self.reported_stall.should_log(leader_epoch, log_end, cause)
    }
}

/// The delay before a failed write is retried.
const RETRY_AFTER_MS: u64 = 5_000;

/// Ensures that a follower reports only a persisted log start offset to its leader.
///
/// DeleteRecords completes when every in-sync replica has reported the new offset. A replica that
/// reported it too early could lose power, restart with the old offset and be elected, which would
/// restore the records. A raised offset is therefore written immediately, and the old one is
/// reported until the write completes.
///
/// Whether the next fetch waits for the write affects only latency. After a response with records
/// it does not wait, because another fetch will follow soon. After an empty one it does, because
/// the leader may park the next fetch and so delay the deletion. A failed write blocks nothing and
/// is retried later.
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
    const fn new(writer: LogStartWriter, persisted: Offset) -> Self {
        Self {
            writer,
            persisted,
            pending_write: None,
            retry_at: None,
        }
    }

    /// Starts writing `log_start` if it exceeds the persisted offset.
    pub(super) fn persist(&mut self, log_start: Offset, now: MonotonicTime) {
        let is_due = log_start > self.persisted
            && self.pending_write.is_none()
            && self.retry_at.is_none_or(|retry_at| retry_at <= now);
        if is_due {
            self.pending_write = Some(PendingWrite {
                up_to: log_start,
                done: self.writer.write(),
            });
        }
    }

    pub(super) fn on_written(&mut self, written: StartWritten, now: MonotonicTime) {
        if written.is_written {
            self.persisted = self.persisted.max(written.up_to);
            self.retry_at = None;
        } else {
            self.retry_at = Some(now.plus_ms(RETRY_AFTER_MS));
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
    fn reportable_start(&self, log_start: Offset) -> Offset {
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

/// The maximum number of unflushed fetch responses, each about 1 MB.
const UNFLUSHED_RESPONSES_MAX: usize = 8;

/// The log end offsets after the most recent fetch responses.
///
/// No producer waits for an out-of-sync replica, so it continues to fetch while its syncs run. The
/// unflushed data must stay bounded, or the kernel would throttle all writers.
#[derive(Debug, Default)]
struct CatchUpWindow {
    ends: VecDeque<Offset>,
}

impl CatchUpWindow {
    /// Records a response that was appended up to `end`. Returns the offset that must be flushed
    /// before the next fetch, or `None` if the window is not full.
    fn on_append(&mut self, end: Offset) -> Option<Offset> {
        self.ends.push_back(end);
        if self.ends.len() <= UNFLUSHED_RESPONSES_MAX {
            return None;
        }
        // Cap the offset, because truncated records will never be flushed.
        self.ends.pop_front().map(|due| due.min(end))
    }

    /// Clears the window when the replica has caught up or restarts its log.
    fn reset(&mut self) {
        self.ends.clear();
    }
}

/// The last logged position and cause. A stalled follower retries indefinitely, and would otherwise
/// flood the broker's log.
#[derive(Debug, Default, PartialEq, Eq)]
struct ReportedStall {
    /// Boxed because stalls are rare.
    last: Option<Box<(Option<LeaderEpoch>, Offset, String)>>,
}

impl ReportedStall {
    /// Returns whether this position and cause differ from the last ones logged, and records them.
    fn should_log(
        &mut self,
        leader_epoch: Option<LeaderEpoch>,
        log_end: Offset,
        cause: &str,
    ) -> bool {
        let is_known = self.last.as_ref().is_some_and(|last| {
            (last.0, last.1, last.2.as_str()) == (leader_epoch, log_end, cause)
        });
        if !is_known {
            self.last = Some(Box::new((leader_epoch, log_end, cause.to_owned())));
        }
        !is_known
    }
}

#[cfg(test)]
mod tests {

    use super::*;

    #[test]
    fn flush_is_required_after_eight_responses() {
        let mut window = CatchUpWindow::default();
        for response in 1..=8 {
            assert_eq!(window.on_append(Offset(10 * response)), None);
        }
        assert_eq!(window.on_append(Offset(90)), Some(Offset(10)));
        assert_eq!(
            window.on_append(Offset(5)),
            Some(Offset(5)),
            "truncated to 5"
        );
        window.reset();
        assert_eq!(window.on_append(Offset(100)), None);
    }

    #[test]
    fn stall_is_logged_once_per_position_and_cause() {
        let mut stall = ReportedStall::default();
        let (one, two) = (Some(LeaderEpoch(1)), Some(LeaderEpoch(2)));
        let table = [
            (one, 5, "a", true),
            (one, 5, "a", false),
            (one, 5, "b", true),
            (one, 6, "b", true),
            (two, 6, "b", true),
            (two, 6, "b", false),
            (None, 6, "b", true),
        ];
        for (number, (epoch, end, cause, should_log)) in table.into_iter().enumerate() {
            assert_eq!(
                stall.should_log(epoch, Offset(end), cause),
                should_log,
                "{number}"
            );
        }
    }
}
