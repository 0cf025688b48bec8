//! Routes requests for a consumer group to the broker that coordinates the group.
//!
//! The handlers run on the coordinator. Any other broker forwards the request unchanged, and
//! retries if the coordinator moves in the meantime. All of these requests are idempotent except
//! creating a consumer, which is retried only if no coordinator has received it.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::body::Body;
use axum::extract::{FromRequestParts, RawPathParams, Request, State};
use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderName, HeaderValue, Method, header};
use axum::middleware::{self, Next};
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use futures_util::stream::{self, StreamExt as _};
use tokio::time::Instant;
use trimaran_api::rpc::{self, CallError};
use trimaran_api::{ApiError, headers, paths};
use trimaran_coordinator::GroupError;
use trimaran_transport::Peer;
use trimaran_types::limits::LONG_POLL_MS_MAX;
use trimaran_types::{Backoff, BrokerId, KafkaError};

use super::app::{App, ClientService};
use super::client_router::coordinated_routes;
use super::coordinator_retry::CoordinatorRetry;
use super::record_stream::StreamFormat;
use super::{Caller, HttpError, path_params, request_body};
use crate::coordinators::groups::{CoordinationError, Coordinator, CoordinatorHandle};
use crate::peer::routing::RoutingError;

/// Delays between attempts to reach a group's coordinator.
const RETRY_BACKOFF: Backoff = Backoff::from_millis(10, 200);
/// Timeout for the coordinator's response: the longest long poll plus time for processing.
const RESPONSE_TIMEOUT: Duration = Duration::from_millis(LONG_POLL_MS_MAX + 15_000);
/// Timeout for a response that is a stream of records.
const STREAM_TIMEOUT: Duration = Duration::from_secs(24 * 60 * 60);
/// How long a forwarded stream may stay idle. This covers several keep-alive intervals.
const STREAM_IDLE_TIMEOUT: Duration = Duration::from_secs(60);

/// The request headers that are forwarded to the coordinator.
const FORWARDED_HEADERS: [HeaderName; 3] = [
    header::ACCEPT,
    header::CONTENT_TYPE,
    HeaderName::from_static(headers::REST_COMPAT),
];

/// Extracts the local coordinator of the group that the request addresses.
#[derive(Debug, Clone)]
pub(super) struct LocalCoordinator(pub(super) CoordinatorHandle);

impl<S: Send + Sync> FromRequestParts<S> for LocalCoordinator {
    type Rejection = GroupHttpError;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, GroupHttpError> {
        let coordinator = parts.extensions.get::<Self>().cloned();
        coordinator.ok_or_else(not_coordinator)
    }
}

/// State of the middleware that wraps the group routes.
#[derive(Debug, Clone)]
pub(super) struct GroupRoutesState {
    pub(super) app: Arc<App>,
    /// The prefix that the router has stripped from the request path.
    pub(super) prefix: &'static str,
}

/// Middleware for the group routes of the client listener: runs the request locally or forwards it
/// to the coordinator.
pub(super) async fn route_to_coordinator(
    State(routes): State<GroupRoutesState>,
    params: RawPathParams,
    request: Request,
    next: Next,
) -> Response {
    let group = group_param(&params);
    let (mut parts, body) = request.into_parts();
    let result = async {
        let ClientService(service) =
            ClientService::from_request_parts(&mut parts, &routes.app).await?;
        path_params::validate(&service, &params)?;
        let body = request_body::read(&routes.app.body_budget, &parts.headers, body).await?;
        reset_headers_for_utf8(&mut parts.headers);
        number_poll(&mut parts);
        let group_request = GroupRequest {
            service: &service,
            prefix: routes.prefix,
            parts,
            body: body.bytes.clone(),
        };
        Ok::<_, HttpError>(group_request.dispatch(&group, next).await?)
    };
    result.await.unwrap_or_else(IntoResponse::into_response)
}

/// Returns the routes for forwarded client requests about groups that this broker coordinates.
pub(crate) fn routes_for_other_brokers(app: &Arc<App>) -> Router<Arc<App>> {
    let local_only = middleware::from_fn_with_state(Arc::clone(app), require_local_coordinator);
    coordinated_routes().into_router().route_layer(local_only)
}

/// Middleware for the group routes of the inter-node listener: runs the request locally and never
/// forwards it.
async fn require_local_coordinator(
    State(app): State<Arc<App>>,
    params: RawPathParams,
    mut request: Request,
    next: Next,
) -> Response {
    let coordinator = app
        .ops()
        .and_then(|it| it.groups().local_for_key(&group_param(&params)));
    match coordinator {
        None => not_coordinator().into_response(),
        Some(handle) => {
            request.extensions_mut().insert(LocalCoordinator(handle));
            next.run(request).await
        }
    }
}

fn group_param(params: &RawPathParams) -> String {
    let group = params.iter().find(|(name, _)| *name == "group");
    group.map_or_else(String::new, |(_, group)| group.to_owned())
}

/// Removes the charset and the content length from the headers, because the body has been converted
/// to UTF-8.
fn reset_headers_for_utf8(headers: &mut HeaderMap) {
    let content_type = headers
        .get(header::CONTENT_TYPE)
        .and_then(|content_type| content_type.to_str().ok());
    let essence = content_type
        .and_then(|content_type| content_type.split(';').next())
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

/// A buffered group request that can be sent more than once.
struct GroupRequest<'a> {
    service: &'a Caller,
    prefix: &'static str,
    parts: Parts,
    body: Bytes,
}

impl GroupRequest<'_> {
    async fn dispatch(&self, group: &str, next: Next) -> Result<Response, ApiError> {
        let mut retry = CoordinatorRetry::start(Instant::now());
        let mut backoff = RETRY_BACKOFF;
        loop {
            let attempt_start = Instant::now();
            let error_response = match self.service.groups().find(group).await? {
                Coordinator::Local(handle) => {
                    let response = next.clone().run(self.local_request(handle)).await;
                    if !response.headers().contains_key(headers::NOT_COORDINATOR) {
                        return Ok(response);
                    }
                    response
                }
                Coordinator::Remote { broker_id, address } => {
                    let forwarded = self.forward(broker_id, &address);
                    let coordinator_moved =
                        self.service.groups().wait_until_moved(group, broker_id);
                    let result = tokio::select! {
                        result = forwarded => result,
                        () = coordinator_moved => Err(CallError::TimedOut { address: address.clone() }),
                    };
                    match result {
                        Ok(response) => return Ok(response),
                        Err(error) => self.check_retriable(error)?,
                    }
                }
            };
            if !retry.should_retry(attempt_start, Instant::now()) {
                let mut error_response = error_response;
                error_response
                    .headers_mut()
                    .remove(headers::NOT_COORDINATOR);
                return Ok(error_response);
            }
            tokio::time::sleep(backoff.next_delay()).await;
        }
    }

    fn local_request(&self, handle: CoordinatorHandle) -> Request {
        let mut request = Request::from_parts(self.parts.clone(), Body::from(self.body.clone()));
        request.extensions_mut().insert(LocalCoordinator(handle));
        request
    }

    async fn forward(&self, broker_id: BrokerId, address: &str) -> Result<Response, CallError> {
        let uri = &self.parts.uri;
        let path = uri.path_and_query().map_or(uri.path(), |it| it.as_str());
        let path = format!("{}{}{path}", paths::COORDINATOR, self.prefix);
        let origin = self.service.url("");
        let (scheme, host) = origin.split_once("://").unwrap_or(("http", &origin));
        let is_stream = StreamFormat::from_accept(&self.parts.headers).is_some();
        let mut request = rpc::Request::new(self.parts.method.clone(), path)
            .header("x-forwarded-proto", scheme)
            .header("x-forwarded-host", host)
            .timeout(if is_stream {
                STREAM_TIMEOUT
            } else {
                RESPONSE_TIMEOUT
            })
            .body(self.body.clone());
        for name in FORWARDED_HEADERS {
            for value in self.parts.headers.get_all(&name) {
                request = request.header(&name, value.clone());
            }
        }
        let response = self
            .service
            .peers()
            .send(broker_id, address, request)
            .await?;
        let mut builder = Response::builder().status(response.status());
        for name in [
            header::CACHE_CONTROL,
            header::CONTENT_TYPE,
            header::CONTENT_LENGTH,
            header::LOCATION,
        ] {
            if let Some(value) = response.headers().get(&name) {
                builder = builder.header(name, value);
            }
        }
        let body = if is_stream {
            let peer = self.parts.extensions.get().cloned().unwrap_or_default();
            relay_stream(response, peer)
        } else {
            Body::from_stream(response.into_body())
        };
        builder.body(body).map_err(|error| CallError::Unreadable {
            address: address.to_owned(),
            cause: error.to_string(),
        })
    }

    /// Classifies a failed attempt. For a retriable failure, returns the response to use if no time
    /// is left for another attempt; otherwise returns the final error.
    fn check_retriable(&self, error: CallError) -> Result<Response, ApiError> {
        let is_creation = self.parts.method == Method::POST
            && self.parts.uri.path().split('/').count() == "/consumers/group".split('/').count();
        match error {
            CallError::Refused(api_error) if should_retry(&api_error) => {
                Ok(HttpError(api_error).into_response())
            }
            CallError::Refused(api_error) => Err(api_error),
            CallError::Unreachable { .. } => Ok(coordinator_unavailable(&error).into_response()),
            _ if !is_creation => Ok(coordinator_unavailable(&error).into_response()),
            _ => {
                let message = format!(
                    "the connection to the group's coordinator broke: {error}; the consumer may \
                     have been created, and will expire if it is not used"
                );
                Err(ApiError::kafka(KafkaError::NetworkException, message).with_code(50003))
            }
        }
    }
}

/// Relays a record stream while the client stays connected. If the coordinator sends nothing for
/// too long, the response is aborted so that the client reconnects.
fn relay_stream(response: rpc::Response, peer: Peer) -> Body {
    let chunks = response.into_body();
    let relayed = stream::unfold((chunks, peer), |(mut chunks, peer)| async move {
        let next = tokio::time::timeout(STREAM_IDLE_TIMEOUT, chunks.next());
        let chunk = match peer.while_open(next).await? {
            Ok(chunk) => chunk?.map_err(io::Error::other),
            Err(_) => Err(io::ErrorKind::TimedOut.into()),
        };
        Some((chunk, (chunks, peer)))
    });
    Body::from_stream(relayed)
}

fn coordinator_unavailable(error: &CallError) -> HttpError {
    let message = format!("the group's coordinator did not respond: {error}");
    HttpError(ApiError::kafka(
        KafkaError::CoordinatorNotAvailable,
        message,
    ))
}

/// Returns whether a retry may succeed, either on another broker or on this one a moment later.
fn should_retry(api_error: &ApiError) -> bool {
    matches!(
        api_error.body.kafka_error,
        Some(
            KafkaError::NotCoordinator
                | KafkaError::CoordinatorNotAvailable
                | KafkaError::CoordinatorLoadInProgress
                | KafkaError::BrokerNotAvailable
        )
    )
}

fn not_coordinator() -> GroupHttpError {
    CoordinationError::NotCoordinator.into()
}

/// An error of a group request. Its response carries a marker header if the coordinator has moved
/// or is unavailable.
#[derive(Debug)]
pub(super) struct GroupHttpError(ApiError);

impl GroupHttpError {
    /// Returns the error that is sent to the client.
    pub(super) const fn as_api_error(&self) -> &ApiError {
        &self.0
    }
}

impl From<ApiError> for GroupHttpError {
    fn from(api_error: ApiError) -> Self {
        Self(api_error)
    }
}

impl From<RoutingError> for GroupHttpError {
    fn from(error: RoutingError) -> Self {
        Self(error.into())
    }
}

impl From<CoordinationError> for GroupHttpError {
    fn from(error: CoordinationError) -> Self {
        Self(coordination_api_error(error))
    }
}

impl IntoResponse for GroupHttpError {
    fn into_response(self) -> Response {
        let should_retry = should_retry(&self.0);
        let mut response = HttpError(self.0).into_response();
        if should_retry {
            let marker = HeaderValue::from_static("1");
            response
                .headers_mut()
                .insert(headers::NOT_COORDINATOR, marker);
        }
        response
    }
}

/// Converts a coordination error into the client's error, with the REST Proxy API's error codes.
pub(super) fn coordination_api_error(error: CoordinationError) -> ApiError {
    use CoordinationError as E;
    let code = match &error {
        E::UnknownInstance { .. } => Some(40403),
        E::InstanceExists { .. } => Some(40902),
        E::ConflictingSubscription
        | E::NotSubscribed
        | E::ReaderReplaced
        | E::NotAssigned { .. }
        | E::OffsetRejected {
            error: KafkaError::IllegalGeneration,
            ..
        }
        | E::Group(GroupError::CommitByNonMember { .. }) => Some(40903),
        _ => None,
    };
    let api_error = ApiError::kafka(error.kafka_error(), error.to_string());
    match code {
        Some(code) => api_error.with_code(code),
        None => api_error,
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
