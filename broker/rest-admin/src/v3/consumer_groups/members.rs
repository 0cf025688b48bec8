//! Handlers for the members of a group and their assignments.

use std::collections::BTreeMap;

use axum::http::StatusCode;
use axum::response::IntoResponse as _;
use trimaran_api::ApiError;
use trimaran_api::rest::{GroupMemberData, MemberAssignmentData, MemberProtocolV3};
use trimaran_broker_ops::consumers::ConsumerName;
use trimaran_broker_ops::groups::{DescribedGroup, DescribedMember, GroupKind};
use trimaran_broker_rest_common::json::json_with_status;
use trimaran_broker_rest_common::params::encode_path_segment;
use trimaran_broker_rest_common::params::{partition_index, topic_name};
use trimaran_broker_rest_common::{Caller, HttpResult};
use trimaran_types::TopicPartition;

use super::{GroupPath, subpath};
use crate::v3::links::Links;
use crate::v3::response::list;

/// Lists the members of a group.
pub(crate) async fn members(GroupPath { caller, group, .. }: GroupPath) -> HttpResult {
    let group = caller
        .ops
        .groups
        .describe_group(&caller.context, &group)
        .await?;
    let members = group.members.iter();
    let data = members.map(|member| to_member_data(&caller, &group, member));
    let subpath = format!("{}/consumers", subpath(group.group_id.as_str()));
    Ok(list(&caller, "KafkaConsumerList", &subpath, data)?)
}

/// Returns one member.
pub(crate) async fn member(request: GroupPath) -> HttpResult {
    let caller = &request.caller;
    let group = &request.group;
    let group = caller
        .ops
        .groups
        .describe_group(&caller.context, group)
        .await?;
    let member = find_member(&group, &request.path.consumer)?;
    let data = to_member_data(caller, &group, member);
    Ok(json_with_status(StatusCode::OK, &data)?)
}

/// Removes a member, whose partitions then move to the others.
pub(crate) async fn remove_member(
    GroupPath {
        caller,
        path,
        group,
    }: GroupPath,
) -> HttpResult {
    let name = ConsumerName {
        group,
        instance: path.consumer,
    };
    caller
        .ops
        .consumers
        .remove_member(&caller.context, name)
        .await?;
    Ok(StatusCode::NO_CONTENT.into_response())
}

/// Lists the partitions assigned to a member.
pub(crate) async fn assignments(request: GroupPath) -> HttpResult {
    let caller = &request.caller;
    let group = &request.group;
    let group = caller
        .ops
        .groups
        .describe_group(&caller.context, group)
        .await?;
    let member = find_member(&group, &request.path.consumer)?;
    let partitions = member.partitions().into_iter();
    let data = partitions.map(|partition| to_assignment_data(caller, &group, member, &partition));
    let subpath = format!("{}/assignments", member_subpath(&group, member));
    Ok(list(
        caller,
        "KafkaConsumerAssignmentList",
        subpath.as_str(),
        data,
    )?)
}

/// Returns one partition of a member's assignment.
pub(crate) async fn assignment(request: GroupPath) -> HttpResult {
    let caller = &request.caller;
    let group = &request.group;
    let path = &request.path;
    let group = caller
        .ops
        .groups
        .describe_group(&caller.context, group)
        .await?;
    let member = find_member(&group, &path.consumer)?;
    let requested = TopicPartition {
        topic: topic_name(&path.topic)?,
        partition: partition_index(&path.partition)?,
    };
    if !member.partitions().contains(&requested) {
        let message = format!("consumer {} is not assigned {requested}", member.member);
        return Err(ApiError::new(404, message).into());
    }
    let data = to_assignment_data(caller, &group, member, &requested);
    Ok(json_with_status(StatusCode::OK, &data)?)
}

fn find_member<'a>(group: &'a DescribedGroup, id: &str) -> Result<&'a DescribedMember, ApiError> {
    let matching = group
        .members
        .iter()
        .find(|member| member.member.as_str() == id);
    matching.ok_or_else(|| {
        let truncated: String = id.chars().take(100).collect();
        ApiError::new(
            404,
            format!("group '{}' has no consumer '{truncated}'", group.group_id),
        )
    })
}

/// Returns a member's path relative to the cluster's.
fn member_subpath(group: &DescribedGroup, member: &DescribedMember) -> String {
    let member = encode_path_segment(member.member.as_str());
    format!("{}/consumers/{member}", subpath(group.group_id.as_str()))
}

fn to_member_data(
    caller: &Caller,
    group: &DescribedGroup,
    member: &DescribedMember,
) -> GroupMemberData {
    let links = Links(caller);
    let resource_path = member_subpath(group, member);
    let name = format!(
        "/consumer-group={}/consumer={}",
        group.group_id, member.member
    );
    let member_partitions = member.partitions();
    let partitions_count = member_partitions.len();
    let mut partitions: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for TopicPartition { topic, partition } in member_partitions {
        partitions.entry(topic).or_default().push(partition);
    }
    GroupMemberData {
        kind: "KafkaConsumer".to_owned(),
        metadata: links.resource(&resource_path, &name),
        cluster_id: caller.ops.metadata.cluster_id(),
        consumer_group_id: group.group_id.to_string(),
        consumer_id: member.member.to_string(),
        instance_id: member.instance.as_ref().map(ToString::to_string),
        client_id: member.client.id.clone(),
        host: member.client.host.clone(),
        protocol: Some(if member.is_http_consumer() {
            MemberProtocolV3::Http
        } else if member.is_classic {
            MemberProtocolV3::Classic
        } else if group.kind == GroupKind::Streams {
            MemberProtocolV3::Streams
        } else {
            MemberProtocolV3::Consumer
        }),
        partitions_count,
        partitions,
        assignments: links.related(&format!("{resource_path}/assignments")),
    }
}

fn to_assignment_data(
    caller: &Caller,
    group: &DescribedGroup,
    member: &DescribedMember,
    partition: &TopicPartition,
) -> MemberAssignmentData {
    let links = Links(caller);
    let TopicPartition { topic, partition } = partition;
    let partition_path = format!("{topic}/partitions/{partition}");
    let resource_path = format!(
        "{}/assignments/{partition_path}",
        member_subpath(group, member)
    );
    let name = format!(
        "/consumer-group={}/consumer={}/assignment={topic}/partition={partition}",
        group.group_id, member.member
    );
    MemberAssignmentData {
        kind: "KafkaConsumerAssignment".to_owned(),
        metadata: links.resource(&resource_path, &name),
        cluster_id: caller.ops.metadata.cluster_id(),
        consumer_group_id: group.group_id.to_string(),
        consumer_id: member.member.to_string(),
        topic_name: topic.clone(),
        partition_id: *partition,
        partition: links.related(&format!("/topics/{partition_path}")),
        lag: links.related(&format!(
            "{}/lags/{partition_path}",
            subpath(group.group_id.as_str())
        )),
    }
}
