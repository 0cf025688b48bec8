//! [`topic_status`] builds a topic's status for API responses, including the reason for each
//! partition's last change.

use trimaran_api::controller::{PartitionCounts, PartitionStatus, TopicStatus};
use trimaran_metadata::{MetadataImage, PartitionState, TopicImage};
use trimaran_types::PartitionIndex;

/// Returns the status of `topic` in `view`.
pub(crate) fn topic_status(view: &MetadataImage, topic: &TopicImage) -> TopicStatus {
    let partitions = topic.partitions();
    status(
        view,
        topic,
        partitions.map(|(index, state)| partition_status(index, state)),
    )
}

/// Returns the topic's status with the numbers of its partitions instead of their states.
pub(crate) fn counted_topic_status(view: &MetadataImage, topic: &TopicImage) -> TopicStatus {
    let mut counts = PartitionCounts::default();
    for (_, state) in topic.partitions() {
        counts.partitions += 1;
        counts.replicas = counts.replicas.max(state.replicas.len());
        counts.leaderless += usize::from(state.leader.is_none());
        counts.under_replicated += usize::from(state.is_under_replicated());
    }
    TopicStatus {
        counts: Some(counts),
        ..status(view, topic, std::iter::empty())
    }
}

/// Returns the topic's status with only `partition`, or with no partitions if it does not exist.
pub(crate) fn single_partition_topic_status(
    view: &MetadataImage,
    topic: &TopicImage,
    partition: PartitionIndex,
) -> TopicStatus {
    let partition_state = topic.partition(partition);
    let to_status = |state: &PartitionState| partition_status(partition, state);
    status(view, topic, partition_state.map(to_status).into_iter())
}

fn status(
    view: &MetadataImage,
    topic: &TopicImage,
    partitions: impl Iterator<Item = PartitionStatus>,
) -> TopicStatus {
    let settings = view.configs.topic(&topic.name);
    TopicStatus {
        name: topic.name.clone(),
        topic_id: topic.topic_id,
        configs: settings
            .map(|(key, value)| (key.to_owned(), value.to_owned()))
            .collect(),
        partitions: partitions.collect(),
        counts: None,
    }
}

fn partition_status(partition: PartitionIndex, state: &PartitionState) -> PartitionStatus {
    let change = state.last_change;
    let last_change = match change.broker {
        Some(broker) => format!("{} (broker {broker})", change.reason),
        None => change.reason.to_string(),
    };
    PartitionStatus {
        partition,
        leader: state.leader,
        leader_epoch: state.leader_epoch,
        partition_epoch: state.partition_epoch,
        replicas: state.replicas.clone(),
        adding_replicas: state.adding_replicas.clone(),
        isr: state.isr.clone(),
        eligible_leader_replicas: state.eligible_leader_replicas.clone(),
        last_known_eligible: state.last_known_eligible.clone(),
        last_change: Some(last_change),
    }
}
