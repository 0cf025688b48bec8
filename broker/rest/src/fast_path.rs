//! [`ClientRoutes`]: the client listener's routes, with a fast path for produce requests.
//!
//! Every request is authenticated first, whichever path it then takes.
//!
//! The router passes each request through several middleware layers, each of which allocates. For a
//! small record that costs more than the write itself, so a `POST` to a topic bypasses the
//! router. It calls the same handler, which identifies the caller and invokes the operation, so it
//! skips no check. A produce request that needs any special handling still goes through the router.

use std::convert::Infallible;
use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use axum::Router;
use axum::body::Body;
use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderValue, Method, Request, header};
use axum::response::{IntoResponse as _, Response};
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use tokio::time::Instant;
use tower::Service as TowerService;
use trimaran_api::rest::WriteOutcome;
use trimaran_api::{headers, paths};
use trimaran_broker_ops::App;
use trimaran_broker_ops::security::ListenerSecurity;
use trimaran_broker_rest_common::authentication::{
    Authenticator, Identity, abort_stream_at, is_open,
};
use trimaran_broker_rest_common::memory::{self, ResponseKind};
use trimaran_broker_rest_common::params::records_topic;
use trimaran_broker_rest_common::request_body;
use trimaran_broker_rest_common::scoped_tokens;
use trimaran_security::quota::QuotaKind;
use trimaran_security::tokens::TokenId;

use super::content_type::set_v2_error_content_type;
use super::{RestCompat, native, release, usage, v2};
use crate::content_type::accepted_format;
use crate::metrics::RequestTimer;

/// The route pattern of a topic, as it appears in metric labels.
pub(super) const TOPIC: &str = "/topics/{topic}";

/// The route under which requests that fail authentication are counted.
const UNAUTHENTICATED: &str = "unauthenticated";
/// The route under which requests of clients that are over a quota are counted.
const THROTTLED: &str = "throttled";
/// The route under which requests are counted that arrive while the broker releases its clients.
const RELEASED: &str = "released";

type ResponseFuture = BoxFuture<'static, Result<Response, Infallible>>;

/// The service that a client listener runs. Cheap to clone.
#[derive(Debug, Clone)]
pub struct ClientRoutes {
    pub(super) router: Router,
    listener: Arc<ListenerState>,
}

/// What the requests of one listener share.
#[derive(Debug)]
struct ListenerState {
    app: Arc<App>,
    security: Arc<ListenerSecurity>,
    /// The REST proxy to emulate for requests that do not name one.
    compat: RestCompat,
}

impl ClientRoutes {
    pub(super) fn new(
        router: Router,
        app: Arc<App>,
        compat: RestCompat,
        security: Arc<ListenerSecurity>,
    ) -> Self {
        let listener = Arc::new(ListenerState {
            app,
            security,
            compat,
        });
        Self { router, listener }
    }

    fn authenticator(&self) -> Authenticator<'_> {
        Authenticator {
            app: &self.listener.app,
            listener: &self.listener.security,
        }
    }

    /// Verifies the request's credentials, and serves it if they are valid.
    async fn log_in_and_serve(
        mut self,
        request: Request<Body>,
        token: Option<TokenId>,
    ) -> Result<Response, Infallible> {
        let (head, body) = request.into_parts();
        let timer = RequestTimer::start(&head);
        match self.admit_and_log_in(&head, token).await {
            Ok(identity) => self.serve(Request::from_parts(head, body), identity).await,
            Err((route, response)) => {
                request_body::discard(body);
                timer.finish(&self.listener.app, route, &response);
                Ok(*response)
            }
        }
    }

    /// Applies the quota on new connections, which must also count those whose login fails, and then
    /// identifies the client. A rejection comes with the route under which it is counted.
    async fn admit_and_log_in(
        &self,
        request: &Parts,
        token: Option<TokenId>,
    ) -> Result<Identity, (&'static str, Box<Response>)> {
        if let Some(ops) = self.listener.app.ops().filter(|_| !is_open(request)) {
            let admitted = usage::admit_connection(ops, request).await;
            admitted.map_err(|response| (THROTTLED, response))?;
        }
        let identity = match token.filter(|_| !is_open(request)) {
            Some(token) => self.authenticator().log_in_with_token(request, token).await,
            None => self.authenticator().log_in(request).await,
        };
        identity.map_err(|mut response| {
            suppress_login_dialog(&request.headers, response.headers_mut());
            (UNAUTHENTICATED, response)
        })
    }

    /// Serves the request of a client that has been identified.
    fn serve(&mut self, mut request: Request<Body>, identity: Identity) -> ResponseFuture {
        // No handler can then log the credentials or relay them to another node.
        request.headers_mut().remove(header::AUTHORIZATION);
        let expires_at = identity.expires_at();
        request.extensions_mut().insert(identity);
        let (head, body) = request.into_parts();
        // Health checks are not clients, and must not be throttled.
        let ops = self.listener.app.ops().filter(|_| !is_open(&head));
        let ops = ops.inspect(|ops| usage::list_client(ops, &head));
        // A quota that is set later must slow down the streams that are already open.
        let ops = ops.filter(|ops| ops.security.has_quotas() || usage::is_unbounded_stream(&head));
        let metered = ops.map(|ops| (Arc::clone(ops), RequestTimer::start(&head)));
        let request = Request::from_parts(head, body);
        let Some((ops, timer)) = metered else {
            return self.route(request, expires_at);
        };
        let mut routes = self.clone();
        Box::pin(async move {
            let serve = |request| {
                routes
                    .route(request, expires_at)
                    .map(|Ok(response)| response)
            };
            let served = usage::serve_within_quotas(&ops, request, serve).await;
            Ok(served.unwrap_or_else(|rejection| {
                timer.finish(&routes.listener.app, THROTTLED, &rejection);
                *rejection
            }))
        })
    }

    /// Passes a request to its handler. A streamed response ends at `expires_at`.
    fn route(&mut self, request: Request<Body>, expires_at: Option<Instant>) -> ResponseFuture {
        if let Some(reason) = self.listener.app.readiness.release_reason()
            && release::applies_to(&request)
        {
            let (head, body) = request.into_parts();
            request_body::discard(body);
            let response = release::rejection(reason, WriteOutcome::NothingWritten);
            RequestTimer::start(&head).finish(&self.listener.app, RELEASED, &response);
            return Box::pin(std::future::ready(Ok(response)));
        }
        let listener = Arc::clone(&self.listener);
        let principal = request
            .extensions()
            .get()
            .map(Identity::principal)
            .cloned()
            .unwrap_or_default();
        if self.is_fast_path(&request) {
            return Box::pin(async move {
                let response = pin!(produce(&listener, request));
                let response = pin!(release::serve(&listener.app.readiness, response));
                Ok(memory::serve(&listener.app, principal, ResponseKind::Outcome, response).await)
            });
        }
        if request.method() == Method::POST
            && records_topic(request.uri().path()).is_some_and(is_plain_topic)
        {
            return Box::pin(async move {
                let response = pin!(post(&listener.app, request));
                let response = pin!(release::serve(&listener.app.readiness, response));
                Ok(memory::serve(&listener.app, principal, ResponseKind::Outcome, response).await)
            });
        }
        let kind = match usage::byte_quota(request.method(), request.uri().path()) {
            Some(QuotaKind::ConsumerByteRate) => ResponseKind::Records,
            _ if request.method().is_safe() => ResponseKind::Repeatable,
            _ => ResponseKind::Outcome,
        };
        let ends_on_release = release::applies_to(&request);
        let response = self.router.call(request).map(|Ok(response)| response);
        Box::pin(async move {
            let response = pin!(memory::serve(&listener.app, principal, kind, response));
            let response = if ends_on_release {
                release::serve(&listener.app.readiness, response).await
            } else {
                response.await
            };
            Ok(match expires_at {
                Some(expires_at) => response.map(|body| abort_stream_at(expires_at, body)),
                None => response,
            })
        })
    }

    /// Returns whether the request qualifies for the fast path: a plain `POST /topics/{topic}` that
    /// the router would accept.
    fn is_fast_path(&self, request: &Request<Body>) -> bool {
        request.method() == Method::POST
            && plain_topic(request.uri().path()).is_some()
            && self.listener.app.readiness.accepts_requests()
            && self.listener.compat == RestCompat::default()
            && !request.headers().contains_key(headers::REST_COMPAT)
            && accepted_format(request.headers()).is_ok()
    }
}

/// Serves a request on the fast path.
async fn produce(listener: &ListenerState, request: Request<Body>) -> Response {
    let (head, body) = request.into_parts();
    let timer = RequestTimer::start(&head);
    let topic = plain_topic(head.uri.path()).unwrap_or_default();
    let result = v2::produce(&listener.app, topic, None, &head, body).await;
    let response = set_v2_error_content_type(result.into_response());
    timer.finish(&listener.app, TOPIC, &response);
    response
}

/// Serves a write of the native API without the router.
async fn post(app: &App, request: Request<Body>) -> Response {
    let (head, body) = request.into_parts();
    let timer = RequestTimer::start(&head);
    let topic = records_topic(head.uri.path()).unwrap_or_default();
    let response = native::post_records(app, topic, &head, body)
        .await
        .into_response();
    timer.finish(app, paths::RECORDS, &response);
    response
}

/// Returns the topic name of a `/topics/{topic}` path, if it contains no escapes.
fn plain_topic(path: &str) -> Option<&str> {
    path.strip_prefix("/topics/")
        .filter(|topic| is_plain_topic(topic))
}

fn is_plain_topic(topic: &str) -> bool {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'.' | b'_' | b'-');
    !topic.is_empty() && topic.bytes().all(is_plain)
}

impl TowerService<Request<Body>> for ClientRoutes {
    type Response = Response;
    type Error = Infallible;
    type Future = ResponseFuture;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, mut request: Request<Body>) -> Self::Future {
        let token = scoped_tokens::take_token(&mut request);
        let is_event_source = native::is_event_source(&request);
        let response = match self
            .authenticator()
            .known_identity(&request)
            .filter(|_| token.is_none())
        {
            Some(identity) => self.serve(request, identity),
            None => Box::pin(self.clone().log_in_and_serve(request, token)),
        };
        match is_event_source {
            true => response
                .map(|result| result.map(native::error_as_event))
                .boxed(),
            false => response,
        }
    }
}

/// Renames the `Basic` challenge of a 401 response to the console. For `Basic`, the browser would
/// open its own login dialog instead of letting the console show its form.
fn suppress_login_dialog(request: &HeaderMap, response: &mut HeaderMap) {
    let requester = request.get("x-requested-with");
    if requester.is_none_or(|requester| requester != "trimaran-console") {
        return;
    }
    for (name, value) in response {
        if name == header::WWW_AUTHENTICATE && value.as_bytes().starts_with(b"Basic ") {
            *value = HeaderValue::from_static(r#"X-Basic realm="trimaran""#);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn headers(pairs: &[(&'static str, &str)]) -> HeaderMap {
        let header = |&(name, value): &(&'static str, &str)| {
            (
                header::HeaderName::from_static(name),
                value.parse().unwrap(),
            )
        };
        pairs.iter().map(header).collect()
    }

    #[test]
    fn basic_challenge_is_renamed_only_for_the_console() {
        let basic = r#"Basic realm="trimaran""#;
        let bearer = r#"Bearer realm="trimaran""#;
        for (requester, expected) in [
            ("trimaran-console", r#"X-Basic realm="trimaran""#),
            ("XMLHttpRequest", basic),
        ] {
            let mut response =
                headers(&[("www-authenticate", basic), ("www-authenticate", bearer)]);
            suppress_login_dialog(&headers(&[("x-requested-with", requester)]), &mut response);
            let challenges: Vec<_> = response.values().collect();
            assert_eq!(challenges, [expected, bearer]);
        }
    }
}
