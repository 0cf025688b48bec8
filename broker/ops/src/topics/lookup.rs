//! Resolves a topic name, and queries the controllers if the topic is not in this broker's
//! metadata.
//!
//! A client may create a topic through one broker and use it through another a moment later. An
//! unknown name therefore triggers one short controller query and, if the topic exists, a wait for
//! the metadata that contains it. An unknown topic is reported promptly even if no controller
//! responds; in that case the error is marked as retriable.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;
use trimaran_api::controller::TopicStatus;
use trimaran_api::paths;
use trimaran_api::rpc::{CallError, Request};
use trimaran_broker_coordinators::runtime::internal_topic_kind;
use trimaran_metadata::{MetadataImage, TopicImage};
use trimaran_types::{Backoff, KafkaError, PartitionIndex, TopicId, TopicIdPartition, TopicName};

use super::TopicOps;
use crate::{OpError, OpResult, Reason};

/// Timeout of the controller query.
const LOOKUP_TIMEOUT: Duration = Duration::from_millis(300);
/// Timeout of each query for an operation that cannot continue without the result.
const CATCH_UP_LOOKUP_TIMEOUT: Duration = Duration::from_secs(2);

/// A topic and the metadata image in which it was resolved.
#[derive(Debug, Clone)]
pub(crate) struct ResolvedTopic {
    image: Arc<MetadataImage>,
    topic_id: TopicId,
}

impl ResolvedTopic {
    pub(crate) fn from_image(image: Arc<MetadataImage>, name: &TopicName) -> Option<Self> {
        let topic_id = image.topics.by_name(name)?.topic_id;
        Some(Self { image, topic_id })
    }

    pub(crate) fn image(&self) -> &MetadataImage {
        &self.image
    }

    pub(crate) fn topic(&self) -> &TopicImage {
        self.image
            .topics
            .get(self.topic_id)
            .expect("the image is immutable and contains the topic")
    }

    pub(crate) fn is_compacted(&self) -> bool {
        let policy = self
            .image
            .effective_config(&self.topic().name, "cleanup.policy");
        policy.is_some_and(|policy| policy.contains("compact"))
    }

    /// Returns the partition's id, or an error if the topic has no such partition.
    pub(crate) fn partition(&self, partition: PartitionIndex) -> OpResult<TopicIdPartition> {
        let topic = self.topic();
        if topic.partition(partition).is_some() {
            return Ok(TopicIdPartition {
                topic_id: self.topic_id,
                partition,
            });
        }
        let message = format!("topic {} has no partition {partition}", topic.name);
        Err(not_found(Reason::UnknownPartition, message))
    }
}

impl TopicOps {
    /// Resolves a topic by name. The caller checks the client's permission first, because the
    /// result and the time it takes reveal whether the topic exists.
    ///
    /// # Errors
    /// Fails if the topic is unknown. The error is retriable unless a controller confirmed it.
    pub(crate) async fn resolve_topic(&self, name: &TopicName) -> OpResult<ResolvedTopic> {
        if let Some(resolved) = ResolvedTopic::from_image(self.metadata.image(), name) {
            return Ok(resolved);
        }
        let lookup = query_controllers(self, name, LOOKUP_TIMEOUT).await;
        if let ControllerLookup::Exists { topic_id, .. } = lookup {
            let is_in_metadata = |image: &MetadataImage| image.topics.get(topic_id).is_some();
            self.metadata.wait_until(is_in_metadata).await;
        }
        ResolvedTopic::from_image(self.metadata.image(), name).ok_or_else(|| match lookup {
            ControllerLookup::NotFound => {
                not_found(Reason::UnknownTopic, format!("topic {name} does not exist"))
            }
            ControllerLookup::Exists { .. } | ControllerLookup::Inconclusive => {
                let message = format!("topic {name} is not in this broker's metadata yet");
                not_found(Reason::UnknownTopic, message).with_retriable(true)
            }
        })
    }

    /// Waits until this broker agrees with the controllers on which topic has the name, if any.
    ///
    /// # Errors
    /// Returns a retriable error if no controller responds, or if this broker does not catch up.
    pub(crate) async fn catch_up_on_name(&self, name: &TopicName) -> OpResult<()> {
        let unconfirmed = || {
            let message =
                format!("cannot confirm the state of topic {name} with the controllers; try again");
            OpError::new(KafkaError::BrokerNotAvailable, message).with_retriable(true)
        };
        let deadline = Instant::now() + self.controllers.request_timeout;
        let mut backoff = Backoff::from_millis(50, 1_000);
        let current = loop {
            match query_controllers(self, name, CATCH_UP_LOOKUP_TIMEOUT).await {
                ControllerLookup::Exists { topic_id, .. } => break Some(topic_id),
                ControllerLookup::NotFound => break None,
                ControllerLookup::Inconclusive if Instant::now() >= deadline => {
                    return Err(unconfirmed());
                }
                ControllerLookup::Inconclusive => tokio::time::sleep(backoff.next_delay()).await,
            }
        };
        let agrees = |image: &MetadataImage| {
            image.topics.by_name(name).map(|topic| topic.topic_id) == current
        };
        self.metadata.wait_until(agrees).await;
        agrees(&self.metadata.image())
            .then_some(())
            .ok_or_else(unconfirmed)
    }

    /// Waits for the partitions that a client has just added through another broker, and returns whether this
    /// broker's metadata now has more than `known`. If no controller responds promptly, that metadata decides.
    ///
    /// # Errors
    /// Returns a retriable error if this broker does not catch up.
    pub(crate) async fn catch_up_on_partitions(&self, known: &TopicImage) -> OpResult<bool> {
        let count_in = |image: &MetadataImage| {
            image
                .topics
                .get(known.topic_id)
                .map(TopicImage::partition_count)
        };
        if let ControllerLookup::Exists {
            topic_id,
            partition_count,
        } = query_controllers(self, &known.name, LOOKUP_TIMEOUT).await
            && topic_id == known.topic_id
        {
            let is_current = |image: &MetadataImage| {
                count_in(image).is_none_or(|count| count >= partition_count)
            };
            self.metadata.wait_until(is_current).await;
            if !self.metadata.with_image(is_current) {
                let message = format!(
                    "the new partitions of topic {} are not in this broker's metadata yet",
                    known.name
                );
                return Err(not_found(Reason::UnknownPartition, message).with_retriable(true));
            }
        }
        Ok(self.metadata.with_image(count_in) > Some(known.partition_count()))
    }

    /// Resolves a topic that a client is about to write to.
    ///
    /// # Errors
    /// Fails if the topic is internal or unknown.
    pub(crate) async fn resolve_writable_topic(&self, name: &TopicName) -> OpResult<ResolvedTopic> {
        check_writable(name.as_str())?;
        self.resolve_topic(name).await
    }
}

/// Rejects a client's write to an internal topic. Clients may read such a topic.
pub(crate) fn check_writable(topic: &str) -> OpResult<()> {
    let Some(content) = internal_topic_kind(topic) else {
        return Ok(());
    };
    let message =
        format!("{topic} is an internal topic for {content}; only coordinators may write to it");
    Err(OpError::new(KafkaError::InvalidTopicException, message))
}

/// The result of looking up a topic name at the controllers.
enum ControllerLookup {
    /// The topic exists.
    Exists {
        topic_id: TopicId,
        partition_count: usize,
    },
    /// The topic does not exist.
    NotFound,
    /// The lookup was skipped, failed or timed out.
    Inconclusive,
}

async fn query_controllers(
    ops: &TopicOps,
    name: &TopicName,
    timeout: Duration,
) -> ControllerLookup {
    // Above the concurrency limit, rely on the local image, so that unknown names cannot flood the
    // controllers.
    let Ok(_permit) = ops.lookups.try_acquire() else {
        return ControllerLookup::Inconclusive;
    };
    let path = paths::fill(paths::TOPIC, &[name]);
    let request = Request::get(path).timeout(timeout);
    let query = ops.controllers.client.call::<TopicStatus>(request);
    match tokio::time::timeout(timeout, query).await {
        Ok(Ok(status)) => ControllerLookup::Exists {
            topic_id: status.topic_id,
            partition_count: status.partitions.len(),
        },
        Ok(Err(CallError::Refused(error)))
            if error.body.kafka_error == Some(KafkaError::UnknownTopicOrPartition) =>
        {
            ControllerLookup::NotFound
        }
        Ok(Err(_)) | Err(_) => ControllerLookup::Inconclusive,
    }
}

/// Creates an error that is not retriable, because a retry fails until the topic or partition is
/// created.
fn not_found(reason: Reason, message: String) -> OpError {
    let error = OpError::new(KafkaError::UnknownTopicOrPartition, message);
    error.with_reason(reason).with_retriable(false)
}
