//! Reads the cluster and its brokers.

use axum::http::StatusCode;
use trimaran_api::ApiError;
use trimaran_api::rest::{BrokerData, ClusterData, ListMetadata, ResourceList};
use trimaran_broker_rest_common::cluster_request::ClusterPath;
use trimaran_broker_rest_common::json::json_with_status;
use trimaran_broker_rest_common::params::PathParams;
use trimaran_broker_rest_common::{Caller, HttpResult};
use trimaran_metadata::BrokerRegistration;
use trimaran_types::BrokerId;

use super::links::Links;
use super::response::list;

/// Lists the clusters, which is only the one that this broker belongs to.
pub(crate) async fn clusters(caller: Caller) -> HttpResult {
    let list = ResourceList {
        kind: "KafkaClusterList".to_owned(),
        metadata: ListMetadata {
            this: caller.url("/v3/clusters"),
            next: None,
        },
        data: vec![to_cluster_data(&caller)],
    };
    Ok(json_with_status(StatusCode::OK, &list)?)
}

/// Returns this broker's cluster, addressed by its id.
pub(crate) async fn cluster(request: ClusterPath) -> HttpResult {
    Ok(json_with_status(
        StatusCode::OK,
        &to_cluster_data(&request.caller),
    )?)
}

fn to_cluster_data(caller: &Caller) -> ClusterData {
    let links = Links(caller);
    ClusterData {
        kind: "KafkaCluster".to_owned(),
        metadata: links.resource("", ""),
        cluster_id: caller.ops.metadata.cluster_id(),
        controller: None,
        acls: links.related("/acls"),
        brokers: links.related("/brokers"),
        broker_configs: links.related("/broker-configs"),
        consumer_groups: links.related("/consumer-groups"),
        topics: links.related("/topics"),
        partition_reassignments: links.related("/topics/-/partitions/-/reassignment"),
    }
}

/// Lists the brokers in service.
pub(crate) async fn brokers(request: ClusterPath) -> HttpResult {
    let caller = &request.caller;
    let brokers = caller.ops.cluster.list_brokers(&caller.context);
    let active = brokers.iter().filter(|broker| broker.is_active());
    let data = active.map(|broker| to_broker_data(caller, broker));
    Ok(list(caller, "KafkaBrokerList", "/brokers", data)?)
}

/// Returns one broker, even if it is not in service, because replicas on a fenced broker link to it.
pub(crate) async fn broker(request: ClusterPath) -> HttpResult {
    let caller = &request.caller;
    let broker = resolve_broker(caller, &request.path)?;
    Ok(json_with_status(
        StatusCode::OK,
        &to_broker_data(caller, &broker),
    )?)
}

/// Returns the registered broker that the path names.
pub(super) fn resolve_broker(
    caller: &Caller,
    path: &PathParams,
) -> Result<BrokerRegistration, ApiError> {
    let id = path.broker.parse().ok().map(BrokerId);
    let broker = id.and_then(|id| caller.ops.cluster.describe_broker(&caller.context, id));
    broker.ok_or_else(|| {
        let truncated: String = path.broker.chars().take(64).collect();
        ApiError::new(404, format!("Broker {truncated} cannot be found."))
    })
}

fn to_broker_data(caller: &Caller, broker: &BrokerRegistration) -> BrokerData {
    let links = Links(caller);
    let subpath = format!("/brokers/{}", broker.broker_id);
    let (host, port) = match broker.client_address.rsplit_once(':') {
        Some((host, port)) => (Some(host.to_owned()), port.parse().ok()),
        None => (None, None),
    };
    BrokerData {
        kind: "KafkaBroker".to_owned(),
        metadata: links.resource(&subpath, &format!("/broker={}", broker.broker_id)),
        cluster_id: caller.ops.metadata.cluster_id(),
        broker_id: broker.broker_id,
        host,
        port,
        rack: broker.rack.clone(),
        configs: links.related(&format!("{subpath}/configs")),
        partition_replicas: links.related(&format!("{subpath}/partition-replicas")),
    }
}
