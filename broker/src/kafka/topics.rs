//! How requests name topics: by name, and by id since KIP-516.

use trimaran_metadata::{MetadataImage, TopicImage};
use trimaran_types::{KafkaError, PartitionIndex, TopicId, TopicIdPartition, TopicName};

use super::wire::{Malformed, Reader, Writer};

/// The number of a partition as it is sent; a topic never has so many.
pub(super) fn index_number(index: PartitionIndex) -> i32 {
    i32::try_from(index.0).unwrap_or(i32::MAX)
}

/// A topic as a client names it.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Named {
    Name(String),
    Id(TopicId),
}

impl Named {
    pub(super) fn read(body: &mut Reader, is_by_id: bool) -> Result<Self, Malformed> {
        if is_by_id {
            Ok(Self::Id(TopicId::from_uuid(body.uuid()?)))
        } else {
            Ok(Self::Name(body.string()?))
        }
    }

    /// In an answer it is named as it was asked for.
    pub(super) fn write(&self, reply: &mut Writer) {
        match self {
            Self::Name(name) => reply.string(name),
            Self::Id(id) => reply.uuid(id.as_uuid()),
        }
    }

    pub(super) fn find<'a>(&self, image: &'a MetadataImage) -> Result<&'a TopicImage, KafkaError> {
        match self {
            Self::Name(name) => {
                let name = TopicName::new(name);
                let topic = name.ok().and_then(|name| image.topics.by_name(&name));
                topic.ok_or(KafkaError::UnknownTopicOrPartition)
            }
            Self::Id(id) => image.topics.get(*id).ok_or(KafkaError::UnknownTopicId),
        }
    }

    /// Resolves a partition of this topic, if both exist.
    pub(super) fn partition(
        &self,
        image: &MetadataImage,
        index: i32,
    ) -> Result<TopicIdPartition, KafkaError> {
        let topic = self.find(image)?;
        let partition = u32::try_from(index).map(PartitionIndex).ok();
        let partition = partition.filter(|partition| topic.partition(*partition).is_some());
        Ok(TopicIdPartition {
            topic_id: topic.topic_id,
            partition: partition.ok_or(KafkaError::UnknownTopicOrPartition)?,
        })
    }

    /// Whether there is such a topic, with a partition for each of these numbers that one can have.
    pub(super) fn has(
        &self,
        image: &MetadataImage,
        mut numbers: impl Iterator<Item = i32>,
    ) -> bool {
        let is_there = |topic: &TopicImage, number: i32| {
            let number = u32::try_from(number).map(PartitionIndex);
            number.map_or(true, |number| topic.partition(number).is_some())
        };
        let topic = self.find(image);
        topic.is_ok_and(|topic| numbers.all(|number| is_there(topic, number)))
    }
}
