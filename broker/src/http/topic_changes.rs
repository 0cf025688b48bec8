//! Topics are made, grown and deleted by the controllers; done for a client when this broker knows of it, too.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use serde::Deserialize;
use trimaran_api::controller::{
    AddPartitionsRequest, CreateTopicRequest, CreateTopicResponse, TopicStatus,
};
use trimaran_api::{ApiError, paths};
use trimaran_metadata::{MetadataImage, TopicImage};
use trimaran_types::{KafkaError, TopicId, TopicName};

use super::{Service, admin};
use crate::coordination::kept_in;

/// How long a creation waits until this broker knows the topic's leaders.
const LEADERS_TIMEOUT: Duration = Duration::from_secs(5);

/// Creates a topic; answered when that is committed and the topic can be used through this broker.
pub(crate) async fn create_topic(
    service: &Service,
    request: &CreateTopicRequest,
) -> Result<TopicStatus, ApiError> {
    let created: CreateTopicResponse = admin::post(service, paths::TOPICS, request).await?;
    let topic = created.topic;
    if !request.validate_only {
        wait_for_leaders(service, topic.topic_id, 0..topic.partitions.len()).await;
    }
    Ok(topic)
}

/// Adds partitions; answered when that is committed and they can be used through this broker.
pub(crate) async fn add_partitions(
    service: &Service,
    name: &TopicName,
    request: &AddPartitionsRequest,
) -> Result<TopicStatus, ApiError> {
    if let Some(content) = kept_in(name.as_str()) {
        let message = format!(
            "{name} keeps the partitions that it was made with: their number says where each of the \
             {content} is kept"
        );
        return Err(ApiError::kafka(KafkaError::InvalidPartitions, message));
    }
    let image = service.image();
    let known = image.topics.by_name(name);
    let known = known.map_or(0, TopicImage::partition_count);
    let below = paths::fill(paths::TOPIC_PARTITIONS, &[name]);
    let topic: TopicStatus = admin::post(service, &below, request).await?;
    if !request.validate_only {
        let new = known..topic.partitions.len();
        wait_for_leaders(service, topic.topic_id, new).await;
    }
    Ok(topic)
}

/// What a controller says of a deletion.
#[derive(Debug, Deserialize)]
struct Deleted {
    topic_id: TopicId,
}

/// Rejects the deletion of topics if this broker has `delete.topic.enable=false`.
fn check_deletion_enabled(service: &Service) -> Result<(), ApiError> {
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
    service: &Service,
    name: &TopicName,
    expected_id: Option<TopicId>,
) -> Result<TopicId, ApiError> {
    check_deletion_enabled(service)?;
    let query = expected_id.map(|id| format!("?topic_id={id}"));
    let below = paths::fill(paths::TOPIC, &[name]) + &query.unwrap_or_default();
    let deleted: Deleted =
        admin::change(service, |http, base| http.delete(format!("{base}{below}"))).await?;
    let is_gone = |image: &MetadataImage| image.topics.get(deleted.topic_id).is_none();
    service.until_known(is_gone).await;
    Ok(deleted.topic_id)
}

/// The topic has these `new` partitions from here on; that this broker can serve them is only waited for
/// a while.
async fn wait_for_leaders(service: &Service, topic_id: TopicId, new: Range<usize>) {
    let has_leaders = |image: &Arc<MetadataImage>| {
        image.topics.get(topic_id).is_some_and(|topic| {
            let mut states = topic.partitions().skip(new.start);
            topic.partition_count() >= new.end && states.all(|(_, state)| state.leader.is_some())
        })
    };
    let mut images = service.images();
    if tokio::time::timeout(LEADERS_TIMEOUT, images.wait_for(has_leaders))
        .await
        .is_err()
    {
        tracing::warn!(
            %topic_id,
            "new partitions have no leader yet: trimaran topic describe says why"
        );
    }
}
