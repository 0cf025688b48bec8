//! Joins the routes of the inter-node listener, and starts serving them once the logs are open.
//!
//! No route for other nodes is reachable through the client listener.

use std::sync::Arc;

use axum::Router;
use trimaran_api::paths;

use crate::inter_node;
use crate::ops::{App, Ops};
use crate::peer::server::PeerServer;
use crate::rest::{common_routes, group_forwarding, route_errors};

/// Creates the server of the partition routes, which shares the memory budgets of `app`.
pub(crate) fn peer_server(app: &Arc<App>) -> Arc<PeerServer> {
    let (bodies, responses) = (
        Arc::clone(&app.body_budget),
        Arc::clone(&app.response_budget),
    );
    let app = Arc::clone(app);
    PeerServer::new(bodies, responses, move || app.not_ready_error().into())
}

/// Builds the router of the inter-node listener.
pub(crate) fn router(app: &Arc<App>, peer_server: &Arc<PeerServer>) -> Router {
    let group_routes = group_forwarding::routes_for_other_brokers();
    let routes = peer_server
        .routes_with(inter_node::routes().nest(paths::COORDINATOR, group_routes))
        .merge(inter_node::open_routes())
        .fallback(route_errors::unknown_inter_node_path);
    common_routes::with_common_routes(routes, Arc::clone(app))
}

/// Makes the partitions and the operations available to requests.
pub(crate) fn start_serving(app: &App, peer_server: &PeerServer, ops: Ops) {
    // The peer server starts first, because it checks the caller's cluster id for the operations too.
    peer_server.start(ops.local_broker());
    app.set_ops(ops);
}

#[cfg(test)]
mod tests {
    use axum::body::Body;
    use axum::http::Request;
    use trimaran_api::headers;

    use super::*;
    use crate::rest::test_client::{TestBroker, cluster_id};

    #[tokio::test]
    async fn every_route_for_nodes_requires_the_cluster_id() {
        let broker = TestBroker::serving();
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
    async fn wrong_method_gets_a_json_error() {
        let request = Request::delete(paths::REPLICA_FETCH)
            .header(headers::CLUSTER_ID, cluster_id().to_string())
            .body(Body::empty());
        let response = TestBroker::serving()
            .request_as_node(request.unwrap())
            .await;
        assert_eq!(response.error_code(), 405);
    }
}
