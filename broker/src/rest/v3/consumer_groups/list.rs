//! Lists all consumer groups by querying the brokers that coordinate them.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::join_all;
use trimaran_api::rest::{GroupData, GroupOverview};
use trimaran_api::rpc::{CallError, Request};
use trimaran_api::{ApiError, paths};
use trimaran_types::{BrokerId, KafkaError};

use super::describe::{overview, to_group_data};
use crate::coordinators::groups::offsets_topic;
use crate::rest::group_forwarding::coordination_api_error;
use crate::rest::v3::cluster_request::ClusterPath;
use crate::rest::v3::response::list;
use crate::rest::{Caller, HttpResult, Ops};

/// Timeout for querying another broker for its groups.
const TIMEOUT: Duration = Duration::from_secs(10);

/// Lists the groups of the cluster, sorted by id.
pub(in crate::rest) async fn groups(request: ClusterPath) -> HttpResult {
    let service = &request.service;
    let image = service.image();
    let mut coordinators: BTreeMap<BrokerId, Option<String>> = BTreeMap::new();
    for (partition, state) in offsets_topic(&image)
        .into_iter()
        .flat_map(|topic| topic.partitions())
    {
        let Some(leader) = state.leader else {
            let message = format!(
                "the groups of __consumer_offsets-{partition} currently have no coordinator"
            );
            return Err(ApiError::kafka(KafkaError::CoordinatorNotAvailable, message).into());
        };
        let address = image
            .brokers
            .get(leader)
            .map(|broker| broker.inter_node_address.clone());
        coordinators.insert(leader, address);
    }
    let queries = coordinators
        .iter()
        .map(|(broker, address)| groups_on_broker(service, *broker, address.as_deref()));
    let mut data = Vec::new();
    for broker_groups in join_all(queries).await {
        data.extend(broker_groups?);
    }
    data.sort_by(|a: &GroupData, b| a.consumer_group_id.cmp(&b.consumer_group_id));
    let kind_and_path = ("KafkaConsumerGroupList", "/consumer-groups");
    Ok(list(service, kind_and_path, data)?)
}

async fn groups_on_broker(
    service: &Caller,
    broker_id: BrokerId,
    address: Option<&str>,
) -> Result<Vec<GroupData>, ApiError> {
    let overviews = if broker_id == service.broker_id() {
        local_groups(service).await?
    } else {
        let result = query_remote_groups(service, broker_id, address.unwrap_or_default()).await;
        result.map_err(|error| match error {
            CallError::Refused(api_error) => api_error,
            error => {
                let message = format!("failed to list the groups of broker {broker_id}: {error}");
                ApiError::kafka(KafkaError::CoordinatorNotAvailable, message)
            }
        })?
    };
    Ok(overviews
        .into_iter()
        .map(|group| to_group_data(service, group, broker_id))
        .collect())
}

async fn query_remote_groups(
    service: &Ops,
    broker_id: BrokerId,
    address: &str,
) -> Result<Vec<GroupOverview>, CallError> {
    let request = Request::get(paths::COORDINATED_GROUPS).timeout(TIMEOUT);
    service.peers().call(broker_id, address, request).await
}

/// Returns the groups that this broker coordinates.
pub(crate) async fn local_groups(service: &Ops) -> Result<Vec<GroupOverview>, ApiError> {
    let coordinators = service.groups().all_local();
    let queries = coordinators.iter().map(|coordinator| {
        coordinator.call(|shard| Ok(shard.all_groups().iter().map(overview).collect::<Vec<_>>()))
    });
    let mut overviews = Vec::new();
    for groups in join_all(queries).await {
        overviews.extend(groups.map_err(coordination_api_error)?);
    }
    Ok(overviews)
}
