//! Requests about a consumer group: answered by the broker that coordinates it, whoever was asked.
//!
//! The handlers run where the group is. A request that comes elsewhere is sent there as it is, and
//! again when the group moves meanwhile: each of them can be done twice without harm, but for the
//! creation of a consumer, which is sent again only when nobody has received it.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::extract::{FromRequestParts, RawPathParams, Request, State};
use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderName, HeaderValue, Method, header};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use futures_util::stream::{self, StreamExt as _};
use tokio::time::Instant;
use trimaran_api::client::{CallError, call_bytes};
use trimaran_api::{ApiError, headers, paths};
use trimaran_coordinator::GroupError;
use trimaran_listener::Peer;
use trimaran_types::limits::LONG_POLL_MS_MAX;
use trimaran_types::{Backoff, BrokerId, KafkaError};

use super::app::{App, ForClients};
use super::group_search::GroupSearch;
use super::record_stream::StreamFormat;
use super::{Refusal, Service, path_names, request_body};
use crate::groups::{CoordinationError, Coordinator, CoordinatorHandle};
use crate::routing::RoutingError;

/// Delays between attempts to reach a group's coordinator.
const RETRY_BACKOFF: Backoff = Backoff::from_millis(10, 200);
/// What a coordinator may take for an answer, beside what its client wants to wait.
const ANSWER_TIMEOUT: Duration = Duration::from_millis(LONG_POLL_MS_MAX + 15_000);
/// How long an answer may take that is a stream of records.
const STREAM_TIMEOUT: Duration = Duration::from_secs(24 * 60 * 60);
/// How long such a stream may be silent: several of its signs of life.
const SILENCE_MAX: Duration = Duration::from_secs(60);

/// What of a request's head the coordinator needs to see.
const PASSED_ON: [HeaderName; 3] = [
    header::ACCEPT,
    header::CONTENT_TYPE,
    HeaderName::from_static(headers::REST_COMPAT),
];

/// The coordinator of the group that a request is about.
#[derive(Debug, Clone)]
pub(super) struct Coordinated(pub(super) CoordinatorHandle);

impl<S: Send + Sync> FromRequestParts<S> for Coordinated {
    type Rejection = GroupRefusal;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, GroupRefusal> {
        let found = parts.extensions.get::<Self>().cloned();
        found.ok_or_else(not_here)
    }
}

/// The routes about groups that a layer stands before.
#[derive(Debug, Clone)]
pub(super) struct GroupRoutes {
    pub(super) app: Arc<App>,
    /// What the router has taken off their paths.
    pub(super) prefix: &'static str,
}

/// Around the routes of groups on the client listener.
pub(super) async fn at_coordinator(
    State(routes): State<GroupRoutes>,
    params: RawPathParams,
    request: Request,
    next: Next,
) -> Response {
    let group = group_of(&params);
    let (mut parts, body) = request.into_parts();
    let answered = async {
        let ForClients(service) = ForClients::from_request_parts(&mut parts, &routes.app).await?;
        path_names::check(&service, &params)?;
        let body = request_body::read(&routes.app.body_budget, &parts.headers, body).await?;
        as_utf8(&mut parts.headers);
        number_poll(&mut parts);
        let asked = Asked {
            service: &service,
            prefix: routes.prefix,
            parts,
            body: body.bytes.clone(),
        };
        Ok::<_, Refusal>(asked.answer(&group, next).await?)
    };
    answered.await.unwrap_or_else(IntoResponse::into_response)
}

/// Around the same routes on the listener for brokers: nothing is sent on from there.
pub(super) async fn at_this_broker(
    State(app): State<Arc<App>>,
    params: RawPathParams,
    mut request: Request,
    next: Next,
) -> Response {
    let here = app
        .service()
        .and_then(|it| it.groups().here(&group_of(&params)));
    match here {
        None => not_here().into_response(),
        Some(handle) => {
            request.extensions_mut().insert(Coordinated(handle));
            next.run(request).await
        }
    }
}

fn group_of(params: &RawPathParams) -> String {
    let group = params.iter().find(|(name, _)| *name == "group");
    group.map_or_else(String::new, |(_, group)| group.to_owned())
}

/// The body was read as text; it has one encoding from here on.
fn as_utf8(headers: &mut HeaderMap) {
    let kind = headers
        .get(header::CONTENT_TYPE)
        .and_then(|kind| kind.to_str().ok());
    let essence = kind
        .and_then(|kind| kind.split(';').next())
        .map(HeaderValue::from_str);
    if let Some(Ok(essence)) = essence {
        headers.insert(header::CONTENT_TYPE, essence);
    }
    headers.remove(header::CONTENT_LENGTH);
}

/// Gives a poll a random `read` number if the client sent none. If this broker retries the poll after losing the
/// coordinator's response, the records are then delivered again instead of being acknowledged.
fn number_poll(request: &mut Parts) {
    let (path, query) = (request.uri.path(), request.uri.query().unwrap_or_default());
    if request.method != Method::GET || !path.starts_with("/consumers/") {
        return;
    }
    // The first `read` argument counts, so a number from the client takes precedence. Other routes ignore it.
    let numbered = format!("{path}?{query}&read={}", rand::random::<u64>());
    if let Ok(uri) = numbered.parse() {
        request.uri = uri;
    }
}

/// A request that may have to be made more than once.
struct Asked<'a> {
    service: &'a Service,
    prefix: &'static str,
    parts: Parts,
    body: Bytes,
}

impl Asked<'_> {
    async fn answer(&self, group: &str, next: Next) -> Result<Response, ApiError> {
        let mut search = GroupSearch::begin(Instant::now());
        let mut backoff = RETRY_BACKOFF;
        loop {
            let tried_at = Instant::now();
            let refusal = match self.service.groups().find(group).await? {
                Coordinator::Here(handle) => {
                    let response = next.clone().run(self.request_for(handle)).await;
                    if !response.headers().contains_key(headers::NOT_COORDINATOR) {
                        return Ok(response);
                    }
                    response
                }
                Coordinator::There { broker_id, address } => {
                    let sent = self.send(broker_id, &address);
                    let given_up = self.service.groups().moved_from(group, broker_id);
                    let answer = tokio::select! {
                        answer = sent => answer,
                        () = given_up => Err(CallError::TimedOut { address: address.clone() }),
                    };
                    match answer {
                        Ok(response) => return Ok(response),
                        Err(error) => self.may_repeat(error)?,
                    }
                }
            };
            if !search.goes_on(tried_at, Instant::now()) {
                let mut refusal = refusal;
                refusal.headers_mut().remove(headers::NOT_COORDINATOR);
                return Ok(refusal);
            }
            tokio::time::sleep(backoff.next_delay()).await;
        }
    }

    fn request_for(&self, handle: CoordinatorHandle) -> Request {
        let mut request = Request::from_parts(self.parts.clone(), Body::from(self.body.clone()));
        request.extensions_mut().insert(Coordinated(handle));
        request
    }

    async fn send(&self, broker_id: BrokerId, address: &str) -> Result<Response, CallError> {
        let uri = &self.parts.uri;
        let path = uri.path_and_query().map_or(uri.path(), |it| it.as_str());
        let url = format!(
            "http://{address}{}{}{path}",
            paths::COORDINATOR,
            self.prefix
        );
        let http = self.service.controllers().http();
        let origin = self.service.url("");
        let (scheme, host) = origin.split_once("://").unwrap_or(("http", &origin));
        let is_stream = StreamFormat::of_accept(&self.parts.headers).is_some();
        let mut request = http
            .request(self.parts.method.clone(), url)
            .header(headers::CLUSTER_ID, self.service.cluster_id().to_string())
            .header(headers::TARGET_NODE, format!("broker-{broker_id}"))
            .header(headers::FORWARDED, "1")
            .header("x-forwarded-proto", scheme)
            .header("x-forwarded-host", host)
            .timeout(if is_stream {
                STREAM_TIMEOUT
            } else {
                ANSWER_TIMEOUT
            })
            .body(self.body.clone());
        for name in PASSED_ON {
            for value in self.parts.headers.get_all(&name) {
                request = request.header(&name, value);
            }
        }
        let response = call_bytes(request, address).await?;
        let mut passed_on = Response::builder().status(response.status());
        for name in [
            header::CACHE_CONTROL,
            header::CONTENT_TYPE,
            header::CONTENT_LENGTH,
            header::LOCATION,
        ] {
            if let Some(value) = response.headers().get(&name) {
                passed_on = passed_on.header(name, value);
            }
        }
        let body = if is_stream {
            let peer = self.parts.extensions.get().cloned().unwrap_or_default();
            passed_stream(response, peer)
        } else {
            Body::from_stream(response.bytes_stream())
        };
        passed_on.body(body).map_err(|error| CallError::Unreadable {
            address: address.to_owned(),
            cause: error.to_string(),
        })
    }

    /// The answer to give when there is no time left for another try.
    fn may_repeat(&self, error: CallError) -> Result<Response, ApiError> {
        let is_creation = self.parts.method == Method::POST
            && self.parts.uri.path().split('/').count() == "/consumers/group".split('/').count();
        match error {
            CallError::Refused(refusal) if is_elsewhere(&refusal) => {
                Ok(Refusal(refusal).into_response())
            }
            CallError::Refused(refusal) => Err(refusal),
            CallError::Unreachable { .. } => Ok(unreachable(&error).into_response()),
            _ if !is_creation => Ok(unreachable(&error).into_response()),
            _ => {
                let message = format!(
                    "the connection to the group's coordinator broke: {error}; the consumer may have \
                     been created, and expires when nobody uses it"
                );
                Err(ApiError::kafka(KafkaError::NetworkException, message).with_code(50003))
            }
        }
    }
}

/// Passes a stream on for as long as its client is there. When the coordinator falls silent, the answer
/// breaks off, and the client asks again.
fn passed_stream(response: reqwest::Response, peer: Peer) -> Body {
    let pieces = Box::pin(response.bytes_stream());
    let passed = stream::unfold((pieces, peer), |(mut pieces, peer)| async move {
        let next = tokio::time::timeout(SILENCE_MAX, pieces.next());
        let piece = match peer.while_open(next).await? {
            Ok(piece) => piece?.map_err(io::Error::other),
            Err(_) => Err(io::ErrorKind::TimedOut.into()),
        };
        Some((piece, (pieces, peer)))
    });
    Body::from_stream(passed)
}

fn unreachable(error: &CallError) -> Refusal {
    let message = format!("the group's coordinator did not answer: {error}");
    Refusal(ApiError::kafka(
        KafkaError::CoordinatorNotAvailable,
        message,
    ))
}

/// Whether another broker, or this one a moment later, may do better.
fn is_elsewhere(refusal: &ApiError) -> bool {
    matches!(
        refusal.body.kafka_error,
        Some(
            KafkaError::NotCoordinator
                | KafkaError::CoordinatorNotAvailable
                | KafkaError::CoordinatorLoadInProgress
                | KafkaError::BrokerNotAvailable
        )
    )
}

fn not_here() -> GroupRefusal {
    CoordinationError::NotCoordinator.into()
}

/// A refusal about a group, marked where it says that the group is elsewhere.
#[derive(Debug)]
pub(super) struct GroupRefusal(ApiError);

impl GroupRefusal {
    /// What is told to the client.
    pub(super) const fn reason(&self) -> &ApiError {
        &self.0
    }
}

impl From<ApiError> for GroupRefusal {
    fn from(refusal: ApiError) -> Self {
        Self(refusal)
    }
}

impl From<RoutingError> for GroupRefusal {
    fn from(error: RoutingError) -> Self {
        Self(error.into())
    }
}

impl From<CoordinationError> for GroupRefusal {
    fn from(error: CoordinationError) -> Self {
        Self(refusal_of(error))
    }
}

impl IntoResponse for GroupRefusal {
    fn into_response(self) -> Response {
        let is_elsewhere = is_elsewhere(&self.0);
        let mut response = Refusal(self.0).into_response();
        if is_elsewhere {
            let mark = HeaderValue::from_static("1");
            response
                .headers_mut()
                .insert(headers::NOT_COORDINATOR, mark);
        }
        response
    }
}

/// What clients are told, under the codes of the REST Proxy API.
pub(super) fn refusal_of(error: CoordinationError) -> ApiError {
    use CoordinationError as E;
    let code = match &error {
        E::UnknownInstance { .. } => Some(40403),
        E::InstanceExists { .. } => Some(40902),
        E::Exclusive
        | E::NothingToRead
        | E::ReadElsewhere
        | E::NotAssigned { .. }
        | E::OffsetRefused {
            error: KafkaError::IllegalGeneration,
            ..
        }
        | E::Group(GroupError::MembersCommit { .. }) => Some(40903),
        _ => None,
    };
    let refusal = ApiError::kafka(error.kafka(), error.to_string());
    match code {
        Some(code) => refusal.with_code(code),
        None => refusal,
    }
}

#[cfg(test)]
mod tests {
    use super::super::query::QueryArgs;
    use super::*;

    #[tokio::test]
    async fn every_poll_gets_a_read_number_and_the_number_of_the_client_wins() {
        let number = async |query: &str| {
            let request =
                axum::http::Request::get(format!("/consumers/g/instances/a/records{query}"));
            let (mut parts, ()) = request.body(()).unwrap().into_parts();
            number_poll(&mut parts);
            let arguments = QueryArgs::from_request_parts(&mut parts, &())
                .await
                .unwrap();
            arguments.number("read").unwrap().unwrap()
        };
        assert_ne!(number("").await, number("?timeout=0").await);
        assert_eq!(number("?read=7").await, 7);
    }
}
