//! Administration of groups: `ListGroups` (16), `DescribeGroups` (15), `ConsumerGroupDescribe` (69)
//! and `DeleteGroups` (42). Each group in a request succeeds or fails independently.

use std::collections::BTreeSet;

use bytes::Bytes;
use trimaran_broker_ops::fan_out::join_bounded;
use trimaran_broker_ops::groups::{
    AssignedTopic, Client, DescribedGroup, DescribedMember, GroupKind, GroupState,
    parse_group_id_allowing_empty,
};
use trimaran_broker_ops::{OpError, OpResult, Ops, RequestContext};
use trimaran_kafka_wire::groups::consumer_group_describe::{
    self, ConsumerGroupDescribeRequest, ConsumerGroupDescribeResponse,
};
use trimaran_kafka_wire::groups::consumer_protocol::{
    self, ConsumerProtocolAssignment, ConsumerProtocolSubscription,
};
use trimaran_kafka_wire::groups::delete_groups::{self, DeleteGroupsRequest, DeleteGroupsResponse};
use trimaran_kafka_wire::groups::describe_groups::{
    self, DescribeGroupsRequest, DescribeGroupsResponse,
};
use trimaran_kafka_wire::groups::list_groups::{
    ListGroupsRequest, ListGroupsResponse, ListedGroup,
};
use trimaran_types::KafkaError;

use crate::error::admin_error;
use crate::fields::{NO_OPERATIONS, wire_partition_index};
use crate::{Context, Request, ResponseError};

/// The first version of `DescribeGroups` in which an unknown group is an error (KIP-1043).
const GROUP_NOT_FOUND_FROM: i16 = 6;

/// Kafka's ids for a member's protocol (`MemberType`).
const CLASSIC: i8 = 0;
const CONSUMER: i8 = 1;

/// The group type and the protocol type of share groups.
const SHARE: &str = "share";

/// Lists the groups that this broker coordinates. Tools query every broker.
pub(super) async fn list(
    context: &Context,
    request: Request<ListGroupsRequest>,
) -> ListGroupsResponse {
    let result = list_all(&context.ops, &request.context).await;
    let error = result.as_ref().err().map(|error| error.code);
    let groups = result.into_iter().flatten();
    let groups = groups.filter(|group| matches_filters(&request.body, group));
    ListGroupsResponse {
        error_code: error.into(),
        groups: groups.collect(),
        ..Default::default()
    }
}

async fn list_all(ops: &Ops, caller: &RequestContext) -> OpResult<Vec<ListedGroup>> {
    let groups = ops.groups.list_local_groups(caller).await?;
    let share_groups = ops.groups.list_local_share_groups(caller).await?;
    let groups = groups.into_iter().map(|group| ListedGroup {
        group_id: group.group_id.to_string(),
        group_state: group.state.as_str().to_owned(),
        group_type: group_type(group.kind).to_owned(),
        protocol_type: group.protocol_type,
    });
    let share_groups = share_groups.into_iter().map(|(group, state)| ListedGroup {
        group_id: group.to_string(),
        group_state: state.as_str().to_owned(),
        group_type: SHARE.to_owned(),
        protocol_type: SHARE.to_owned(),
    });
    Ok(groups.chain(share_groups).collect())
}

/// An empty filter matches all groups.
fn matches_filters(request: &ListGroupsRequest, group: &ListedGroup) -> bool {
    let (states, types) = (&request.states_filter, &request.types_filter);
    // Kafka trims the states, but not the types.
    let is_state = |it: &String| it.trim().eq_ignore_ascii_case(&group.group_state);
    let is_type = |it: &String| it.eq_ignore_ascii_case(&group.group_type);
    (states.is_empty() || states.iter().any(is_state))
        && (types.is_empty() || types.iter().any(is_type))
}

const fn group_type(kind: GroupKind) -> &'static str {
    match kind {
        GroupKind::Consumer => "consumer",
        GroupKind::Streams => "streams",
        GroupKind::Classic | GroupKind::Simple => "classic",
    }
}

/// Describes groups in the classic format. Kafka does so only for classic groups; Trimaran also
/// describes consumer protocol groups, so that older tools can show them.
pub(super) async fn describe(
    context: &Context,
    request: Request<DescribeGroupsRequest>,
) -> DescribeGroupsResponse {
    let names = request.body.groups.iter();
    let groups = names.map(|name| describe_classic(&context.ops, &request, name));
    DescribeGroupsResponse {
        groups: join_bounded(groups).await,
        ..Default::default()
    }
}

async fn describe_classic(
    ops: &Ops,
    request: &Request<DescribeGroupsRequest>,
    name: &str,
) -> describe_groups::DescribedGroup {
    let result = match parse_group_id_allowing_empty(name) {
        Ok(group) => ops.groups.describe_group(&request.context, &group).await,
        Err(error) => Err(error),
    };
    let result = result.and_then(|group| {
        if group.kind != GroupKind::Streams {
            return Ok(group);
        }
        let message = format!("Group {name} is not a classic group.");
        Err(OpError::new(KafkaError::GroupIdNotFound, message))
    });
    let mut response = describe_groups::DescribedGroup {
        group_id: name.to_owned(),
        ..Default::default()
    };
    match result {
        Ok(group) => fill_classic_group(&mut response, group),
        Err(error) if error.code == KafkaError::GroupIdNotFound => {
            response.group_state = GroupState::Dead.as_str().to_owned();
            if request.version >= GROUP_NOT_FOUND_FROM {
                response.error_code = error.code.into();
                response.error_message = Some(error.message);
                return response;
            }
        }
        Err(error) => {
            response.error_code = admin_error(error.code).into();
            return response;
        }
    }
    if request.body.include_authorized_operations {
        response.authorized_operations = ops.groups.group_operations(&request.context, name);
    }
    response
}

fn fill_classic_group(response: &mut describe_groups::DescribedGroup, group: DescribedGroup) {
    // While a classic group rebalances, its protocol and the members' metadata for it are undecided.
    let has_protocol = group.kind == GroupKind::Consumer || group.state == GroupState::Stable;
    let state = match group.state {
        GroupState::Assigning => GroupState::PreparingRebalance,
        GroupState::Reconciling => GroupState::CompletingRebalance,
        state => state,
    };
    let members = group.members.into_iter().map(|member| {
        let (subscription, assignment) = encode_classic_member(&member);
        describe_groups::Member {
            member_id: member.member.to_string(),
            group_instance_id: member.instance.as_ref().map(ToString::to_string),
            client_host: client_host(&member.client),
            client_id: member.client.id,
            member_metadata: if has_protocol {
                subscription
            } else {
                Bytes::new()
            },
            member_assignment: assignment,
        }
    });
    response.members = members.collect();
    response.group_state = state.as_str().to_owned();
    response.protocol_type = group.protocol_type;
    if has_protocol {
        response.protocol_data = group.assignor;
    }
}

/// Returns a member's subscription and assignment in the classic format, which tools expect for both
/// group protocols.
fn encode_classic_member(member: &DescribedMember) -> (Bytes, Bytes) {
    if let (Some(subscription), Some(assignment)) =
        (&member.classic_subscription, &member.classic_assignment)
    {
        return (subscription.clone(), assignment.clone());
    }
    let subscription = ConsumerProtocolSubscription {
        topics: member.topic_names.iter().map(ToString::to_string).collect(),
        ..Default::default()
    };
    let topics = member.assignment.iter();
    let topics = topics.map(|topic| consumer_protocol::TopicPartitions {
        topic: topic.name.to_string(),
        partitions: partition_indexes(topic),
    });
    let assignment = ConsumerProtocolAssignment {
        assigned_partitions: topics.collect(),
        user_data: None,
    };
    (subscription.to_bytes(0), assignment.to_bytes(0))
}

/// Describes groups that use server-side assignment (KIP-848).
pub(super) async fn describe_consumer_groups(
    context: &Context,
    request: Request<ConsumerGroupDescribeRequest>,
) -> ConsumerGroupDescribeResponse {
    let (caller, body) = (&request.context, request.body);
    let names = body.group_ids.iter();
    let results =
        join_bounded(names.map(|name| find_consumer_group(&context.ops, caller, name))).await;
    let operations = |group: &str| match body.include_authorized_operations {
        true => context.ops.groups.group_operations(caller, group),
        false => NO_OPERATIONS,
    };
    let groups = body.group_ids.into_iter().zip(results);
    let groups = groups.map(|(group_id, result)| match result {
        Ok(group) => consumer_group_describe::DescribedGroup {
            authorized_operations: operations(&group_id),
            group_id,
            group_state: group.state.as_str().to_owned(),
            group_epoch: group.epoch,
            assignment_epoch: group.target_epoch,
            assignor_name: group.assignor,
            members: group.members.into_iter().map(encode_member).collect(),
            ..Default::default()
        },
        Err(failure) => consumer_group_describe::DescribedGroup {
            group_id,
            error_code: failure.error.into(),
            error_message: Some(failure.message),
            ..Default::default()
        },
    });
    ConsumerGroupDescribeResponse {
        groups: groups.collect(),
        ..Default::default()
    }
}

async fn find_consumer_group(
    ops: &Ops,
    caller: &RequestContext,
    name: &str,
) -> Result<DescribedGroup, ResponseError> {
    let result = ops.groups.describe_consumer_group(caller, name).await;
    result.map_err(|error| match error.code {
        // Tools fall back to `DescribeGroups` to look for a classic group. If there is none either,
        // they print this message, so it must distinguish a missing group from one of another type.
        KafkaError::GroupIdNotFound => ResponseError::new(error.code, error.message),
        KafkaError::InvalidGroupId | KafkaError::NotCoordinator => {
            let message = format!("this broker does not coordinate a group named '{name}'");
            ResponseError::new(error.code, message)
        }
        code => ResponseError::new(admin_error(code), error.message),
    })
}

fn encode_member(member: DescribedMember) -> consumer_group_describe::Member {
    consumer_group_describe::Member {
        member_id: member.member.to_string(),
        instance_id: member.instance.as_ref().map(ToString::to_string),
        rack_id: member.rack,
        member_epoch: member.epoch.0,
        client_host: client_host(&member.client),
        client_id: member.client.id,
        subscribed_topic_names: member.topic_names.iter().map(ToString::to_string).collect(),
        subscribed_topic_regex: Some(member.pattern.unwrap_or_default()),
        assignment: encode_assignment(&member.assignment),
        target_assignment: encode_assignment(&member.target),
        member_type: if member.is_classic { CLASSIC } else { CONSUMER },
    }
}

pub(super) fn encode_assignment(topics: &[AssignedTopic]) -> consumer_group_describe::Assignment {
    let topics = topics.iter();
    let topics = topics.map(|topic| consumer_group_describe::TopicPartitions {
        topic_id: topic.topic_id.as_uuid(),
        topic_name: topic.name.to_string(),
        partitions: partition_indexes(topic),
    });
    consumer_group_describe::Assignment {
        topic_partitions: topics.collect(),
    }
}

fn partition_indexes(topic: &AssignedTopic) -> Vec<i32> {
    let partitions = topic.partitions.iter().copied();
    partitions.map(wire_partition_index).collect()
}

/// Formats a member's address as Kafka does, with a leading slash.
pub(super) fn client_host(client: &Client) -> String {
    match client.host.parse::<std::net::IpAddr>() {
        Ok(address) => format!("/{address}"),
        Err(_) => client.host.clone(),
    }
}

/// Deletes empty groups.
pub(super) async fn delete(
    context: &Context,
    request: Request<DeleteGroupsRequest>,
) -> DeleteGroupsResponse {
    let (caller, mut names) = (&request.context, request.body.groups_names);
    let mut seen = BTreeSet::new();
    names.retain(|name| seen.insert(name.clone()));
    let deletions = names
        .iter()
        .map(|name| delete_group(&context.ops, caller, name));
    let results = join_bounded(deletions).await;
    // Kafka sends no message with the errors of classic and consumer groups.
    let results = names.into_iter().zip(results);
    let results = results.map(|(group_id, result)| delete_groups::ResponseGroup {
        group_id,
        error_code: result.err().map(|error| admin_error(error.code)).into(),
        error_message: None,
    });
    DeleteGroupsResponse {
        results: results.collect(),
        ..Default::default()
    }
}

async fn delete_group(ops: &Ops, caller: &RequestContext, name: &str) -> OpResult<()> {
    let group = parse_group_id_allowing_empty(name)?;
    ops.groups.delete_group(caller, &group).await
}
