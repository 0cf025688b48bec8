//! Reports the consumer groups that this broker coordinates.

use std::sync::Arc;

use axum::Router;
use axum::routing::get;
use trimaran_api::paths;

use super::{NodeResult, StartedOps, msgpack_response};
use crate::ops::App;
use crate::rest::v3::consumer_groups::local_groups;

pub(super) fn routes() -> Router<Arc<App>> {
    Router::new().route(paths::COORDINATED_GROUPS, get(coordinated_groups))
}

async fn coordinated_groups(StartedOps(ops): StartedOps) -> NodeResult {
    msgpack_response(&local_groups(&ops).await?)
}
