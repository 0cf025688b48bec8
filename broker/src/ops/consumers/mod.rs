//! Operations on HTTP consumers, which are group members that their coordinator runs for the client.
//!
//! Every operation runs on the broker that coordinates the consumer's group. It needs Read on the
//! group, and only the principal that created the consumer may request it; see `access`.
//!
//! Reading order: `instances` (creation and subscription), `positions` (seeks and commits),
//! `consume` (the start of a read), `poll`, `stream`, `verdicts`.

mod access;
mod consume;
mod instances;
mod poll;
mod positions;
mod stream;
mod verdicts;

#[cfg(test)]
mod access_test;

use trimaran_types::{KafkaError, TopicIdPartition, TopicPartition};

use super::groups::caller_identity;
use super::{OpError, OpResult, Ops, Reason, RequestContext};
use crate::coordinators::groups::http_consumers::requests::{ConsumerAction, ConsumerRequest};
use crate::coordinators::groups::{CoordinationError, CoordinatorHandle};

pub(crate) use crate::coordinators::groups::{
    CommittedPosition, ConsumerName, ConsumerSettings, OffsetReset, PositionToCommit, RecordFormat,
};
pub(crate) use consume::{Consume, ConsumeMode, ConsumeOutcome, ConsumeRejection, PollOptions};
pub(crate) use instances::{
    ChangeSubscription, CreateConsumer, DeleteConsumer, DescribeConsumer, SubscriptionChange,
    generate_instance_name,
};
pub(crate) use positions::{
    CommitConsumer, FetchConsumerOffsets, OffsetsToCommit, SeekConsumer, SeekTarget,
};
pub(crate) use stream::{RecordStream, StreamItem};
pub(crate) use trimaran_coordinator::{DeliveryId, GroupId, MemberId};
pub(crate) use verdicts::JudgeDelivery;

/// A consumer whose group this broker coordinates, and the caller who uses it.
#[derive(Debug, Clone, Copy)]
struct LocalConsumer<'a> {
    ops: &'a Ops,
    context: &'a RequestContext,
    coordinator: &'a CoordinatorHandle,
    name: &'a ConsumerName,
}

impl<'a> LocalConsumer<'a> {
    const fn new(
        ops: &'a Ops,
        context: &'a RequestContext,
        coordinator: &'a CoordinatorHandle,
        name: &'a ConsumerName,
    ) -> Self {
        Self {
            ops,
            context,
            coordinator,
            name,
        }
    }

    async fn send<A: ConsumerAction>(self, action: A) -> Result<A::Response, CoordinationError> {
        let (name, caller) = (self.name.clone(), caller_identity(self.context));
        self.coordinator
            .send(ConsumerRequest {
                name,
                caller,
                action,
            })
            .await
    }
}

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
