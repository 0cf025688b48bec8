//! [`TopicRef`]: a topic as a client names it, and its lookup in this broker's metadata.

use trimaran_metadata::{MetadataImage, TopicImage};
use trimaran_security::acl::{Operation, Resource};
use trimaran_types::{KafkaError, PartitionIndex, TopicId, TopicIdPartition, TopicName};

use crate::security::Access;
use crate::{OpError, OpResult};

/// A topic's name or id, as given in a request. The name may be invalid.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum TopicRef {
    Name(String),
    Id(TopicId),
}

impl TopicRef {
    pub(crate) fn find<'a>(&self, image: &'a MetadataImage) -> Result<&'a TopicImage, KafkaError> {
        match self {
            Self::Name(name) => {
                let name = TopicName::new(name);
                let topic = name.ok().and_then(|name| image.topics.by_name(&name));
                topic.ok_or(KafkaError::UnknownTopicOrPartition)
            }
            Self::Id(id) => image.topics.get(*id).ok_or(KafkaError::UnknownTopicId),
        }
    }

    /// Requires permission for `operation` on the topic, whether or not it exists. An id that is not
    /// in `image` passes, so the caller must find the topic in the same image.
    pub(crate) fn authorize(
        &self,
        access: &Access<'_>,
        image: &MetadataImage,
        operation: Operation,
    ) -> OpResult<()> {
        let Some(resource) = self.resource(image) else {
            return Ok(());
        };
        let authorized = access.require(operation, resource);
        authorized.map_err(|denial| match self {
            Self::Name(_) => denial,
            Self::Id(id) => denied_topic_id(*id),
        })
    }

    /// Returns whether [`TopicRef::authorize`] would fail, without writing to the audit log.
    pub(crate) fn is_denied(
        &self,
        access: &Access<'_>,
        image: &MetadataImage,
        operation: Operation,
    ) -> bool {
        let resource = self.resource(image);
        resource.is_some_and(|resource| !access.is_visible(operation, resource))
    }

    fn resource<'a>(&'a self, image: &'a MetadataImage) -> Option<Resource<'a>> {
        Some(Resource::topic(match self {
            Self::Name(name) => name.as_str(),
            Self::Id(id) => image.topics.get(*id)?.name.as_str(),
        }))
    }

    /// Resolves a partition of this topic, if both exist.
    pub(crate) fn partition(
        &self,
        image: &MetadataImage,
        index: i32,
    ) -> Result<TopicIdPartition, KafkaError> {
        partition_id(self.find(image)?, index)
    }

    /// Returns whether the topic and all of these partitions exist. Negative indexes are ignored,
    /// because they can never exist.
    pub(crate) fn has_partitions(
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

/// Creates the denial for a topic that the client selected by id. It does not reveal the name.
pub(crate) fn denied_topic_id(id: TopicId) -> OpError {
    let message = format!(
        "the caller lacks the permission for the topic with the id {id}; ask an administrator for \
         an ACL"
    );
    OpError::new(KafkaError::TopicAuthorizationFailed, message)
}

/// Resolves a client's partition index, which may be invalid, within `topic`.
pub(crate) fn partition_id(topic: &TopicImage, index: i32) -> Result<TopicIdPartition, KafkaError> {
    let partition = u32::try_from(index).map(PartitionIndex).ok();
    let partition = partition.filter(|partition| topic.partition(*partition).is_some());
    Ok(TopicIdPartition {
        topic_id: topic.topic_id,
        partition: partition.ok_or(KafkaError::UnknownTopicOrPartition)?,
    })
}
