//! Operations on HTTP consumers, which are group members that their coordinator runs for the client.

use trimaran_types::{KafkaError, TopicIdPartition, TopicPartition};

use super::{OpError, OpResult, Ops, Reason};

impl Ops {
    /// Resolves a topic name and a partition index in this broker's metadata.
    ///
    /// # Errors
    /// Fails if the topic or the partition does not exist.
    pub(super) fn partition_id(&self, partition: &TopicPartition) -> OpResult<TopicIdPartition> {
        let not_found = |reason, message: String| {
            let error = OpError::new(KafkaError::UnknownTopicOrPartition, message);
            error.with_reason(reason).with_retriable(false)
        };
        let TopicPartition { topic, partition } = partition;
        let image = self.image();
        let Some(topic_image) = image.topics.by_name(topic) else {
            let message = format!("topic {topic} does not exist");
            return Err(not_found(Reason::UnknownTopic, message));
        };
        if topic_image.partition(*partition).is_none() {
            let message = format!("topic {topic} has no partition {partition}");
            return Err(not_found(Reason::UnknownPartition, message));
        }
        Ok(TopicIdPartition {
            topic_id: topic_image.topic_id,
            partition: *partition,
        })
    }
}
