//! The administrative routes for other nodes.
//!
//! - `backup` takes part in checkpoints and repairs.
//! - `deleted_topics` reports the clients and the sizes that concern deleted topics.
//! - `queries` reports the state that only this broker has, such as its settings and its groups.

mod backup;
mod deleted_topics;
mod queries;

use std::sync::Arc;

use axum::Router;
use trimaran_broker_backup::{RestoreGroupOffsets, RestoreQueueOffsets};
use trimaran_broker_mirrors::{CopyOffsets, CopyQueue};
use trimaran_broker_ops::App;
use trimaran_broker_ops::groups::{
    ClearOffsets, CountIncidents, DeleteGroup, DescribeGroup, ListOffsets, MeasureLag, SetOffsets,
};
use trimaran_broker_rest_common::forwarded::route;

pub use queries::open_routes;

/// Returns the routes whose caller must know the cluster id.
pub fn routes() -> Router<Arc<App>> {
    queries::routes()
        .merge(backup::routes())
        .merge(deleted_topics::routes())
        .merge(route::<DescribeGroup>(|ops| &ops.groups))
        .merge(route::<DeleteGroup>(|ops| &ops.groups))
        .merge(route::<MeasureLag>(|ops| &ops.groups))
        .merge(route::<CountIncidents>(|ops| &ops.groups))
        .merge(route::<ListOffsets>(|ops| &ops.groups))
        .merge(route::<SetOffsets>(|ops| &ops.groups))
        .merge(route::<ClearOffsets>(|ops| &ops.groups))
        .merge(route::<RestoreGroupOffsets>(|ops| &ops.groups))
        .merge(route::<RestoreQueueOffsets>(|ops| &ops.groups))
        .merge(route::<CopyOffsets>(|ops| &ops.groups))
        .merge(route::<CopyQueue>(|ops| &ops.groups))
}
