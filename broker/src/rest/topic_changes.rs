//! TRANSITION: unused; remove together with its re-exports in `rest/mod.rs`.
//!
//! Forwards topic creation, deletion and partition increases to the controllers, and responds once
//! this broker's metadata includes the change.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use serde::Deserialize;
use trimaran_api::controller::{
    AddPartitionsRequest, CreateTopicRequest, CreateTopicResponse, TopicStatus,
};
use trimaran_api::rpc::Request;
use trimaran_api::{ApiError, paths};
use trimaran_metadata::{MetadataImage, TopicImage};
use trimaran_types::{KafkaError, TopicId, TopicName};

use super::{Ops, admin};
use crate::coordinators::runtime::internal_topic_kind;

/// How long a request waits for the leaders of new partitions to appear in this broker's metadata.
const LEADERS_TIMEOUT: Duration = Duration::from_secs(5);

/// Creates a topic, and returns once the change is committed and the topic is usable through this
/// broker.
pub(crate) async fn create_topic(
    service: &Ops,
    request: &CreateTopicRequest,
) -> Result<TopicStatus, ApiError> {
    let created: CreateTopicResponse = admin::post(service, paths::TOPICS, request).await?;
    let topic = created.topic;
    if !request.validate_only {
        wait_for_leaders(service, topic.topic_id, 0..topic.partitions.len()).await;
    }
    Ok(topic)
}

/// Adds partitions, and returns once the change is committed and they are usable through this
/// broker.
pub(crate) async fn add_partitions(
    service: &Ops,
    name: &TopicName,
    request: &AddPartitionsRequest,
) -> Result<TopicStatus, ApiError> {
    if let Some(content) = internal_topic_kind(name.as_str()) {
        let message = format!(
            "cannot add partitions to {name}: its partition count determines which partition \
             stores each of the {content}"
        );
        return Err(ApiError::kafka(KafkaError::InvalidPartitions, message));
    }
    let image = service.image();
    let current_count = image.topics.by_name(name);
    let current_count = current_count.map_or(0, TopicImage::partition_count);
    let path = paths::fill(paths::TOPIC_PARTITIONS, &[name]);
    let topic: TopicStatus = admin::post(service, &path, request).await?;
    if !request.validate_only {
        let new_partitions = current_count..topic.partitions.len();
        wait_for_leaders(service, topic.topic_id, new_partitions).await;
    }
    Ok(topic)
}

/// The controller's response to a topic deletion.
#[derive(Debug, Deserialize)]
struct DeleteTopicResponse {
    topic_id: TopicId,
}

/// Rejects the deletion of topics if this broker has `delete.topic.enable=false`.
fn check_deletion_enabled(service: &Ops) -> Result<(), ApiError> {
    if service.topic_defaults().delete_enabled {
        return Ok(());
    }
    let message = format!(
        "topic deletion is disabled: delete.topic.enable is false in the configuration file of broker {}",
        service.broker_id()
    );
    Err(ApiError::kafka(KafkaError::TopicDeletionDisabled, message))
}

/// Deletes a topic, and returns its id when the deletion is committed. With `expected_id`, a newer topic
/// of the same name is left alone.
pub(crate) async fn delete_topic(
    service: &Ops,
    name: &TopicName,
    expected_id: Option<TopicId>,
) -> Result<TopicId, ApiError> {
    check_deletion_enabled(service)?;
    let query = expected_id.map(|id| format!("?topic_id={id}"));
    let path = paths::fill(paths::TOPIC, &[name]) + &query.unwrap_or_default();
    let deleted: DeleteTopicResponse = admin::send_change(service, Request::delete(path)).await?;
    let is_deleted = |image: &MetadataImage| image.topics.get(deleted.topic_id).is_none();
    service.wait_for_metadata(is_deleted).await;
    Ok(deleted.topic_id)
}

/// Waits, up to a timeout, until `new_partitions` have leaders in this broker's metadata. The
/// partitions exist even if the wait times out.
async fn wait_for_leaders(service: &Ops, topic_id: TopicId, new_partitions: Range<usize>) {
    let has_leaders = |image: &Arc<MetadataImage>| {
        image.topics.get(topic_id).is_some_and(|topic| {
            let mut states = topic.partitions().skip(new_partitions.start);
            topic.partition_count() >= new_partitions.end
                && states.all(|(_, state)| state.leader.is_some())
        })
    };
    let mut images = service.images();
    if tokio::time::timeout(LEADERS_TIMEOUT, images.wait_for(has_leaders))
        .await
        .is_err()
    {
        tracing::warn!(
            %topic_id,
            "new partitions have no leader yet; run trimaran topic describe to see why"
        );
    }
}
