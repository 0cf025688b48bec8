//! Lists, returns and deletes consumer groups.

use axum::http::StatusCode;
use axum::response::IntoResponse as _;
use trimaran_api::rest::{GroupData, GroupOverview};
use trimaran_broker_rest_common::cluster_request::ClusterPath;
use trimaran_broker_rest_common::json::json_with_status;
use trimaran_broker_rest_common::{Caller, HttpResult};
use trimaran_types::BrokerId;

use super::{GroupPath, subpath};
use crate::v3::links::Links;
use crate::v3::response::list;

/// Lists the groups of the cluster, sorted by id.
pub(crate) async fn groups(request: ClusterPath) -> HttpResult {
    let caller = &request.caller;
    let groups = caller
        .ops
        .groups
        .list_groups(&caller.context)
        .await?
        .into_iter();
    let data = groups.map(|group| to_group_data(caller, group.overview, group.coordinator));
    Ok(list(
        caller,
        "KafkaConsumerGroupList",
        "/consumer-groups",
        data,
    )?)
}

/// Returns one group.
pub(crate) async fn group(GroupPath { caller, group, .. }: GroupPath) -> HttpResult {
    let group = caller
        .ops
        .groups
        .describe_group(&caller.context, &group)
        .await?;
    let data = to_group_data(&caller, group.overview(), group.coordinator);
    Ok(json_with_status(StatusCode::OK, &data)?)
}

/// Deletes a group that has no members, together with its offsets.
pub(crate) async fn delete(GroupPath { caller, group, .. }: GroupPath) -> HttpResult {
    caller
        .ops
        .groups
        .delete_group(&caller.context, &group)
        .await?;
    Ok(StatusCode::NO_CONTENT.into_response())
}

fn to_group_data(caller: &Caller, summary: GroupOverview, coordinator: BrokerId) -> GroupData {
    let links = Links(caller);
    let subpath = subpath(&summary.group_id);
    GroupData {
        kind: "KafkaConsumerGroup".to_owned(),
        metadata: links.resource(&subpath, &format!("/consumer-group={}", summary.group_id)),
        cluster_id: caller.ops.metadata.cluster_id(),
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
