//! [`CopiedPartition`]: executes the steps of one partition's copy on its local replica.

use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use tokio::time::Instant;
use trimaran_data_plane::partition::{AppendOrigin, PartitionHandle, PartitionRole};
use trimaran_kafka_wire::records::fetch::ResponsePartition;
use trimaran_metadata::record::MirrorPhase;
use trimaran_records::{RecordBatch, split};
use trimaran_types::replica::RequiredAcks;
use trimaran_types::{
    Backoff, LeaderEpoch, Offset, Timestamp, TopicId, TopicIdPartition, TopicName,
};

use super::Shared;
use crate::rules::batches::SourceBatches;
use crate::rules::copy::{CopyStart, PartitionCopy, SourceRecords, Step, has_gap};
use crate::rules::lag::LagClock;
use crate::rules::tombstones::{CopyAge, TombstoneRisk};
use crate::source::FetchTarget;

/// How long an append may wait for slow followers or a slow disk. The lane's other partitions wait too.
const APPEND_TIMEOUT: Duration = Duration::from_secs(1);
const RETRY_BACKOFF: Backoff = Backoff::from_millis(50, 2_000);

/// A partition to copy. If anything in it changes, the copy is confirmed again.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Work {
    pub id: TopicIdPartition,
    pub name: TopicName,
    pub source_topic_id: Option<TopicId>,
    pub joined_at: Timestamp,
    /// The epoch in which this broker leads.
    pub leader_epoch: LeaderEpoch,
    /// The leader epoch in the source.
    pub source_epoch: i32,
    /// `delete.retention.ms`, if the topic is compacted.
    pub tombstone_ms: Option<i64>,
    pub accepts_loss_at: Option<Offset>,
    pub skips_until: Option<Offset>,
    pub may_begin_late: bool,
    pub is_reversed: bool,
    pub follows_start: bool,
    /// Whether the copy may discard or skip records without an operator.
    pub has_remedies: bool,
}

/// A partition of a lane.
pub(super) struct CopiedPartition {
    pub work: Work,
    /// The state of the copy, or `None` after an interruption.
    copy: Option<(PartitionCopy, PartitionHandle)>,
    /// When to try again; `None` if the partition has stopped.
    pub due_at: Option<Instant>,
    backoff: Backoff,
    /// The source's log start offset when the copy began. Only empty batches lie below it.
    first_offset: Option<Offset>,
    /// Whether the last response had records.
    pub was_served: bool,
}

impl CopiedPartition {
    pub(super) fn new(work: Work) -> Self {
        Self {
            work,
            copy: None,
            due_at: Some(Instant::now()),
            backoff: RETRY_BACKOFF,
            first_offset: None,
            was_served: false,
        }
    }

    /// Returns what to fetch, unless the partition waits.
    pub(super) fn target(&self) -> Option<FetchTarget<'_>> {
        Some(FetchTarget {
            topic: self.work.name.as_str(),
            topic_id: self.work.source_topic_id,
            partition: self.work.id.partition.0.cast_signed(),
            leader_epoch: self.work.source_epoch,
            offset: self.copy.as_ref()?.0.fetch_offset(),
        })
    }

    /// Rebuilds the state from the log, if that is due.
    pub(super) async fn prepare(&mut self, shared: &Shared) {
        if self.copy.is_none() && self.due_at.is_some_and(|at| at <= Instant::now()) {
            match Box::pin(self.read_log(shared)).await {
                Ok(copy) => self.copy = Some(copy),
                Err(cause) => self.fail(shared, &cause),
            }
        }
    }

    async fn read_log(&self, shared: &Shared) -> Result<(PartitionCopy, PartitionHandle), String> {
        let expected = (
            PartitionRole::Leader,
            Some(self.work.leader_epoch),
            Some(MirrorPhase::Mirroring),
        );
        let replica = shared
            .replicas
            .get(self.work.id)
            .map(|it| (it.status(), it));
        let (status, handle) = (replica
            .filter(|(it, _)| (it.role, it.leader_epoch, it.mirror) == expected))
        .ok_or("this broker's replica is not ready to lead")?;
        let end = status.log_end;
        let mut last_batch = None;
        if status.local_start < end {
            let read = handle
                .read_log(move |log| log.read(end.plus(-1), end, 1))
                .await;
            let bytes = read
                .map_err(|it| it.to_string())?
                .map_err(|it| it.to_string())?;
            last_batch = split(bytes)
                .next()
                .transpose()
                .map_err(|it| it.to_string())?;
        }
        let mut accepted_loss = None;
        if self.work.accepts_loss_at == Some(end) {
            let producers = handle.producers().await.map_err(|it| it.to_string())?;
            let open = producers.iter().filter(|it| it.transaction_start.is_some());
            accepted_loss = Some(open.map(|it| (it.producer, it.epoch)).collect());
        }
        shared.progress.update(self.work.id, |progress| {
            (progress.stop, progress.last_timestamp) = (
                None,
                last_batch
                    .as_ref()
                    .and_then(|it| timestamp_of(it, shared.now())),
            );
            if end == Offset::ZERO
                && progress
                    .source_end
                    .is_some_and(|(source_end, _)| source_end > end)
            {
                // The log may have been discarded for a second copy.
                progress.clock = LagClock::default();
            }
            if status.local_start >= end || accepted_loss.is_some() {
                progress.restarted_at = Some(shared.now());
            }
        });
        let start = CopyStart {
            log_end: end,
            last_batch,
            is_compacted: self.work.tombstone_ms.is_some(),
            accepted_loss,
            skips_until: self.work.skips_until,
            may_begin_late: self.work.may_begin_late,
        };
        Ok((PartitionCopy::new(start), handle))
    }

    /// Discards the state, and tries again after a delay.
    pub(super) fn fail(&mut self, shared: &Shared, cause: &dyn std::fmt::Display) {
        self.copy = None;
        self.due_at = Some(Instant::now() + self.backoff.next_delay());
        shared.progress.fail(self.work.id, cause);
    }

    /// Handles `OFFSET_OUT_OF_RANGE`, given the source's log start offset.
    pub(super) async fn on_out_of_range(&mut self, shared: &Shared, source_start: Offset) {
        let Some((copy, handle)) = &mut self.copy else {
            return;
        };
        if handle.status().log_end == Offset::ZERO
            && (self.work.may_begin_late || !self.work.follows_start)
        {
            self.first_offset = Some(source_start);
        }
        let step = copy.on_out_of_range(source_start);
        self.execute(shared, step).await;
    }

    /// Handles a response without an error.
    pub(super) async fn on_records(&mut self, shared: &Shared, response: ResponsePartition) {
        let bytes: Bytes = response.records.into_bytes();
        self.was_served = !bytes.is_empty();
        shared
            .progress
            .fetched_bytes
            .fetch_add(bytes.len() as u64, Ordering::Relaxed);
        let source_end = Offset(response.high_watermark);
        let risk = self.tombstone_risk(shared);
        let Some((copy, _)) = &mut self.copy else {
            return;
        };
        let records = SourceRecords {
            content: SourceBatches::parse(bytes),
            high_watermark: source_end,
        };
        let step = copy.on_records(records, risk, shared.now());
        self.execute(shared, step).await;
        let Some((_, handle)) = self.copy.as_ref().filter(|(copy, _)| copy.is_confirmed()) else {
            return;
        };
        self.backoff.reset();
        let status = handle.status();
        let source_start = Offset(response.log_start_offset);
        let limit = shared.progress.update(self.work.id, |progress| {
            progress.source_start = source_start;
            progress.observe(source_end, status.high_watermark, shared.now());
            progress.start_limit
        });
        let start = match limit {
            Some(limit) if self.work.follows_start => {
                limit.map_or(source_start, |limit| limit.min(source_start))
            }
            _ => Offset::ZERO,
        };
        let start = start.max(self.first_offset.unwrap_or(Offset::ZERO));
        if status.log_start < start && start <= status.high_watermark {
            // The followers learn the offset from their fetches, so there is no need to wait.
            let _ = handle.follow_log_start(start, Duration::ZERO).await;
        }
    }

    /// Returns whether the source may have purged a tombstone that is newer than the copy.
    fn tombstone_risk(&self, shared: &Shared) -> TombstoneRisk {
        let risk = self.work.tombstone_ms.and_then(|tombstone_ms| {
            shared.progress.update(self.work.id, |progress| {
                let age = CopyAge {
                    joined_at: self.work.joined_at,
                    is_reversed: self.work.is_reversed,
                    complete_at: progress.clock.complete_at(),
                    restarted_at: progress.restarted_at,
                    last_timestamp: progress.last_timestamp,
                };
                age.risk(tombstone_ms, shared.now())
            })
        });
        risk.unwrap_or(TombstoneRisk::None)
    }

    async fn execute(&mut self, shared: &Shared, step: Step) {
        match step {
            Step::Continue => {}
            Step::Stop(stop, remedy) => {
                let remedy = remedy.filter(|_| self.work.has_remedies);
                (self.copy, self.due_at) = (None, None);
                shared.progress.update(self.work.id, |progress| {
                    progress.stop = Some(stop);
                    progress.accepted_loss = (self.work.accepts_loss_at, self.work.skips_until);
                    progress.remedy = remedy.map(|remedy| (remedy, self.work.leader_epoch));
                });
            }
            Step::Append(batches) => {
                if batches
                    .first()
                    .is_some_and(|first| has_gap(&batches, first.header().base_offset))
                {
                    shared.progress.update(self.work.id, |progress| {
                        progress.dense_since = Instant::now()
                    });
                }
                let timestamp = batches.last().and_then(|it| timestamp_of(it, shared.now()));
                let origin = AppendOrigin::Mirror {
                    leader_epoch: self.work.leader_epoch,
                    phase: MirrorPhase::Mirroring,
                };
                // The next fetch overlaps the replication. Lag and promotion count only committed records.
                let acks = RequiredAcks::Leader;
                match (shared.replicas.append_from(
                    origin,
                    self.work.id,
                    batches,
                    acks,
                    APPEND_TIMEOUT,
                ))
                .await
                {
                    Ok(_) => drop(
                        shared
                            .progress
                            .update(self.work.id, |it| it.last_timestamp = timestamp),
                    ),
                    Err(error) => self.fail(shared, &error),
                }
            }
        }
    }
}

/// Returns a batch's largest timestamp, unless it has none or lies in the future.
fn timestamp_of(batch: &RecordBatch, now: Timestamp) -> Option<Timestamp> {
    Some(batch.header().max_timestamp).filter(|it| it.0 > 0 && *it <= now)
}
