//! Proxies the controllers' read-only views through any broker, for the CLI and for operators.
//!
//! Only the routed paths are forwarded, only with `GET`, and paths with `.` or `..` segments are
//! rejected, so that no other controller endpoint is reachable.

use std::time::Duration;

use axum::body::Body;
use axum::http::header::{ACCEPT, CONTENT_TYPE};
use axum::http::{HeaderMap, HeaderValue, Uri};
use axum::response::Response;
use trimaran_api::controller::{BrokersResponse, ClusterStatus, QuorumStatus};
use trimaran_api::rpc::{self, Request};
use trimaran_api::{ApiError, paths};
use trimaran_metadata::MetadataVersion;
use trimaran_transport::Peer;
use trimaran_types::KafkaError;

use super::admin::anonymous_context;
use super::app::ClientService;
use super::error::json_bytes;
use super::path_params::{PathParams, topic_name};
use super::{Caller, HttpResult, Ops};
use crate::ops::cluster::controllers::decode_view;

/// Timeout for a page of the metadata log, slightly longer than its longest long poll.
const LOG_TIMEOUT: Duration = Duration::from_secs(70);
const VIEW_TIMEOUT: Duration = Duration::from_secs(10);
/// Timeout for the quorum status, which is small and needs no waiting. A controller that has not
/// responded by then is hung, which is exactly when operators check the status.
const STATUS_TIMEOUT: Duration = Duration::from_millis(1_500);

/// Returns the identity of this broker and its cluster.
pub(crate) async fn cluster(ClientService(service): ClientService) -> HttpResult {
    let status = ClusterStatus {
        cluster_id: Some(service.cluster_id()),
        node: format!("broker-{}", service.broker_id()),
        version: env!("CARGO_PKG_VERSION").to_owned(),
        metadata_version_max: MetadataVersion::LATEST,
    };
    let mut response = Response::new(Body::from(json_bytes(&status)?));
    response
        .headers_mut()
        .insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
    Ok(response)
}

/// Returns the quorum status as seen by its leader, because only the leader knows each voter's
/// progress.
///
/// If there is no leader or it does not respond, returns the view of the controller that did
/// respond.
pub(super) async fn quorum(
    ClientService(service): ClientService,
    uri: Uri,
    headers: HeaderMap,
) -> HttpResult {
    let view = service.active_controller_view(&service.context, view_request(&uri, &headers));
    Ok(relay(view.await?))
}

/// Returns the quorum status as seen by its leader, for Kafka clients.
///
/// # Errors
/// Returns `NOT_CONTROLLER` while there is no leader, because in Kafka only the leader describes
/// the quorum.
pub(crate) async fn quorum_status(service: &Ops) -> Result<QuorumStatus, ApiError> {
    let request = Request::get(paths::QUORUM).timeout(STATUS_TIMEOUT);
    let view = service
        .active_controller_view(&anonymous_context(service), request)
        .await?;
    let status: QuorumStatus = decode_view(view).await?;
    if status.leader_id.is_none() {
        let message = "there is no active controller; `trimaran explain quorum` shows why";
        return Err(ApiError::kafka(KafkaError::NotController, message));
    }
    Ok(status)
}

/// Returns all registered brokers, as seen by the active controller.
pub(crate) async fn broker_statuses(service: &Ops) -> Result<BrokersResponse, ApiError> {
    let request = Request::get(paths::BROKERS).timeout(VIEW_TIMEOUT);
    let view = service
        .controller_view(&anonymous_context(service), request)
        .await?;
    Ok(decode_view(view).await?)
}

/// Proxies a view whose path has no parameters that could escape its route.
pub(super) async fn view(
    ClientService(service): ClientService,
    uri: Uri,
    headers: HeaderMap,
) -> HttpResult {
    Ok(proxy(&service, &uri, &headers).await?)
}

/// Proxies the metadata log. The request may long-poll for the next entry.
pub(super) async fn log(
    ClientService(service): ClientService,
    uri: Uri,
    headers: HeaderMap,
    peer: Peer,
) -> HttpResult {
    match peer.while_open(proxy(&service, &uri, &headers)).await {
        Some(page) => Ok(page?),
        None => Ok(proxy(&service, &without_wait(&uri), &headers).await?),
    }
}

/// Removes `wait_ms` from the query, so that the controller responds immediately.
fn without_wait(uri: &Uri) -> Uri {
    let query = uri.query().unwrap_or_default().split('&');
    let rest: Vec<&str> = query
        .filter(|param| !param.starts_with("wait_ms="))
        .collect();
    let stripped = format!("{}?{}", uri.path(), rest.join("&"));
    stripped
        .parse()
        .unwrap_or_else(|_| Uri::from_static(paths::METADATA_LOG))
}

/// Proxies the view of one topic.
pub(super) async fn topic(
    ClientService(service): ClientService,
    path: PathParams,
    uri: Uri,
    headers: HeaderMap,
) -> HttpResult {
    topic_name(path.at(0))?;
    Ok(proxy(&service, &uri, &headers).await?)
}

/// Proxies a subtree of the metadata tree.
pub(super) async fn subtree(
    ClientService(service): ClientService,
    path: PathParams,
    uri: Uri,
    headers: HeaderMap,
) -> HttpResult {
    let is_dot_segment = |part: &str| matches!(part, "." | "..");
    if path.at(0).split(['/', '\\']).any(is_dot_segment) {
        return Err(ApiError::new(404, "a metadata path must not contain '.' or '..'").into());
    }
    Ok(proxy(&service, &uri, &headers).await?)
}

async fn proxy(caller: &Caller, uri: &Uri, headers: &HeaderMap) -> Result<Response, ApiError> {
    let view = caller
        .ops
        .controller_view(&caller.context, view_request(uri, headers));
    Ok(relay(view.await?))
}

fn view_request(uri: &Uri, headers: &HeaderMap) -> Request {
    let timeout = match uri.path() {
        paths::METADATA_LOG => LOG_TIMEOUT,
        paths::QUORUM => STATUS_TIMEOUT,
        _ => VIEW_TIMEOUT,
    };
    let path = uri.path_and_query().map_or("/", |path| path.as_str());
    let request = Request::get(path).timeout(timeout);
    match headers.get(ACCEPT) {
        Some(accept) => request.header(ACCEPT, accept.clone()),
        None => request,
    }
}

/// Converts a controller's successful response into a streamed response for the client.
fn relay(response: rpc::Response) -> Response {
    let mut headers = HeaderMap::new();
    if let Some(content_type) = response.headers().get(CONTENT_TYPE) {
        headers.insert(CONTENT_TYPE, content_type.clone());
    }
    let status = response.status();
    let mut relayed = Response::new(Body::from_stream(response.into_body()));
    *relayed.status_mut() = status;
    *relayed.headers_mut() = headers;
    relayed
}

#[cfg(test)]
mod tests {
    use axum::Router;
    use axum::http::Uri;
    use axum::routing::get;
    use serde_json::json;
    use tokio::net::TcpListener;
    use trimaran_api::{headers, paths};

    use super::without_wait;
    use crate::rest::test_client::TestBroker;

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

    #[test]
    fn without_wait_keeps_the_other_query_parameters() {
        let uri = Uri::from_static("/v1/metadata/log?from=7&wait_ms=60000&max_bytes=9");
        let expected = "/v1/metadata/log?from=7&max_bytes=9";
        assert_eq!(without_wait(&uri).to_string(), expected);
    }

    async fn observer(follower: TcpListener, leader: &str) -> String {
        let address = follower.local_addr().unwrap().to_string();
        spawn_fake_controller(follower, "follower", format!("3@{leader}"));
        let broker = TestBroker::serving_with_controller(address);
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
}
