//! Plans the reads of HTTP consumers, and records their deliveries.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use trimaran_coordinator::{
    CheckpointDue, CommittedOffset, DeliveryId, DeliveryVerdict, GroupId, ReadAttempt, ReadError,
};
use trimaran_metadata::TopicImage;
use trimaran_types::{Offset, TopicIdPartition, TopicName, TopicPartition};

use super::ConsumerName;
use super::consumer::{ConsumerSubscription, HttpConsumer};
use super::settings::{ConsumerSettings, OffsetReset};
use crate::groups::shard::Shard;
use crate::runtime::CoordinationError;

/// The interval between automatic commits (Kafka's `auto.commit.interval.ms`), and between checkpoints of
/// processed offsets that are not committed.
const PERSIST_INTERVAL_MS: u64 = 5_000;

/// The partitions and positions that a poll or stream reads next.
#[derive(Debug)]
pub struct ReadPlan {
    /// The consumer's settings.
    pub settings: ConsumerSettings,
    /// The position in each assigned partition, in the order of their turns.
    pub positions: Vec<ConsumerPosition>,
    /// The manually assigned partitions that the coordinator's metadata lacks.
    pub unknown_partitions: Vec<TopicIdPartition>,
    /// The topics on which the reader needs Read. Empty unless the broker enforces ACLs.
    pub topics: BTreeSet<TopicName>,
    /// Notified when this plan is out of date.
    pub changes: watch::Receiver<u64>,
    /// Whether a stream must wait for the verdict on its last delivery.
    pub is_blocked: bool,
}

/// A partition to read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConsumerPosition {
    /// The partition.
    pub id: TopicIdPartition,
    /// The topic name.
    pub topic: TopicName,
    /// The offset of the next record, or `None` if the start offset is not resolved yet.
    pub next_offset: Option<Offset>,
    /// The offset before which a repeated poll stops.
    pub end: Option<Offset>,
}

/// One record of a stream.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StreamEvent {
    /// The delivery that contained it.
    pub delivery: DeliveryId,
    /// Its partition.
    pub partition: TopicPartition,
    /// Its offset.
    pub offset: Offset,
}

impl Shard {
    /// Starts a poll or a stream, which supersedes the previous one.
    ///
    /// # Errors
    /// The errors of `Self::plan_read`, a verdict is pending, or the poll's number is outdated.
    pub fn start_read(
        &mut self,
        name: &ConsumerName,
        attempt: ReadAttempt,
    ) -> Result<ReadPlan, CoordinationError> {
        let consumer = self.touch_consumer(name)?;
        if consumer.subscription == ConsumerSubscription::Unsubscribed {
            return Err(CoordinationError::NotSubscribed);
        }
        consumer.progress.start(attempt)?;
        consumer.sought.clear();
        consumer.reads_since_creation += 1;
        consumer.notify_changed();
        self.finish_hand_over(name);
        self.plan_read(name, attempt)
    }

    /// Plans the next fetch of a poll or stream.
    ///
    /// # Errors
    /// The consumer does not exist or has neither a subscription nor an assignment, or the read was superseded.
    pub(crate) fn plan_read(
        &mut self,
        name: &ConsumerName,
        attempt: ReadAttempt,
    ) -> Result<ReadPlan, CoordinationError> {
        let now = self.now;
        let consumer = self.touch_consumer(name)?;
        if consumer.subscription == ConsumerSubscription::Unsubscribed {
            return Err(CoordinationError::NotSubscribed);
        }
        consumer.progress.check_reader(attempt)?;
        if now.ms_since(consumer.persisted_at) >= PERSIST_INTERVAL_MS {
            consumer.persisted_at = now;
            self.forget_expired_commits(name);
            self.auto_commit(name, &|_| true);
            self.renew_idle_commits(name);
            if self.touch_consumer(name)?.progress.checkpoint_due() != CheckpointDue::Never {
                self.checkpoint(name);
            }
        }
        let consumer = self
            .consumers
            .get(name)
            .ok_or_else(|| name.unknown_error())?;
        let mut unknown_partitions = Vec::new();
        if let ConsumerSubscription::Partitions(assigned) = &consumer.subscription {
            let is_unknown = |id: &&TopicIdPartition| self.image.topics.get(id.topic_id).is_none();
            unknown_partitions.extend(assigned.iter().filter(is_unknown));
        }
        Ok(ReadPlan {
            settings: consumer.settings.clone(),
            positions: self.positions_in_turn(consumer, &self.awaited_partitions(name)),
            unknown_partitions,
            topics: match self.enforces_acls() {
                true => self.consumer_scope(name)?.topics,
                false => BTreeSet::new(),
            },
            changes: consumer.changes.subscribe(),
            is_blocked: consumer.progress.is_blocked(),
        })
    }

    /// Returns the partitions that the consumer may read, beginning after the last one that was served.
    fn positions_in_turn(
        &self,
        consumer: &HttpConsumer,
        awaited: &BTreeSet<TopicIdPartition>,
    ) -> Vec<ConsumerPosition> {
        let bounds = consumer.progress.read_bounds();
        let mut positions: Vec<ConsumerPosition> = Vec::with_capacity(bounds.size_hint().0);
        let is_readable = |id| !consumer.is_handing_over(id) && !awaited.contains(&id);
        for (id, next_offset, end) in bounds.filter(|(id, ..)| is_readable(*id)) {
            let topic = match positions.last() {
                Some(previous) if previous.id.topic_id == id.topic_id => {
                    Some(previous.topic.clone())
                }
                _ => self.resolve_partition(id).map(|partition| partition.topic),
            };
            positions.extend(topic.map(|topic| ConsumerPosition {
                id,
                topic,
                next_offset,
                end,
            }));
        }
        let served =
            positions.partition_point(|position| Some(position.id) <= consumer.last_served);
        positions.rotate_left(served);
        positions
    }

    /// The offsets of a consumer that is not a member of its group expire although it is running.
    fn forget_expired_commits(&mut self, name: &ConsumerName) {
        let is_assigned = |consumer: &HttpConsumer| {
            matches!(consumer.subscription, ConsumerSubscription::Partitions(_))
        };
        if !self.consumers.get(name).is_some_and(is_assigned) {
            return;
        }
        let committed = self.committed_by_id(&name.group);
        if let Some(consumer) = self.consumers.get_mut(name) {
            consumer
                .progress
                .forget_commits(|id| !committed.contains_key(id));
        }
    }

    /// Acknowledges the records of the consumer's stream up to `event`.
    pub(crate) fn acknowledge_event(
        &mut self,
        name: &ConsumerName,
        event: &StreamEvent,
    ) -> Result<(), CoordinationError> {
        let image = Arc::clone(&self.image);
        // A deleted topic has no name any more. If several match, the first one acknowledges the least.
        let is_partition = |id: TopicIdPartition| {
            let topic = image.topics.get(id.topic_id);
            id.partition == event.partition.partition
                && topic.is_none_or(|topic| topic.name == event.partition.topic)
        };
        let consumer = self.touch_consumer(name)?;
        // Unlike a member, a manual assignment does not commit the end at which it has started.
        let starts_at_end = !consumer.is_member() && consumer.settings.reset == OffsetReset::Latest;
        let is_unplaced = |id| !consumer.sought.contains(id);
        if starts_at_end
            && consumer
                .progress
                .partitions_without_history()
                .any(is_unplaced)
        {
            return Err(CoordinationError::CannotResume);
        }
        consumer
            .progress
            .acknowledge_event(event.delivery, is_partition, event.offset);
        Ok(())
    }

    /// Applies the verdict on a delivery, and wakes the requests that wait for it.
    pub(crate) fn judge_delivery(
        &mut self,
        name: &ConsumerName,
        id: DeliveryId,
        verdict: DeliveryVerdict,
    ) {
        if let Some(consumer) = self.consumers.get_mut(name) {
            consumer.progress.judge(id, verdict);
            consumer.notify_changed();
        }
    }

    /// Clears a position at `offset`, which is outside the `valid` offsets of its log, and counts the deleted ones.
    pub(super) fn reset_position(
        &mut self,
        name: &ConsumerName,
        id: TopicIdPartition,
        offset: Offset,
        valid: std::ops::RangeInclusive<Offset>,
    ) -> Result<(), CoordinationError> {
        let consumer = self.touch_consumer(name)?;
        let deleted = offset..*valid.start();
        let is_skip = !deleted.is_empty()
            && consumer
                .progress
                .read_bounds()
                .any(|(held, start, _)| held == id && start == Some(offset));
        consumer.progress.reset(id, offset);
        consumer.valid_offsets.insert(id, valid);
        if is_skip {
            self.incidents
                .record_skip(&name.group, id, deleted, self.now);
        }
        Ok(())
    }

    /// Returns the consumer's settings and the partitions whose start offset is not resolved yet.
    pub(crate) fn partitions_without_start(
        &mut self,
        name: &ConsumerName,
    ) -> Result<(ConsumerSettings, Vec<TopicIdPartition>), CoordinationError> {
        // The heartbeat of this call may assign further partitions.
        self.touch_consumer(name)?;
        let awaited = self.awaited_partitions(name);
        let consumer = self.touch_consumer(name)?;
        let unknown = consumer
            .progress
            .read_bounds()
            .filter(|(id, start, _)| start.is_none() && !awaited.contains(id))
            .map(|(id, ..)| id)
            .collect();
        Ok((consumer.settings.clone(), unknown))
    }

    /// Returns whether a partition was added while the group was reading its topic, and has no offset yet.
    fn is_new_to_group(&self, group: &GroupId, id: TopicIdPartition) -> bool {
        let growths = self.image.topics.get(id.topic_id).map(TopicImage::growths);
        let growth =
            growths.and_then(|mut growths| growths.find(|growth| growth.from <= id.partition.0));
        let Some(added_at) = growth.and_then(|growth| growth.at) else {
            return false;
        };
        let commits = || {
            self.offsets_by_id(group)
                .filter(|(other, _)| other.topic_id == id.topic_id)
        };
        // A group under `/v1` commits the start of every partition before it finishes a record.
        let has_finished_records =
            |commit: &CommittedOffset| commit.is_native() && commit.leader_epoch.is_some();
        commits().all(|(other, _)| other != id)
            && commits()
                .any(|(_, commit)| commit.committed_at < added_at || has_finished_records(commit))
    }

    /// Keeps the deleted first records of added partitions from being skipped unnoticed. A member under a lease
    /// starts before them, and so meets a gap. For another consumer, they are counted.
    fn account_for_added_partitions(
        &mut self,
        name: &ConsumerName,
        starts: &mut [(TopicIdPartition, Offset)],
    ) {
        let consumer = self
            .consumers
            .get(name)
            .filter(|consumer| consumer.settings.reset == OffsetReset::Earliest);
        let Some(has_lease) = consumer.map(|consumer| consumer.lease.is_some()) else {
            return;
        };
        for (id, start) in starts {
            let is_unresolved = |consumer: &HttpConsumer| {
                !consumer.valid_offsets.contains_key(id)
                    && consumer
                        .progress
                        .read_bounds()
                        .any(|(held, next, _)| held == *id && next.is_none())
            };
            if *start == Offset::ZERO
                || !self.is_new_to_group(&name.group, *id)
                || !self.consumers.get(name).is_some_and(is_unresolved)
            {
                continue;
            }
            match has_lease {
                true => *start = Offset::ZERO,
                false => {
                    self.incidents
                        .record_skip(&name.group, *id, Offset::ZERO..*start, self.now)
                }
            }
        }
    }

    /// Gives restored offsets to the group's consumers that already hold their partitions, and wait for a start.
    pub(in crate::groups) fn start_waiting_consumers(
        &mut self,
        group: &GroupId,
        starts: &[(TopicIdPartition, Offset)],
    ) {
        let mut started = Vec::new();
        for (instance, consumer) in self.consumers.by_group.get_mut(group).into_iter().flatten() {
            let resolved = starts
                .iter()
                .filter(|(id, start)| consumer.progress.resolve_start(*id, *start));
            if resolved.count() > 0 {
                consumer.notify_changed();
                started.push(ConsumerName {
                    group: group.clone(),
                    instance: instance.clone(),
                });
            }
        }
        started.iter().for_each(|name| self.checkpoint(name));
    }

    /// Moves the group's consumers back to the `ends` of truncated logs, if they have received later records.
    pub(in crate::groups) fn rewind_consumers(
        &mut self,
        group: &GroupId,
        ends: &BTreeMap<TopicIdPartition, Offset>,
    ) {
        let mut moved = Vec::new();
        for (instance, consumer) in self.consumers.by_group.get_mut(group).into_iter().flatten() {
            if consumer.progress.leave_truncated(ends) {
                consumer
                    .lease
                    .iter_mut()
                    .for_each(|lease| lease.checked.clear());
                consumer.notify_changed();
                moved.push(ConsumerName {
                    group: group.clone(),
                    instance: instance.clone(),
                });
            }
        }
        moved.iter().for_each(|name| self.checkpoint(name));
    }

    /// Sets the positions that `auto.offset.reset` has resolved. A member that starts at the
    /// end also commits them: otherwise the next owner would skip the records that arrive in between.
    pub(crate) fn set_start_offsets(
        &mut self,
        name: &ConsumerName,
        starts: &[(TopicIdPartition, Offset)],
    ) -> Result<(), CoordinationError> {
        let mut started = starts.to_vec();
        self.account_for_added_partitions(name, &mut started);
        let consumer = self.touch_consumer(name)?;
        let commits_start = consumer.is_member() && consumer.settings.reset == OffsetReset::Latest;
        started.retain(|(id, start)| consumer.progress.resolve_start(*id, *start) && commits_start);
        consumer.notify_changed();
        let valid_offsets: BTreeMap<_, _> = starts
            .iter()
            .filter_map(|(id, _)| consumer.valid_offsets.remove_entry(id))
            .collect();
        if !consumer.settings.auto_commit && !started.is_empty() {
            // Only the client may replace its commits, unless the log no longer contains them.
            let committed = self.committed_by_id(&name.group);
            started.retain(|(id, _)| {
                committed.get(id).is_none_or(|offset| {
                    valid_offsets
                        .get(id)
                        .is_some_and(|valid| !valid.contains(&offset.next_offset))
                })
            });
        }
        let mut to_commit: Vec<_> = started
            .into_iter()
            .filter_map(|(id, start)| self.position_to_commit(id, start))
            .collect();
        self.retain_committable(name, &mut to_commit);
        self.commit(name, &to_commit)
    }
}

impl From<ReadError> for CoordinationError {
    fn from(error: ReadError) -> Self {
        match error {
            ReadError::VerdictPending => Self::VerdictPending,
            ReadError::Outdated(number) => Self::OutdatedPoll { number },
            ReadError::Superseded => Self::ReaderReplaced,
            // This error makes the broker start the request again.
            ReadError::Reloaded => Self::NotCoordinator,
        }
    }
}
