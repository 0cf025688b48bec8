//! Manual and automatic offset commits of HTTP consumers, and seeks (P-COMMIT).

use std::collections::{BTreeMap, BTreeSet};

use trimaran_coordinator::{
    CommittedOffset, Committer, GroupId, MemberId, OffsetCommit, OffsetToCommit,
};
use trimaran_types::{KafkaError, Offset, TopicIdPartition, TopicPartition};

use super::ConsumerName;
use super::consumer::Interest;
use crate::coordination::CoordinationError;
use crate::groups::inspection::none_refused;
use crate::groups::shard::Shard;

/// Why a commit without a body cannot cover a partition after a failover.
const POSITION_UNCERTAIN: &str = "the group's coordinator changed, and the new one does not know     which records were delivered; read again before you commit, or name the offsets in the body";
/// Why a commit without a body cannot cover a partition after a rebalance.
const PARTITION_REVOKED: &str = "a rebalance revoked the partition, so its uncommitted records will     be delivered again; the offsets of the assigned partitions were committed";

/// An offset that a client wants to be committed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PositionToCommit {
    /// The partition.
    pub partition: TopicPartition,
    /// The next record to read.
    pub next: Offset,
    /// A note to keep with it.
    pub metadata: String,
}

/// What is committed of a partition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CommittedPosition {
    /// The partition.
    pub partition: TopicPartition,
    /// The next record to read; `None` when nothing is committed.
    pub next: Option<Offset>,
    /// The note that was kept with it.
    pub metadata: String,
}

impl Shard {
    /// Commits the position of every assigned partition, and so all records that were delivered.
    ///
    /// # Errors
    /// The consumer does not exist, the group rejects the commit, or the commit cannot cover all delivered
    /// records because of a failover or a rebalance.
    pub fn commit_read(&mut self, name: &ConsumerName) -> Result<(), CoordinationError> {
        let consumer = self.used(name)?;
        consumer.commits_manually = true;
        let held: Vec<_> = consumer.held.iter().map(|(id, it)| (*id, *it)).collect();
        let mut uncertain = held.iter().filter(|(_, it)| it.is_position_uncertain);
        if let Some(partition) = uncertain.find_map(|(id, _)| self.named(*id)) {
            return Err(incomplete_commit(partition, POSITION_UNCERTAIN));
        }
        let committed = self.committed_by_id(&name.group);
        let positions = held.iter().filter_map(|(id, held)| {
            let next = held.delivered_offset()?;
            // Committing an unchanged offset again does not erase its metadata.
            let unchanged = committed.get(id).filter(|it| it.next == next);
            Some(PositionToCommit {
                partition: self.named(*id)?,
                next,
                metadata: unchanged.map(|it| it.metadata.clone()).unwrap_or_default(),
            })
        });
        let positions: Vec<_> = positions.collect();
        let result = self.commit(name, &positions);
        let result = result.and_then(|()| self.report_revoked(name));
        self.checkpoint(name);
        result
    }

    /// Fails, once, if the group has not committed the delivered records of a revoked partition.
    fn report_revoked(&mut self, name: &ConsumerName) -> Result<(), CoordinationError> {
        let revoked = std::mem::take(&mut self.used(name)?.revoked);
        if revoked.is_empty() {
            return Ok(());
        }
        let committed = self.committed_by_id(&name.group);
        let mut uncommitted = revoked
            .into_iter()
            .filter(|(id, end)| committed.get(id).map_or(Offset::ZERO, |it| it.next) < *end);
        match uncommitted.find_map(|(id, _)| self.named(id)) {
            Some(partition) => Err(incomplete_commit(partition, PARTITION_REVOKED)),
            None => Ok(()),
        }
    }

    /// Commits the given offsets.
    ///
    /// # Errors
    /// The consumer does not exist, a partition is not assigned to it, or the group rejects an offset.
    pub fn commit_positions(
        &mut self,
        name: &ConsumerName,
        positions: &[PositionToCommit],
    ) -> Result<(), CoordinationError> {
        // An empty list must still fail for an unknown consumer.
        self.used(name)?;
        for position in positions {
            self.held_id(name, &position.partition)?;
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
            .filter_map(|(partition, offset)| Some((self.image.id_of(partition)?, offset.clone())))
            .collect()
    }

    /// What the group has committed of these partitions, or of all.
    pub fn committed_positions(
        &mut self,
        name: &ConsumerName,
        partitions: Option<Vec<TopicPartition>>,
    ) -> Result<Vec<CommittedPosition>, CoordinationError> {
        self.used(name)?;
        let known = self.offsets_of(&name.group);
        let wanted = partitions.unwrap_or_else(|| known.keys().cloned().collect());
        let told = wanted.into_iter().map(|partition| {
            let found = known.get(&partition);
            CommittedPosition {
                next: found.map(|it| it.next),
                metadata: found.map(|it| it.metadata.clone()).unwrap_or_default(),
                partition,
            }
        });
        Ok(told.collect())
    }

    /// Has a consumer go on elsewhere. Nothing is committed.
    ///
    /// # Errors
    /// There is no such consumer, or a partition is not its own.
    pub fn seek(
        &mut self,
        name: &ConsumerName,
        positions: &[(TopicPartition, Offset)],
    ) -> Result<(), CoordinationError> {
        let ids: Result<Vec<_>, _> = positions
            .iter()
            .map(|(partition, _)| self.held_id(name, partition))
            .collect();
        let ids = ids?;
        let consumer = self.used(name)?;
        for (id, (_, next)) in ids.into_iter().zip(positions) {
            consumer.held.entry(id).or_default().seek(*next);
        }
        consumer.has_changed();
        self.checkpoint(name);
        Ok(())
    }

    /// The id of a partition that the consumer may read.
    fn held_id(
        &mut self,
        name: &ConsumerName,
        partition: &TopicPartition,
    ) -> Result<TopicIdPartition, CoordinationError> {
        let id = self.image.id_of(partition);
        let held = &self.used(name)?.held;
        id.filter(|id| held.contains_key(id))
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
            .held
            .iter()
            .filter(|(id, held)| is_selected(id) && held.processed_offset != held.committed_offset)
            .filter_map(|(id, held)| self.position_to_commit(*id, held.processed_offset?));
        let changed: Vec<_> = changed.collect();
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
            partition: self.named(id)?,
            next,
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
        let committer = match (&consumer.interest, member, consumer.epoch) {
            (Interest::Topics(_), Some(member), Some(epoch)) => Committer::Member {
                member,
                epoch,
                instance: None,
            },
            _ => Committer::Standalone,
        };
        let offsets = positions.iter().map(|position| {
            let offset = OffsetToCommit {
                next: position.next,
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
                    && let Some(id) = self.image.id_of(&position.partition)
                    && let Some(held) = consumer.held.get_mut(&id)
                {
                    held.record_commit(position.next);
                }
            }
        }
        none_refused(rejected)
    }
}

/// The error for a commit that does not cover all delivered records. Kafka's consumers get the same code when
/// they commit after losing their assignment.
fn incomplete_commit(partition: TopicPartition, cause: &str) -> CoordinationError {
    CoordinationError::OffsetRefused {
        partition,
        error: KafkaError::IllegalGeneration,
        message: cause.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use trimaran_api::replica::Isolation;
    use trimaran_types::{PartitionIndex, TopicName};

    use super::super::reading::Moved;
    use super::super::settings::{ConsumerSettings, OffsetReset, RecordFormat};
    use super::*;
    use crate::groups::instances_test::shard;

    /// Its client commits what another coordinator has given it.
    #[test]
    fn a_consumer_goes_on_behind_what_it_commits_to_a_new_coordinator() {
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
        shard.create_consumer(&name, settings).unwrap();
        let partition = TopicPartition {
            topic: TopicName::new("t").unwrap(),
            partition: PartitionIndex(0),
        };
        let id = shard.image.id_of(&partition).unwrap();
        shard.assign(&name, BTreeSet::from([id])).unwrap();
        let commit = |shard: &mut Shard, next| {
            let position = PositionToCommit {
                partition: partition.clone(),
                next: Offset(next),
                metadata: String::new(),
            };
            shard.commit_positions(&name, &[position]).unwrap();
        };
        let next = |shard: &mut Shard| shard.plan_read(&name, None).unwrap().positions[0].next;
        assert_eq!(next(&mut shard), None);
        commit(&mut shard, 5);
        assert_eq!(next(&mut shard), Some(Offset(5)));
        // What it has been given and not dealt with yet does not come again.
        let (from, to) = (Offset(5), Offset(9));
        let moved = Moved { id, from, next: to };
        let reader = shard.plan_read(&name, None).unwrap().reader;
        assert_eq!(shard.advance(&name, &reader, &[moved]), Ok(vec![true]));
        commit(&mut shard, 7);
        assert_eq!(next(&mut shard), Some(to));
        // As with Kafka's consumers, to commit is not to seek.
        commit(&mut shard, 20);
        assert_eq!(next(&mut shard), Some(to));
    }
}
