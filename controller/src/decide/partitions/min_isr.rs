//! [`min_isr_changes`]: the partition changes that follow from a new `min.insync.replicas`.

use trimaran_metadata::record::PartitionChange;
use trimaran_metadata::{ChangeReason, MetadataImage};
use trimaran_types::TopicName;

use super::change_builder::ChangeBuilder;

/// Returns the changes that clear the eligible leader replicas of partitions whose ISR is no longer
/// below the minimum, for one topic or for all. `view` must show the new minimum.
///
/// The changes must be in the same entry that lowers the minimum, because a leader may advance its
/// high watermark as soon as it sees the new value.
pub(in crate::decide) fn min_isr_changes(
    view: &MetadataImage,
    topic: Option<&TopicName>,
) -> Vec<PartitionChange> {
    view.partitions()
        .filter(|partition| topic.is_none_or(|topic| partition.topic.name == *topic))
        .filter(|partition| !partition.state.eligible_leader_replicas.is_empty())
        .filter_map(|partition| {
            ChangeBuilder::new(view, partition, ChangeReason::MinIsrLowered, None).build()
        })
        .collect()
}
