//! Validates the invariants of a whole image.
//!
//! Replay maintains the invariants by rejecting any entry that would violate one. This check
//! verifies them in debug builds, tests and simulation. It traverses the entire image.

use trimaran_types::{BrokerId, PartitionIndex, TopicId, TopicName};

use super::{InvalidPartition, MetadataImage};

/// The invariant that an image breaks.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum InvalidImage {
    /// A partition's state is inconsistent.
    #[error("partition {partition} of topic {topic}")]
    Partition {
        /// The topic.
        topic: TopicName,
        /// The partition.
        partition: PartitionIndex,
        /// The violated partition invariant.
        #[source]
        cause: InvalidPartition,
    },
    /// The leader of a partition is not registered.
    #[error("broker {broker} leads partition {partition} of topic {topic} but is not registered")]
    UnknownLeader {
        /// The topic.
        topic: TopicName,
        /// The partition.
        partition: PartitionIndex,
        /// The leader.
        broker: BrokerId,
    },
    /// The indexes by topic name and by topic id disagree.
    #[error("the name and id indexes disagree on topic {topic} ({topic_id})")]
    TopicIndexMismatch {
        /// The name.
        topic: TopicName,
        /// The id.
        topic_id: TopicId,
    },
    /// A topic's partition indexes are not contiguous.
    #[error("the partition indexes of topic {topic} are not contiguous")]
    PartitionGap {
        /// The topic.
        topic: TopicName,
    },
    /// The image holds configuration for a topic that does not exist.
    #[error("topic {topic} has a configuration but does not exist")]
    ConfigWithoutTopic {
        /// The topic.
        topic: TopicName,
    },
    /// A broker's registration is stored under a different broker id.
    #[error("the registration of broker {broker} is stored under a different id")]
    BrokerIdMismatch {
        /// The broker.
        broker: BrokerId,
    },
}

impl MetadataImage {
    /// Checks every invariant of the image and of its parts, in time linear in the image size.
    pub fn validate(&self) -> Result<(), InvalidImage> {
        for (id, registration) in self.brokers.map() {
            if *id != registration.broker_id {
                return Err(InvalidImage::BrokerIdMismatch { broker: *id });
            }
        }
        self.validate_topics()?;
        for partition_ref in self.partitions() {
            let (topic, partition) = (&partition_ref.topic.name, partition_ref.partition);
            partition_ref
                .state
                .validate()
                .map_err(|cause| InvalidImage::Partition {
                    topic: topic.clone(),
                    partition,
                    cause,
                })?;
            if let Some(broker) = partition_ref.state.leader
                && self.brokers.get(broker).is_none()
            {
                let topic = topic.clone();
                return Err(InvalidImage::UnknownLeader {
                    topic,
                    partition,
                    broker,
                });
            }
        }
        for topic in self.configs.topics_map().keys() {
            if self.topics.by_name(topic).is_none() {
                return Err(InvalidImage::ConfigWithoutTopic {
                    topic: topic.clone(),
                });
            }
        }
        Ok(())
    }

    fn validate_topics(&self) -> Result<(), InvalidImage> {
        let names = self.topics.names();
        for (topic_id, topic) in self.topics.map() {
            let indexes_agree =
                topic.topic_id == *topic_id && names.get(&topic.name) == Some(topic_id);
            if !indexes_agree || names.len() != self.topics.len() {
                let topic = topic.name.clone();
                return Err(InvalidImage::TopicIndexMismatch {
                    topic,
                    topic_id: *topic_id,
                });
            }
            let is_contiguous = topic.map().keys().enumerate().all(|(position, index)| {
                u32::try_from(position).is_ok_and(|position| position == index.0)
            });
            if !is_contiguous {
                return Err(InvalidImage::PartitionGap {
                    topic: topic.name.clone(),
                });
            }
        }
        Ok(())
    }
}
