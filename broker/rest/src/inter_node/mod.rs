//! The routes for the requests of other nodes that need the operations.
//!
//! - `access` checks the certificate of every caller of the listener.
//! - `forwarded` runs the operations on consumers and queues that another broker forwards to their
//!   coordinator.
//! - `transactions` verifies transactions, and finds and ends those that lack a marker.
//!
//! [`admin::inter_node`] has the routes for administration. The requests for this broker's partitions are
//! served by `peer::server` instead, on the same listener. Requests are never forwarded from here.

mod access;
mod forwarded;
mod transactions;

use std::sync::Arc;

use axum::Router;
use trimaran_api::paths;
use trimaran_broker_ops::App;
use trimaran_broker_rest_admin as admin;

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
                .merge(admin::inter_node::routes())
                .merge(transactions::routes())
                .nest(paths::COORDINATOR, group_routes),
        )
        .merge(admin::inter_node::open_routes())
        .fallback(common_routes::unknown_inter_node_path);
    common_routes::with_common_node_routes(routes, Arc::clone(app))
}

#[cfg(test)]
mod tests {
    use axum::body::Body;
    use http::{Request, StatusCode};
    use trimaran_api::headers;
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
