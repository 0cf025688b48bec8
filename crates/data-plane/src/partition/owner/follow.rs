//! The follower's handling of fetch responses: appending and truncating.

use bytes::Bytes;
use tokio::sync::oneshot;
use trimaran_commit_log::{AppendError, ReadError, TruncateError, is_exhausted};
use trimaran_records::BatchHeader;
use trimaran_replication::follower::{
    Action, FetchedRecords, Follower, LeaderBounds, LeaderResponse,
};
use trimaran_types::replica::FetchPartitionResult;
use trimaran_types::{KafkaError, LeaderEpoch, Offset};

use super::Owner;
use crate::failures::FailureKind;
use crate::partition::following::StartWritten;
use crate::partition::mailbox::{Fetched, NextFetch};
use crate::partition::role::Role;

impl Owner {
    /// Applies a fetch response, and replies with the next position once the records are synced.
    pub(super) fn fetched(&mut self, fetched: Fetched) {
        let Fetched {
            position,
            result,
            reply,
        } = fetched;
        let actions = match (self.replication.role_mut(), parse_response(&result)) {
            (Role::Follower(follower), Some(response)) => {
                if position.leader_epoch == follower.leader_epoch() {
                    self.following.set_rejected(result.error.is_some());
                    if result.error.is_none() && follower.next_fetch().is_some() {
                        self.following.set_kept_from(None);
                    }
                }
                let log = &self.log;
                follower.on_fetch_response(&position, &response, |epoch| {
                    log.end_offset_for_epoch(epoch)
                })
            }
            (Role::Follower(_), None) => {
                self.warn_about_stall("the leader sent bytes that are not record batches");
                let _ = reply.send(self.following.next_fetch(self.replication.role(), true));
                return;
            }
            _ => {
                let _ = reply.send(NextFetch::STOP);
                return;
            }
        };
        let mut pause = false;
        for action in actions {
            match self.execute_follower_action(action, &result) {
                Ok(pauses) => pause |= pauses,
                Err(Halt::Pause(cause)) => {
                    self.warn_about_stall(&cause);
                    pause = true;
                    break;
                }
                Err(Halt::Failed(cause)) => {
                    self.fail(&cause);
                    break;
                }
            }
        }
        self.publish();
        self.flush_if_due();
        self.persist_log_start();
        let has_records =
            result.error.is_none() && result.diverging.is_none() && !result.records.is_empty();
        if has_records && self.log.log_end() < result.high_watermark {
            self.following
                .reply_while_catching_up(reply, self.log.log_end(), pause);
            self.send_ready_replies();
            return;
        }
        // Wait for the log start offset only after an empty response, because the leader may park
        // the next fetch. Otherwise a later fetch reports it soon enough.
        self.reply_when_synced(reply, pause, !has_records);
    }

    /// Replies to the fetcher once the current log end is synced and, if `waits_for_start`, the log
    /// start offset is persisted.
    pub(super) fn reply_when_synced(
        &mut self,
        reply: oneshot::Sender<NextFetch>,
        pause: bool,
        waits_for_start: bool,
    ) {
        self.following
            .reply_when_synced(reply, self.log.log_end(), pause, waits_for_start);
        self.send_ready_replies();
    }

    pub(super) fn send_ready_replies(&mut self) {
        self.following.send_ready_replies(
            self.replication.role(),
            self.settings.durability(),
            self.log.flushed_end(),
            self.flushes.throttles_appends(&self.log),
        );
    }

    /// Starts writing a follower's log start offset if it exceeds the persisted one.
    pub(super) fn persist_log_start(&mut self) {
        if matches!(self.replication.role(), Role::Follower(_)) {
            let (log_start, now) = (self.log.log_start(), self.context.now());
            self.following.durable_start_mut().persist(log_start, now);
        }
    }

    pub(super) fn on_log_start_written(&mut self, written: StartWritten) {
        let now = self.context.now();
        self.following.durable_start_mut().on_written(written, now);
        self.persist_log_start();
        self.send_ready_replies();
    }

    fn append_fetched(&mut self, fetched: &FetchPartitionResult) -> Result<(), Halt> {
        let records = &fetched.records;
        if !self.may_have_space(records.len() as u64) {
            return Err(Halt::Pause("the disk is full".to_owned()));
        }
        if let Some(purged_end) = self.inherited_purged_end(fetched) {
            self.log
                .raise_purged_end(purged_end)
                .map_err(TruncateError::from)?;
        }
        if self.log.log_start() == self.log.log_end() {
            // The first batch may straddle the log start offset, in which case the log restarts at
            // that batch.
            self.following.durable_start_mut().reset();
        }
        let appended = self
            .log
            .append_as_follower(records.clone(), self.context.wall_time());
        if let Err(error @ AppendError::NoSpace { .. }) = &appended {
            self.on_no_space(error);
        }
        appended?;
        self.clear_out_of_space();
        let (log_end, last) = (self.log.log_end(), self.last_epoch());
        if let Some(follower) = self.follower() {
            drop(follower.on_append(log_end, last));
        }
        Ok(())
    }

    fn execute_follower_action(
        &mut self,
        action: Action,
        fetched: &FetchPartitionResult,
    ) -> Result<bool, Halt> {
        match action {
            Action::Append => self.append_fetched(fetched)?,
            Action::ResyncFromStart => {
                let discarded = self.discard_log();
                // A failure may leave the log partly truncated.
                self.on_truncated();
                discarded?;
            }
            Action::SaveTail {
                from,
                is_committed,
                is_newer,
            } => self.save_tail(from, is_committed, is_newer)?,
            Action::TruncateTo {
                to,
                below_high_watermark,
            } => self.truncate_divergent(to, below_high_watermark)?,
            Action::KeepCommitted { from } => self.keep_committed(from),
            Action::TruncateFullyAndStartAt { at } => {
                let log_end = self.log.log_end();
                if self.is_tiered() {
                    tracing::info!(partition = %self.context.name, %at, %log_end, "replicating only the leader's local records");
                } else {
                    tracing::warn!(
                        partition = %self.context.name, %at, %log_end,
                        "the leader has deleted records that this replica is missing: replicating \
                         from the leader's log start offset"
                    );
                }
                self.log.truncate_fully_and_start_at(at)?;
                self.on_truncated();
                // With this error, the leader sends its producers instead of records.
                if fetched.error == Some(KafkaError::OffsetOutOfRange) {
                    let imported = self.log.import_start_producers(&fetched.records);
                    imported.map_err(TruncateError::from)?;
                }
            }
            Action::RaiseLogStart { to } => {
                self.raise_log_start(to);
            }
            Action::AdvanceHighWatermark { .. } => {}
            Action::BackOff { error } => {
                match error {
                    // These errors are not transient.
                    KafkaError::CorruptMessage | KafkaError::OffsetOutOfRange => {
                        self.warn_about_stall(error.name());
                    }
                    _ => {
                        tracing::debug!(partition = %self.context.name, %error, "the leader rejected the fetch; retrying");
                    }
                }
                return Ok(true);
            }
            Action::Park { error } => {
                tracing::info!(partition = %self.context.name, %error, "waiting for a newer leader epoch");
            }
        }
        Ok(false)
    }

    fn save_tail(&self, from: Offset, is_committed: bool, is_newer: bool) -> Result<(), Halt> {
        let saved = self.log.save_tail(
            self.context.id.topic_id,
            from,
            (is_committed, is_newer),
            self.context.wall_time(),
        );
        let saved = saved.map_err(|error| match &error {
            TruncateError::Io { source, .. } => Halt::Pause(format!(
                "cannot save the records from offset {from}, which the leader lacks: {source}"
            )),
            _ => error.into(),
        })?;
        if let Some(tail) = saved {
            tracing::warn!(
                partition = %self.context.name, %from, log_end = %self.log.log_end(), saved_as = tail.dir_name(),
                "saved the records that a leader lacks which was elected without an ISR: see `trimaran health`"
            );
            self.context.broker.alarms.tail_saved.notify_one();
        }
        Ok(())
    }

    fn truncate_divergent(&mut self, to: Offset, below_high_watermark: bool) -> Result<(), Halt> {
        let log_end = self.log.log_end();
        if below_high_watermark {
            tracing::warn!(
                partition = %self.context.name, %to, %log_end,
                "truncating below the high watermark: if an unclean election is the cause, \
                 acknowledged records are lost"
            );
        } else {
            tracing::info!(
                partition = %self.context.name, %to, %log_end,
                "truncating records that the leader does not have"
            );
        }
        self.log.truncate_to(to)?;
        self.on_truncated();
        Ok(())
    }

    fn keep_committed(&mut self, from: Offset) {
        tracing::error!(
            partition = %self.context.name, %from,
            high_watermark = %self.replication.high_watermark(),
            "the leader lacks committed records, and no unclean election explains that; this \
             replica keeps them and stops replicating: see `trimaran health`"
        );
        self.following.set_kept_from(Some(from));
        if let Some(leader_epoch) = self.replication.role().leader_epoch() {
            let alarms = &self.context.broker.alarms;
            alarms.holding.lock().insert(self.context.id, leader_epoch);
            alarms.holding_changed.notify_one();
        }
    }

    /// Logs why replication is stalled, once per position and cause.
    fn warn_about_stall(&mut self, cause: &str) {
        let (leader_epoch, log_end) = (self.replication.role().leader_epoch(), self.log.log_end());
        let (failures, kind) = (&self.context.broker.failures, FailureKind::FollowerStalled);
        let is_new = self.following.record_stall(leader_epoch, log_end, cause);
        if is_new {
            // The replica has made progress since the previous stall, or the cause has changed.
            failures.resolve(kind, self.context.id);
        }
        failures.record(kind, self.context.id, &cause);
        if is_new {
            tracing::warn!(
                partition = %self.context.name, ?leader_epoch, %log_end, cause,
                "cannot append the records fetched from the leader; fetching them again"
            );
        }
    }

    fn follower(&mut self) -> Option<&mut Follower> {
        match self.replication.role_mut() {
            Role::Follower(follower) => Some(follower),
            _ => None,
        }
    }

    fn on_truncated(&mut self) {
        self.following
            .durable_start_mut()
            .on_truncate(self.log.log_start());
        let (positions, last) = (self.positions(), self.last_epoch());
        if let Some(follower) = self.follower() {
            follower.on_truncate(positions, last);
        }
        self.publish_truncation();
    }

    /// Publishes the state after a truncation, and persists the high watermark if that has fallen.
    pub(super) fn publish_truncation(&mut self) {
        self.following.set_kept_from(None);
        let previous = self.status.current().high_watermark;
        self.publish();
        let high_watermark = self.replication.high_watermark();
        if high_watermark < previous {
            let checkpoint = &self.context.dir.high_watermarks;
            let parked = trimaran_commit_log::parked_name(self.context.id);
            checkpoint.lower(&[&self.context.topic, &parked], high_watermark);
        }
    }

    /// Returns the leader epoch of the log's last batch. The epoch cache may hold a later epoch
    /// that has no records.
    pub(super) fn last_epoch(&self) -> Option<LeaderEpoch> {
        let log_end = self.log.log_end();
        if self.log.log_start() == log_end {
            return None;
        }
        let entries = self.log.epochs().entries();
        entries
            .iter()
            .rfind(|entry| entry.start < log_end)
            .map(|entry| entry.epoch)
    }

    /// Returns the purged end offset that this follower must record before it appends the fetched
    /// batches, or `None` if the recorded offset already covers them.
    ///
    /// Any record that is missing from the batches may have been a tombstone or a marker. The
    /// leader's high watermark bounds all later gaps, so a long catch-up records the offset once
    /// instead of on every fetch.
    pub(super) fn inherited_purged_end(&self, fetched: &FetchPartitionResult) -> Option<Offset> {
        let mut compacted_end = None;
        let (mut rest, mut expected) = (&fetched.records[..], self.log.log_end());
        while let Ok(header) = BatchHeader::parse(rest) {
            if !header.is_dense() {
                compacted_end = Some(header.next_offset());
            } else if header.base_offset > expected {
                compacted_end = Some(header.base_offset);
            }
            expected = header.next_offset();
            rest = rest.get(header.total_bytes()..).unwrap_or_default();
        }
        let unrecorded = compacted_end.filter(|end| *end > self.log.purged_end())?;
        Some(unrecorded.max(fetched.high_watermark))
    }

    /// Empties the log of a follower that has missed a purge.
    fn discard_log(&mut self) -> Result<(), TruncateError> {
        tracing::warn!(
            partition = %self.context.name, log_end = %self.log.log_end(),
            "the leader may have removed tombstones or transaction markers that this replica never received; \
             copying the whole log again"
        );
        // Truncation removes the newest segments first, so a crash leaves a valid prefix of the log.
        self.log.truncate_to(self.log.log_start())?;
        // This also discards the state of transactions that began below the log start offset.
        self.log.truncate_fully_and_start_at(Offset::ZERO)
    }
}

/// Why the remaining actions for a response are skipped.
enum Halt {
    /// Retry the fetch after a delay.
    Pause(String),
    /// The replica is out of service.
    Failed(String),
}

impl From<AppendError> for Halt {
    fn from(error: AppendError) -> Self {
        if let AppendError::DirFailed(failed) = &error {
            return Self::Failed(failed.to_string());
        }
        Self::Pause(error.to_string())
    }
}

impl From<TruncateError> for Halt {
    fn from(error: TruncateError) -> Self {
        match &error {
            // The truncation point is temporarily unreadable.
            TruncateError::Read(ReadError::Io { source, .. }) if is_exhausted(source) => {
                Self::Pause(error.to_string())
            }
            TruncateError::DirFailed(_) | TruncateError::Read(_) => Self::Failed(error.to_string()),
            TruncateError::Io { .. } => Self::Pause(error.to_string()),
        }
    }
}

/// Extracts the response's metadata. Returns `None` if its bytes are not valid batches.
fn parse_response(result: &FetchPartitionResult) -> Option<LeaderResponse> {
    let bounds = LeaderBounds {
        log_start: result.log_start,
        high_watermark: result.high_watermark,
    };
    if let Some(error) = result.error {
        return Some(LeaderResponse::Rejected { error, bounds });
    }
    if let Some(diverging) = result.diverging {
        return Some(LeaderResponse::Diverging {
            epoch: diverging.epoch,
            end: diverging.end_offset,
            log_start: result.log_start,
            records_end: (result.records[..].try_into().ok())
                .map(|bytes| Offset(i64::from_be_bytes(bytes))),
        });
    }
    let records = match result.records.is_empty() {
        true => None,
        false => Some(fetched_records(&result.records)?),
    };
    Some(LeaderResponse::Records { bounds, records })
}

/// Returns the base offset and last leader epoch from the batch headers. The log validates the
/// batch contents on append.
fn fetched_records(bytes: &Bytes) -> Option<FetchedRecords> {
    let mut first: Option<Offset> = None;
    let mut last_epoch: Option<LeaderEpoch> = None;
    let mut rest: &[u8] = bytes;
    while !rest.is_empty() {
        let header = BatchHeader::parse(rest).ok()?;
        first = first.or(Some(header.base_offset));
        last_epoch = last_epoch.max(Some(header.leader_epoch?));
        rest = rest.get(header.total_bytes()..)?;
    }
    Some(FetchedRecords {
        base_offset: first?,
        last_epoch: last_epoch?,
    })
}

#[cfg(test)]
mod tests {
    use std::io;

    use super::*;

    #[test]
    fn truncation_backs_off_on_emfile_and_fails_on_eio() {
        const EMFILE: i32 = 24;
        const EIO: i32 = 5;
        let halt = |errno| {
            let (path, source) = ("t-0/0.log".into(), io::Error::from_raw_os_error(errno));
            Halt::from(TruncateError::Read(ReadError::Io { path, source }))
        };
        assert!(matches!(halt(EMFILE), Halt::Pause(_)));
        assert!(matches!(halt(EIO), Halt::Failed(_)));
    }
}
