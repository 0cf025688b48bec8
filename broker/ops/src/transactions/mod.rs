//! Operations on transactions and producer ids.
//!
//! Each transactional id has one coordinator. The operations of a producer run only there: other
//! brokers return `NOT_COORDINATOR`, which makes the client look up the coordinator again.

mod hanging;
mod inspection;
mod missing_markers;
mod offsets;
mod partitions;
mod producer;
mod verification;

#[cfg(test)]
mod access_test;

use std::sync::Arc;

use parking_lot::Mutex;
use trimaran_broker_cluster::peer::PeerClient;
use trimaran_broker_cluster::peer::routing::PartitionRouter;
use trimaran_broker_cluster::producer_ids::ProducerIdAllocator;
use trimaran_broker_coordinators::groups::GroupCoordinators;
use trimaran_broker_coordinators::runtime::{CoordinationError, Handle};
use trimaran_broker_coordinators::transactions::{
    HTTP_ID_PREFIX, TransactionCoordinators, TransactionShard,
};
use trimaran_data_plane::replicas::Replicas;
use trimaran_security::acl::{Operation, Resource};
use trimaran_types::{KafkaError, PartitionIndex, TopicName, TopicPartition};

use crate::controllers::Controllers;
use crate::groups::GroupOps;
use crate::metadata::BrokerMetadata;
use crate::security::{Access, Authorizer};
use crate::{OpError, OpResult};

use hanging::OpenTransaction;
pub use inspection::TransactionFilter;
pub use offsets::TransactionalOffsetCommit;
pub use partitions::MarkerRequest;
pub use producer::{EndTransactionRequest, InitProducerRequest, LeaderPartitions};
// These types are part of the operations' signatures.
pub use trimaran_commit_log::SnapshotProducer;
pub use trimaran_coordinator::{ProducerIdentity, Transaction, TransactionState, TransactionalId};

/// The operations on transactions.
#[derive(Debug, Clone)]
pub struct TransactionOps {
    pub(crate) metadata: Arc<BrokerMetadata>,
    pub(crate) controllers: Arc<Controllers>,
    pub(crate) authorizer: Arc<Authorizer>,
    pub(crate) groups: Arc<GroupOps>,
    pub(crate) replicas: Arc<Replicas>,
    pub(crate) router: Arc<PartitionRouter>,
    pub(crate) peers: PeerClient,
    pub group_coordinators: Arc<GroupCoordinators>,
    pub transaction_coordinators: Arc<TransactionCoordinators>,
    /// Allocates ids for idempotent producers.
    pub(crate) producer_ids: Arc<ProducerIdAllocator>,
    /// The hanging transactions that the latest check found in the partitions that this broker leads.
    pub(crate) hanging: Arc<Mutex<Vec<OpenTransaction>>>,
}

/// The transaction that a producer's request belongs to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ProducerTransaction {
    /// The transactional id, as the client sent it.
    pub transactional_id: String,
    /// The producer's id and epoch.
    pub producer: ProducerIdentity,
}

impl ProducerTransaction {
    /// Checks Write on the transactional id, which every request of a producer needs.
    fn authorize(&self, access: &Access<'_>) -> OpResult<()> {
        require_transactional_id(access, &self.transactional_id)
    }
}

/// Checks Write on a transactional id. No client may join or end the transaction of an HTTP request.
pub(crate) fn require_transactional_id(access: &Access<'_>, id: &str) -> OpResult<()> {
    if id.starts_with(HTTP_ID_PREFIX) {
        let message =
            format!("the transactional ids that start with {HTTP_ID_PREFIX} are reserved");
        return Err(OpError::new(
            KafkaError::TransactionalIdAuthorizationFailed,
            message,
        ));
    }
    access.require(Operation::Write, Resource::transactional_id(id))
}

/// Partitions of one topic, as a client names them. They need not exist.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TopicPartitions {
    /// The topic name.
    pub topic: String,
    /// The partition indexes.
    pub partitions: Vec<i32>,
}

/// The results for one [`TopicPartitions`], in the order of the request.
///
/// By default an error is only a code. A message may quote a long name from the request, and one
/// copy for each partition could take gigabytes.
#[derive(Debug, Clone, PartialEq)]
pub struct TopicResults<R = Result<(), KafkaError>> {
    /// The topic name.
    pub topic: String,
    /// Each partition index with its result.
    pub partitions: Vec<(i32, R)>,
}

/// Returns the topic name and index of every partition, in the order of the request.
fn flatten(topics: &[TopicPartitions]) -> Vec<(&str, i32)> {
    let mut partitions = Vec::new();
    for topic in topics {
        let indexes = topic.partitions.iter();
        partitions.extend(indexes.map(|index| (topic.topic.as_str(), *index)));
    }
    partitions
}

/// Groups `results`, which are in the order of [`flatten`], by topic.
fn group_by_topic<R>(topics: &[TopicPartitions], results: Vec<R>) -> Vec<TopicResults<R>> {
    let mut results = results.into_iter();
    let grouped = topics.iter().map(|topic| TopicResults {
        topic: topic.topic.clone(),
        partitions: (topic.partitions.iter().copied().zip(&mut results)).collect(),
    });
    grouped.collect()
}

/// Returns `result` for every partition.
fn same_result(topics: &[TopicPartitions], result: Result<(), KafkaError>) -> Vec<TopicResults> {
    group_by_topic(topics, vec![result; flatten(topics).len()])
}

/// Converts a topic name and partition index from a request. Returns `None` if either is invalid.
fn parse_partition(topic: &str, index: i32) -> Option<TopicPartition> {
    Some(TopicPartition {
        topic: TopicName::new(topic).ok()?,
        partition: PartitionIndex(u32::try_from(index).ok()?),
    })
}

/// Converts a coordinator's error to one from which a transactional producer can recover.
fn producer_error(error: &CoordinationError) -> OpError {
    let code = match error {
        // The producer looks up the coordinator and retries, which is safe because every request is
        // idempotent.
        CoordinationError::TimedOut { .. } | CoordinationError::Log(_) => {
            KafkaError::NotCoordinator
        }
        error => error.kafka_error(),
    };
    OpError::new(code, error.to_string())
}

impl TransactionOps {
    /// Validates a transactional id, and returns it with its coordinator, which must be on this
    /// broker.
    fn local_transaction_coordinator(
        &self,
        id: &str,
    ) -> OpResult<(TransactionalId, Handle<TransactionShard>)> {
        let validated = TransactionalId::new(id)
            .map_err(|error| OpError::new(KafkaError::InvalidRequest, error.to_string()))?;
        let handle = self.transaction_coordinators.local_for_key(id);
        let handle = handle.ok_or_else(|| producer_error(&CoordinationError::NotCoordinator))?;
        Ok((validated, handle))
    }
}
