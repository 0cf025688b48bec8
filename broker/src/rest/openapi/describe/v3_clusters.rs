//! Describes the cluster and broker routes of the v3 API.

use axum::http::Method;
use serde_json::Value;
use trimaran_api::rest::{BrokerData, ClusterData, ReplicaData, ResourceList};

use super::{Operation, V3};

pub(super) fn operations() -> Vec<Operation> {
    let get = |subpath: &str, summary| {
        Operation::new(&V3, Method::GET, format!("/v3/clusters{subpath}"), summary)
    };
    vec![
        get("", "The cluster, as a single-element list").response::<ResourceList<ClusterData>>(200),
        get("/{cluster}", "The cluster").response::<ClusterData>(200),
        get(
            "/{cluster}/acls",
            "Access control lists; currently always empty",
        )
        .response::<ResourceList<Value>>(200),
        get("/{cluster}/brokers", "The brokers in service")
            .response::<ResourceList<BrokerData>>(200),
        get("/{cluster}/brokers/{broker}", "A broker, in service or not")
            .response::<BrokerData>(200),
        get(
            "/{cluster}/brokers/{broker}/partition-replicas",
            "The replicas on a broker",
        )
        .response::<ResourceList<ReplicaData>>(200),
    ]
}
