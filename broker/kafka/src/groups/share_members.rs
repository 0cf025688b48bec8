//! `ShareGroupHeartbeat` (76) and `ShareGroupDescribe` (77): the members of share groups (KIP-932).

use trimaran_broker_ops::fan_out::join_bounded;
use trimaran_broker_ops::groups::{AssignedTopic, MemberEpoch};
use trimaran_broker_ops::queues::{ShareGroupHeartbeat, ShareMember};
use trimaran_kafka_wire::share::share_group_describe::{
    DescribedGroup, Member, ShareGroupDescribeRequest, ShareGroupDescribeResponse,
};
use trimaran_kafka_wire::share::share_group_heartbeat::{
    ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse,
};

use super::{admin, consumer_heartbeat};
use crate::error::admin_error;
use crate::fields::NO_OPERATIONS;
use crate::{Context, Request};

/// The name of Kafka's only assignor for share groups.
const ASSIGNOR: &str = "simple";

pub(super) async fn heartbeat(
    context: &Context,
    request: Request<ShareGroupHeartbeatRequest>,
) -> ShareGroupHeartbeatResponse {
    let (caller, body) = (&request.context, request.body);
    let heartbeat = ShareGroupHeartbeat {
        group: body.group_id,
        member: body.member_id.clone(),
        epoch: MemberEpoch(body.member_epoch),
        rack: body.rack_id,
        topic_names: body.subscribed_topic_names,
    };
    match context
        .ops
        .queues
        .share_group_heartbeat(caller, heartbeat)
        .await
    {
        Ok(reply) => ShareGroupHeartbeatResponse {
            member_id: Some(body.member_id),
            member_epoch: reply.epoch.0,
            heartbeat_interval_ms: i32::try_from(reply.heartbeat_interval_ms).unwrap_or(i32::MAX),
            assignment: reply
                .assignment
                .as_deref()
                .map(consumer_heartbeat::encode_assignment),
            ..Default::default()
        },
        Err(error) => ShareGroupHeartbeatResponse {
            error_code: admin_error(error.code).into(),
            error_message: Some(error.message),
            ..Default::default()
        },
    }
}

pub(super) async fn describe(
    context: &Context,
    request: Request<ShareGroupDescribeRequest>,
) -> ShareGroupDescribeResponse {
    let (caller, body) = (&request.context, request.body);
    let names = body.group_ids.iter();
    let results =
        join_bounded(names.map(|name| context.ops.queues.describe_share_group(caller, name))).await;
    let operations = |group: &str| match body.include_authorized_operations {
        true => context.ops.groups.group_operations(caller, group),
        false => NO_OPERATIONS,
    };
    let groups = body.group_ids.into_iter().zip(results);
    let groups = groups.map(|(group_id, result)| match result {
        Ok(group) => DescribedGroup {
            authorized_operations: operations(&group_id),
            group_id,
            group_state: group.state.as_str().to_owned(),
            group_epoch: group.epoch,
            assignment_epoch: group.epoch,
            assignor_name: ASSIGNOR.to_owned(),
            members: group.members.into_iter().map(encode_member).collect(),
            ..Default::default()
        },
        Err(error) => DescribedGroup {
            group_id,
            error_code: admin_error(error.code).into(),
            error_message: Some(error.message),
            ..Default::default()
        },
    });
    ShareGroupDescribeResponse {
        groups: groups.collect(),
        ..Default::default()
    }
}

fn encode_member((member, assignment): (ShareMember, Vec<AssignedTopic>)) -> Member {
    Member {
        member_id: member.member.to_string(),
        rack_id: member.rack,
        member_epoch: member.epoch.0,
        client_host: admin::client_host(&member.client),
        client_id: member.client.id,
        subscribed_topic_names: member.topics.iter().map(ToString::to_string).collect(),
        assignment: admin::encode_assignment(&assignment),
    }
}
