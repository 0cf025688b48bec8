//! Polling and streaming for HTTP consumers: planning a read, and advancing the positions
//! afterwards.

use std::collections::BTreeSet;
use std::sync::Arc;

use tokio::sync::{Mutex, watch};
use trimaran_types::{Offset, TopicIdPartition, TopicName};

use super::ConsumerName;
use super::consumer::{ConsumerSubscription, HttpConsumer, ReaderId, ReaderKind};
use super::position::HeldPosition;
use super::settings::{ConsumerSettings, OffsetReset};
use crate::coordinators::groups::shard::Shard;
use crate::coordinators::runtime::CoordinationError;

/// The interval between automatic commits (Kafka's `auto.commit.interval.ms`), and between checkpoints of
/// processed offsets that are not committed.
const PERSIST_INTERVAL_MS: u64 = 5_000;

/// The partitions and positions that a poll or stream reads next.
#[derive(Debug)]
pub(crate) struct ReadPlan {
    /// The consumer's settings.
    pub settings: ConsumerSettings,
    /// The position in each assigned partition.
    pub positions: Vec<ReadPosition>,
    /// The topics on which the reader needs Read. Empty unless the broker enforces ACLs.
    pub topics: BTreeSet<TopicName>,
    /// Notified when this plan is out of date.
    pub changes: watch::Receiver<u64>,
    /// Must be held while reading, so that only one client reads at a time.
    pub poll_lock: Arc<Mutex<()>>,
    /// The reader that the plan is for.
    pub reader: ReaderId,
}

/// A partition to read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ReadPosition {
    /// The partition.
    pub id: TopicIdPartition,
    /// The topic name.
    pub topic: TopicName,
    /// The offset of the next record, or `None` if the start offset is not resolved yet.
    pub next_offset: Option<Offset>,
    /// The offset before which a repeated poll stops.
    pub end: Option<Offset>,
}

/// The range of offsets that a read delivers from one partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct PositionAdvance {
    /// The partition.
    pub id: TopicIdPartition,
    /// The position at which the read started.
    pub from: Offset,
    /// The offset after the last delivered record.
    pub next_offset: Offset,
}

impl Shard {
    /// Starts a poll, and ends any open stream. A poll with the same `poll_number` as the previous one is a
    /// retry after a lost response, and receives the same records.
    ///
    /// # Errors
    /// The consumer does not exist or has neither a subscription nor an assignment, or the number is outdated.
    pub(crate) fn plan_read(
        &mut self,
        name: &ConsumerName,
        poll_number: Option<u64>,
    ) -> Result<ReadPlan, CoordinationError> {
        let numbers = &self.touch_consumer(name)?.poll_numbers;
        if let Some(number) = poll_number.filter(|number| numbers.is_outdated(*number)) {
            return Err(CoordinationError::OutdatedPoll { number });
        }
        self.begin_read(name, ReaderKind::Polls, poll_number);
        self.plan(name)
    }

    /// Starts a poll like [`Self::plan_read`], unless an earlier poll may have had its number. It then
    /// changes nothing and returns `None`.
    ///
    /// # Errors
    /// The errors of [`Self::plan_read`].
    pub(crate) fn plan_new_read(
        &mut self,
        name: &ConsumerName,
        poll_number: Option<u64>,
    ) -> Result<Option<ReadPlan>, CoordinationError> {
        let numbers = &self.touch_consumer(name)?.poll_numbers;
        if poll_number.is_some_and(|number| numbers.may_have_used(number)) {
            return Ok(None);
        }
        self.plan_read(name, poll_number).map(Some)
    }

    /// Starts a stream, which supersedes the previous reader.
    ///
    /// # Errors
    /// The consumer does not exist, or has neither a subscription nor an assignment.
    pub(crate) fn open_stream(
        &mut self,
        name: &ConsumerName,
    ) -> Result<ReadPlan, CoordinationError> {
        self.touch_consumer(name)?;
        self.begin_read(name, ReaderKind::Stream, None);
        self.plan(name)
    }

    /// Plans the next fetch of a poll or stream that is in progress.
    ///
    /// # Errors
    /// The errors of [`Self::plan_read`], or `reader` was superseded.
    pub(crate) fn continue_read(
        &mut self,
        name: &ConsumerName,
        reader: &ReaderId,
    ) -> Result<ReadPlan, CoordinationError> {
        let consumer = self.used_by(name, reader)?;
        if reader.kind() == ReaderKind::Polls {
            consumer.poll_responses.has_responded = false;
            consumer
                .positions
                .values_mut()
                .for_each(HeldPosition::acknowledge);
        }
        self.plan(name)
    }

    /// Returns the consumer, or an error if `reader` is no longer its current reader.
    fn used_by(
        &mut self,
        name: &ConsumerName,
        reader: &ReaderId,
    ) -> Result<&mut HttpConsumer, CoordinationError> {
        let consumer = self.touch_consumer(name)?;
        match &consumer.reader {
            Some(current) if current == reader => Ok(consumer),
            Some(_) => Err(CoordinationError::ReaderReplaced),
            // The state was reloaded during the read. This error makes the broker start the request again.
            None => Err(CoordinationError::NotCoordinator),
        }
    }

    /// Acknowledges the records of the previous poll, or rewinds if they may not have reached the client: after
    /// a stream, after a failover, and on a retry.
    pub(super) fn begin_read(
        &mut self,
        name: &ConsumerName,
        kind: ReaderKind,
        poll_number: Option<u64>,
    ) {
        let Some(consumer) = self.consumers.get_mut(name) else {
            return;
        };
        if consumer.poll_numbers.start(poll_number) {
            consumer.poll_responses.repeat(&consumer.positions);
            return self.replace_reader(name, kind);
        }
        let was_repeated = consumer.poll_responses.finish(&mut consumer.positions);
        if consumer.reader_kind() == Some(ReaderKind::Polls) {
            consumer
                .positions
                .values_mut()
                .for_each(HeldPosition::acknowledge);
            if kind == ReaderKind::Polls && !was_repeated {
                return;
            }
        }
        self.replace_reader(name, kind);
    }

    /// Rewinds after a read whose records could not be sent, so that no commit covers them.
    ///
    /// # Errors
    /// The consumer does not exist, or `reader` was superseded.
    pub(crate) fn abandon_read(
        &mut self,
        name: &ConsumerName,
        reader: &ReaderId,
    ) -> Result<(), CoordinationError> {
        self.used_by(name, reader)?.poll_responses.has_responded = false;
        self.replace_reader(name, reader.kind());
        Ok(())
    }

    /// Fences the current reader and rewinds to the processed offsets.
    fn replace_reader(&mut self, name: &ConsumerName, kind: ReaderKind) {
        let Some(consumer) = self.consumers.get_mut(name) else {
            return;
        };
        let checkpointed_deliveries = consumer.checkpoints_deliveries();
        if consumer.reader.is_none() {
            consumer.remember_rewound_records();
        }
        consumer.reader = Some(ReaderId::new(kind));
        consumer
            .positions
            .values_mut()
            .for_each(HeldPosition::rewind);
        consumer.notify_changed();
        // The delivered positions in the last checkpoint are stale after the rewind, or become stale once a
        // stream delivers records without checkpointing them.
        if checkpointed_deliveries || consumer.checkpoints_deliveries() {
            self.checkpoint(name);
        }
    }

    fn plan(&mut self, name: &ConsumerName) -> Result<ReadPlan, CoordinationError> {
        let now = self.now;
        let consumer = self.touch_consumer(name)?;
        if consumer.subscription == ConsumerSubscription::Unsubscribed {
            return Err(CoordinationError::NotSubscribed);
        }
        if now.ms_since(consumer.persisted_at) >= PERSIST_INTERVAL_MS {
            consumer.persisted_at = now;
            self.persist_processed_offsets(name);
        }
        let consumer = self.touch_consumer(name)?;
        let mut plan = ReadPlan {
            settings: consumer.settings.clone(),
            positions: Vec::new(),
            topics: BTreeSet::new(),
            changes: consumer.changes.subscribe(),
            poll_lock: Arc::clone(&consumer.poll_lock),
            reader: consumer
                .reader
                .clone()
                .ok_or(CoordinationError::NotCoordinator)?,
        };
        let held = consumer
            .positions
            .iter()
            .map(|(id, held)| (*id, held.position));
        let held: Vec<_> = held.collect();
        let ends = consumer.poll_responses.read_ends(&consumer.positions);
        plan.positions
            .extend(held.into_iter().filter_map(|(id, next)| {
                let topic = self.resolve_partition(id)?.topic;
                Some(ReadPosition {
                    id,
                    topic,
                    next_offset: next,
                    end: ends.as_ref().and_then(|ends| ends.get(&id).copied()),
                })
            }));
        if self.enforces_acls() {
            plan.topics = self.consumer_scope(name)?.topics;
        }
        Ok(plan)
    }

    /// Commits the processed offsets if automatic commits are on, and checkpoints them if they have changed.
    fn persist_processed_offsets(&mut self, name: &ConsumerName) {
        self.auto_commit(name, &|_| true);
        let has_changed = |held: &HeldPosition| held.processed_offset != held.checkpointed_offset;
        let consumer = self.consumers.get(name);
        if consumer.is_some_and(|it| it.positions.values().any(has_changed)) {
            self.checkpoint(name);
        }
    }

    /// Returns the consumer's settings and the partitions whose start offset is not resolved yet.
    pub(crate) fn partitions_without_start(
        &mut self,
        name: &ConsumerName,
    ) -> Result<(ConsumerSettings, Vec<TopicIdPartition>), CoordinationError> {
        let consumer = self.touch_consumer(name)?;
        let unknown = consumer
            .positions
            .iter()
            .filter(|(_, held)| held.position.is_none());
        let unknown = unknown.map(|(id, _)| *id).collect();
        Ok((consumer.settings.clone(), unknown))
    }

    /// Sets the positions that `auto.offset.reset` has resolved, and checkpoints them. A member that starts at the
    /// end also commits them: otherwise the next owner would skip the records that arrive in between.
    pub(crate) fn set_start_offsets(
        &mut self,
        name: &ConsumerName,
        starts: &[(TopicIdPartition, Offset)],
    ) -> Result<(), CoordinationError> {
        let consumer = self.touch_consumer(name)?;
        let is_member = matches!(consumer.subscription, ConsumerSubscription::Topics(_));
        let commits_start = is_member && consumer.settings.reset == OffsetReset::Latest;
        let mut started = Vec::new();
        for (id, start) in starts {
            if let Some(held) = consumer.positions.get_mut(id)
                && held.position.is_none()
            {
                held.position = Some(*start);
                held.acknowledge();
                started.push((*id, *start));
            }
        }
        if started.is_empty() {
            return Ok(());
        }
        let to_commit = started.into_iter().filter(|_| commits_start);
        let mut to_commit: Vec<_> = to_commit
            .filter_map(|(id, start)| self.position_to_commit(id, start))
            .collect();
        self.retain_committable(name, &mut to_commit);
        let result = self.commit(name, &to_commit);
        self.checkpoint(name);
        result
    }

    /// Clears a position that the log no longer contains, so that `auto.offset.reset` applies again.
    pub(crate) fn reset_out_of_range_position(
        &mut self,
        name: &ConsumerName,
        id: TopicIdPartition,
        position: Offset,
    ) -> Result<(), CoordinationError> {
        if let Some(held) = self.touch_consumer(name)?.positions.get_mut(&id)
            && held.position == Some(position)
        {
            held.position = None;
        }
        Ok(())
    }

    /// Advances the positions over the records that a read is about to deliver. Returns, for each partition,
    /// whether the read may deliver them: it may not after a revocation or a seek.
    ///
    /// # Errors
    /// The consumer does not exist, or `reader` was superseded.
    pub(crate) fn advance(
        &mut self,
        name: &ConsumerName,
        reader: &ReaderId,
        advance: &[PositionAdvance],
    ) -> Result<Vec<bool>, CoordinationError> {
        let consumer = self.used_by(name, reader)?;
        let advanced = advance
            .iter()
            .map(|moved| match consumer.positions.get_mut(&moved.id) {
                Some(held) if held.position == Some(moved.from) => {
                    held.position = Some(moved.next_offset);
                    held.has_uncommitted_records = true;
                    true
                }
                _ => false,
            });
        let advanced: Vec<bool> = advanced.collect();
        consumer.poll_responses.has_responded |= advanced.contains(&true);
        if consumer.checkpoints_deliveries() && advanced.contains(&true) {
            self.checkpoint(name);
        }
        Ok(advanced)
    }

    /// Records that a read responds without records, and restarts the consumer's idle time.
    ///
    /// # Errors
    /// The consumer does not exist, or `reader` was superseded.
    pub(crate) fn finish_empty_read(
        &mut self,
        name: &ConsumerName,
        reader: &ReaderId,
    ) -> Result<(), CoordinationError> {
        self.used_by(name, reader)?.poll_responses.has_responded = true;
        Ok(())
    }
}
