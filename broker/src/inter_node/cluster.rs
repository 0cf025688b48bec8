//! Reports this broker's identity and the sizes of its replicas.

use std::sync::Arc;

use axum::extract::State;
use axum::routing::get;
use axum::{Json, Router};
use trimaran_api::controller::{ClusterStatus, PartitionSize};
use trimaran_api::paths;
use trimaran_api::replica::ReplicaSize;

use super::{NodeResult, StartedOps};
use crate::ops::App;

pub(super) fn routes() -> Router<Arc<App>> {
    Router::new()
        .route(paths::MOVING_REPLICAS, get(reassigning_replicas))
        .route(paths::LARGE_REPLICAS, get(largest_replicas))
}

pub(super) fn open_routes() -> Router<Arc<App>> {
    Router::new().route(paths::CLUSTER, get(identity))
}

/// Returns the identity of this broker and its cluster.
async fn identity(State(app): State<Arc<App>>) -> NodeResult<Json<ClusterStatus>> {
    Ok(Json(app.ready_ops()?.describe_node()))
}

/// Returns the sizes of the local replicas of partitions that are being reassigned.
async fn reassigning_replicas(StartedOps(ops): StartedOps) -> Json<Vec<ReplicaSize>> {
    Json(ops.reassigning_local_replicas())
}

/// Returns this broker's largest replicas, for a rebalance plan.
async fn largest_replicas(StartedOps(ops): StartedOps) -> Json<Vec<PartitionSize>> {
    Json(ops.largest_local_replicas())
}
