//! Handlers for the members of a group and their assignments.

use std::collections::BTreeMap;

use axum::http::StatusCode;
use axum::response::Response;
use trimaran_api::ApiError;
use trimaran_api::rest::{GroupMemberData, MemberAssignmentData, MemberProtocolV3};
use trimaran_coordinator::{GroupDescription, MemberDescription};
use trimaran_types::TopicPartition;

use super::describe::{GroupPath, assigned_partitions, subpath};
use crate::coordinators::groups::HTTP_HOST;
use crate::rest::Caller;
use crate::rest::group_forwarding::GroupHttpError;
use crate::rest::path_params::{partition_index, topic_name};
use crate::rest::v2::consumers::encode_path_segment;
use crate::rest::v3::links::Links;
use crate::rest::v3::response::{json, list};

/// Lists the members of a group.
pub(in crate::rest) async fn members(request: GroupPath) -> Result<Response, GroupHttpError> {
    let (service, group) = (
        &request.service,
        request.describe_group().await?.description,
    );
    let members = group.members.iter();
    let data = members.map(|member| to_member_data(service, &group, member));
    let subpath = format!("{}/consumers", subpath(group.group_id.as_str()));
    Ok(list(service, ("KafkaConsumerList", &subpath), data)?)
}

/// Returns one member.
pub(in crate::rest) async fn member(request: GroupPath) -> Result<Response, GroupHttpError> {
    let (service, path) = (&request.service, &request.path);
    let group = request.describe_group().await?.description;
    let member = find_member(&group, path.at(2))?;
    Ok(json(
        StatusCode::OK,
        &to_member_data(service, &group, member),
    )?)
}

/// Lists the partitions assigned to a member.
pub(in crate::rest) async fn assignments(request: GroupPath) -> Result<Response, GroupHttpError> {
    let (service, group) = (
        &request.service,
        request.describe_group().await?.description,
    );
    let member = find_member(&group, request.path.at(2))?;
    let partitions = assigned_partitions(service, &group, member);
    let partitions = partitions.iter();
    let data = partitions.map(|it| to_assignment_data(service, &group, member, it));
    let subpath = format!("{}/assignments", member_subpath(&group, member));
    Ok(list(
        service,
        ("KafkaConsumerAssignmentList", &subpath),
        data,
    )?)
}

/// Returns one partition of a member's assignment.
pub(in crate::rest) async fn assignment(request: GroupPath) -> Result<Response, GroupHttpError> {
    let (service, path) = (&request.service, &request.path);
    let group = request.describe_group().await?.description;
    let member = find_member(&group, path.at(2))?;
    let requested = TopicPartition {
        topic: topic_name(path.at(3))?,
        partition: partition_index(path.at(4))?,
    };
    if !assigned_partitions(service, &group, member).contains(&requested) {
        let message = format!("consumer {} is not assigned {requested}", member.member);
        return Err(ApiError::new(404, message).into());
    }
    Ok(json(
        StatusCode::OK,
        &to_assignment_data(service, &group, member, &requested),
    )?)
}

fn find_member<'a>(
    group: &'a GroupDescription,
    id: &str,
) -> Result<&'a MemberDescription, ApiError> {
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
fn member_subpath(group: &GroupDescription, member: &MemberDescription) -> String {
    let member = encode_path_segment(member.member.as_str());
    format!("{}/consumers/{member}", subpath(group.group_id.as_str()))
}

fn to_member_data(
    service: &Caller,
    group: &GroupDescription,
    member: &MemberDescription,
) -> GroupMemberData {
    let links = Links(service);
    let resource_path = member_subpath(group, member);
    let name = format!(
        "/consumer-group={}/consumer={}",
        group.group_id, member.member
    );
    let member_partitions = assigned_partitions(service, group, member);
    let partitions_count = member_partitions.len();
    let mut partitions: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for TopicPartition { topic, partition } in member_partitions {
        partitions.entry(topic).or_default().push(partition);
    }
    GroupMemberData {
        kind: "KafkaConsumer".to_owned(),
        metadata: links.resource(&resource_path, &name),
        cluster_id: service.cluster_id(),
        consumer_group_id: group.group_id.to_string(),
        consumer_id: member.member.to_string(),
        instance_id: member.instance.as_ref().map(ToString::to_string),
        client_id: member.client.id.clone(),
        host: member.client.host.clone(),
        protocol: Some(match member.client.host.as_str() {
            HTTP_HOST => MemberProtocolV3::Http,
            _ if member.is_classic => MemberProtocolV3::Classic,
            _ => MemberProtocolV3::Consumer,
        }),
        partitions_count,
        partitions,
        assignments: links.related(&format!("{resource_path}/assignments")),
    }
}

fn to_assignment_data(
    service: &Caller,
    group: &GroupDescription,
    member: &MemberDescription,
    partition: &TopicPartition,
) -> MemberAssignmentData {
    let links = Links(service);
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
        cluster_id: service.cluster_id(),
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
