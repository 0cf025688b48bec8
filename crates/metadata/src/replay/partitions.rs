//! Replays the records that create and change partitions, and derives their epochs.

use trimaran_types::{LeaderEpoch, PartitionEpoch, PartitionIndex, TopicId, TopicIdPartition};

use super::{InvalidRecord, replica_history};
use crate::image::{MetadataImage, PartitionLastChange, PartitionState, TopicImage};
use crate::record::{ChangeOrigin, Partition, PartitionChange};

pub(super) fn create(
    image: &mut MetadataImage,
    record: &Partition,
    origin: ChangeOrigin,
) -> Result<(), InvalidRecord> {
    let (topic_id, partition) = (record.topic_id, record.partition);
    let next = topic(image, topic_id)?.partition_count();
    if usize::try_from(partition.0).ok() != Some(next) {
        return Err(InvalidRecord::PartitionOutOfOrder {
            topic_id,
            partition,
            next,
        });
    }
    let mut history = record.history.clone();
    if let Some(growth) = &mut history.growth {
        growth.at.get_or_insert(origin.at);
    }
    let state = PartitionState {
        replicas: record.replicas.clone(),
        directories: record.directories.clone(),
        isr: record.isr.clone(),
        leader: record.leader,
        leader_epoch: record.leader_epoch,
        partition_epoch: record.partition_epoch,
        leader_recovery: record.leader_recovery,
        adding_replicas: record.adding_replicas.clone(),
        removing_replicas: record.removing_replicas.clone(),
        eligible_leader_replicas: record.eligible_leader_replicas.clone(),
        last_known_eligible: record.last_known_eligible.clone(),
        history,
        last_change: PartitionLastChange {
            reason: record.reason,
            broker: record.reason_broker,
            origin: record.origin.unwrap_or(origin),
        },
    };
    store(image, topic_id, partition, state)
}

pub(super) fn change(
    image: &mut MetadataImage,
    record: &PartitionChange,
    origin: ChangeOrigin,
) -> Result<(), InvalidRecord> {
    let (topic_id, partition) = (record.topic_id, record.partition);
    let old =
        topic(image, topic_id)?
            .partition(partition)
            .ok_or(InvalidRecord::UnknownPartition {
                topic_id,
                partition,
            })?;
    if record.replicas.is_some() && record.directories.is_none() {
        return Err(InvalidRecord::ReplicasWithoutDirectories {
            topic_id,
            partition,
        });
    }
    let (leader_epoch, partition_epoch) =
        next_epochs(old, record).ok_or(InvalidRecord::EpochOverflow {
            topic_id,
            partition,
        })?;
    let state = PartitionState {
        replicas: updated_or_current(record.replicas.as_ref(), &old.replicas),
        directories: updated_or_current(record.directories.as_ref(), &old.directories),
        isr: updated_or_current(record.isr.as_ref(), &old.isr),
        leader: record.leader.unwrap_or(old.leader),
        leader_epoch,
        partition_epoch,
        leader_recovery: record.leader_recovery.unwrap_or(old.leader_recovery),
        adding_replicas: updated_or_current(record.adding_replicas.as_ref(), &old.adding_replicas),
        removing_replicas: updated_or_current(
            record.removing_replicas.as_ref(),
            &old.removing_replicas,
        ),
        eligible_leader_replicas: updated_or_current(
            record.eligible_leader_replicas.as_ref(),
            &old.eligible_leader_replicas,
        ),
        last_known_eligible: updated_or_current(
            record.last_known_eligible.as_ref(),
            &old.last_known_eligible,
        ),
        history: replica_history::after_change(image, old, record, leader_epoch),
        last_change: PartitionLastChange {
            reason: record.reason,
            broker: record.reason_broker,
            origin,
        },
    };
    store(image, topic_id, partition, state)
}

/// Returns the epochs after `change`, or `None` if either would overflow.
///
/// This follows Kafka's `PartitionRegistration.merge`: every change increments the partition epoch,
/// and a change that sets the leader, even to the same broker or to none, increments the leader
/// epoch.
fn next_epochs(
    old: &PartitionState,
    change: &PartitionChange,
) -> Option<(LeaderEpoch, PartitionEpoch)> {
    let partition_epoch = old.partition_epoch.0.checked_add(1)?;
    let leader_epoch = old
        .leader_epoch
        .0
        .checked_add(i32::from(change.leader.is_some()))?;
    Some((LeaderEpoch(leader_epoch), PartitionEpoch(partition_epoch)))
}

fn updated_or_current<T: Clone>(change: Option<&Vec<T>>, old: &[T]) -> Vec<T> {
    change.map_or_else(|| old.to_vec(), Clone::clone)
}

fn topic(image: &MetadataImage, topic_id: TopicId) -> Result<&TopicImage, InvalidRecord> {
    image
        .topics
        .get(topic_id)
        .ok_or(InvalidRecord::UnknownTopic { topic_id })
}

fn store(
    image: &mut MetadataImage,
    topic_id: TopicId,
    partition: PartitionIndex,
    state: PartitionState,
) -> Result<(), InvalidRecord> {
    state.validate().map_err(|cause| InvalidRecord::Partition {
        topic_id,
        partition,
        cause,
    })?;
    if let Some(broker) = state.leader
        && image.brokers.get(broker).is_none()
    {
        return Err(InvalidRecord::UnknownBroker { broker });
    }
    let id = TopicIdPartition {
        topic_id,
        partition,
    };
    // Kafka's default of `min.insync.replicas` is only for two replicas. It never returns, because a lower minimum
    // would invalidate the eligible leader replicas.
    if state.settled_replicas() > 2
        && topic(image, topic_id)?.has_kafka_min_isr
        && let Some(topic) = image.topics.get_mut(topic_id)
    {
        topic.has_kafka_min_isr = false;
    }
    let stored = image.topics.set_partition(id, state);
    stored.ok_or(InvalidRecord::UnknownTopic { topic_id })
}
