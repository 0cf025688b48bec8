//! [`ClientRoutes`]: the client listener's routes, with a fast path for produce requests.
//!
//! The router passes each request through several middleware layers, each of which allocates. For a
//! small record that costs more than the write itself, so `POST /topics/{topic}` bypasses the
//! router. It calls the same handler, which identifies the caller and invokes the operation, so it
//! skips no check. A produce request that needs any special handling still goes through the router.

use std::convert::Infallible;
use std::sync::Arc;
use std::task::{Context, Poll};

use axum::Router;
use axum::body::Body;
use axum::http::{Method, Request};
use axum::response::{IntoResponse as _, Response};
use axum::routing::future::RouteFuture;
use futures_util::future::{BoxFuture, Either};
use tower::Service as TowerService;
use trimaran_api::headers;

use super::content_type::{EmbeddedFormat, set_v2_error_content_type};
use super::{RestCompat, v2};
use crate::ops::App;
use crate::ops::security::ListenerSecurity;

/// The route pattern of a topic, as it appears in metric labels.
pub(super) const TOPIC: &str = "/topics/{topic}";

/// The service that the client listener runs. Cheap to clone.
#[derive(Debug, Clone)]
pub(crate) struct ClientRoutes {
    pub(super) router: Router,
    pub(super) app: Arc<App>,
    /// The REST proxy to emulate for requests that do not name one.
    pub(super) compat: RestCompat,
}

impl ClientRoutes {
    pub(super) fn new(
        router: Router,
        app: Arc<App>,
        compat: RestCompat,
        _security: Arc<ListenerSecurity>,
    ) -> Self {
        Self {
            router,
            app,
            compat,
        }
    }

    /// Returns whether the request qualifies for the fast path: a plain `POST /topics/{topic}` that
    /// the router would accept.
    fn is_fast_path(&self, request: &Request<Body>) -> bool {
        request.method() == Method::POST
            && plain_topic(request.uri().path()).is_some()
            && self.app.accepts_requests()
            && self.compat == RestCompat::default()
            && !request.headers().contains_key(headers::REST_COMPAT)
            && EmbeddedFormat::from_accept(request.headers()).is_ok()
    }
}

/// Returns the topic name of a `/topics/{topic}` path, if it contains no escapes.
fn plain_topic(path: &str) -> Option<&str> {
    let topic = path.strip_prefix("/topics/")?;
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'.' | b'_' | b'-');
    (!topic.is_empty() && topic.bytes().all(is_plain)).then_some(topic)
}

impl TowerService<Request<Body>> for ClientRoutes {
    type Response = Response;
    type Error = Infallible;
    type Future = Either<BoxFuture<'static, Result<Response, Infallible>>, RouteFuture<Infallible>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        if !self.is_fast_path(&request) {
            return Either::Right(self.router.call(request));
        }
        let app = Arc::clone(&self.app);
        Either::Left(Box::pin(async move {
            let (head, body) = request.into_parts();
            let topic = plain_topic(head.uri.path()).unwrap_or_default();
            let result = v2::produce(&app, (topic, None), &head, body).await;
            let response = set_v2_error_content_type(result.into_response());
            app.metrics.count_request(TOPIC, response.status());
            Ok(response)
        }))
    }
}
