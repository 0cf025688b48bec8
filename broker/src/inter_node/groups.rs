//! Reports the consumer groups that this broker coordinates, and runs the operations on them that
//! other brokers forward.

use std::sync::Arc;

use axum::Router;
use axum::routing::get;
use trimaran_api::paths;

use super::forwarded::route;
use super::{NodeResult, StartedOps, msgpack_response};
use crate::ops::App;
use crate::ops::groups::{
    ClearOffsets, DeleteGroup, DescribeGroup, ListOffsets, MeasureLag, SetOffsets,
};

pub(super) fn routes() -> Router<Arc<App>> {
    Router::new()
        .route(paths::COORDINATED_GROUPS, get(coordinated_groups))
        .merge(route::<DescribeGroup>())
        .merge(route::<DeleteGroup>())
        .merge(route::<MeasureLag>())
        .merge(route::<ListOffsets>())
        .merge(route::<SetOffsets>())
        .merge(route::<ClearOffsets>())
}

async fn coordinated_groups(StartedOps(ops): StartedOps) -> NodeResult {
    msgpack_response(&ops.coordinated_groups().await?)
}
