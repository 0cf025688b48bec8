//! Relays the controllers' read-only views through any broker, for the CLI and for operators.

use axum::body::Body;
use axum::http::header::{ACCEPT, CONTENT_TYPE};
use axum::http::{HeaderMap, HeaderValue, Uri};
use axum::response::Response;
use trimaran_api::controller::SNAPSHOT_STREAM;
use trimaran_api::{ApiError, headers, paths};
use trimaran_broker_ops::cluster::{ControllerView, ViewBody, ViewEncoding, ViewRequest};

use super::cluster_changes::json_response;
use super::params::{PathParams, topic_name};
use super::{Caller, HttpResult};

/// Returns the identity of this broker and its cluster.
pub(super) async fn cluster(caller: Caller) -> HttpResult {
    json_response(&caller.ops.cluster.describe_node())
}

/// Relays the status of the quorum.
pub(super) async fn quorum(caller: Caller, uri: Uri, headers: HeaderMap) -> HttpResult {
    relay(&caller, ControllerView::Quorum, &uri, &headers).await
}

/// Relays one of the views whose path has no parameters.
pub(super) async fn view(caller: Caller, uri: Uri, headers: HeaderMap) -> HttpResult {
    let view = match uri.path() {
        paths::BROKERS => ControllerView::Brokers,
        paths::FEATURES => ControllerView::Features,
        paths::TOPICS => ControllerView::Topics,
        paths::METADATA_SNAPSHOT => ControllerView::MetadataSnapshot,
        paths::METADATA_TREE => ControllerView::MetadataTree,
        path => return Err(ApiError::new(404, format!("there is no view at {path}")).into()),
    };
    relay(&caller, view, &uri, &headers).await
}

/// Relays a page of the metadata log.
pub(super) async fn log(caller: Caller, uri: Uri, headers: HeaderMap) -> HttpResult {
    relay(&caller, ControllerView::MetadataLog, &uri, &headers).await
}

/// Relays the view of one topic.
pub(super) async fn topic(
    caller: Caller,
    path: PathParams,
    uri: Uri,
    headers: HeaderMap,
) -> HttpResult {
    let view = ControllerView::Topic(topic_name(&path.topic)?);
    relay(&caller, view, &uri, &headers).await
}

/// Relays a subtree of the metadata tree.
pub(super) async fn subtree(
    caller: Caller,
    path: PathParams,
    uri: Uri,
    headers: HeaderMap,
) -> HttpResult {
    let view = ControllerView::MetadataSubtree(path.remainder);
    relay(&caller, view, &uri, &headers).await
}

/// Relays a view to the client, with the client's query and in the encoding that it accepts.
async fn relay(
    caller: &Caller,
    view: ControllerView,
    uri: &Uri,
    headers: &HeaderMap,
) -> HttpResult {
    let request = ViewRequest {
        view,
        query: uri.query().map(str::to_owned),
        encoding: accepted_encoding(headers),
    };
    let view = caller
        .ops
        .cluster
        .relay_view(&caller.context, request)
        .await?;
    let mut response = Response::new(match view.body {
        ViewBody::Streamed(stream) => Body::from_stream(stream),
        ViewBody::Filtered(bytes) => Body::from(bytes),
    });
    if let Some(Ok(content_type)) = view.content_type.map(HeaderValue::try_from) {
        response.headers_mut().insert(CONTENT_TYPE, content_type);
    }
    Ok(response)
}

/// Interprets `Accept` as the controllers do, so that no header of a client needs to reach them.
fn accepted_encoding(request_headers: &HeaderMap) -> ViewEncoding {
    match request_headers.get(ACCEPT).and_then(|it| it.to_str().ok()) {
        Some(SNAPSHOT_STREAM) => ViewEncoding::SnapshotFrames,
        Some(accept) if accept.contains(headers::MSGPACK) => ViewEncoding::MessagePack,
        _ => ViewEncoding::Json,
    }
}

#[cfg(test)]
mod tests {
    use axum::Router;
    use axum::routing::get;
    use serde_json::json;
    use tokio::net::TcpListener;
    use trimaran_api::{headers, paths};
    use trimaran_test_broker::TestBroker;

    use crate::test_client::HttpClient;

    /// Starts a fake controller that reports `view` as the observer and `leader` as the quorum
    /// leader.
    fn spawn_fake_controller(listener: TcpListener, view: &'static str, leader: String) {
        let handler = move || {
            let leader = leader.clone();
            async move {
                let name = [(headers::CONTROLLER_LEADER, leader)];
                (name, axum::Json(json!({ "observed_by": view })))
            }
        };
        let router = Router::new().route(paths::QUORUM, get(handler));
        tokio::spawn(async move { axum::serve(listener, router).await });
    }

    async fn observer(follower: TcpListener, leader: &str) -> String {
        let address = follower.local_addr().unwrap().to_string();
        spawn_fake_controller(follower, "follower", format!("3@{leader}"));
        let broker = TestBroker::serving_with_controller(address).await;
        let view = broker.get(paths::QUORUM).await.json();
        view["observed_by"].as_str().unwrap().to_owned()
    }

    #[tokio::test]
    async fn quorum_view_prefers_the_leader() {
        let listen = async || TcpListener::bind("127.0.0.1:0").await.unwrap();
        let leader = listen().await;
        let address = leader.local_addr().unwrap().to_string();
        spawn_fake_controller(leader, "leader", format!("3@{address}"));
        assert_eq!(observer(listen().await, &address).await, "leader");
        // If the leader is down, the view of the responding controller is returned.
        let dead_leader = listen().await.local_addr().unwrap().to_string();
        assert_eq!(observer(listen().await, &dead_leader).await, "follower");
    }

    #[tokio::test]
    async fn each_route_relays_its_own_view_with_the_query() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let leader = [(headers::CONTROLLER_LEADER, format!("1@{address}"))];
        let echo =
            move |uri: axum::http::Uri| std::future::ready((leader.clone(), uri.to_string()));
        tokio::spawn(async move { axum::serve(listener, Router::new().fallback(echo)).await });
        let broker = TestBroker::serving_with_controller(address).await;
        for target in [
            paths::BROKERS,
            paths::FEATURES,
            paths::TOPICS,
            paths::METADATA_TREE,
            "/v1/topics/t?partition=3",
            "/v1/metadata/log?from=7&wait_ms=1",
            "/v1/metadata/snapshot?at=2",
            "/v1/metadata/get/topics/a%20b",
        ] {
            assert_eq!(broker.get(target).await.text, target);
        }
        let escape = broker.get("/v1/metadata/get/%2e%2e/log").await;
        assert_eq!((escape.status.as_u16(), escape.error_code()), (404, 404));
    }
}
