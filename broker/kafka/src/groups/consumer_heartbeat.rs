//! `ConsumerGroupHeartbeat` (68): members of groups with server-side assignment (KIP-848) use this
//! request to join, report the partitions that they own, and leave.

use trimaran_broker_ops::groups::{ConsumerGroupHeartbeat, MemberEpoch};
use trimaran_kafka_wire::groups::consumer_group_heartbeat::{
    Assignment, ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse, TopicPartitions,
};
use trimaran_types::{PartitionIndex, TopicId, TopicIdPartition};

use crate::error::admin_error;
use crate::fields::wire_partition_index;
use crate::{Context, Request};

/// The first version in which the client generates its own member id (KIP-1082).
const CLIENT_MEMBER_ID_FROM: i16 = 1;

pub(super) async fn handle(
    context: &Context,
    request: Request<ConsumerGroupHeartbeatRequest>,
) -> ConsumerGroupHeartbeatResponse {
    let (caller, body) = (&request.context, request.body);
    let timeout_ms = Some(body.rebalance_timeout_ms).filter(|ms| *ms != -1);
    let owned = body.topic_partitions;
    let heartbeat = ConsumerGroupHeartbeat {
        group: body.group_id,
        member: body.member_id,
        may_generate_member_id: request.version < CLIENT_MEMBER_ID_FROM,
        epoch: MemberEpoch(body.member_epoch),
        instance: body.instance_id,
        rack: body.rack_id,
        rebalance_timeout_ms: timeout_ms.map(|ms| u32::try_from(ms).unwrap_or_default()),
        topic_names: body.subscribed_topic_names,
        pattern: body.subscribed_topic_regex,
        assignor: body.server_assignor,
        owned: owned.map(|topics| topics.iter().map(decode_partitions).collect()),
    };
    match context
        .ops
        .groups
        .consumer_group_heartbeat(caller, heartbeat)
        .await
    {
        Ok(outcome) => ConsumerGroupHeartbeatResponse {
            member_id: Some(outcome.member.to_string()),
            member_epoch: outcome.epoch.0,
            heartbeat_interval_ms: i32::try_from(outcome.heartbeat_interval_ms).unwrap_or(i32::MAX),
            assignment: outcome.assignment.as_deref().map(encode_assignment),
            ..Default::default()
        },
        Err(error) => ConsumerGroupHeartbeatResponse {
            error_code: admin_error(error.code).into(),
            error_message: Some(error.message),
            ..Default::default()
        },
    }
}

/// Ignores negative indexes, which cannot identify a partition.
fn decode_partitions(topic: &TopicPartitions) -> Vec<TopicIdPartition> {
    let partitions = topic.partitions.iter().filter_map(|index| {
        Some(TopicIdPartition {
            topic_id: TopicId::from_uuid(topic.topic_id),
            partition: PartitionIndex(u32::try_from(*index).ok()?),
        })
    });
    partitions.collect()
}

/// Groups a sorted assignment by topic.
pub(super) fn encode_assignment(partitions: &[TopicIdPartition]) -> Assignment {
    let topics = partitions.chunk_by(|previous, next| previous.topic_id == next.topic_id);
    let topics = topics.map(|ids| TopicPartitions {
        topic_id: ids[0].topic_id.as_uuid(),
        partitions: ids
            .iter()
            .map(|id| wire_partition_index(id.partition))
            .collect(),
    });
    Assignment {
        topic_partitions: topics.collect(),
    }
}
