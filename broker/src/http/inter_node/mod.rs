//! The inter-node listener: what other brokers ask of this one and its own partitions.
//!
//! Nothing is forwarded from here: the caller has found the leader, or has to look again.

mod append;
mod append_stream;
mod delete_records;
mod fetch;
mod file_settings;
mod identity;
mod leaderships;
mod moving;
mod offsets;
mod partition_path;
mod read;
mod replica_ends;
mod transactions;

use std::sync::Arc;

use axum::Router;
use axum::extract::DefaultBodyLimit;
use axum::middleware;
use axum::routing::{get, post};
use trimaran_api::paths;
use trimaran_types::limits::REQUEST_BODY_BYTES_MAX;

use super::both_listeners::completed;
use super::client_router::coordinated_routes;
use super::v3::consumer_groups;
use super::{App, coordinated, rebalance, route_errors, views};

/// Every route of the inter-node listener.
pub fn inter_node_router(app: Arc<App>) -> Router {
    let for_nodes = Router::new()
        .route(paths::REPLICA_FETCH, get(fetch::open))
        .route(paths::MOVING_REPLICAS, get(moving::moving))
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
            get(consumer_groups::of_this_broker),
        )
        .route(paths::TRANSACTION_PARTITION, post(transactions::partition))
        .nest(paths::COORDINATOR, about_groups(&app))
        .route(paths::FILE_SETTINGS, get(file_settings::file_settings))
        .route_layer(middleware::from_fn_with_state(
            Arc::clone(&app),
            identity::check,
        ));
    let routes = Router::new()
        .merge(for_nodes)
        .route(paths::CLUSTER, get(views::cluster))
        .fallback(route_errors::path_for_clients);
    completed(routes, app)
}

/// What clients ask about groups, for those that this broker coordinates.
fn about_groups(app: &Arc<App>) -> Router<Arc<App>> {
    let here = middleware::from_fn_with_state(Arc::clone(app), coordinated::at_this_broker);
    coordinated_routes().into_router().route_layer(here)
}
