//! The producer state of this broker's replicas, with which Kafka's tools find and abort hanging
//! transactions.

use serde_json::json;
use trimaran_api::replica::RequiredAcks;
use trimaran_commit_log::SnapshotProducer;
use trimaran_coordinator::ProducerIdentity;
use trimaran_data_plane::partition::PartitionError;
use trimaran_metadata::MetadataImage;
use trimaran_records::{EndMarker, RecordBatch, TransactionEnd};
use trimaran_security::acl::{Operation, Resource};
use trimaran_types::{KafkaError, TopicIdPartition, TopicName};

use super::{
    TopicPartitions, TopicResults, TransactionOps, flatten, group_by_topic, parse_partition,
    same_result,
};
use crate::fan_out::join_bounded;
use crate::security::{Access, partition_details};
use crate::{OpError, OpResult, RequestContext};

/// A request to write one transaction's marker to partitions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MarkerRequest {
    /// The producer id and epoch of the marker.
    pub producer: ProducerIdentity,
    /// Whether the marker commits or aborts the transaction.
    pub end: TransactionEnd,
    /// The epoch of the coordinator that decided the outcome.
    pub coordinator_epoch: i32,
    /// Whether the transaction's end bumped the producer epoch. The marker then cannot end a
    /// transaction of its own epoch, because that is the producer's next one (KIP-1228).
    pub has_bumped_epoch: bool,
    /// The partitions.
    pub topics: Vec<TopicPartitions>,
}

impl TransactionOps {
    /// Returns the producers and open transactions that this broker's replicas know. Followers
    /// respond too, so that a tool can compare replicas.
    ///
    /// As in Kafka, it needs Read on each topic.
    pub async fn describe_producers(
        &self,
        context: &RequestContext,
        topics: &[TopicPartitions],
    ) -> Vec<TopicResults<OpResult<Vec<SnapshotProducer>>>> {
        let access = self.authorizer.access(context);
        let lookups = topics
            .iter()
            .flat_map(|TopicPartitions { topic, partitions }| {
                let admitted = admit_topic(&access, topic);
                partitions.iter().map(move |index| {
                    let admitted = admitted.clone();
                    async move {
                        admitted?;
                        self.replica_producers(topic, *index).await
                    }
                })
            });
        group_by_topic(topics, join_bounded(lookups).await)
    }

    async fn replica_producers(&self, topic: &str, index: i32) -> OpResult<Vec<SnapshotProducer>> {
        let id = resolve_partition(&self.metadata.image(), topic, index)
            .map_err(|code| OpError::new(code, format!("there is no partition {topic}-{index}")))?;
        let producers = self.replicas.producers(id).await;
        producers.map_err(replica_failure)
    }

    /// Writes transaction markers to partitions that this broker leads, and returns the results of
    /// each. Coordinators write their markers without this operation.
    ///
    /// It needs Alter or ClusterAction on the cluster.
    pub async fn write_transaction_markers(
        &self,
        context: &RequestContext,
        markers: &[MarkerRequest],
    ) -> Vec<Vec<TopicResults>> {
        let access = self.authorizer.access(context);
        if !access.is_granted(Operation::Alter, Resource::CLUSTER)
            && let Err(error) = access.require(Operation::ClusterAction, Resource::CLUSTER)
        {
            return markers
                .iter()
                .map(|it| same_result(&it.topics, Err(error.code)))
                .collect();
        }
        join_bounded(markers.iter().map(|it| self.write_marker(context, it))).await
    }

    async fn write_marker(
        &self,
        context: &RequestContext,
        request: &MarkerRequest,
    ) -> Vec<TopicResults> {
        let marker = EndMarker {
            end: request.end,
            coordinator_epoch: request.coordinator_epoch,
            timestamp: self.metadata.now(),
        };
        let ProducerIdentity { producer, epoch } = request.producer;
        let batch = if request.has_bumped_epoch {
            marker.to_bumped_batch(producer, epoch)
        } else {
            marker.to_batch(producer, epoch)
        };
        let appends = flatten(&request.topics)
            .into_iter()
            .map(|(topic, index)| self.append_marker(context, topic, index, batch.clone()));
        let results = join_bounded(appends).await;
        self.audit_marker(context, request, &results);
        group_by_topic(&request.topics, results)
    }

    /// Audits a marker with the result of each partition. Any failed partition makes it a failure.
    fn audit_marker(
        &self,
        context: &RequestContext,
        request: &MarkerRequest,
        results: &[Result<(), KafkaError>],
    ) {
        let partitions = flatten(&request.topics).into_iter().zip(results);
        let mut details = partition_details(partitions.map(|((topic, index), result)| {
            json!({ "topic": TopicName::new(topic).ok(), "partition": index, "error": result.err() })
        }));
        details["producer_id"] = json!(request.producer.producer.0);
        details["producer_epoch"] = json!(request.producer.epoch.0);
        let action = match request.end {
            TransactionEnd::Abort => "abort_transaction",
            TransactionEnd::Commit => "commit_transaction",
        };
        let result = results.iter().copied().collect::<Result<(), _>>();
        let result = result.map_err(|code| OpError::new(code, "a marker was not written"));
        self.authorizer
            .audit_change(context, action, Resource::CLUSTER, details, &result);
    }

    async fn append_marker(
        &self,
        context: &RequestContext,
        topic: &str,
        index: i32,
        batch: RecordBatch,
    ) -> Result<(), KafkaError> {
        let image = self.metadata.image();
        let id = resolve_partition(&image, topic, index)?;
        let replicas = image.partition(id).map(|state| &state.replicas);
        let is_replica =
            replicas.is_some_and(|replicas| replicas.contains(&self.metadata.broker_id()));
        let to_code = |error: PartitionError| match error {
            PartitionError::NoReplica { .. } if !is_replica => KafkaError::UnknownTopicOrPartition,
            error => replica_error(&error),
        };
        let local = &self.replicas;
        let appended = local.append(id, vec![batch], RequiredAcks::All, context.remaining());
        appended.await.map(drop).map_err(to_code)
    }
}

/// Validates a topic name and then checks Read on it, in Kafka's order.
fn admit_topic(access: &Access<'_>, topic: &str) -> OpResult<()> {
    TopicName::new(topic)
        .map_err(|error| OpError::new(KafkaError::InvalidTopicException, error.to_string()))?;
    access.require(Operation::Read, Resource::topic(topic))
}

fn resolve_partition(
    image: &MetadataImage,
    topic: &str,
    index: i32,
) -> Result<TopicIdPartition, KafkaError> {
    parse_partition(topic, index)
        .and_then(|partition| image.resolve_partition_id(&partition))
        .ok_or(KafkaError::UnknownTopicOrPartition)
}

/// Converts the error of a request to a local replica.
pub(super) fn replica_failure(error: PartitionError) -> OpError {
    OpError::new(replica_error(&error), error.to_string())
}

fn replica_error(error: &PartitionError) -> KafkaError {
    match error.kafka_error() {
        // Clients expect this error only from requests to the controllers.
        KafkaError::ThrottlingQuotaExceeded => KafkaError::RequestTimedOut,
        code => code,
    }
}
