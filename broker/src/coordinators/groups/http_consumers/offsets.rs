//! Manual and automatic offset commits of HTTP consumers, and seeks (P-COMMIT).

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use trimaran_coordinator::{
    CommittedOffset, Committer, GroupId, MemberId, OffsetCommit, OffsetToCommit,
};
use trimaran_types::{KafkaError, Offset, TopicIdPartition, TopicPartition};

use super::ConsumerName;
use super::consumer::ConsumerSubscription;
use crate::coordinators::groups::inspection::ensure_none_rejected;
use crate::coordinators::groups::shard::Shard;
use crate::coordinators::runtime::CoordinationError;

/// Why a commit without a body cannot cover a partition after a failover.
const POSITION_UNCERTAIN: &str = "the group's coordinator changed, and the new one does not know \
    which records were delivered; read again before you commit, or name the offsets in the body";
/// Why a commit without a body cannot cover a partition whose records are delivered again.
const PARTITION_REVOKED: &str = "a rebalance revoked the partition or a failover rewound it, so its \
    uncommitted records will be delivered again; the positions in the assigned partitions were \
    committed";

/// A random number that identifies a client's commit without a body.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct CommitId(pub u64);

/// A revoked partition for which a commit has failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct ReportedRevocation {
    pub(super) commit: CommitId,
    pub(super) partition: TopicIdPartition,
}

/// An offset that a client requests to commit.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct PositionToCommit {
    /// The partition.
    pub partition: TopicPartition,
    /// The offset of the next record to consume.
    pub next_offset: Offset,
    /// Client-defined metadata to store with the offset.
    pub metadata: String,
}

/// The committed offset of a partition.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct CommittedPosition {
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
        id: Option<CommitId>,
    ) -> Result<(), CoordinationError> {
        let consumer = self.touch_consumer(name)?;
        consumer.commits_manually = true;
        let assigned: Vec<_> = consumer
            .positions
            .iter()
            .map(|(id, it)| (*id, *it))
            .collect();
        let mut uncertain = assigned.iter().filter(|(_, it)| it.is_position_uncertain);
        if let Some(partition) = uncertain.find_map(|(id, _)| self.resolve_partition(*id)) {
            return Err(incomplete_commit(partition, POSITION_UNCERTAIN));
        }
        let committed = self.committed_by_id(&name.group);
        let positions = assigned.iter().filter_map(|(id, assigned)| {
            let next = assigned.delivered_offset()?;
            // Committing an unchanged offset again does not erase its metadata.
            let unchanged = committed.get(id).filter(|it| it.next_offset == next);
            Some(PositionToCommit {
                partition: self.resolve_partition(*id)?,
                next_offset: next,
                metadata: unchanged.map(|it| it.metadata.clone()).unwrap_or_default(),
            })
        });
        let positions: Vec<_> = positions.collect();
        let result = self.commit(name, &positions);
        let result = result.and_then(|()| self.report_revoked(name, id));
        self.checkpoint(name);
        result
    }

    /// Fails if the group has not committed the delivered records of a revoked or rewound partition.
    /// Only one client request gets the error, but all its attempts do, because a response can be lost.
    fn report_revoked(
        &mut self,
        name: &ConsumerName,
        id: Option<CommitId>,
    ) -> Result<(), CoordinationError> {
        let consumer = self.touch_consumer(name)?;
        let revoked = std::mem::take(&mut consumer.revoked);
        let repeated = consumer.reported.filter(|it| Some(it.commit) == id);
        if revoked.is_empty() && repeated.is_none() {
            return Ok(());
        }
        let committed = self.committed_by_id(&name.group);
        let uncommitted = revoked
            .into_iter()
            .filter(|(id, end)| committed.get(id).map_or(Offset::ZERO, |it| it.next_offset) < *end)
            .map(|(id, _)| id);
        let mut lost = uncommitted.chain(repeated.map(|it| it.partition));
        let Some((partition, topic)) = lost.find_map(|it| Some((it, self.resolve_partition(it)?)))
        else {
            return Ok(());
        };
        let reported = id.map(|commit| ReportedRevocation { commit, partition });
        self.touch_consumer(name)?.reported = reported;
        Err(incomplete_commit(topic, PARTITION_REVOKED))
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
            self.assigned_partition_id(name, &position.partition)?;
        }
        let result = self.commit(name, positions);
        self.checkpoint(name);
        result
    }

    /// The committed offsets of a group in topics that exist.
    pub(super) fn committed_by_id(
        &self,
        group: &GroupId,
    ) -> BTreeMap<TopicIdPartition, CommittedOffset> {
        let offsets = self.groups.offsets(&self.image, group);
        offsets
            .filter_map(|(partition, offset)| {
                Some((self.image.resolve_partition_id(partition)?, offset.clone()))
            })
            .collect()
    }

    /// Returns the group's committed offsets for `partitions`, or for all if that is `None`.
    pub(crate) fn committed_positions(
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
    pub(crate) fn seek(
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
            consumer.positions.entry(id).or_default().seek(*next);
            consumer.poll_responses.forget(id);
        }
        consumer.notify_changed();
        self.checkpoint(name);
        Ok(())
    }

    /// Returns the id of `partition`, or an error if it is not assigned to the consumer.
    fn assigned_partition_id(
        &mut self,
        name: &ConsumerName,
        partition: &TopicPartition,
    ) -> Result<TopicIdPartition, CoordinationError> {
        let id = self.image.resolve_partition_id(partition);
        let assigned = &self.touch_consumer(name)?.positions;
        id.filter(|id| assigned.contains_key(id))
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
            .positions
            .iter()
            .filter(|(id, assigned)| {
                is_selected(id) && assigned.processed_offset != assigned.committed_offset
            })
            .filter_map(|(id, assigned)| self.position_to_commit(*id, assigned.processed_offset?));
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

    /// Commits offsets for the group, and records the accepted ones in the consumer's positions. The caller must
    /// write a checkpoint afterwards.
    pub(super) fn commit(
        &mut self,
        name: &ConsumerName,
        positions: &[PositionToCommit],
    ) -> Result<(), CoordinationError> {
        let Some(consumer) = self.consumers.get(name).filter(|_| !positions.is_empty()) else {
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
        let offsets = positions.iter().map(|position| {
            let offset = OffsetToCommit {
                next_offset: position.next_offset,
                leader_epoch: None,
                metadata: position.metadata.clone(),
            };
            (position.partition.clone(), offset)
        });
        let request = OffsetCommit {
            group: name.group.clone(),
            committer,
            offsets: offsets.collect(),
        };
        let rejected = self.try_decide(|groups, context| groups.commit(context, &request))?;
        let rejected_partitions: BTreeSet<_> = rejected.iter().map(|it| &it.partition).collect();
        if let Some(consumer) = self.consumers.get_mut(name) {
            for position in positions {
                if !rejected_partitions.contains(&position.partition)
                    && let Some(id) = self.image.resolve_partition_id(&position.partition)
                    && let Some(assigned) = consumer.positions.get_mut(&id)
                {
                    assigned.record_commit(position.next_offset);
                }
            }
        }
        ensure_none_rejected(rejected)
    }
}

/// The error for a commit that does not cover all delivered records. Kafka's consumers get the same code when
/// they commit after losing their assignment.
fn incomplete_commit(partition: TopicPartition, cause: &str) -> CoordinationError {
    CoordinationError::OffsetRejected {
        partition,
        error: KafkaError::IllegalGeneration,
        message: cause.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use trimaran_api::replica::Isolation;
    use trimaran_types::{PartitionIndex, TopicName};

    use super::super::reading::PositionAdvance;
    use super::super::settings::{ConsumerSettings, OffsetReset, RecordFormat};
    use super::*;
    use crate::coordinators::groups::ClientIdentity;
    use crate::coordinators::groups::instances_test::shard;

    /// The client commits records that a previous coordinator delivered.
    #[test]
    fn commit_sets_the_position_only_if_it_is_unknown() {
        let mut shard = shard();
        let name = ConsumerName {
            group: GroupId::new("g").unwrap(),
            instance: "i".to_owned(),
        };
        let settings = ConsumerSettings {
            format: RecordFormat::Json,
            reset: OffsetReset::Earliest,
            auto_commit: false,
            fetch_min_bytes: None,
            request_timeout_ms: None,
            instance_timeout_ms: 300_000,
            isolation: Isolation::default(),
        };
        shard
            .create_consumer(&name, settings, ClientIdentity::default())
            .unwrap();
        let partition = TopicPartition {
            topic: TopicName::new("t").unwrap(),
            partition: PartitionIndex(0),
        };
        let id = shard.image.resolve_partition_id(&partition).unwrap();
        shard.assign(&name, BTreeSet::from([id])).unwrap();
        let commit = |shard: &mut Shard, next| {
            let position = PositionToCommit {
                partition: partition.clone(),
                next_offset: Offset(next),
                metadata: String::new(),
            };
            shard.commit_positions(&name, &[position]).unwrap();
        };
        let next =
            |shard: &mut Shard| shard.plan_read(&name, None).unwrap().positions[0].next_offset;
        assert_eq!(next(&mut shard), None);
        commit(&mut shard, 5);
        assert_eq!(next(&mut shard), Some(Offset(5)));
        // Records that were delivered but not yet processed are not redelivered.
        let (from, to) = (Offset(5), Offset(9));
        let advanced = PositionAdvance {
            id,
            from,
            next_offset: to,
        };
        let reader = shard.plan_read(&name, None).unwrap().reader;
        assert_eq!(shard.advance(&name, &reader, &[advanced]), Ok(vec![true]));
        commit(&mut shard, 7);
        assert_eq!(next(&mut shard), Some(to));
        // As with Kafka's consumers, a commit does not seek.
        commit(&mut shard, 20);
        assert_eq!(next(&mut shard), Some(to));
    }
}
