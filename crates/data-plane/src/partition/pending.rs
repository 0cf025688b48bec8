//! The requests that a leader has applied to its log and not yet answered: [`PendingAppends`] and
//! [`PendingDeletions`].

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use tokio::sync::oneshot;
use tokio::time::Instant;
use trimaran_commit_log::Log;
use trimaran_limits::Limit;
use trimaran_records::BatchProducer;
use trimaran_replication::leader::{Outcome, WaiterId};
use trimaran_types::replica::{AppendResponse, RequiredAcks};
use trimaran_types::{
    KafkaError, MonotonicTime, Offset, ProducerEpoch, ProducerId, TopicIdPartition,
};

use super::broker_shared::{Clock, RecentWrites};
use super::error::{PartitionError, append_rejected};
use super::mailbox::{AppendRequest, DeleteRecordsRequest};
use crate::byte_budget::ByteShare;
use crate::partition::AppendTimes;

/// The minimum interval between recorded writes of one partition.
const RECORD_INTERVAL_MS: u64 = 1_000;

/// The maximum number of pending deletions per partition.
const DELETIONS_MAX: usize = 64;

/// An append that is in the log and waits for its acknowledgement.
#[derive(Debug)]
struct PendingAck {
    reply: oneshot::Sender<Result<AppendResponse, PartitionError>>,
    response: AppendResponse,
    permits: [ByteShare; 2],
    end: Offset,
    queued_at: Instant,
    written_at: Instant,
    synced_at: Option<Instant>,
}

/// The appends that wait for their acknowledgement, and what the leader remembers of earlier ones.
#[derive(Debug, Default)]
pub(super) struct PendingAppends {
    waiting: HashMap<WaiterId, PendingAck>,
    next_waiter: u64,
    first_sequences: FirstSequences,
    /// When a client write was last recorded in `RecentWrites`.
    write_recorded_at: Option<MonotonicTime>,
}

impl PendingAppends {
    /// Stores the request's reply until it is acknowledged. Returns its waiter id and, for
    /// `acks=all`, its deadline.
    pub(super) fn register(
        &mut self,
        request: AppendRequest,
        response: AppendResponse,
        end: Offset,
        now: MonotonicTime,
    ) -> (WaiterId, Option<MonotonicTime>) {
        let waiter = WaiterId(self.next_waiter);
        self.next_waiter += 1;
        let written_at = Instant::now();
        let remaining = request.deadline.saturating_duration_since(written_at);
        let remaining_ms = u64::try_from(remaining.as_millis()).unwrap_or(u64::MAX);
        let deadline = (request.acks == RequiredAcks::All).then(|| now.plus_ms(remaining_ms));
        let AppendRequest {
            reply,
            permits,
            queued_at,
            ..
        } = request;
        let pending = PendingAck {
            reply,
            response,
            permits,
            end,
            queued_at,
            written_at,
            synced_at: None,
        };
        self.waiting.insert(waiter, pending);
        (waiter, deadline)
    }

    /// Notes the time for the appends that the local sync up to `flushed_end` covers.
    pub(super) fn on_synced(&mut self, flushed_end: Offset) {
        let now = Instant::now();
        for pending in self.waiting.values_mut().filter(|it| it.end <= flushed_end) {
            pending.synced_at.get_or_insert(now);
        }
    }

    /// Acknowledges an append, and returns how long its stages took.
    pub(super) fn acknowledge(&mut self, waiter: WaiterId) -> Option<AppendTimes> {
        let pending = self.waiting.remove(&waiter)?;
        // The send fails only if the caller has stopped waiting.
        let _ = pending.reply.send(Ok(pending.response));
        drop(pending.permits);
        let synced_at = pending.synced_at.unwrap_or(pending.written_at);
        Some(AppendTimes {
            queueing: pending.written_at - pending.queued_at,
            local_sync: synced_at - pending.written_at,
            replication: synced_at.elapsed(),
        })
    }

    pub(super) fn reject(
        &mut self,
        waiter: WaiterId,
        name: &str,
        error: KafkaError,
        outcome: Outcome,
    ) {
        if let Some(pending) = self.waiting.remove(&waiter) {
            let _ = pending
                .reply
                .send(Err(append_rejected(name, error, outcome)));
            drop(pending.permits);
        }
    }

    /// Rejects every append with an unknown outcome, because its records are in the log.
    pub(super) fn reject_all(&mut self, name: &str, error: KafkaError) {
        for (_, pending) in self.waiting.drain() {
            let rejection = append_rejected(name, error, Outcome::Unknown);
            let _ = pending.reply.send(Err(rejection));
        }
    }

    /// Releases the memory that an idle partition does not need.
    pub(super) fn shrink_to_fit(&mut self) {
        self.waiting.shrink_to_fit();
    }

    /// Records the sequence of a transactional batch whose producer `log` does not know yet.
    pub(super) fn record_first_sequence(&mut self, batch: BatchProducer, log: &Log, clock: &Clock) {
        match log.producer(batch.id) {
            Some(_) => self.first_sequences.remove(batch.id),
            None => self.first_sequences.record(batch, clock.now()),
        }
    }

    /// Returns whether an earlier batch of the same producer epoch was received and not appended.
    pub(super) fn overtakes_first_sequence(&self, batch: BatchProducer) -> bool {
        self.first_sequences.overtakes(batch)
    }

    /// Records a client write in `written`, at most once per interval.
    pub(super) fn record_write(
        &mut self,
        written: &RecentWrites,
        id: TopicIdPartition,
        now: MonotonicTime,
    ) {
        let is_recent = |at: MonotonicTime| now.ms_since(at) < RECORD_INTERVAL_MS;
        if !self.write_recorded_at.is_some_and(is_recent) {
            self.write_recorded_at = Some(now);
            written.record(id, now);
        }
    }
}

/// The maximum number of producers tracked per partition. Beyond it, the least recently seen one is
/// evicted.
const PRODUCERS_MAX: usize = 1_024;
/// A producer that has sent nothing for this long is evicted. The value is the default of
/// `transaction.max.timeout.ms`.
const EXPIRATION_MS: u64 = 15 * 60 * 1_000;

#[derive(Debug, Clone, Copy)]
struct FirstSequence {
    epoch: ProducerEpoch,
    sequence: i32,
    last_seen: MonotonicTime,
}

/// The lowest sequence received from each transactional producer that has nothing in the log yet.
///
/// The log accepts any sequence from a producer that it does not know, because retention may have deleted the
/// earlier batches. If the leader rejects the first batch with a retriable error and accepts the second, the retry of
/// the first is out of order for ever. So the leader remembers the lowest sequence that it has received from such a
/// producer, as Kafka's `VerificationStateEntry` does.
#[derive(Debug, Default)]
struct FirstSequences(BTreeMap<ProducerId, FirstSequence>);

impl FirstSequences {
    /// Records a batch before anything can reject it.
    fn record(&mut self, batch: BatchProducer, now: MonotonicTime) {
        if batch.base_sequence < 0 {
            return;
        }
        self.0
            .retain(|_, first| now.ms_since(first.last_seen) < EXPIRATION_MS);
        if self.0.len() >= PRODUCERS_MAX
            && !self.0.contains_key(&batch.id)
            && let Some((&oldest, _)) = self.0.iter().min_by_key(|(_, first)| first.last_seen)
        {
            self.0.remove(&oldest);
        }
        let received = FirstSequence {
            epoch: batch.epoch,
            sequence: batch.base_sequence,
            last_seen: now,
        };
        let first = self.0.entry(batch.id).or_insert(received);
        first.last_seen = now;
        if received.epoch > first.epoch
            || (received.epoch == first.epoch && received.sequence < first.sequence)
        {
            *first = received;
        }
    }

    /// Whether the leader has received an earlier batch of the same producer epoch and has not appended it.
    fn overtakes(&self, batch: BatchProducer) -> bool {
        let first = self.0.get(&batch.id);
        first.is_some_and(|it| it.epoch == batch.epoch && it.sequence < batch.base_sequence)
    }

    /// Forgets a producer that the log knows: the log checks its sequences from now on.
    fn remove(&mut self, producer: ProducerId) {
        self.0.remove(&producer);
    }
}

/// A deletion that waits for the in-sync replicas.
#[derive(Debug)]
struct PendingDeletion {
    before: Offset,
    deadline: MonotonicTime,
    reply: oneshot::Sender<Result<Offset, PartitionError>>,
}

/// The deletions of records that wait for the in-sync replicas.
#[derive(Debug, Default)]
pub(super) struct PendingDeletions(Vec<PendingDeletion>);

impl PendingDeletions {
    /// Fails if no further deletion may wait.
    pub(super) fn check_capacity(&self, name: &Arc<str>) -> Result<(), PartitionError> {
        if self.0.len() >= DELETIONS_MAX {
            return Err(PartitionError::TooManyDeletions {
                partition: Arc::clone(name),
                waiting_max: DELETIONS_MAX,
            }
            .reported_as(Limit::PartitionQueue));
        }
        Ok(())
    }

    pub(super) fn push(&mut self, request: DeleteRecordsRequest, clock: &Clock) {
        let remaining = request.deadline.saturating_duration_since(Instant::now());
        let remaining_ms = u64::try_from(remaining.as_millis()).unwrap_or(u64::MAX);
        self.0.push(PendingDeletion {
            before: request.before,
            deadline: clock.now().plus_ms(remaining_ms),
            reply: request.reply,
        });
    }

    pub(super) const fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Completes the deletions up to `low_watermark`, which all in-sync replicas have applied, and
    /// fails those that timed out.
    pub(super) fn complete(
        &mut self,
        name: &Arc<str>,
        low_watermark: Option<Offset>,
        log_start: Offset,
        now: MonotonicTime,
    ) {
        for deletion in std::mem::take(&mut self.0) {
            if low_watermark >= Some(deletion.before) {
                let _ = deletion.reply.send(Ok(log_start));
            } else if deletion.deadline <= now {
                let partition = Arc::clone(name);
                let rejection = PartitionError::DeletionTimedOut { partition };
                let _ = deletion.reply.send(Err(rejection));
            } else {
                self.0.push(deletion);
            }
        }
    }

    pub(super) fn next_deadline(&self) -> Option<MonotonicTime> {
        self.0.iter().map(|deletion| deletion.deadline).min()
    }

    /// Fails all pending deletions when leadership ends. The caller must check whether the next
    /// leader has applied them.
    pub(super) fn reject_all(&mut self, name: &Arc<str>, error: KafkaError) {
        for deletion in self.0.drain(..) {
            let partition = Arc::clone(name);
            let rejection = PartitionError::DeletionUnsettled { partition, error };
            let _ = deletion.reply.send(Err(rejection));
        }
    }
}

#[cfg(test)]
mod tests {

    use super::*;

    const fn batch(id: i64, epoch: i16, base_sequence: i32) -> BatchProducer {
        BatchProducer {
            id: ProducerId(id),
            epoch: ProducerEpoch(epoch),
            base_sequence,
        }
    }

    #[test]
    fn only_the_lowest_sequence_of_the_latest_epoch_may_be_first() {
        let mut sequences = FirstSequences::default();
        for (received, overtakes) in [
            (batch(1, 0, 5), false),
            (batch(1, 0, 3), false),
            (batch(1, 0, 5), true),
            (batch(1, 0, -1), false),
            (batch(1, 0, 3), false),
            (batch(2, 0, 5), false),
            (batch(1, 1, 7), false),
            (batch(1, 0, 0), false),
            (batch(1, 1, 8), true),
        ] {
            sequences.record(received, MonotonicTime(0));
            assert_eq!(sequences.overtakes(received), overtakes, "{received:?}");
        }
    }

    #[test]
    fn producers_are_forgotten_beyond_the_limit_and_after_the_expiration() {
        let mut sequences = FirstSequences::default();
        for id in 0..1_100_u32 {
            sequences.record(batch(id.into(), 0, 0), MonotonicTime(id.into()));
        }
        assert_eq!(sequences.0.len(), PRODUCERS_MAX);
        assert!(!sequences.overtakes(batch(0, 0, 1)));
        assert!(sequences.overtakes(batch(1_099, 0, 1)));
        sequences.record(batch(1_099, 0, 1), MonotonicTime(1_099 + EXPIRATION_MS));
        assert!(!sequences.overtakes(batch(1_099, 0, 1)));
        assert_eq!(sequences.0.len(), 1);
    }
}
