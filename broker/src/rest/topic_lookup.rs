//! Resolves a topic name, and queries the controllers if the topic is not in this broker's
//! metadata.
//!
//! A client may create a topic through one broker and use it through another a moment later. An
//! unknown name therefore triggers one short controller query and, if the topic exists, a wait for
//! the metadata that contains it. An unknown topic is reported promptly even if no controller
//! responds; in that case the error is marked as retriable.

use std::sync::Arc;
use std::time::Duration;

use trimaran_api::controller::TopicStatus;
use trimaran_api::rpc::{CallError, Request};
use trimaran_api::{ApiError, paths};
use trimaran_metadata::{MetadataImage, TopicImage};
use trimaran_types::{KafkaError, PartitionIndex, TopicId, TopicIdPartition, TopicName};

use super::Ops;
use crate::coordinators::runtime::internal_topic_kind;

/// Timeout of the controller query.
const LOOKUP_TIMEOUT: Duration = Duration::from_millis(300);

/// Error codes for a topic that does not exist. As in Confluent's REST Proxy, the code depends on
/// the resource.
pub(super) const UNKNOWN_TOPIC: u32 = 40403;
pub(super) const UNKNOWN_TOPIC_ON_PRODUCE: u32 = 40401;

/// A topic and the metadata image in which it was resolved.
#[derive(Debug, Clone)]
pub(super) struct ResolvedTopic {
    image: Arc<MetadataImage>,
    topic_id: TopicId,
}

impl ResolvedTopic {
    fn from_image(image: Arc<MetadataImage>, name: &TopicName) -> Option<Self> {
        let topic_id = image.topics.by_name(name)?.topic_id;
        Some(Self { image, topic_id })
    }

    pub(super) fn image(&self) -> &MetadataImage {
        &self.image
    }

    pub(super) fn topic(&self) -> &TopicImage {
        self.image
            .topics
            .get(self.topic_id)
            .expect("the image is immutable and contains the topic")
    }

    /// Returns the partition's id, or 40402 if the topic has no such partition.
    pub(super) fn partition(
        &self,
        partition: PartitionIndex,
    ) -> Result<TopicIdPartition, ApiError> {
        let topic = self.topic();
        if topic.partition(partition).is_some() {
            return Ok(TopicIdPartition {
                topic_id: self.topic_id,
                partition,
            });
        }
        let message = format!("topic {} has no partition {partition}", topic.name);
        Err(not_found(40402, message))
    }
}

/// Resolves a topic by name.
///
/// # Errors
/// Returns 40002 for a produce request to an internal topic, which only coordinators may write to.
/// Returns `error_code` with status 404 if the topic is unknown; that error is retriable unless a
/// controller confirmed it.
pub(super) async fn resolve_topic(
    service: &Ops,
    name: &TopicName,
    error_code: u32,
) -> Result<ResolvedTopic, ApiError> {
    if error_code == UNKNOWN_TOPIC_ON_PRODUCE
        && let Some(content) = internal_topic_kind(name.as_str())
    {
        let message =
            format!("{name} is an internal topic for {content}; only coordinators may write to it");
        return Err(ApiError::kafka(KafkaError::InvalidTopicException, message));
    }
    if let Some(resolved) = ResolvedTopic::from_image(service.image(), name) {
        return Ok(resolved);
    }
    let lookup = query_controllers(service, name).await;
    if let ControllerLookup::Exists(topic_id) = lookup {
        let is_in_metadata = |image: &MetadataImage| image.topics.get(topic_id).is_some();
        service.wait_for_metadata(is_in_metadata).await;
    }
    ResolvedTopic::from_image(service.image(), name).ok_or_else(|| match lookup {
        ControllerLookup::NotFound => not_found(error_code, format!("topic {name} does not exist")),
        ControllerLookup::Exists(_) | ControllerLookup::Inconclusive => {
            let message = format!("topic {name} is not in this broker's metadata yet");
            not_found(error_code, message).retriable()
        }
    })
}

/// Returns whether a topic with this name exists, as far as can be determined now.
pub(crate) async fn topic_exists(service: &Ops, name: &TopicName) -> bool {
    resolve_topic(service, name, UNKNOWN_TOPIC).await.is_ok()
}

/// The result of looking up a topic name at the controllers.
enum ControllerLookup {
    /// The topic exists and has this id.
    Exists(TopicId),
    /// The topic does not exist.
    NotFound,
    /// The lookup was skipped, failed or timed out.
    Inconclusive,
}

async fn query_controllers(service: &Ops, name: &TopicName) -> ControllerLookup {
    // Above the concurrency limit, rely on the local image, so that unknown names cannot flood the
    // controllers.
    let Ok(_permit) = service.lookups.try_acquire() else {
        return ControllerLookup::Inconclusive;
    };
    let path = paths::fill(paths::TOPIC, &[name]);
    let request = Request::get(path).timeout(LOOKUP_TIMEOUT);
    let query = service.controllers().call::<TopicStatus>(request);
    match tokio::time::timeout(LOOKUP_TIMEOUT, query).await {
        Ok(Ok(status)) => ControllerLookup::Exists(status.topic_id),
        Ok(Err(CallError::Refused(error)))
            if error.body.kafka_error == Some(KafkaError::UnknownTopicOrPartition) =>
        {
            ControllerLookup::NotFound
        }
        Ok(Err(_)) | Err(_) => ControllerLookup::Inconclusive,
    }
}

/// Creates a 404 error. It is not retriable, because a retry fails until the topic or partition is
/// created.
fn not_found(error_code: u32, message: String) -> ApiError {
    let mut error = ApiError::new(error_code, message);
    error.body.kafka_error = Some(KafkaError::UnknownTopicOrPartition);
    error
}
