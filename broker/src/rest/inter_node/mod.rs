//! The inter-node listener, which serves other nodes' requests for this broker and its local
//! partitions.
//!
//! Requests are never forwarded from here. If this broker is not the leader, the caller must look
//! up the leader again.

mod append;
mod append_stream;
mod delete_records;
mod fetch;
mod file_settings;
mod identity;
mod leaderships;
mod offsets;
mod partition_path;
mod read;
mod reassignment_progress;
mod replica_ends;
mod transactions;

use std::sync::Arc;

use axum::Router;
use axum::extract::DefaultBodyLimit;
use axum::middleware;
use axum::routing::{get, post};
use trimaran_api::paths;
use trimaran_types::limits::REQUEST_BODY_BYTES_MAX;

use super::client_router::coordinated_routes;
use super::common_routes::with_common_routes;
use super::v3::consumer_groups;
use super::{App, group_forwarding, rebalance, route_errors, views};

/// Builds the router of the inter-node listener.
pub fn inter_node_router(app: Arc<App>) -> Router {
    let node_routes = Router::new()
        .route(paths::REPLICA_FETCH, get(fetch::open))
        .route(
            paths::MOVING_REPLICAS,
            get(reassignment_progress::replica_sizes),
        )
        .route(paths::LARGE_REPLICAS, get(rebalance::large_replicas))
        .route(
            paths::REPLICA_ENDS,
            post(replica_ends::ends).layer(DefaultBodyLimit::max(REQUEST_BODY_BYTES_MAX)),
        )
        .route(paths::REPLICA_LEADERSHIPS, get(leaderships::leaderships))
        .route(paths::PARTITION_APPEND, post(append::append))
        .route(paths::APPEND_STREAM, get(append_stream::open))
        .route(paths::PARTITION_READ, get(read::read))
        .route(paths::PARTITION_OFFSETS, get(offsets::offsets))
        .route(
            paths::PARTITION_DELETE_RECORDS,
            post(delete_records::delete_records),
        )
        .route(
            paths::COORDINATED_GROUPS,
            get(consumer_groups::list_local_groups),
        )
        .route(
            paths::TRANSACTION_PARTITION,
            post(transactions::verify_partition),
        )
        .nest(paths::COORDINATOR, group_routes(&app))
        .route(paths::FILE_SETTINGS, get(file_settings::file_settings))
        .route_layer(middleware::from_fn_with_state(
            Arc::clone(&app),
            identity::check,
        ));
    let routes = Router::new()
        .merge(node_routes)
        .route(paths::CLUSTER, get(views::cluster))
        .fallback(route_errors::unknown_inter_node_path);
    with_common_routes(routes, app)
}

/// Returns the routes for forwarded client requests about groups that this broker coordinates.
fn group_routes(app: &Arc<App>) -> Router<Arc<App>> {
    let local_only = middleware::from_fn_with_state(
        Arc::clone(app),
        group_forwarding::require_local_coordinator,
    );
    coordinated_routes().into_router().route_layer(local_only)
}
