//! The life cycle of a producer: it obtains an id, adds partitions to a transaction, and ends the
//! transaction.

use std::collections::BTreeSet;
use std::time::Instant;

use futures_util::future::join_all;
use trimaran_coordinator::{
    EndTransaction, Initialize, ProducerIdentity, TransactionError, TransactionVersion,
};
use trimaran_metadata::MetadataImage;
use trimaran_records::TransactionEnd;
use trimaran_types::{KafkaError, ProducerEpoch, ProducerId, TopicPartition};

use super::{
    ProducerTransaction, TopicPartitions, TopicResults, flatten, group_by_topic, parse_partition,
    producer_error,
};
use crate::coordinators::runtime::{
    CoordinationError, Handle, OFFSETS_TOPIC, Request, internal_topic_kind,
};
use crate::coordinators::transactions::{
    AddPartitions, AddedBy, CheckPartition, ConnectionId, InitProducer, PrepareEnd,
    TransactionShard, retry_concurrent_transactions,
};
use crate::ops::{OpError, OpResult, Ops, RequestContext};

/// A request for a producer id and epoch.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct InitProducerRequest {
    /// The transactional id, or `None` for a producer that is only idempotent.
    pub transactional_id: Option<String>,
    /// The time after which the coordinator aborts an open transaction.
    pub transaction_timeout_ms: i32,
    /// The producer's existing id and epoch, if it is recovering from an error (KIP-360).
    pub current: Option<ProducerIdentity>,
}

/// The purpose of a request that names the partitions of a transaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum AddPartitionsMode {
    /// A producer adds partitions before it writes to them.
    Producer,
    /// A partition's leader adds partitions for a producer that implements KIP-890.
    LeaderAdds,
    /// A partition's leader checks that the producer has added the partitions.
    LeaderVerifies,
}

/// A request to commit or abort a transaction.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct EndTransactionRequest {
    /// The transaction.
    pub transaction: ProducerTransaction,
    /// Whether to commit or abort.
    pub end: TransactionEnd,
    /// Whether the producer continues with a new epoch after each transaction (KIP-890).
    pub bumps_epoch: bool,
}

impl Ops {
    /// Returns the producer id and epoch with which logs detect duplicate batches. For a
    /// transactional producer, it also fences the previous owner of the transactional id.
    ///
    /// # Errors
    /// Fails if no producer id is available, or the coordinator rejects the request.
    pub(crate) async fn init_producer(
        &self,
        _context: &RequestContext,
        request: InitProducerRequest,
    ) -> OpResult<ProducerIdentity> {
        let Some(transactional_id) = &request.transactional_id else {
            // An idempotent producer always gets a new id, whatever it had before.
            return self.new_idempotent_producer().await;
        };
        let (id, coordinator) = self.local_transaction_coordinator(transactional_id)?;
        let request = Initialize {
            id,
            timeout_ms: request.transaction_timeout_ms,
            current: request.current,
        };
        let build_request = |new_producer_id| InitProducer {
            request: request.clone(),
            new_producer_id,
        };
        self.send_with_producer_id(&coordinator, build_request)
            .await
    }

    async fn new_idempotent_producer(&self) -> OpResult<ProducerIdentity> {
        let producer = self.allocate_producer_id().await.map_err(|error| {
            tracing::warn!(
                %error,
                "cannot allocate producer ids from the controllers; idempotent producers will retry"
            );
            // Kafka returns this error while it has no producer ids, and every client retries it.
            OpError::new(KafkaError::CoordinatorLoadInProgress, error.to_string())
        })?;
        let epoch = ProducerEpoch(0);
        Ok(ProducerIdentity { producer, epoch })
    }

    /// Adds partitions to a transaction, or verifies that they are part of it. One invalid
    /// partition fails all the others with `OPERATION_NOT_ATTEMPTED`.
    pub(crate) async fn add_partitions_to_transaction(
        &self,
        context: &RequestContext,
        transaction: &ProducerTransaction,
        topics: &[TopicPartitions],
        mode: AddPartitionsMode,
    ) -> Vec<TopicResults> {
        let resolved = resolve_partitions(&self.image(), topics, mode);
        let all_valid: Result<Vec<_>, _> = resolved.iter().cloned().collect();
        let Ok(partitions) = all_valid else {
            let skipped = Err(KafkaError::OperationNotAttempted);
            let results = resolved.into_iter().map(|it| it.and(skipped));
            return group_by_topic(topics, results.collect());
        };
        let added_by = match mode {
            AddPartitionsMode::Producer => AddedBy::Producer(connection_id(context)),
            AddPartitionsMode::LeaderAdds => AddedBy::PartitionLeader,
            AddPartitionsMode::LeaderVerifies => {
                let results = self.check_transaction_partitions(transaction, partitions);
                return group_by_topic(topics, results.await);
            }
        };
        let partitions = BTreeSet::from_iter(partitions);
        let added = self.add_to_transaction(transaction, partitions, added_by);
        let added = added.await.map_err(|error| error.code);
        group_by_topic(topics, vec![added; resolved.len()])
    }

    /// Adds partitions to a transaction that this broker coordinates.
    pub(super) async fn add_to_transaction(
        &self,
        transaction: &ProducerTransaction,
        partitions: BTreeSet<TopicPartition>,
        added_by: AddedBy,
    ) -> OpResult<()> {
        let (id, coordinator) =
            self.local_transaction_coordinator(&transaction.transactional_id)?;
        let request = AddPartitions {
            id,
            sender: transaction.producer,
            partitions,
            added_by,
        };
        let added = retry_concurrent_transactions(|| coordinator.send(request.clone()));
        added.await.map_err(|error| producer_error(&error))
    }

    /// Returns, for each partition, whether it is part of the producer's ongoing transaction.
    async fn check_transaction_partitions(
        &self,
        transaction: &ProducerTransaction,
        partitions: Vec<TopicPartition>,
    ) -> Vec<Result<(), KafkaError>> {
        let (id, coordinator) =
            match self.local_transaction_coordinator(&transaction.transactional_id) {
                Ok(found) => found,
                Err(error) => return vec![Err(error.code); partitions.len()],
            };
        let (id, coordinator) = (&id, &coordinator);
        let check = |partition| async move {
            let request = CheckPartition {
                id: id.clone(),
                sender: transaction.producer,
                partition,
            };
            let checked = coordinator.send(request).await;
            checked.map_err(|error| producer_error(&error).code)
        };
        join_all(partitions.into_iter().map(check)).await
    }

    /// Commits or aborts a transaction, and returns the producer's next id and epoch. It returns
    /// once the outcome is decided; the markers are written to the partitions afterwards.
    ///
    /// # Errors
    /// Fails if the producer is fenced, or the transaction's state does not allow the outcome.
    pub(crate) async fn end_transaction(
        &self,
        context: &RequestContext,
        request: EndTransactionRequest,
    ) -> OpResult<ProducerIdentity> {
        let transaction = &request.transaction;
        let (id, coordinator) =
            self.local_transaction_coordinator(&transaction.transactional_id)?;
        let request = EndTransaction {
            id,
            sender: transaction.producer,
            end: request.end,
            protocol: match request.bumps_epoch {
                true => TransactionVersion::V2,
                false => TransactionVersion(1),
            },
        };
        let connection = connection_id(context);
        let build_request = |new_producer_id| PrepareEnd {
            connection,
            request: request.clone(),
            new_producer_id,
        };
        self.send_with_producer_id(&coordinator, build_request)
            .await
    }

    /// Sends a request to the coordinator. If that needs a new producer id, allocates one and sends
    /// the request again.
    async fn send_with_producer_id<R: Request<TransactionShard>>(
        &self,
        coordinator: &Handle<TransactionShard>,
        build_request: impl Fn(Option<ProducerId>) -> R,
    ) -> OpResult<R::Response> {
        let build_request = &build_request;
        let result = retry_concurrent_transactions(move || async move {
            match coordinator.send(build_request(None)).await {
                Err(error @ CoordinationError::Transaction(TransactionError::NeedsProducerId)) => {
                    let Ok(new_producer_id) = self.allocate_producer_id().await else {
                        return Err(error);
                    };
                    coordinator.send(build_request(Some(new_producer_id))).await
                }
                result => result,
            }
        });
        result.await.map_err(|error| producer_error(&error))
    }
}

/// Identifies the connection on which a request arrived.
pub(super) fn connection_id(context: &RequestContext) -> ConnectionId {
    ConnectionId(
        context
            .connection
            .accepted_at()
            .unwrap_or_else(Instant::now),
    )
}

/// Checks that each partition exists and may be part of a transaction.
fn resolve_partitions(
    image: &MetadataImage,
    topics: &[TopicPartitions],
    mode: AddPartitionsMode,
) -> Vec<Result<TopicPartition, KafkaError>> {
    let resolve = |(topic, index): (&str, i32)| {
        // A group coordinator names its partition when it stores a transaction's offsets.
        let is_group_coordinator = mode != AddPartitionsMode::Producer && topic == OFFSETS_TOPIC;
        if internal_topic_kind(topic).is_some() && !is_group_coordinator {
            // Only coordinators write to internal topics.
            return Err(KafkaError::TopicAuthorizationFailed);
        }
        parse_partition(topic, index)
            .filter(|partition| image.resolve_partition_id(partition).is_some())
            .ok_or(KafkaError::UnknownTopicOrPartition)
    };
    flatten(topics).into_iter().map(resolve).collect()
}
