//! `/v3/clusters` and `/v3/clusters/{cluster}`.

use axum::http::StatusCode;
use trimaran_api::rest::{ClusterData, ListMetadata, ResourceList};

use super::cluster_request::ClusterPath;
use super::links::Links;
use super::response::json;
use crate::rest::{Caller, HttpResult};

/// Lists the clusters, which is only the one that this broker belongs to.
pub(in crate::rest) async fn clusters(caller: Caller) -> HttpResult {
    let list = ResourceList {
        kind: "KafkaClusterList".to_owned(),
        metadata: ListMetadata {
            this: caller.url("/v3/clusters"),
            next: None,
        },
        data: vec![to_cluster_data(&caller)],
    };
    Ok(json(StatusCode::OK, &list)?)
}

/// Returns this broker's cluster, addressed by its id.
pub(in crate::rest) async fn cluster(request: ClusterPath) -> HttpResult {
    Ok(json(StatusCode::OK, &to_cluster_data(&request.caller))?)
}

fn to_cluster_data(caller: &Caller) -> ClusterData {
    let links = Links(caller);
    ClusterData {
        kind: "KafkaCluster".to_owned(),
        metadata: links.resource("", ""),
        cluster_id: caller.ops.cluster_id(),
        controller: None,
        acls: links.related("/acls"),
        brokers: links.related("/brokers"),
        broker_configs: links.related("/broker-configs"),
        consumer_groups: links.related("/consumer-groups"),
        topics: links.related("/topics"),
        partition_reassignments: links.related("/topics/-/partitions/-/reassignment"),
    }
}
