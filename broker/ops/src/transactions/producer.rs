//! The life cycle of a producer: it obtains an id, adds partitions to a transaction, and ends the
//! transaction.

use std::collections::BTreeSet;
use std::time::Instant;

use trimaran_api::controller::ProducerIdsRequest;
use trimaran_api::rpc::CallError;
use trimaran_broker_coordinators::runtime::{
    CoordinationError, Handle, OFFSETS_TOPIC, Request, internal_topic_kind,
};
use trimaran_broker_coordinators::transactions::{
    AddPartitions, AddedBy, CheckPartition, ConnectionId, InitProducer, PrepareEnd,
    TransactionShard, retry_concurrent_transactions,
};
use trimaran_coordinator::{
    EndTransaction, Initialize, ProducerIdentity, TransactionError, TransactionVersion,
};
use trimaran_metadata::{BrokerRegistration, MetadataImage};
use trimaran_records::TransactionEnd;
use trimaran_security::acl::{Operation, Resource, ResourceType};
use trimaran_types::{BrokerEpoch, KafkaError, ProducerEpoch, ProducerId, TopicPartition};

use super::{
    ProducerTransaction, TopicPartitions, TopicResults, TransactionOps, group_by_topic,
    parse_partition, producer_error, same_result,
};
use crate::fan_out::join_bounded;
use crate::security::Access;
use crate::{OpError, OpResult, RequestContext};

/// A request for a producer id and epoch.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct InitProducerRequest {
    /// The transactional id, or `None` for a producer that is only idempotent.
    pub transactional_id: Option<String>,
    /// The time after which the coordinator aborts an open transaction.
    pub transaction_timeout_ms: i32,
    /// The producer's existing id, if it is recovering from an error (KIP-360).
    pub current_id: Option<ProducerId>,
    /// The epoch that belongs to `current_id`.
    pub current_epoch: Option<ProducerEpoch>,
}

impl InitProducerRequest {
    fn authorize(&self, access: &Access<'_>) -> OpResult<()> {
        if let Some(id) = &self.transactional_id {
            return super::require_transactional_id(access, id);
        }
        if access.is_granted(Operation::IdempotentWrite, Resource::CLUSTER) {
            return Ok(());
        }
        let on_any_topic = access.require_on_any(Operation::Write, ResourceType::Topic);
        on_any_topic.map_err(|_| {
            let message = "an idempotent producer needs the permission Write on a topic, or \
                 IdempotentWrite on the cluster";
            OpError::new(KafkaError::ClusterAuthorizationFailed, message)
        })
    }

    fn current_identity(&self) -> OpResult<Option<ProducerIdentity>> {
        match (self.current_id, self.current_epoch) {
            (Some(producer), Some(epoch)) => Ok(Some(ProducerIdentity { producer, epoch })),
            (None, None) => Ok(None),
            _ => {
                let message = "a request must have both a producer id and an epoch, or neither";
                Err(OpError::new(KafkaError::InvalidRequest, message))
            }
        }
    }
}

/// The partitions that a partition's leader names for one transaction (KIP-890).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LeaderPartitions {
    /// The transaction.
    pub transaction: ProducerTransaction,
    /// The partitions.
    pub topics: Vec<TopicPartitions>,
    /// Whether the leader only checks that the producer has added the partitions.
    pub verifies_only: bool,
}

/// A request to commit or abort a transaction.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EndTransactionRequest {
    /// The transaction.
    pub transaction: ProducerTransaction,
    /// Whether to commit or abort.
    pub end: TransactionEnd,
    /// Whether the producer continues with a new epoch after each transaction (KIP-890).
    pub bumps_epoch: bool,
}

impl TransactionOps {
    /// Returns the producer id and epoch with which logs detect duplicate batches. For a
    /// transactional producer, it also fences the previous owner of the transactional id.
    ///
    /// It needs Write on the transactional id. Without one, it needs IdempotentWrite on the cluster
    /// or Write on any topic.
    ///
    /// # Errors
    /// Fails if no producer id is available, or the coordinator rejects the request.
    pub async fn init_producer(
        &self,
        context: &RequestContext,
        request: InitProducerRequest,
    ) -> OpResult<ProducerIdentity> {
        request.authorize(&self.authorizer.access(context))?;
        let current = request.current_identity()?;
        let Some(transactional_id) = &request.transactional_id else {
            // An idempotent producer always gets a new id, whatever it had before.
            return self.new_idempotent_producer().await;
        };
        let (id, coordinator) = self.local_transaction_coordinator(transactional_id)?;
        let request = Initialize {
            id,
            timeout_ms: request.transaction_timeout_ms,
            current,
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

    /// Adds partitions to a producer's transaction. One invalid or forbidden partition fails all the
    /// others with `OPERATION_NOT_ATTEMPTED`.
    ///
    /// It needs Write on the transactional id and on each topic.
    pub async fn add_partitions_to_transaction(
        &self,
        context: &RequestContext,
        transaction: &ProducerTransaction,
        topics: &[TopicPartitions],
    ) -> Vec<TopicResults> {
        let access = self.authorizer.access(context);
        if let Err(error) = transaction.authorize(&access) {
            return same_result(topics, Err(error.code));
        }
        let admit = |topic: &str| {
            reject_internal_topic(topic)?;
            access
                .require(Operation::Write, Resource::topic(topic))
                .map_err(|error| error.code)
        };
        let partitions = match resolve_partitions(&self.metadata.image(), topics, admit) {
            Ok(partitions) => BTreeSet::from_iter(partitions),
            Err(results) => return results,
        };
        let added_by = AddedBy::Producer(connection_id(context));
        let added = self.add_to_transaction(transaction, partitions, added_by);
        same_result(topics, added.await.map_err(|error| error.code))
    }

    /// Adds or verifies partitions for a partition's leader, and returns the results of each
    /// transaction.
    ///
    /// # Errors
    /// Fails if the caller lacks ClusterAction on the cluster, the only permission that it needs.
    pub async fn add_partitions_for_leader(
        &self,
        context: &RequestContext,
        requests: &[LeaderPartitions],
    ) -> OpResult<Vec<Vec<TopicResults>>> {
        self.authorizer
            .access(context)
            .require(Operation::ClusterAction, Resource::CLUSTER)?;
        Ok(join_bounded(requests.iter().map(|it| self.add_or_verify(it))).await)
    }

    async fn add_or_verify(&self, request: &LeaderPartitions) -> Vec<TopicResults> {
        let (transaction, topics) = (&request.transaction, &request.topics);
        // A group coordinator names its partition when it stores a transaction's offsets.
        let admit = |topic: &str| match topic {
            OFFSETS_TOPIC => Ok(()),
            topic => reject_internal_topic(topic),
        };
        let partitions = match resolve_partitions(&self.metadata.image(), topics, admit) {
            Ok(partitions) => partitions,
            Err(results) => return results,
        };
        if request.verifies_only {
            let results = self.check_transaction_partitions(transaction, partitions);
            return group_by_topic(topics, results.await);
        }
        let partitions = BTreeSet::from_iter(partitions);
        let added = self.add_to_transaction(transaction, partitions, AddedBy::PartitionLeader);
        same_result(topics, added.await.map_err(|error| error.code))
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
        join_bounded(partitions.into_iter().map(check)).await
    }

    /// Commits or aborts a transaction, and returns the producer's next id and epoch. It returns
    /// once the outcome is decided; the markers are written to the partitions afterwards.
    ///
    /// It needs Write on the transactional id.
    ///
    /// # Errors
    /// Fails if the producer is fenced, or the transaction's state does not allow the outcome.
    pub async fn end_transaction(
        &self,
        context: &RequestContext,
        request: EndTransactionRequest,
    ) -> OpResult<ProducerIdentity> {
        let transaction = &request.transaction;
        transaction.authorize(&self.authorizer.access(context))?;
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
    pub(crate) async fn send_with_producer_id<R: Request<TransactionShard>>(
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

    /// Allocates a cluster-wide unique producer id.
    ///
    /// # Errors
    /// Fails if the controllers cannot currently allocate ids to this broker.
    async fn allocate_producer_id(&self) -> Result<ProducerId, CallError> {
        let cluster_id = self.metadata.cluster_id();
        let request = self.producer_ids_request();
        self.producer_ids
            .next(&self.controllers.client, cluster_id, &request)
            .await
    }

    /// Keeps a spare block of producer ids once any broker has needed one. It never returns.
    pub async fn keep_spare_producer_ids(self) {
        const CHECK_INTERVAL: std::time::Duration = std::time::Duration::from_secs(1);
        let cluster_id = self.metadata.cluster_id();
        loop {
            tokio::time::sleep(CHECK_INTERVAL).await;
            if self.metadata.image().producer_ids.next_producer_id == 0 {
                continue;
            }
            let request = self.producer_ids_request();
            let kept = self
                .producer_ids
                .keep_spare(&self.controllers.client, cluster_id, &request);
            if let Err(error) = kept.await {
                tracing::debug!(%error, "cannot obtain a spare block of producer ids");
            }
        }
    }

    fn producer_ids_request(&self) -> ProducerIdsRequest {
        let broker_id = self.metadata.broker_id();
        let image = self.metadata.image();
        let epoch = |broker: &BrokerRegistration| broker.broker_epoch;
        ProducerIdsRequest {
            broker_id,
            broker_epoch: image.brokers.get(broker_id).map_or(BrokerEpoch(0), epoch),
            next_producer_id: image.producer_ids.next_producer_id,
        }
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

/// Only coordinators write to internal topics.
fn reject_internal_topic(topic: &str) -> Result<(), KafkaError> {
    match internal_topic_kind(topic) {
        Some(_) => Err(KafkaError::TopicAuthorizationFailed),
        None => Ok(()),
    }
}

/// Returns the partitions if `admit` accepts every topic and all of them exist, and otherwise the
/// results of the failed request.
fn resolve_partitions(
    image: &MetadataImage,
    topics: &[TopicPartitions],
    admit: impl Fn(&str) -> Result<(), KafkaError>,
) -> Result<Vec<TopicPartition>, Vec<TopicResults>> {
    let mut resolved = Vec::new();
    for TopicPartitions { topic, partitions } in topics {
        let admitted = admit(topic);
        resolved.extend(partitions.iter().map(|index| {
            admitted?;
            parse_partition(topic, *index)
                .filter(|partition| image.resolve_partition_id(partition).is_some())
                .ok_or(KafkaError::UnknownTopicOrPartition)
        }));
    }
    if resolved.iter().all(Result::is_ok) {
        return Ok(resolved.into_iter().flatten().collect());
    }
    let skipped = Err(KafkaError::OperationNotAttempted);
    let results = resolved.into_iter().map(|it| it.and(skipped));
    Err(group_by_topic(topics, results.collect()))
}
