//! Relays raw HTTP requests for a consumer group to the group's coordinator, for brokers of the
//! releases that do not accept typed requests.
//!
//! The relay is used only while the cluster may contain such a broker. Afterwards the handlers run
//! on the broker that the client connected to, and their operations find the coordinator. All of
//! these requests are idempotent except creating a consumer.
//!
//! A relayed request carries no principal, so a broker that enforces ACLs neither sends nor runs one.

use std::io;
use std::sync::Arc;

use axum::Router;
use axum::body::{Body, to_bytes};
use axum::extract::{FromRequestParts as _, RawPathParams, Request, State};
use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderName, HeaderValue, Method, StatusCode, header};
use axum::middleware::{self, Next};
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use futures_util::stream::{self, StreamExt as _};
use trimaran_api::{ApiError, ErrorBody, headers, paths, rpc};
use trimaran_broker_ops::consumers::CreateConsumer;
use trimaran_broker_ops::forwarding::{
    GroupOperation as _, RESPONSE_TIMEOUT, RelayOutcome, STREAM_IDLE_TIMEOUT, STREAM_TIMEOUT,
    is_coordinator_unavailable, without_forwarding,
};
use trimaran_broker_ops::{App, OpError, OpResult};
use trimaran_broker_rest_common::HttpResult;
use trimaran_broker_rest_common::authentication::anonymous_routes;
use trimaran_broker_rest_common::params::{PREFIXED_CONSUMER_TOKEN, validate_path};
use trimaran_broker_rest_common::{Caller, HttpError, memory, request_body};
use trimaran_transport::Peer;
use trimaran_types::limits::REQUEST_BODY_BYTES_MAX;

use super::client_router::coordinated_routes;
use super::record_stream::{StreamFormat, UNBUFFERED};

/// The request headers that are forwarded to the coordinator. Credentials must never be among them.
const FORWARDED_HEADERS: [HeaderName; 5] = [
    HeaderName::from_static(PREFIXED_CONSUMER_TOKEN),
    HeaderName::from_static(headers::CONSUMER_TOKEN),
    header::ACCEPT,
    header::CONTENT_TYPE,
    HeaderName::from_static(headers::REST_COMPAT),
];

/// The response headers that are passed on to the client.
const RELAYED_HEADERS: [HeaderName; 6] = [
    HeaderName::from_static(headers::CONSUMER_TOKEN),
    HeaderName::from_static(UNBUFFERED.0),
    header::CACHE_CONTROL,
    header::CONTENT_TYPE,
    header::CONTENT_LENGTH,
    header::LOCATION,
];

/// State of the middleware that wraps the group routes.
#[derive(Debug, Clone)]
pub(super) struct GroupRoutesState {
    pub(super) app: Arc<App>,
    /// The prefix that the router has stripped from the request path.
    pub(super) prefix: &'static str,
}

/// Middleware for the group routes of the client listener: validates the path, buffers the body, and
/// runs the handler or relays the request.
pub(super) async fn route_to_coordinator(
    State(routes): State<GroupRoutesState>,
    params: RawPathParams,
    request: Request,
    next: Next,
) -> Response {
    let (mut parts, body) = request.into_parts();
    let result = async {
        let caller = Caller::from_request_parts(&mut parts, &routes.app).await?;
        validate_path(&caller.ops, &params)?;
        let body = request_body::read_up_to(
            REQUEST_BODY_BYTES_MAX,
            &routes.app.memory.for_bodies(&memory::principal()),
            &parts.headers,
            body,
        )
        .await?;
        reset_headers_for_utf8(&mut parts.headers);
        if !caller.ops.forwarder.needs_raw_relay() {
            let request = Request::from_parts(parts, Body::from(body.bytes.clone()));
            return Ok(next.run(request).await);
        }
        number_poll(&mut parts);
        let request = GroupRequest {
            caller,
            prefix: routes.prefix,
            parts,
            body: body.bytes.clone(),
        };
        request.relay(&group_param(&params), next).await
    };
    result.await.unwrap_or_else(IntoResponse::into_response)
}

/// Returns the routes on which other brokers relay requests. Their handlers run on this broker or
/// fail.
pub(crate) fn routes_for_other_brokers() -> Router<Arc<App>> {
    let run_locally = |request: Request, next: Next| without_forwarding(next.run(request));
    let routes = anonymous_routes(coordinated_routes().into_router());
    routes.route_layer(middleware::from_fn(run_locally))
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
struct GroupRequest {
    caller: Caller,
    prefix: &'static str,
    parts: Parts,
    body: Bytes,
}

impl GroupRequest {
    async fn relay(&self, group: &str, next: Next) -> HttpResult {
        let is_stream = StreamFormat::from_accept(&self.parts.headers).is_some();
        let request = self.to_rpc_request().timeout(match is_stream {
            true => STREAM_TIMEOUT,
            false => RESPONSE_TIMEOUT,
        });
        let is_creation = self.parts.method == Method::POST
            && self.parts.uri.path().split('/').count() == "/consumers/group".split('/').count();
        let unknown_outcome = CreateConsumer::UNKNOWN_OUTCOME.filter(|_| is_creation);
        let (ops, run_locally) = (&self.caller.ops, || self.run_handler(next.clone()));
        let outcome =
            ops.forwarder
                .relay_to_coordinator(group, &request, unknown_outcome, run_locally);
        match outcome.await? {
            RelayOutcome::Local(response) => Ok(response),
            RelayOutcome::Remote(response) => Ok(self.relay_response(response, is_stream)),
            RelayOutcome::Rejected(error) => Err(HttpError(error)),
        }
    }

    /// Runs the request on this broker. Fails if the response says that it should be retried.
    async fn run_handler(&self, next: Next) -> OpResult<Response> {
        let request = Request::from_parts(self.parts.clone(), Body::from(self.body.clone()));
        let response = next.run(request).await;
        if response.status() != StatusCode::SERVICE_UNAVAILABLE {
            return Ok(response);
        }
        let (parts, body) = response.into_parts();
        let bytes = to_bytes(body, usize::MAX).await.unwrap_or_default();
        match serde_json::from_slice::<ErrorBody>(&bytes) {
            Ok(body) if body.kafka_error.is_some_and(is_coordinator_unavailable) => {
                let (status, body) = (parts.status, Box::new(body));
                Err(OpError::relayed(ApiError { status, body }))
            }
            _ => Ok(Response::from_parts(parts, Body::from(bytes))),
        }
    }

    fn to_rpc_request(&self) -> rpc::Request {
        let uri = &self.parts.uri;
        let path = uri.path_and_query().map_or(uri.path(), |it| it.as_str());
        let path = format!("{}{}{path}", paths::COORDINATOR, self.prefix);
        let origin = self.caller.url("");
        let (scheme, host) = origin.split_once("://").unwrap_or(("http", &origin));
        let (host, prefix) = host.split_at(host.find('/').unwrap_or(host.len()));
        let mut request = rpc::Request::new(self.parts.method.clone(), path)
            .header("x-forwarded-proto", scheme)
            .header("x-forwarded-host", host)
            .header("x-forwarded-prefix", prefix)
            .body(self.body.clone());
        for name in FORWARDED_HEADERS {
            for value in self.parts.headers.get_all(&name) {
                request = request.header(&name, value.clone());
            }
        }
        request
    }

    fn relay_response(&self, response: rpc::Response, is_stream: bool) -> Response {
        let (status, mut headers) = (response.status(), HeaderMap::new());
        for name in RELAYED_HEADERS {
            if let Some(value) = response.headers().get(&name) {
                headers.insert(name, value.clone());
            }
        }
        let body = match is_stream {
            true => relay_stream(response, self.caller.context.connection.clone()),
            false => Body::from_stream(response.into_body()),
        };
        (status, headers, body).into_response()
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

#[cfg(test)]
mod tests {
    use super::*;
    use trimaran_broker_rest_common::params::QueryArgs;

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
