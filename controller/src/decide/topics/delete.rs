//! [`delete_topic`]: deletes a topic with its partitions and settings.

use trimaran_metadata::MetadataImage;
use trimaran_metadata::record::RemoveTopic;
use trimaran_types::{KafkaError, TopicId, TopicName};

use crate::decide::{Decision, DecisionError};

/// Deletes the named topic and returns its id. `expected_id` prevents the deletion of a newer topic
/// with the same name.
///
/// # Errors
/// Fails if the topic does not exist, or its id is not `expected_id`.
pub fn delete_topic(
    view: &MetadataImage,
    name: &TopicName,
    expected_id: Option<TopicId>,
) -> Result<Decision<TopicId>, DecisionError> {
    let topic_id = view.topics.by_name(name).map(|topic| topic.topic_id);
    if let Some(expected) = expected_id.filter(|expected| topic_id != Some(*expected)) {
        let message = format!("no topic has the id {expected}");
        return Err(DecisionError::new(KafkaError::UnknownTopicId, message));
    }
    let topic_id = topic_id.ok_or_else(|| {
        let message = format!("topic '{name}' does not exist");
        DecisionError::new(KafkaError::UnknownTopicOrPartition, message)
    })?;
    Ok(Decision {
        records: vec![RemoveTopic { topic_id }.into()],
        response: topic_id,
    })
}
