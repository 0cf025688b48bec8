//! The routes for the requests of other nodes that need the operations.
//!
//! - `access` checks the certificate of every caller of the listener.
//! - `backup` takes part in checkpoints and repairs.
//! - `deleted_topics` reports the clients and the sizes that concern deleted topics.
//! - `forwarded` runs the operations on groups and consumers that another broker forwards to their
//!   coordinator.
//! - `queries` reports the state that only this broker has, such as its settings and its groups.
//! - `transactions` verifies transactions, and finds and ends those that lack a marker.
//!
//! The requests for this broker's partitions are served by `peer::server` instead, on the same
//! listener. Requests are never forwarded from here.

mod access;
mod backup;
mod deleted_topics;
mod forwarded;
mod queries;
mod transactions;

use std::sync::Arc;

use axum::extract::FromRequestParts;
use axum::extract::rejection::JsonRejection;
use axum::http::header::CONTENT_TYPE;
use axum::http::request::Parts;
use axum::response::{IntoResponse, Response};
use axum::{Json, Router};
use serde::Serialize;
use trimaran_api::{ApiError, body, headers, paths};
use trimaran_broker_ops::{App, Ops};
use trimaran_types::KafkaError;

use crate::{common_routes, group_forwarding};
pub use access::{NodeLinks, require_node};

/// Builds the router of the inter-node listener. No route for other nodes is reachable through the
/// client listener.
pub fn router(app: &Arc<App>) -> Router {
    let group_routes = group_forwarding::routes_for_other_brokers();
    let routes = app
        .peer_server
        .routes_with(
            forwarded::routes()
                .merge(queries::routes())
                .merge(backup::routes())
                .merge(deleted_topics::routes())
                .merge(transactions::routes())
                .nest(paths::COORDINATOR, group_routes),
        )
        .merge(queries::open_routes())
        .fallback(common_routes::unknown_inter_node_path);
    common_routes::with_common_node_routes(routes, Arc::clone(app))
}

/// Extracts the operations. It fails until the logs are open, but not while the broker is fenced.
#[derive(Debug)]
struct StartedOps(Arc<Ops>);

impl FromRequestParts<Arc<App>> for StartedOps {
    type Rejection = NodeError;

    async fn from_request_parts(_: &mut Parts, app: &Arc<App>) -> NodeResult<Self> {
        Ok(Self(Arc::clone(app.started_ops()?)))
    }
}

/// The result of a request handler.
type NodeResult<T = Response> = Result<T, NodeError>;

/// An error that converts into a response with its status and JSON body.
#[derive(Debug)]
struct NodeError(ApiError);

impl<E: Into<ApiError>> From<E> for NodeError {
    fn from(error: E) -> Self {
        Self(error.into())
    }
}

impl IntoResponse for NodeError {
    fn into_response(self) -> Response {
        self.0.to_response()
    }
}

/// A JSON request body, or the reason why it cannot be parsed.
type JsonBody<T> = Result<Json<T>, JsonRejection>;

fn parse_body<T>(body: JsonBody<T>) -> NodeResult<T> {
    let Json(value) =
        body.map_err(|error| ApiError::kafka(KafkaError::InvalidRequest, error.body_text()))?;
    Ok(value)
}

fn msgpack_response(value: &impl Serialize) -> NodeResult {
    let bytes = body::to_msgpack(value).map_err(|error| ApiError::new(500, error.to_string()))?;
    Ok(([(CONTENT_TYPE, headers::MSGPACK)], bytes).into_response())
}

#[cfg(test)]
mod tests {
    use axum::body::Body;
    use http::{Request, StatusCode};
    use trimaran_security::acl::{Operation, Resource};
    use trimaran_test_broker::{TestBroker, cluster_id};

    use super::*;
    use crate::test_client::HttpClient;

    #[tokio::test]
    async fn every_route_for_nodes_requires_the_cluster_id() {
        let broker = TestBroker::serving().await;
        let group = format!(
            "{}/consumers/g/instances/a/subscription",
            paths::COORDINATOR
        );
        for (path, status) in [
            (paths::REPLICA_FETCH, 409),
            (paths::FILE_SETTINGS, 409),
            (&group, 409),
            (paths::CLUSTER, 200),
            (paths::HEALTHZ, 200),
        ] {
            let request = Request::get(path).body(Body::empty()).unwrap();
            assert_eq!(
                broker.request_as_node(request).await.status,
                status,
                "{path}"
            );
        }
    }

    #[tokio::test]
    async fn enforcing_broker_neither_sends_nor_runs_a_raw_relay() {
        assert!(
            TestBroker::coordinating()
                .await
                .app
                .ops()
                .unwrap()
                .forwarder
                .needs_raw_relay()
        );
        let broker = TestBroker::enforcing().await;
        assert!(!broker.app.ops().unwrap().forwarder.needs_raw_relay());
        broker.allow("ANONYMOUS", Operation::All, Resource::group("g"));
        for resource in ["subscription", "records"] {
            let path = format!("/consumers/g/instances/a/{resource}");
            assert_eq!(broker.get(&path).await.status, StatusCode::NOT_FOUND);
            let relayed = Request::get(format!("{}{path}", paths::COORDINATOR));
            let relayed = relayed.header(headers::CLUSTER_ID, cluster_id().to_string());
            let response = broker
                .request_as_node(relayed.body(Body::empty()).unwrap())
                .await;
            assert_eq!(response.error_code(), 40301, "{response:?}");
        }
    }

    #[tokio::test]
    async fn wrong_method_gets_a_json_error() {
        let request = Request::delete(paths::REPLICA_FETCH)
            .header(headers::CLUSTER_ID, cluster_id().to_string())
            .body(Body::empty());
        let response = TestBroker::serving()
            .await
            .request_as_node(request.unwrap())
            .await;
        assert_eq!(response.error_code(), 405);
    }
}
