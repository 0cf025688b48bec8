//! Commits the poll of an HTTP consumer in a transaction.
//!
//! Staging writes pending offsets, and moves no position. The commit marker then moves the position of
//! whichever consumer holds the partition by that time, so an abort needs no undoing.
//!
//! A Kafka consumer can give up a partition before the marker of its last transaction arrives. An HTTP member
//! that takes over waits for that marker, as Kafka's consumers do with `require_stable`.

use std::collections::BTreeSet;
use std::sync::Arc;

use trimaran_coordinator::{
    Committer, DeliveryId, GroupId, OffsetCommit, OffsetToCommit, PollConflict, ProducerIdentity,
};
use trimaran_records::TransactionEnd;
use trimaran_types::{ProducerId, TopicIdPartition, TopicPartition};

use super::ConsumerName;
use super::consumer::HttpConsumer;
use super::leases::Receipt;
use super::requests::ConsumerAction;
use crate::groups::shard::Shard;
use crate::groups::transactional::{CommitInTransaction, TransactionalCommit};
use crate::runtime::{CoordinationError, Request as _};

/// The metadata of the staged offsets, which tells them from those of a Kafka client's transaction.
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
        let mut pending = shard.partitions_in_transactions(&name.group);
        // A partition that the consumer has not begun to read does not delay its other ones.
        let awaited = shard.awaited_partitions(name);
        let consumer = shard.touch_consumer(name)?;
        if consumer.settings.auto_commit {
            return Err(CoordinationError::CommitsAutomatically);
        }
        if consumer.lease.is_some() != self.receipt.is_some() {
            return Err(CoordinationError::OtherConsumerApi);
        }
        pending.retain(|id| !awaited.contains(id) || !consumer.progress.stands_at_commit(*id));
        if pending.into_iter().any(|id| consumer.progress.holds(id)) {
            return Err(CoordinationError::PendingOffsets);
        }
        shard.follow_commits(name);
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

    /// Returns the partitions whose start an open transaction of a Kafka client has yet to decide. The consumer
    /// neither reads nor commits them.
    pub(super) fn awaited_partitions(&self, name: &ConsumerName) -> BTreeSet<TopicIdPartition> {
        let Some(consumer) = self.consumers.get(name) else {
            return BTreeSet::new();
        };
        self.groups
            .offsets_in_open_transactions(&name.group)
            .filter(|(_, offset)| offset.metadata != OFFSET_METADATA)
            .filter_map(|(partition, _)| self.image.resolve_partition_id(partition))
            .filter(|id| consumer.follows_kafka_transaction(*id))
            .collect()
    }

    /// Wakes the consumers for which the producer's transaction has offsets. If it commits, this also moves them
    /// past those offsets, and returns their names.
    ///
    /// The checkpoints must precede the marker in the log. A lost marker is written again, but a lost
    /// checkpoint would let the consumer commit the same records twice.
    pub(in crate::groups) fn advance_consumers(
        &mut self,
        producer: ProducerId,
        end: TransactionEnd,
    ) -> BTreeSet<ConsumerName> {
        let mut moved = BTreeSet::new();
        for ((group, partition), offset) in self.groups.offsets_in_transaction(producer) {
            let Some(topic_id) = offset.topic_id else {
                continue;
            };
            let id = TopicIdPartition {
                topic_id,
                partition: partition.partition,
            };
            let is_http = offset.metadata == OFFSET_METADATA;
            for (instance, consumer) in self.consumers.by_group.get_mut(group).into_iter().flatten()
            {
                let is_affected = match is_http {
                    true => end == TransactionEnd::Commit && consumer.follows_http_transaction(id),
                    false => consumer.follows_kafka_transaction(id),
                };
                if !is_affected {
                    continue;
                }
                consumer.notify_changed();
                if end == TransactionEnd::Commit {
                    consumer.progress.record_transaction(id, offset.next_offset);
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

impl HttpConsumer {
    fn follows_http_transaction(&self, id: TopicIdPartition) -> bool {
        self.progress.holds(id) && (self.is_member() || !self.settings.auto_commit)
    }

    /// A member under a lease always reads from the group's offset. Any other member keeps its position once it has
    /// begun to read, as a Kafka consumer does.
    fn follows_kafka_transaction(&self, id: TopicIdPartition) -> bool {
        match self.lease {
            Some(_) => self.progress.holds(id),
            None => self.is_member() && self.progress.stands_at_commit(id),
        }
    }
}
