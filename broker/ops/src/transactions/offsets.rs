//! Group offsets that take effect when a producer's transaction commits.

use std::collections::BTreeSet;
use std::sync::Arc;

use trimaran_api::replica::TransactionPartition;
use trimaran_broker_coordinators::groups::transactional::{
    CommitInTransaction, TransactionalCommit,
};
use trimaran_broker_coordinators::runtime::OFFSETS_TOPIC;
use trimaran_broker_coordinators::transactions::AddedBy;
use trimaran_coordinator::{Committer, OffsetCommit, OffsetToCommit, RejectedOffset};
use trimaran_security::acl::{Operation, Resource};
use trimaran_types::{KafkaError, TopicName, TopicPartition};

use super::producer::connection_id;
use super::{ProducerTransaction, TransactionOps, producer_error};
use crate::groups::{PartitionResults, RequestedPartitions, TopicEntries, reject_partitions};
use crate::{OpError, OpResult, Reason, RequestContext};

/// A request to commit a group's offsets in a transaction.
#[derive(Debug)]
pub struct TransactionalOffsetCommit {
    /// The transaction.
    pub transaction: ProducerTransaction,
    /// The group id, as the client sent it.
    pub group: String,
    /// The group member that consumed the records (KIP-447).
    pub committer: Committer,
    /// Whether this request adds the group to the transaction (KIP-890). Otherwise the producer
    /// must have added it before.
    pub adds_group: bool,
}

impl TransactionOps {
    /// Adds the partition that stores a group's offsets to a transaction.
    ///
    /// It needs Write on the transactional id and Read on the group.
    ///
    /// # Errors
    /// Fails if the group has no coordinator, or the transaction's coordinator rejects the request.
    pub async fn add_group_to_transaction(
        &self,
        context: &RequestContext,
        transaction: &ProducerTransaction,
        group: &str,
    ) -> OpResult<()> {
        let access = self.authorizer.access(context);
        transaction.authorize(&access)?;
        access.require(Operation::Read, Resource::group(group))?;
        // The lookup creates the offsets topic if it does not exist yet.
        let lookup = self.group_coordinators.find(group).await;
        lookup.map_err(|error| {
            OpError::new(KafkaError::CoordinatorNotAvailable, error.body.message)
        })?;
        let partitions = BTreeSet::from([self.group_offsets_partition(group)?]);
        let added_by = AddedBy::Producer(connection_id(context));
        self.add_to_transaction(transaction, partitions, added_by)
            .await
    }

    /// Stores offsets that take effect when the transaction commits. This broker must be the
    /// group's coordinator.
    ///
    /// It needs Write on the transactional id, and Read on the group and on each topic.
    pub async fn commit_offsets_in_transaction(
        &self,
        context: &RequestContext,
        request: TransactionalOffsetCommit,
        topics: Vec<TopicEntries<OffsetToCommit>>,
    ) -> PartitionResults {
        let access = self.authorizer.access(context);
        let require_group = |()| access.require(Operation::Read, Resource::group(&request.group));
        if let Err(error) = request
            .transaction
            .authorize(&access)
            .and_then(require_group)
        {
            return reject_partitions(topics, error.code);
        }
        let (requested, offsets) =
            RequestedPartitions::resolve(&self.metadata.image(), &access, topics);
        let outcome = self.write_transactional_offsets(&request, offsets).await;
        requested.into_results(&outcome.map_err(|error| error.code))
    }

    /// Writes the offsets of existing partitions, and returns those that the group rejected.
    async fn write_transactional_offsets(
        &self,
        request: &TransactionalOffsetCommit,
        offsets: Vec<(TopicPartition, OffsetToCommit)>,
    ) -> OpResult<Vec<RejectedOffset>> {
        if offsets.is_empty() {
            return Ok(Vec::new());
        }
        let (group, coordinator) = self.groups.local_group_coordinator(&request.group)?;
        let commit = Arc::new(OffsetCommit {
            group,
            committer: request.committer.clone(),
            offsets,
        });
        let mut verified_at = None;
        loop {
            let attempt = coordinator.send(CommitInTransaction {
                producer: request.transaction.producer,
                commit: Arc::clone(&commit),
                verified_at,
            });
            match attempt.await.map_err(|error| producer_error(&error))? {
                TransactionalCommit::Written(rejected) => return Ok(rejected),
                TransactionalCommit::NeedsVerification(end_count) => {
                    self.verify_group_in_transaction(request).await?;
                    verified_at = Some(end_count);
                }
            }
        }
    }

    /// Verifies with the transaction coordinator that the group's offsets partition is part of the
    /// transaction.
    pub(crate) async fn verify_group_in_transaction(
        &self,
        request: &TransactionalOffsetCommit,
    ) -> OpResult<()> {
        let transaction = &request.transaction;
        let verification = TransactionPartition {
            transactional_id: transaction.transactional_id.clone(),
            producer_id: transaction.producer.producer,
            producer_epoch: transaction.producer.epoch,
            partition: self.group_offsets_partition(&request.group)?,
            adds: request.adds_group,
        };
        let verified = self.verify_transaction(&verification).await;
        verified.map_err(|error| match (error.code, error.reason) {
            // `NOT_COORDINATOR` would make the client look up the group coordinator rather than the
            // transaction coordinator, so make it retry here instead.
            (KafkaError::NotCoordinator | KafkaError::ConcurrentTransactions, _)
            | (
                _,
                Some(Reason::Relayed {
                    has_kafka_error: false,
                    ..
                }),
            ) => OpError::new(KafkaError::CoordinatorLoadInProgress, error.message),
            _ => error,
        })
    }

    /// Returns the partition of the offsets topic that stores the group's offsets.
    pub(crate) fn group_offsets_partition(&self, group: &str) -> OpResult<TopicPartition> {
        let id = self
            .group_coordinators
            .partition_of(&self.metadata.image(), group);
        let id = id.ok_or_else(|| {
            let message = format!("the topic {OFFSETS_TOPIC} does not exist yet");
            OpError::new(KafkaError::CoordinatorNotAvailable, message)
        })?;
        Ok(TopicPartition {
            topic: TopicName::new(OFFSETS_TOPIC).expect("a valid name"),
            partition: id.partition,
        })
    }
}
