//! Commits the poll of an HTTP consumer in a transaction.
//!
//! Staging writes pending offsets, and moves no position. The commit marker then moves the position of
//! whichever consumer holds the partition by that time, so an abort needs no undoing.

use std::collections::BTreeSet;
use std::sync::Arc;

use trimaran_coordinator::{
    Committer, DeliveryId, GroupId, OffsetCommit, OffsetToCommit, PollConflict, ProducerIdentity,
};
use trimaran_types::{ProducerId, TopicIdPartition, TopicPartition};

use super::ConsumerName;
use super::leases::Receipt;
use super::requests::ConsumerAction;
use crate::groups::shard::Shard;
use crate::groups::transactional::{CommitInTransaction, TransactionalCommit};
use crate::runtime::{CoordinationError, Request as _};

/// The metadata of the staged offsets. The offsets of a Kafka client's transaction move no HTTP consumer.
const OFFSET_METADATA: &str = trimaran_coordinator::CommittedOffset::TRANSACTION_METADATA;

/// Adds the offsets after a poll to a transaction.
#[derive(Debug)]
pub struct StagePoll {
    pub producer: ProducerIdentity,
    pub token: DeliveryId,
    /// The receipt that contains the token, for a member under a lease.
    pub receipt: Option<Receipt>,
    /// Whether the transaction has records.
    pub has_outputs: bool,
    /// As in [`CommitInTransaction`].
    pub verified_at: Option<u64>,
}

impl ConsumerAction for StagePoll {
    type Response = TransactionalCommit;

    fn apply(
        self,
        shard: &mut Shard,
        name: &ConsumerName,
    ) -> Result<TransactionalCommit, CoordinationError> {
        if shard.groups.open_transaction(self.producer.producer) == Some(self.producer) {
            // The response to an earlier attempt was lost.
            return Ok(TransactionalCommit::Written(Vec::new()));
        }
        let pending = shard.partitions_in_transactions(&name.group);
        let consumer = shard.touch_consumer(name)?;
        if consumer.settings.auto_commit {
            return Err(CoordinationError::CommitsAutomatically);
        }
        if consumer.lease.is_some() != self.receipt.is_some() {
            return Err(CoordinationError::OtherConsumerApi);
        }
        if pending.into_iter().any(|id| consumer.progress.holds(id)) {
            return Err(CoordinationError::PendingOffsets);
        }
        let offsets = match self.offsets(shard, name) {
            Ok(offsets) => offsets,
            Err(conflict) => {
                let consumer = shard.touch_consumer(name)?;
                consumer.progress.reject_transaction(self.token);
                consumer.notify_changed();
                return Err(conflict.into());
            }
        };
        // The poll's partitions are assigned to the consumer now, which is stricter than a member epoch.
        let commit = Arc::new(OffsetCommit {
            group: name.group.clone(),
            committer: Committer::Standalone,
            offsets,
        });
        CommitInTransaction {
            producer: self.producer,
            commit,
            verified_at: self.verified_at,
        }
        .apply(shard)
    }
}

impl StagePoll {
    fn offsets(
        &self,
        shard: &Shard,
        name: &ConsumerName,
    ) -> Result<Vec<(TopicPartition, OffsetToCommit)>, PollConflict> {
        let consumer = shard.consumers.get(name).ok_or(PollConflict::Revoked)?;
        let ends = consumer
            .progress
            .transaction_offsets(self.token, self.has_outputs)?;
        if self
            .receipt
            .as_ref()
            .is_some_and(|receipt| !receipt.ends_at(&ends))
        {
            return Err(PollConflict::UnknownToken);
        }
        let record_epoch = |partition| Some(self.receipt.as_ref()?.record_epoch(partition)?.0);
        let offsets = ends.into_iter().map(|(id, next_offset)| {
            let partition = shard.resolve_partition(id).ok_or(PollConflict::Revoked)?;
            let metadata = OFFSET_METADATA.to_owned();
            Ok((
                partition,
                OffsetToCommit {
                    next_offset,
                    leader_epoch: record_epoch(id.partition),
                    metadata,
                },
            ))
        });
        offsets.collect()
    }
}

impl Shard {
    /// Returns the partitions in which an open transaction has staged an offset of the group.
    pub(super) fn partitions_in_transactions(&self, group: &GroupId) -> BTreeSet<TopicIdPartition> {
        let pending = self.groups.pending_offsets_of(group);
        pending
            .iter()
            .filter_map(|partition| self.image.resolve_partition_id(partition))
            .collect()
    }

    /// Moves the consumers past the offsets that the producer's transaction commits, and returns their names.
    ///
    /// The checkpoints must precede the marker in the log. A lost marker is written again, but a lost
    /// checkpoint would let the consumer commit the same records twice.
    pub(in crate::groups) fn advance_consumers(
        &mut self,
        producer: ProducerId,
    ) -> BTreeSet<ConsumerName> {
        let mut moved = BTreeSet::new();
        for ((group, partition), offset) in self.groups.offsets_in_transaction(producer) {
            let Some(topic_id) = offset
                .topic_id
                .filter(|_| offset.metadata == OFFSET_METADATA)
            else {
                continue;
            };
            let id = TopicIdPartition {
                topic_id,
                partition: partition.partition,
            };
            for (instance, consumer) in self.consumers.by_group.get_mut(group).into_iter().flatten()
            {
                if consumer.progress.holds(id)
                    && (consumer.is_member() || !consumer.settings.auto_commit)
                {
                    consumer.progress.record_transaction(id, offset.next_offset);
                    consumer.notify_changed();
                    moved.insert(ConsumerName {
                        group: group.clone(),
                        instance: instance.clone(),
                    });
                }
            }
        }
        for name in &moved {
            self.after_lease_change(name);
            self.checkpoint(name);
        }
        moved
    }
}
