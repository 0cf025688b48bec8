//! [`HttpClient`]: sends requests directly to the routers of a test broker, without a socket.

use std::convert::Infallible;
use std::sync::Arc;

use axum::Router;
use axum::body::Body;
use axum::http::{HeaderMap, Request, StatusCode};
use axum::response::Response;
use serde_json::Value;
use tower::ServiceExt;
use trimaran_test_broker::TestBroker;

use super::fast_path::ClientRoutes;
use super::{RestCompat, client_router, inter_node};

/// A fully buffered HTTP response.
#[derive(Debug)]
pub(crate) struct TestResponse {
    pub(crate) status: StatusCode,
    pub(crate) headers: HeaderMap,
    pub(crate) text: String,
}

impl TestResponse {
    pub(crate) fn json(&self) -> Value {
        serde_json::from_str(&self.text).unwrap_or_else(|error| panic!("{error}: {}", self.text))
    }

    pub(crate) fn error_code(&self) -> u64 {
        self.json()["error_code"].as_u64().expect("an error_code")
    }
}

pub(crate) trait HttpClient {
    fn client_routes(&self) -> ClientRoutes;

    fn inter_node_routes(&self) -> Router;

    async fn request(&self, request: Request<Body>) -> TestResponse {
        call_routes(self.client_routes(), request).await
    }

    /// Sends a request to a router derived from this broker's.
    async fn request_via(router: Router, request: Request<Body>) -> TestResponse {
        call_routes(router, request).await
    }

    async fn request_as_node(&self, request: Request<Body>) -> TestResponse {
        call_routes(self.inter_node_routes(), request).await
    }

    async fn get(&self, path: &str) -> TestResponse {
        self.request(Request::get(path).body(Body::empty()).unwrap())
            .await
    }

    async fn post(&self, path: &str, content_type: &str, body: &str) -> TestResponse {
        let request = Request::post(path)
            .header("content-type", content_type)
            .body(Body::from(body.to_owned()))
            .unwrap();
        self.request(request).await
    }
}

impl HttpClient for TestBroker {
    fn client_routes(&self) -> ClientRoutes {
        client_router(
            Arc::clone(&self.app),
            RestCompat::default(),
            Arc::clone(&self.http_listener),
        )
    }

    fn inter_node_routes(&self) -> Router {
        inter_node::router(&self.app)
    }
}

async fn call_routes(
    routes: impl tower::Service<Request<Body>, Response = Response, Error = Infallible>,
    request: Request<Body>,
) -> TestResponse {
    let response = routes.oneshot(request).await.unwrap();
    let (parts, body) = response.into_parts();
    let bytes = axum::body::to_bytes(body, usize::MAX).await.unwrap();
    TestResponse {
        status: parts.status,
        headers: parts.headers,
        text: String::from_utf8(bytes.to_vec()).unwrap(),
    }
}
