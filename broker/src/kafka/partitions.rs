//! How messages identify partitions by topic name and partition index.

use trimaran_types::{PartitionIndex, TopicName, TopicPartition};

/// Converts a partition index to its wire type. Every valid index fits.
pub(super) fn wire_partition_index(index: PartitionIndex) -> i32 {
    i32::try_from(index.0).unwrap_or(i32::MAX)
}

/// Converts a topic name and partition index from a request. Returns `None` if either is invalid.
pub(super) fn parse_partition(topic: &str, index: i32) -> Option<TopicPartition> {
    Some(TopicPartition {
        topic: TopicName::new(topic).ok()?,
        partition: PartitionIndex(u32::try_from(index).ok()?),
    })
}
