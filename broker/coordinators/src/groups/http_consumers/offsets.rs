//! Manual and automatic offset commits of HTTP consumers, and seeks (P-COMMIT).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use trimaran_coordinator::{
    CommittedOffset, Committer, DeliveryId, GroupId, MemberId, OffsetCommit, OffsetToCommit,
};
use trimaran_metadata::TopicImage;
use trimaran_types::{KafkaError, Offset, TopicIdPartition, TopicPartition};

use super::ConsumerName;
use super::consumer::ConsumerSubscription;
use crate::groups::inspection::ensure_none_rejected;
use crate::groups::shard::Shard;
use crate::runtime::CoordinationError;

/// Why a commit without a body cannot cover a partition whose records are delivered again.
const UNCOVERED: &str = "a rebalance revoked the partition or a broker's failure rewound it, so its \
    uncommitted records will be delivered again; the positions in the assigned partitions were \
    committed";

/// Why an offset that may belong to a deleted topic is rejected.
const NOT_REACHED: &str = "the consumer has not reached this offset, which may belong to a deleted topic of the \
    same name; poll again, or seek to the offset first";

/// How often a member's commits repeat an unchanged offset. Its retention counts from the last commit if the
/// group unsubscribes from the topic.
const IDLE_COMMIT_INTERVAL_MS: i64 = 30_000;

/// An offset that a client requests to commit.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PositionToCommit {
    /// The partition.
    pub partition: TopicPartition,
    /// The offset of the next record to consume.
    pub next_offset: Offset,
    /// Client-defined metadata to store with the offset.
    pub metadata: String,
}

/// The committed offset of a partition.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CommittedPosition {
    /// The partition.
    pub partition: TopicPartition,
    /// The offset of the next record to consume, or `None` if nothing is committed.
    pub next_offset: Option<Offset>,
    /// The metadata that was stored with the offset.
    pub metadata: String,
}

impl Shard {
    /// Commits the position of every assigned partition, and so all records that were delivered.
    /// All attempts at one client request have the same `id`.
    ///
    /// # Errors
    /// The consumer does not exist, the group rejects the commit, or the commit cannot cover all delivered
    /// records because of a failover or a rebalance.
    pub(crate) fn commit_delivered(
        &mut self,
        name: &ConsumerName,
        id: Option<u64>,
        token: Option<DeliveryId>,
    ) -> Result<(), CoordinationError> {
        let received = self.touch_consumer(name)?.progress.begin_commit(token)?;
        let (idle, committed) = self.split_idle_commits(name);
        let mut idle = idle.iter().peekable();
        let awaited = self.awaited_partitions(name);
        let changed = received
            .iter()
            .filter(|(id, _)| idle.next_if_eq(id).is_none() && !awaited.contains(id));
        let positions = changed.filter_map(|(id, next)| {
            // Committing an unchanged offset again does not erase its metadata.
            let unchanged = committed.get(id).filter(|it| it.next_offset == *next);
            let metadata = unchanged.map(|it| it.metadata.clone()).unwrap_or_default();
            Some(PositionToCommit {
                metadata,
                ..self.position_to_commit(*id, *next)?
            })
        });
        self.commit(name, &positions.collect::<Vec<_>>())?;
        let image = Arc::clone(&self.image);
        let is_covered = |id, end| {
            let next = received
                .get(&id)
                .or(committed.get(&id).map(|it| &it.next_offset));
            next >= Some(&end) || image.partition(id).is_none()
        };
        // The token also identifies the copies that a proxy makes of the request.
        let id = token.map(|it| it.0).or(id);
        let uncovered = self
            .touch_consumer(name)?
            .progress
            .finish_commit(id, is_covered);
        match uncovered.and_then(|id| self.resolve_partition(id)) {
            // Kafka's consumers get the same code when they commit after losing their assignment.
            Some(partition) => Err(CoordinationError::OffsetRejected {
                partition,
                error: KafkaError::IllegalGeneration,
                message: UNCOVERED.to_owned(),
            }),
            None => Ok(()),
        }
    }

    /// Returns the sorted partitions that a member's commit need not write again, because the group has
    /// recently stored their positions, and the group's offsets in all other partitions.
    fn split_idle_commits(
        &self,
        name: &ConsumerName,
    ) -> (
        Vec<TopicIdPartition>,
        BTreeMap<TopicIdPartition, CommittedOffset>,
    ) {
        let member = self
            .consumers
            .get(name)
            .filter(|consumer| consumer.is_member());
        let mut positions = member
            .into_iter()
            .flat_map(|member| member.progress.idle_partitions())
            .peekable();
        let mut offsets: Vec<_> = self.offsets_by_id(&name.group).collect();
        offsets.sort_unstable_by_key(|(id, _)| *id);
        let mut idle = Vec::new();
        let mut others = BTreeMap::new();
        for (id, offset) in offsets {
            while positions.next_if(|(held, _)| *held < id).is_some() {}
            let age_ms = self.wall_time.0.saturating_sub(offset.committed_at.0);
            if positions.peek() == Some(&(id, offset.next_offset))
                && age_ms < IDLE_COMMIT_INTERVAL_MS
            {
                idle.push(id);
            } else {
                others.insert(id, offset.clone());
            }
        }
        (idle, others)
    }

    /// Commits the given offsets.
    ///
    /// # Errors
    /// The consumer does not exist, a partition is not assigned to it, or the group rejects an offset.
    pub(crate) fn commit_positions(
        &mut self,
        name: &ConsumerName,
        positions: &[PositionToCommit],
    ) -> Result<(), CoordinationError> {
        // An empty list must still fail for an unknown consumer.
        self.touch_consumer(name)?;
        for position in positions {
            let id = self.assigned_partition_id(name, &position.partition)?;
            if !self
                .touch_consumer(name)?
                .progress
                .may_commit(id, position.next_offset)
            {
                return Err(CoordinationError::OffsetRejected {
                    partition: position.partition.clone(),
                    error: KafkaError::IllegalGeneration,
                    message: NOT_REACHED.to_owned(),
                });
            }
        }
        self.commit(name, positions)
    }

    /// The committed offsets of a group in topics that exist.
    pub(super) fn committed_by_id(
        &self,
        group: &GroupId,
    ) -> BTreeMap<TopicIdPartition, CommittedOffset> {
        self.offsets_by_id(group)
            .map(|(id, offset)| (id, offset.clone()))
            .collect()
    }

    pub(super) fn offsets_by_id(
        &self,
        group: &GroupId,
    ) -> impl Iterator<Item = (TopicIdPartition, &CommittedOffset)> {
        let offsets = self.groups.offsets(&self.image, group);
        // The offsets of a topic are adjacent, so one lookup serves them all.
        let mut last: Option<&TopicImage> = None;
        offsets.filter_map(move |(name, offset)| {
            if last.is_none_or(|topic| topic.name != name.topic) {
                last = self.image.topics.by_name(&name.topic);
            }
            let topic =
                last.filter(|topic| (name.partition.0 as usize) < topic.partition_count())?;
            let id = TopicIdPartition {
                topic_id: topic.topic_id,
                partition: name.partition,
            };
            Some((id, offset))
        })
    }

    /// Returns the group's committed offsets for `partitions`, or for all if that is `None`.
    pub fn committed_positions(
        &mut self,
        name: &ConsumerName,
        partitions: Option<Vec<TopicPartition>>,
    ) -> Result<Vec<CommittedPosition>, CoordinationError> {
        self.touch_consumer(name)?;
        let committed = self.offsets_of(&name.group);
        let requested = partitions.unwrap_or_else(|| committed.keys().cloned().collect());
        let positions = requested.into_iter().map(|partition| {
            let offset = committed.get(&partition);
            CommittedPosition {
                next_offset: offset.map(|it| it.next_offset),
                metadata: offset.map(|it| it.metadata.clone()).unwrap_or_default(),
                partition,
            }
        });
        Ok(positions.collect())
    }

    /// Sets the consumer's positions without committing them.
    ///
    /// # Errors
    /// Fails if the consumer does not exist or a partition is not assigned to it.
    pub fn seek(
        &mut self,
        name: &ConsumerName,
        positions: &[(TopicPartition, Offset)],
    ) -> Result<(), CoordinationError> {
        let ids: Result<Vec<_>, _> = positions
            .iter()
            .map(|(partition, _)| self.assigned_partition_id(name, partition))
            .collect();
        let ids = ids?;
        let consumer = self.touch_consumer(name)?;
        for (id, (_, next)) in ids.into_iter().zip(positions) {
            consumer.progress.seek(id, *next);
            consumer.sought.insert(id);
        }
        consumer.notify_changed();
        Ok(())
    }

    /// Returns the id of `partition`, or an error if it is not assigned to the consumer.
    fn assigned_partition_id(
        &mut self,
        name: &ConsumerName,
        partition: &TopicPartition,
    ) -> Result<TopicIdPartition, CoordinationError> {
        let id = self.image.resolve_partition_id(partition);
        let progress = &self.touch_consumer(name)?.progress;
        id.filter(|id| progress.holds(*id))
            .ok_or_else(|| CoordinationError::NotAssigned {
                partition: partition.clone(),
            })
    }

    /// Commits the processed offsets that changed in the selected partitions, if automatic commits are on.
    pub(super) fn auto_commit(
        &mut self,
        name: &ConsumerName,
        is_selected: &dyn Fn(&TopicIdPartition) -> bool,
    ) {
        let Some(consumer) = self
            .consumers
            .get(name)
            .filter(|it| it.settings.auto_commit)
        else {
            return;
        };
        let changed = consumer
            .progress
            .uncommitted_processed()
            .into_iter()
            .filter(|(id, _)| is_selected(id))
            .filter_map(|(id, next)| self.position_to_commit(id, next));
        let mut changed: Vec<_> = changed.collect();
        self.retain_committable(name, &mut changed);
        if changed.is_empty() {
            return;
        }
        match self.commit(name, &changed) {
            Ok(()) => self.checkpoint(name),
            Err(error) => tracing::warn!(
                %error,
                ?name,
                "the offsets of an HTTP consumer were not committed; its group may read the last \
                 records again"
            ),
        }
    }

    /// Repeats the automatic commits of a member's idle partitions, so that they do not expire as soon as it leaves.
    pub(super) fn renew_idle_commits(&mut self, name: &ConsumerName) {
        let consumer = self.consumers.get(name);
        let Some(member) =
            consumer.filter(|consumer| consumer.is_member() && consumer.settings.auto_commit)
        else {
            return;
        };
        let is_due = self.now.ms_since(member.renewed_at) >= IDLE_COMMIT_INTERVAL_MS.unsigned_abs();
        if !is_due {
            return;
        }
        let mut committed = self.committed_by_id(&name.group);
        for id in self.awaited_partitions(name) {
            committed.remove(&id);
        }
        let renewed = member.progress.idle_partitions().filter_map(|(id, next)| {
            let metadata = committed
                .remove(&id)
                .filter(|offset| offset.next_offset == next)?
                .metadata;
            Some(PositionToCommit {
                metadata,
                ..self.position_to_commit(id, next)?
            })
        });
        let mut renewed: Vec<_> = renewed.collect();
        self.retain_committable(name, &mut renewed);
        if self.commit(name, &renewed).is_ok()
            && let Some(member) = self.consumers.get_mut(name)
        {
            member.renewed_at = self.now;
        }
    }

    /// An offset without metadata; `None` if the topic was deleted.
    pub(super) fn position_to_commit(
        &self,
        id: TopicIdPartition,
        next: Offset,
    ) -> Option<PositionToCommit> {
        Some(PositionToCommit {
            partition: self.resolve_partition(id)?,
            next_offset: next,
            metadata: String::new(),
        })
    }

    /// Commits offsets for the group, and records the accepted ones in the consumer's positions.
    pub(super) fn commit(
        &mut self,
        name: &ConsumerName,
        positions: &[PositionToCommit],
    ) -> Result<(), CoordinationError> {
        let offsets = positions.iter().map(|position| {
            let offset = OffsetToCommit {
                next_offset: position.next_offset,
                leader_epoch: None,
                metadata: position.metadata.clone(),
            };
            (position.partition.clone(), offset)
        });
        self.commit_offsets(name, offsets.collect())
    }

    /// Like [`Self::commit`], for offsets that may have a leader epoch.
    pub(super) fn commit_offsets(
        &mut self,
        name: &ConsumerName,
        offsets: Vec<(TopicPartition, OffsetToCommit)>,
    ) -> Result<(), CoordinationError> {
        let Some(consumer) = self.consumers.get(name).filter(|_| !offsets.is_empty()) else {
            return Ok(());
        };
        let member = MemberId::new(&name.instance).ok();
        let committer = match (&consumer.subscription, member, consumer.epoch) {
            (ConsumerSubscription::Topics(_), Some(member), Some(epoch)) => Committer::Member {
                member,
                epoch,
                instance: None,
            },
            _ => Committer::Standalone,
        };
        let request = OffsetCommit {
            group: name.group.clone(),
            committer,
            offsets,
        };
        let rejected = self.try_decide(|groups, context| groups.commit(context, &request))?;
        let rejected_partitions: BTreeSet<_> = rejected.iter().map(|it| &it.partition).collect();
        if let Some(consumer) = self.consumers.get_mut(name) {
            for (partition, offset) in &request.offsets {
                if !rejected_partitions.contains(partition)
                    && let Some(id) = self.image.resolve_partition_id(partition)
                {
                    consumer.progress.record_commit(id, offset.next_offset);
                }
            }
        }
        ensure_none_rejected(rejected)
    }
}
