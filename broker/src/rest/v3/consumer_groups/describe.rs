//! Fetches a group's state from its coordinator and converts it into the v3 API's types.

use std::sync::Arc;

use axum::extract::FromRequestParts;
use axum::http::request::Parts;
use trimaran_api::rest::{GroupData, GroupOverview, GroupStateV3, GroupTypeV3};
use trimaran_coordinator::{GroupDescription, GroupId, GroupKind, GroupState, MemberDescription};
use trimaran_types::{BrokerId, TopicIdPartition, TopicPartition};

use crate::coordinators::groups::{CoordinatorHandle, GroupSnapshot};
use crate::kafka::decode_classic_assignment;
use crate::rest::app::App;
use crate::rest::group_forwarding::{GroupHttpError, LocalCoordinator};
use crate::rest::path_params::PathParams;
use crate::rest::v2::consumers::{encode_path_segment, group_id};
use crate::rest::v3::cluster_request::ClusterPath;
use crate::rest::v3::links::Links;
use crate::rest::{Caller, HttpError, Ops};

/// Extracts the group that a v3 path names, and its coordinator.
#[derive(Debug)]
pub(in crate::rest) struct GroupPath {
    pub(super) service: Arc<Caller>,
    pub(super) coordinator: CoordinatorHandle,
    pub(super) path: PathParams,
    pub(super) group: GroupId,
}

impl FromRequestParts<Arc<App>> for GroupPath {
    type Rejection = GroupHttpError;

    async fn from_request_parts(parts: &mut Parts, app: &Arc<App>) -> Result<Self, GroupHttpError> {
        let cluster_path = ClusterPath::from_request_parts(parts, app).await;
        let ClusterPath { service, path } = cluster_path.map_err(|HttpError(error)| error)?;
        let LocalCoordinator(coordinator) =
            LocalCoordinator::from_request_parts(parts, app).await?;
        let group = group_id(path.at(1))?;
        Ok(Self {
            service,
            coordinator,
            path,
            group,
        })
    }
}

impl GroupPath {
    /// Fetches the current state of the group from its coordinator.
    pub(super) async fn describe_group(&self) -> Result<GroupSnapshot, GroupHttpError> {
        let group = self.group.clone();
        let query = self.coordinator.call(move |shard| shard.group(&group));
        Ok(query.await?)
    }
}

/// Returns a group's path relative to the cluster's.
pub(super) fn subpath(group: &str) -> String {
    format!("/consumer-groups/{}", encode_path_segment(group))
}

/// Summarises a group for the group list.
pub(super) fn overview(description: &GroupDescription) -> GroupOverview {
    GroupOverview {
        group_id: description.group_id.to_string(),
        is_simple: description.kind == GroupKind::Simple,
        partition_assignor: description.assignor.clone(),
        state: match description.state {
            GroupState::Empty => GroupStateV3::Empty,
            GroupState::Assigning => GroupStateV3::Assigning,
            GroupState::Reconciling => GroupStateV3::Reconciling,
            GroupState::Stable => GroupStateV3::Stable,
            GroupState::PreparingRebalance => GroupStateV3::PreparingRebalance,
            GroupState::CompletingRebalance => GroupStateV3::CompletingRebalance,
            GroupState::Dead => GroupStateV3::Dead,
        },
        group_type: match description.kind {
            GroupKind::Consumer => GroupTypeV3::Consumer,
            GroupKind::Classic | GroupKind::Simple => GroupTypeV3::Classic,
        },
        members: description.members.len(),
        is_mixed: description.kind == GroupKind::Consumer
            && description.members.iter().any(|member| member.is_classic),
    }
}

/// Converts a group overview into its v3 resource. `coordinator` is the broker that reported it.
pub(super) fn to_group_data(
    service: &Caller,
    summary: GroupOverview,
    coordinator: BrokerId,
) -> GroupData {
    let links = Links(service);
    let subpath = subpath(&summary.group_id);
    GroupData {
        kind: "KafkaConsumerGroup".to_owned(),
        metadata: links.resource(&subpath, &format!("/consumer-group={}", summary.group_id)),
        cluster_id: service.cluster_id(),
        consumer_group_id: summary.group_id,
        is_simple: summary.is_simple,
        partition_assignor: summary.partition_assignor,
        state: summary.state,
        group_type: summary.group_type,
        is_mixed_consumer_group: summary.is_mixed,
        members_count: summary.members,
        coordinator: Some(links.related(&format!("/brokers/{coordinator}"))),
        consumers: links.related(&format!("{subpath}/consumers")),
        lag_summary: links.related(&format!("{subpath}/lag-summary")),
    }
}

/// The protocol type of classic groups whose members are consumers. Only their assignments encode
/// partitions.
const CONSUMER_PROTOCOL_TYPE: &str = "consumer";

/// Returns the partitions assigned to a member, sorted.
pub(super) fn assigned_partitions(
    service: &Ops,
    group: &GroupDescription,
    member: &MemberDescription,
) -> Vec<TopicPartition> {
    let Some(encoded) = &member.classic_assignment else {
        return resolve_topic_names(service, &member.assignment);
    };
    if group.protocol_type != CONSUMER_PROTOCOL_TYPE {
        return Vec::new();
    }
    let mut partitions = decode_classic_assignment(encoded);
    let image = service.image();
    partitions.retain(|it| image.topics.by_name(&it.topic).is_some());
    partitions.sort();
    partitions
}

/// Resolves partition ids to topic names, omitting the partitions of deleted topics.
fn resolve_topic_names(service: &Ops, ids: &[TopicIdPartition]) -> Vec<TopicPartition> {
    let image = service.image();
    let mut resolved: Vec<_> = ids
        .iter()
        .filter_map(|id| {
            Some(TopicPartition {
                topic: image.topics.get(id.topic_id)?.name.clone(),
                partition: id.partition,
            })
        })
        .collect();
    resolved.sort();
    resolved
}
