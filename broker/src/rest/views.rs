//! Proxies the controllers' read-only views through any broker, for the CLI and for operators.
//!
//! Only the routed paths are forwarded, only with `GET`, and paths with `.` or `..` segments are
//! rejected, so that no other controller endpoint is reachable.

use std::time::Duration;

use axum::body::Body;
use axum::http::header::{ACCEPT, CONTENT_TYPE};
use axum::http::{HeaderMap, HeaderValue, Uri};
use axum::response::Response;
use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use reqwest::RequestBuilder;
use serde::de::DeserializeOwned;
use tokio::time::Instant;
use trimaran_api::client::{CallError, Controllers, call_bytes};
use trimaran_api::controller::{BrokersResponse, ClusterStatus, QuorumStatus};
use trimaran_api::{ApiError, paths};
use trimaran_metadata::MetadataVersion;
use trimaran_transport::Peer;
use trimaran_types::{Backoff, KafkaError};

use super::admin::{json_bytes, to_client_error};
use super::app::ClientService;
use super::path_params::{PathParams, topic_name};
use super::{HttpResult, Ops};
use crate::cluster::controller_link::active_controller;

/// Timeout for a page of the metadata log, slightly longer than its longest long poll.
const LOG_TIMEOUT: Duration = Duration::from_secs(70);
const VIEW_TIMEOUT: Duration = Duration::from_secs(10);
/// Timeout for the quorum status, which is small and needs no waiting. A controller that has not
/// responded by then is hung, which is exactly when operators check the status.
const STATUS_TIMEOUT: Duration = Duration::from_millis(1_500);
/// Timeout for the quorum leader's view, after which another controller's view is used.
const LEADER_TIMEOUT: Duration = Duration::from_secs(2);
/// Timeout for probing whether a controller is in contact with a quorum.
const PROBE_TIMEOUT: Duration = Duration::from_millis(500);
/// How long unreachable controllers are retried in turn.
const RETRY_TIMEOUT: Duration = Duration::from_secs(2);
const ROUND_BACKOFF: Backoff = Backoff::from_millis(50, 200);

/// Returns the identity of this broker and its cluster.
pub(super) async fn cluster(ClientService(service): ClientService) -> HttpResult {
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
    Ok(relay(quorum_view(&service, &uri, &headers).await?))
}

async fn quorum_view(
    service: &Ops,
    uri: &Uri,
    headers: &HeaderMap,
) -> Result<reqwest::Response, ApiError> {
    let (address, response) = query_any_controller(service, uri, headers).await?;
    let Some(leader) = other_leader_address(response.headers(), &address) else {
        return Ok(response);
    };
    let call = view_request(service.controllers(), &leader, uri, headers).timeout(LEADER_TIMEOUT);
    let leader_response = call_bytes(call, &leader).await;
    Ok(leader_response.unwrap_or(response))
}

/// Returns the quorum status as seen by its leader, for Kafka clients.
///
/// # Errors
/// Returns `NOT_CONTROLLER` while there is no leader, because in Kafka only the leader describes
/// the quorum.
pub(crate) async fn quorum_status(service: &Ops) -> Result<QuorumStatus, ApiError> {
    let (uri, headers) = (Uri::from_static(paths::QUORUM), HeaderMap::new());
    let status: QuorumStatus = parse_response(quorum_view(service, &uri, &headers).await?).await?;
    if status.leader_id.is_none() {
        let message = "there is no active controller; `trimaran explain quorum` shows why";
        return Err(ApiError::kafka(KafkaError::NotController, message));
    }
    Ok(status)
}

/// Returns all registered brokers, as seen by the active controller.
pub(crate) async fn broker_statuses(service: &Ops) -> Result<BrokersResponse, ApiError> {
    let (uri, headers) = (Uri::from_static(paths::BROKERS), HeaderMap::new());
    let (_, response) = query_any_controller(service, &uri, &headers).await?;
    parse_response(response).await
}

async fn parse_response<T: DeserializeOwned>(response: reqwest::Response) -> Result<T, ApiError> {
    response.json().await.map_err(|error| {
        let message = format!("failed to read the controller's response: {error}");
        ApiError::kafka(KafkaError::NetworkException, message)
    })
}

/// Returns the address of the quorum leader named in a response from `address`, if that is a
/// different controller.
fn other_leader_address(response_headers: &HeaderMap, address: &str) -> Option<String> {
    let leader = active_controller(response_headers)?;
    (leader != address).then(|| leader.to_owned())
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

async fn proxy(service: &Ops, uri: &Uri, headers: &HeaderMap) -> Result<Response, ApiError> {
    let (_, response) = query_any_controller(service, uri, headers).await?;
    Ok(relay(response))
}

fn view_request(
    controllers: &Controllers,
    address: &str,
    uri: &Uri,
    headers: &HeaderMap,
) -> RequestBuilder {
    let path = uri.path_and_query().map_or("/", |path| path.as_str());
    let call = controllers.http().get(format!("http://{address}{path}"));
    match headers.get(ACCEPT) {
        Some(accept) => call.header(ACCEPT, accept),
        None => call,
    }
}

/// Returns a controller's response and its address. A controller without a quorum may be cut off from the
/// others, so its view is used only if no other controller has a quorum.
async fn query_any_controller(
    service: &Ops,
    uri: &Uri,
    headers: &HeaderMap,
) -> Result<(String, reqwest::Response), ApiError> {
    let first_result = query_first_reachable(service, uri, headers).await;
    let lacks_quorum = match &first_result {
        Ok((_, response)) => active_controller(response.headers()).is_none(),
        Err(error) => error.body.kafka_error == Some(KafkaError::NotController),
    };
    if lacks_quorum && let Some(address) = find_controller_with_quorum(service.controllers()).await
    {
        service.controllers().prefer(address);
        return query_first_reachable(service, uri, headers).await;
    }
    first_result
}

/// Probes all controllers at once, and returns the first that is in contact with a quorum.
async fn find_controller_with_quorum(controllers: &Controllers) -> Option<&str> {
    let mut probes = FuturesUnordered::new();
    for address in controllers.addresses() {
        let url = format!("http://{address}{}", paths::CLUSTER);
        let request = controllers.http().get(url).timeout(PROBE_TIMEOUT);
        probes.push(async move { (address, call_bytes(request, address).await) });
    }
    while let Some((address, response)) = probes.next().await {
        if response.is_ok_and(|response| active_controller(response.headers()).is_some()) {
            return Some(address);
        }
    }
    None
}

/// Returns the response of the first controller that responds, and its address.
async fn query_first_reachable(
    service: &Ops,
    uri: &Uri,
    headers: &HeaderMap,
) -> Result<(String, reqwest::Response), ApiError> {
    let controllers = service.controllers();
    let timeout = match uri.path() {
        paths::METADATA_LOG => LOG_TIMEOUT,
        paths::QUORUM => STATUS_TIMEOUT,
        _ => VIEW_TIMEOUT,
    };
    let deadline = Instant::now() + RETRY_TIMEOUT;
    let mut attempts = 0_usize;
    let mut backoff = ROUND_BACKOFF;
    loop {
        let address = controllers.preferred().to_owned();
        let call = view_request(controllers, &address, uri, headers).timeout(timeout);
        let error = match call_bytes(call, &address).await {
            Ok(response) => return Ok((address, response)),
            Err(CallError::Refused(api_error)) => return Err(to_client_error(api_error)),
            Err(error) => error,
        };
        controllers.avoid(&address);
        attempts += 1;
        let is_round_over = attempts.is_multiple_of(controllers.addresses().len().max(1));
        if is_round_over && Instant::now() >= deadline {
            let message = format!("no controller can be reached: {error}");
            return Err(ApiError::kafka(KafkaError::BrokerNotAvailable, message));
        }
        if is_round_over {
            tokio::time::sleep(backoff.next_delay()).await;
        }
    }
}

/// Converts a controller's successful response into a streamed response for the client.
fn relay(response: reqwest::Response) -> Response {
    let mut headers = HeaderMap::new();
    if let Some(content_type) = response.headers().get(CONTENT_TYPE) {
        headers.insert(CONTENT_TYPE, content_type.clone());
    }
    let status = response.status();
    let mut relayed = Response::new(Body::from_stream(response.bytes_stream()));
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
