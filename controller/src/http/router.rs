//! The table of routes.

use std::sync::Arc;

use axum::extract::{Request, State};
use axum::http::{HeaderName, HeaderValue};
use axum::middleware::Next;
use axum::response::Response;
use axum::routing::{get, post};
use axum::{Router, middleware};
use trimaran_api::{ApiError, headers, paths};

use super::app::App;
use super::codec::HttpError;
use super::{
    brokers, features, identity, metadata, partitions, quorum, raft, security, status, topics,
};

/// Every route of a controller's listener.
pub(crate) fn router(app: Arc<App>) -> Router {
    let brokers_only = Router::new()
        .route(paths::BROKER_HEARTBEAT, post(brokers::heartbeat))
        .route(paths::BROKER_SESSION, get(brokers::open_session))
        .route(paths::ALTER_PARTITIONS, post(partitions::alter))
        .route(paths::PRODUCER_IDS, post(brokers::producer_ids))
        .layer(middleware::from_fn_with_state(
            Arc::clone(&app),
            identity::require_cluster_id,
        ));
    Router::new()
        .route(
            paths::BOOTSTRAP,
            get(quorum::bootstrap_status).post(quorum::adopt_bootstrap_record),
        )
        .route(paths::CLUSTER, get(status::cluster))
        .route(paths::QUORUM, get(quorum::status))
        .route(paths::QUORUM_TRANSFER, post(quorum::transfer))
        .route(paths::QUORUM_ADD, post(quorum::add))
        .route(paths::QUORUM_REMOVE, post(quorum::remove))
        .route(paths::BROKERS, get(brokers::list).post(brokers::register))
        .route(paths::BROKER_REMOVE, post(brokers::remove))
        .route(paths::TOPICS, get(topics::list).post(topics::create))
        .route(paths::TOPIC, get(topics::describe).delete(topics::delete))
        .route(paths::TOPIC_CONFIGS, post(topics::alter_configs))
        .route(paths::TOPIC_PARTITIONS, post(topics::add_partitions))
        .route(paths::REASSIGNMENTS, post(partitions::reassign))
        .route(paths::LEADERS, post(partitions::elect))
        .route(paths::REBALANCE, post(partitions::plan))
        .route(paths::BROKER_CONFIGS, post(brokers::alter_configs))
        .route(
            paths::FEATURES,
            get(features::status).post(features::update),
        )
        .route(paths::SECURITY, post(security::change))
        .route(paths::METADATA_LOG, get(metadata::log))
        .route(paths::METADATA_SNAPSHOT, get(metadata::snapshot))
        .route(paths::METADATA_TREE, get(metadata::tree))
        .route(paths::METADATA_GET, get(metadata::subtree))
        .route(paths::HEALTHZ, get(status::healthz))
        .route(paths::READYZ, get(status::readyz))
        .route(paths::METRICS, get(status::metrics))
        .layer(middleware::from_fn_with_state(
            Arc::clone(&app),
            identity::check,
        ))
        .merge(brokers_only)
        .merge(raft::router())
        .fallback(unknown_path)
        .method_not_allowed_fallback(unknown_method)
        .layer(middleware::from_fn_with_state(
            Arc::clone(&app),
            add_leader_header,
        ))
        .with_state(app)
}

/// Adds the active controller's address to every response, so that callers can contact it directly.
async fn add_leader_header(State(app): State<Arc<App>>, request: Request, next: Next) -> Response {
    let mut response = next.run(request).await;
    if !response.headers().contains_key(headers::CONTROLLER_LEADER)
        && let Ok(node) = app.node()
        && let Some((id, address)) = node.raft.leader()
        && let Ok(value) = HeaderValue::try_from(format!("{id}@{address}"))
    {
        response
            .headers_mut()
            .insert(HeaderName::from_static(headers::CONTROLLER_LEADER), value);
    }
    response
}

async fn unknown_path(request: Request) -> HttpError {
    ApiError::new(404, format!("no such path: {}", request.uri().path())).into()
}

async fn unknown_method(request: Request) -> HttpError {
    let message = format!(
        "method {} is not allowed on {}",
        request.method(),
        request.uri().path()
    );
    ApiError::new(405, message).into()
}
