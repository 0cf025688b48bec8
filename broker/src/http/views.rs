//! The controllers' read-only views, through any broker: for the command line, and for people.
//!
//! Only what is routed here can be asked for, only by `GET`, and a path that would climb out of its
//! folder is refused, so that nothing else of a controller's listener is reachable.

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
use trimaran_listener::Peer;
use trimaran_metadata::MetadataVersion;
use trimaran_types::{Backoff, KafkaError};

use super::admin::{for_clients, json_bytes};
use super::app::ForClients;
use super::path_names::{PathParts, topic_name};
use super::{Answer, Service};
use crate::controller_link::active_controller;

/// A page of the log may be waited for this long, and a little longer.
const LOG_TIMEOUT: Duration = Duration::from_secs(70);
const VIEW_TIMEOUT: Duration = Duration::from_secs(10);
/// What is small and known at once: who has said nothing by then hangs, and people look just when that
/// happens.
const STATUS_TIMEOUT: Duration = Duration::from_millis(1_500);
/// The leader of the quorum either answers soon, or another controller's view has to do.
const LEADER_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a controller may take to say whether it has a quorum.
const PROBE_TIMEOUT: Duration = Duration::from_millis(500);
/// How long controllers that cannot be reached are tried in turn.
const TIMEOUT: Duration = Duration::from_secs(2);
const ROUND_BACKOFF: Backoff = Backoff::from_millis(50, 200);

/// Who answers here: this broker, and its cluster.
pub(super) async fn cluster(ForClients(service): ForClients) -> Answer {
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

/// The quorum as its leader sees it: nobody else knows how far the voters are.
///
/// Without a leader, or when it does not answer, it is the view of the controller that does.
pub(super) async fn quorum(
    ForClients(service): ForClients,
    uri: Uri,
    headers: HeaderMap,
) -> Answer {
    Ok(passed(quorum_view(&service, &uri, &headers).await?))
}

async fn quorum_view(
    service: &Service,
    uri: &Uri,
    headers: &HeaderMap,
) -> Result<reqwest::Response, ApiError> {
    let (address, response) = ask(service, uri, headers).await?;
    let Some(leader) = leader_elsewhere(response.headers(), &address) else {
        return Ok(response);
    };
    let call = view_call(service.controllers(), &leader, uri, headers).timeout(LEADER_TIMEOUT);
    let leaders = call_bytes(call, &leader).await;
    Ok(leaders.unwrap_or(response))
}

/// The quorum as its leader sees it, for Kafka's clients.
///
/// # Errors
/// `NOT_CONTROLLER` while there is no leader: in Kafka only the leader describes the quorum.
pub(crate) async fn quorum_status(service: &Service) -> Result<QuorumStatus, ApiError> {
    let (uri, headers) = (Uri::from_static(paths::QUORUM), HeaderMap::new());
    let status: QuorumStatus = read(quorum_view(service, &uri, &headers).await?).await?;
    if status.leader_id.is_none() {
        let message = "there is no active controller; `trimaran explain quorum` shows why";
        return Err(ApiError::kafka(KafkaError::NotController, message));
    }
    Ok(status)
}

/// Every registered broker, as the active controller sees it.
pub(crate) async fn broker_statuses(service: &Service) -> Result<BrokersResponse, ApiError> {
    let (uri, headers) = (Uri::from_static(paths::BROKERS), HeaderMap::new());
    let (_, response) = ask(service, &uri, &headers).await?;
    read(response).await
}

async fn read<T: DeserializeOwned>(response: reqwest::Response) -> Result<T, ApiError> {
    response.json().await.map_err(|error| {
        let message = format!("a controller's answer cannot be read: {error}");
        ApiError::kafka(KafkaError::NetworkException, message)
    })
}

/// The leader of the quorum by an answer of `address`, where that is another controller.
fn leader_elsewhere(answer: &HeaderMap, address: &str) -> Option<String> {
    let leader = active_controller(answer)?;
    (leader != address).then(|| leader.to_owned())
}

/// A view whose path has no parts, or parts that cannot climb.
pub(super) async fn view(ForClients(service): ForClients, uri: Uri, headers: HeaderMap) -> Answer {
    Ok(pass_on(&service, &uri, &headers).await?)
}

/// The metadata log, which may wait for its next entry.
pub(super) async fn log(
    ForClients(service): ForClients,
    uri: Uri,
    headers: HeaderMap,
    peer: Peer,
) -> Answer {
    match peer.while_open(pass_on(&service, &uri, &headers)).await {
        Some(page) => Ok(page?),
        None => Ok(pass_on(&service, &without_wait(&uri), &headers).await?),
    }
}

/// The same question, to be answered at once.
fn without_wait(uri: &Uri) -> Uri {
    let query = uri.query().unwrap_or_default().split('&');
    let rest: Vec<&str> = query.filter(|one| !one.starts_with("wait_ms=")).collect();
    let shorter = format!("{}?{}", uri.path(), rest.join("&"));
    shorter
        .parse()
        .unwrap_or_else(|_| Uri::from_static(paths::METADATA_LOG))
}

/// A view of one topic.
pub(super) async fn topic(
    ForClients(service): ForClients,
    path: PathParts,
    uri: Uri,
    headers: HeaderMap,
) -> Answer {
    topic_name(path.at(0))?;
    Ok(pass_on(&service, &uri, &headers).await?)
}

/// A part of the metadata tree.
pub(super) async fn subtree(
    ForClients(service): ForClients,
    path: PathParts,
    uri: Uri,
    headers: HeaderMap,
) -> Answer {
    let climbs = |part: &str| matches!(part, "." | "..");
    if path.at(0).split(['/', '\\']).any(climbs) {
        return Err(ApiError::new(404, "a path of the metadata has no '.' and no '..'").into());
    }
    Ok(pass_on(&service, &uri, &headers).await?)
}

async fn pass_on(service: &Service, uri: &Uri, headers: &HeaderMap) -> Result<Response, ApiError> {
    let (_, response) = ask(service, uri, headers).await?;
    Ok(passed(response))
}

fn view_call(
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
async fn ask(
    service: &Service,
    uri: &Uri,
    headers: &HeaderMap,
) -> Result<(String, reqwest::Response), ApiError> {
    let first = ask_first_reachable(service, uri, headers).await;
    let lacks_quorum = match &first {
        Ok((_, response)) => active_controller(response.headers()).is_none(),
        Err(error) => error.body.kafka_error == Some(KafkaError::NotController),
    };
    if lacks_quorum && let Some(address) = find_with_quorum(service.controllers()).await {
        service.controllers().prefer(address);
        return ask_first_reachable(service, uri, headers).await;
    }
    first
}

/// Probes all controllers at once, and returns the first that is in contact with a quorum.
async fn find_with_quorum(controllers: &Controllers) -> Option<&str> {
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
async fn ask_first_reachable(
    service: &Service,
    uri: &Uri,
    headers: &HeaderMap,
) -> Result<(String, reqwest::Response), ApiError> {
    let controllers = service.controllers();
    let timeout = match uri.path() {
        paths::METADATA_LOG => LOG_TIMEOUT,
        paths::QUORUM => STATUS_TIMEOUT,
        _ => VIEW_TIMEOUT,
    };
    let deadline = Instant::now() + TIMEOUT;
    let mut tries = 0_usize;
    let mut backoff = ROUND_BACKOFF;
    loop {
        let address = controllers.preferred().to_owned();
        let call = view_call(controllers, &address, uri, headers).timeout(timeout);
        let error = match call_bytes(call, &address).await {
            Ok(response) => return Ok((address, response)),
            Err(CallError::Refused(refusal)) => return Err(for_clients(refusal)),
            Err(error) => error,
        };
        controllers.avoid(&address);
        tries += 1;
        let is_round_over = tries.is_multiple_of(controllers.addresses().len().max(1));
        if is_round_over && Instant::now() >= deadline {
            let message = format!("no controller can be reached: {error}");
            return Err(ApiError::kafka(KafkaError::BrokerNotAvailable, message));
        }
        if is_round_over {
            tokio::time::sleep(backoff.next_delay()).await;
        }
    }
}

/// The controller's success, as it comes.
fn passed(response: reqwest::Response) -> Response {
    let mut headers = HeaderMap::new();
    if let Some(kind) = response.headers().get(CONTENT_TYPE) {
        headers.insert(CONTENT_TYPE, kind.clone());
    }
    let status = response.status();
    let mut passed = Response::new(Body::from_stream(response.bytes_stream()));
    *passed.status_mut() = status;
    *passed.headers_mut() = headers;
    passed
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
    use crate::http::test_client::TestBroker;

    /// A controller that answers `view` and names `leader`.
    fn answer_on(listener: TcpListener, view: &'static str, leader: String) {
        let answer = move || {
            let leader = leader.clone();
            async move {
                let name = [(headers::CONTROLLER_LEADER, leader)];
                (name, axum::Json(json!({ "observed_by": view })))
            }
        };
        let router = Router::new().route(paths::QUORUM, get(answer));
        tokio::spawn(async move { axum::serve(listener, router).await });
    }

    #[test]
    fn a_question_without_wait_is_the_same_question() {
        let uri = Uri::from_static("/v1/metadata/log?from=7&wait_ms=60000&max_bytes=9");
        let expected = "/v1/metadata/log?from=7&max_bytes=9";
        assert_eq!(without_wait(&uri).to_string(), expected);
    }

    async fn observer(follower: TcpListener, leader: &str) -> String {
        let address = follower.local_addr().unwrap().to_string();
        answer_on(follower, "follower", format!("3@{leader}"));
        let broker = TestBroker::serving_by(address);
        let view = broker.get(paths::QUORUM).await.json();
        view["observed_by"].as_str().unwrap().to_owned()
    }

    #[tokio::test]
    async fn the_quorum_is_shown_as_its_leader_sees_it() {
        let listen = async || TcpListener::bind("127.0.0.1:0").await.unwrap();
        let leader = listen().await;
        let address = leader.local_addr().unwrap().to_string();
        answer_on(leader, "leader", format!("3@{address}"));
        assert_eq!(observer(listen().await, &address).await, "leader");
        // One that is gone leaves the view of the controller that answers.
        let gone = listen().await.local_addr().unwrap().to_string();
        assert_eq!(observer(listen().await, &gone).await, "follower");
    }
}
