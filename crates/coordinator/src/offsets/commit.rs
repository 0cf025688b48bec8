//! [`commit`]: stores the offsets of a commit whose sender has been validated.

use trimaran_types::{KafkaError, Timestamp, TopicIdPartition, TopicPartition};

use crate::groups::Changes;
use crate::records::Payload;
use crate::{
    CommittedOffset, Context, CoordinatorSettings, GroupId, OffsetCommit, OffsetToCommit,
    RejectedOffset,
};

/// Stores the valid offsets of a request, and returns the others with their errors.
pub(crate) fn commit(
    changes: &mut Changes<'_>,
    context: Context<'_>,
    settings: &CoordinatorSettings,
    request: &OffsetCommit,
    retention_ms: Option<i64>,
) -> Vec<RejectedOffset> {
    // The record format reserves negative times for "no expiry of its own".
    let expires_at =
        retention_ms.map(|ms| Timestamp(context.wall_time.0.saturating_add(ms).max(0)));
    let mut rejected = Vec::new();
    for (partition, offset) in &request.offsets {
        match check_offset(context, settings, partition, offset) {
            Ok(id) => {
                let committed = CommittedOffset {
                    next_offset: offset.next_offset,
                    leader_epoch: offset.leader_epoch,
                    metadata: offset.metadata.clone(),
                    committed_at: context.wall_time,
                    expires_at,
                    // The record version that has an expiry time has no topic id.
                    topic_id: expires_at.is_none().then_some(id.topic_id),
                };
                let fact = Payload::Offset(partition.clone(), Some(committed));
                changes.write(&request.group, fact);
            }
            Err(rejection) => rejected.push(rejection),
        }
    }
    rejected
}

/// Stores the offsets of a backup in those partitions whose topics are closed, whether or not the group has members.
pub(crate) fn restore(
    changes: &mut Changes<'_>,
    context: Context<'_>,
    group: &GroupId,
    offsets: &[(TopicPartition, OffsetToCommit)],
) {
    for (partition, offset) in offsets {
        let topic = context.image.topics.by_name(&partition.topic);
        if let Some(topic) = topic.filter(|topic| topic.is_closed) {
            let committed = CommittedOffset {
                next_offset: offset.next_offset,
                leader_epoch: None,
                metadata: offset.metadata.clone(),
                committed_at: context.wall_time,
                expires_at: None,
                topic_id: Some(topic.topic_id),
            };
            changes.write(group, Payload::Offset(partition.clone(), Some(committed)));
        }
    }
}

/// The checks that reject one offset without affecting the others of the request.
pub(super) fn check_offset(
    context: Context<'_>,
    settings: &CoordinatorSettings,
    partition: &TopicPartition,
    offset: &OffsetToCommit,
) -> Result<TopicIdPartition, RejectedOffset> {
    let rejection = |error, message| RejectedOffset {
        partition: partition.clone(),
        error,
        message,
    };
    let Some(id) = context.image.resolve_partition_id(partition) else {
        let message = format!("there is no partition {partition}");
        return Err(rejection(KafkaError::UnknownTopicOrPartition, message));
    };
    if context.image.topics.is_closed(&partition.topic) {
        let message = format!("topic '{}' is being restored", partition.topic);
        return Err(rejection(KafkaError::UnknownTopicOrPartition, message));
    }
    // Despite the setting's name, Kafka measures the metadata in UTF-16 code units.
    let length = offset.metadata.encode_utf16().count();
    let limit = settings.offset_metadata_bytes_max;
    if length > limit {
        let message = format!("the metadata has {length} characters, the limit is {limit}");
        return Err(rejection(KafkaError::OffsetMetadataTooLarge, message));
    }
    Ok(id)
}
