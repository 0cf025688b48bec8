//! [`RequestedPartition`]: one entry of a request that has a result for each partition.

use std::fmt;

use trimaran_metadata::{MetadataImage, PartitionRef};
use trimaran_types::{KafkaError, PartitionIndex, TopicName};

use crate::{OpError, OpResult};

/// The maximum number of partitions that one audit event lists. The event also has their count.
pub(super) const AUDITED_PARTITIONS_MAX: usize = 100;

/// A partition as the client names it. An invalid name or index counts as an unknown partition, so
/// it fails only its own entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct RequestedPartition<'a> {
    pub topic: &'a str,
    pub index: i32,
}

impl<'a> RequestedPartition<'a> {
    /// Names an existing partition. Every valid index fits.
    pub(super) fn existing(topic: &'a TopicName, index: PartitionIndex) -> Self {
        Self {
            topic: topic.as_str(),
            index: i32::try_from(index.0).unwrap_or(i32::MAX),
        }
    }

    /// Looks the partition up in `image`.
    pub(super) fn resolve(self, image: &MetadataImage) -> OpResult<PartitionRef<'_>> {
        let find = || {
            let topic = image.topics.by_name(&TopicName::new(self.topic).ok()?)?;
            let partition = PartitionIndex(u32::try_from(self.index).ok()?);
            Some(PartitionRef {
                topic,
                partition,
                state: topic.partition(partition)?,
            })
        };
        find().ok_or_else(|| {
            let message = format!("there is no partition {self}");
            OpError::new(KafkaError::UnknownTopicOrPartition, message)
        })
    }
}

impl fmt::Display for RequestedPartition<'_> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}-{}", self.topic, self.index)
    }
}
