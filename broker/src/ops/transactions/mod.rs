//! Operations on transactions and producer ids.
//!
//! Each transactional id has one coordinator. The operations of a producer run only there: other
//! brokers return `NOT_COORDINATOR`, which makes the client look up the coordinator again.

mod inspection;
mod offsets;
mod partitions;
mod producer;
mod verification;

#[cfg(test)]
mod access_test;

use trimaran_security::acl::{Operation, Resource};
use trimaran_types::{KafkaError, PartitionIndex, TopicName, TopicPartition};

use super::security::Access;
use super::{OpError, OpResult, Ops};
use crate::coordinators::runtime::{CoordinationError, Handle};
use crate::coordinators::transactions::TransactionShard;

pub(crate) use inspection::TransactionFilter;
pub(crate) use offsets::TransactionalOffsetCommit;
pub(crate) use partitions::MarkerRequest;
pub(crate) use producer::{EndTransactionRequest, InitProducerRequest, LeaderPartitions};
// These types are part of the operations' signatures.
pub(crate) use trimaran_commit_log::SnapshotProducer;
pub(crate) use trimaran_coordinator::{
    ProducerIdentity, Transaction, TransactionState, TransactionalId,
};

/// The transaction that a producer's request belongs to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ProducerTransaction {
    /// The transactional id, as the client sent it.
    pub transactional_id: String,
    /// The producer's id and epoch.
    pub producer: ProducerIdentity,
}

impl ProducerTransaction {
    /// Checks Write on the transactional id, which every request of a producer needs.
    fn authorize(&self, access: &Access<'_>) -> OpResult<()> {
        access.require(
            Operation::Write,
            Resource::transactional_id(&self.transactional_id),
        )
    }
}

/// Partitions of one topic, as a client names them. They need not exist.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct TopicPartitions {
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
pub(crate) struct TopicResults<R = Result<(), KafkaError>> {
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

impl Ops {
    /// Validates a transactional id, and returns it with its coordinator, which must be on this
    /// broker.
    fn local_transaction_coordinator(
        &self,
        id: &str,
    ) -> OpResult<(TransactionalId, Handle<TransactionShard>)> {
        let validated = TransactionalId::new(id)
            .map_err(|error| OpError::new(KafkaError::InvalidRequest, error.to_string()))?;
        let handle = self.transactions().local_for_key(id);
        let handle = handle.ok_or_else(|| producer_error(&CoordinationError::NotCoordinator))?;
        Ok((validated, handle))
    }
}
