//! [`ReplicaChanges`]: a pure computation of how a metadata delta affects one broker's replicas.

use std::collections::BTreeSet;

use trimaran_metadata::{ImageDelta, MetadataImage};
use trimaran_types::{BrokerId, TopicIdPartition};

/// The local replicas that a new image affects.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct ReplicaChanges {
    /// Replicas whose topic was deleted or that were reassigned to another broker.
    pub(super) removed: Vec<TopicIdPartition>,
    /// Replicas whose state or settings changed.
    pub(super) updated: BTreeSet<TopicIdPartition>,
    /// Local leaders with a replica on a broker whose registration changed. If the ISR changed too,
    /// the partition is also in `updated`.
    pub(super) peers_changed: BTreeSet<TopicIdPartition>,
    /// Whether topic settings or this broker's settings changed.
    pub(super) have_settings_changed: bool,
}

/// Computes the changes for the broker `local_id`.
pub(super) fn changes(
    delta: &ImageDelta,
    old: &MetadataImage,
    new: &MetadataImage,
    local_id: BrokerId,
) -> ReplicaChanges {
    let mut hosted_partition = ReplicaChanges::default();
    for change in &delta.partitions {
        let hosted = |state: &Option<std::sync::Arc<trimaran_metadata::PartitionState>>| {
            state
                .as_ref()
                .is_some_and(|state| state.replicas.contains(&local_id))
        };
        if hosted(&change.new) {
            hosted_partition.updated.insert(change.partition);
        } else if hosted(&change.old) {
            hosted_partition.removed.push(change.partition);
        }
    }
    let for_all_topics = delta.cluster_config || delta.broker_configs.contains(&local_id);
    hosted_partition.have_settings_changed = for_all_topics || !delta.topic_configs.is_empty();
    if hosted_partition.have_settings_changed {
        let affected = new
            .partitions_hosted_on(local_id)
            .filter(|hosted_partition| {
                for_all_topics || delta.topic_configs.contains(&hosted_partition.topic.name)
            });
        hosted_partition
            .updated
            .extend(affected.map(|hosted_partition| hosted_partition.id()));
    }
    if !delta.brokers.is_empty() {
        let has_changed = |replica: &BrokerId| {
            let mut changed = delta.brokers.iter();
            changed.any(|change| change.broker_id == *replica)
        };
        let led = new.partitions_led_by(local_id);
        let affected =
            led.filter(|hosted_partition| hosted_partition.state.replicas.iter().any(has_changed));
        let affected = affected.map(|hosted_partition| hosted_partition.id());
        hosted_partition.peers_changed = affected.collect();
    }
    debug_assert!(
        hosted_partition
            .removed
            .iter()
            .all(|id| old.partition(*id).is_some())
    );
    hosted_partition
}
