//! How requests identify topics: by name or, since KIP-516, by id.

use trimaran_metadata::{MetadataImage, TopicImage};
use trimaran_types::{KafkaError, PartitionIndex, TopicId, TopicIdPartition, TopicName};

use super::{DecodeError, Reader, Writer};

/// A topic's name or id, as given in a request.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum TopicRef {
    Name(String),
    Id(TopicId),
}

impl TopicRef {
    // TRANSITION: remove `read` and `write` when no handler uses fields by position.
    pub(super) fn read(body: &mut Reader, is_by_id: bool) -> Result<Self, DecodeError> {
        if is_by_id {
            Ok(Self::Id(TopicId::from_uuid(body.uuid()?)))
        } else {
            Ok(Self::Name(body.string()?))
        }
    }

    /// Writes the topic in the same form that the request used.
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

    /// Returns whether the topic and all of these partitions exist. Negative indexes are ignored,
    /// because they can never exist.
    pub(super) fn has_partitions(
        &self,
        image: &MetadataImage,
        mut indexes: impl Iterator<Item = i32>,
    ) -> bool {
        let exists = |topic: &TopicImage, index: i32| {
            let index = u32::try_from(index).map(PartitionIndex);
            index.map_or(true, |index| topic.partition(index).is_some())
        };
        let topic = self.find(image);
        topic.is_ok_and(|topic| indexes.all(|index| exists(topic, index)))
    }
}
