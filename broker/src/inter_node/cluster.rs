//! Reports this broker's identity and the sizes of its replicas.

use std::sync::Arc;

use axum::routing::get;
use axum::{Json, Router};
use trimaran_api::controller::PartitionSize;
use trimaran_api::paths;
use trimaran_api::replica::ReplicaSize;

use super::StartedOps;
use crate::ops::App;
use crate::rest::{rebalance, views};

pub(super) fn routes() -> Router<Arc<App>> {
    Router::new()
        .route(paths::MOVING_REPLICAS, get(moving_replicas))
        .route(paths::LARGE_REPLICAS, get(large_replicas))
}

pub(super) fn open_routes() -> Router<Arc<App>> {
    Router::new().route(paths::CLUSTER, get(views::cluster))
}

/// Returns the sizes of the local replicas of partitions that are being reassigned.
async fn moving_replicas(StartedOps(ops): StartedOps) -> Json<Vec<ReplicaSize>> {
    Json(ops.router().local().reassigning_replicas())
}

/// Returns this broker's largest replicas, for a rebalance plan.
async fn large_replicas(StartedOps(ops): StartedOps) -> Json<Vec<PartitionSize>> {
    Json(rebalance::largest_local_replicas(&ops))
}
