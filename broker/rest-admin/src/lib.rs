//! The administrative routes of the broker's HTTP front end. Records do not pass through them, so the crate is optimised for size.
//!
//! - `v3` implements that version of the Kafka REST API, except its produce routes.
//! - `schemas` implements Confluent's Schema Registry API.
//! - `views`, `cluster_changes`, `diagnosis`, `summary`, `maintenance`, `support`, `security`, `mirrors` and `backup`
//!   serve Trimaran's own routes for operators.
//! - `console` serves the files of the web console, which calls the other routes.
//! - `inter_node` serves other nodes.

mod application;
mod backup;
mod cluster_changes;
mod console;
mod diagnosis;
pub mod inter_node;
mod maintenance;
mod mirrors;
mod schemas;
mod security;
mod summary;
mod support;
pub mod v3;
mod views;

use trimaran_api::paths;
use trimaran_broker_rest_common::DocumentedRoutes;
use trimaran_transport::routing::{FurtherMethods as _, get, post};

pub use schemas::resolve_context_path;

/// Returns the routes for clients, except those of [`v3`].
pub fn routes() -> DocumentedRoutes {
    view_routes()
        .merge(application::routes())
        .merge(diagnosis::routes())
        .merge(summary::routes())
        .merge(maintenance::routes())
        .merge(mirrors::routes())
        .merge(backup::routes())
        .merge(security::routes())
        .merge(schemas::routes())
        .merge(console::routes())
}

/// Returns the routes for the controllers' views and for cluster-level changes.
fn view_routes() -> DocumentedRoutes {
    DocumentedRoutes::new()
        .route(paths::CLUSTER, get(views::cluster))
        .route(paths::QUORUM, get(views::quorum))
        .route(
            paths::QUORUM_TRANSFER,
            post(cluster_changes::transfer_leadership),
        )
        .route(paths::QUORUM_ADD, post(cluster_changes::add_controller))
        .route(
            paths::QUORUM_REMOVE,
            post(cluster_changes::remove_controller),
        )
        .route(paths::BROKERS, get(views::view))
        .route(
            paths::BROKER_REMOVE,
            post(cluster_changes::handle_remove_broker),
        )
        .route(
            paths::FEATURES,
            get(views::view).or_post(cluster_changes::update_features),
        )
        .route(paths::REBALANCE, get(cluster_changes::plan_rebalance))
        .route(paths::TOPICS, get(views::view))
        .route(paths::METADATA_LOG, get(views::log))
        .route(paths::METADATA_SNAPSHOT, get(views::view))
        .route(paths::METADATA_TREE, get(views::view))
        .route(paths::METADATA_GET, get(views::subtree))
}
