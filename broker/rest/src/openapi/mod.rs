//! `/openapi.json`, the OpenAPI description of the client listener, and `/docs`, a page for
//! browsing it.
//!
//! Each route is described in a file under `describe`; a test fails if a route has no description
//! or a description has no route. Schemas are generated from the request and response types.
//!
//! `operation` is the builder that the descriptions use, `path_params` and `produce_bodies`
//! describe what several routes share, and `document` assembles the result. `routes` records the
//! paths of the router for the comparison.

mod describe;
mod document;
mod generators;
mod operation;
mod path_params;
mod produce_bodies;
mod routes;

use std::sync::LazyLock;

use axum::http::header::{CONTENT_SECURITY_POLICY, CONTENT_TYPE};
use axum::response::{IntoResponse, Response};
use bytes::Bytes;

pub(super) use routes::DocumentedRoutes;

use super::client_router::route_paths;

/// The serialised document, which is built once per process.
static DOCUMENT: LazyLock<Bytes> = LazyLock::new(|| {
    let document = document::document(&describe::operations(), &route_paths());
    serde_json::to_vec(&generators::JsonRecordsFirst(&document))
        .expect("a JSON value serialises")
        .into()
});

/// The content security policy of the docs page: it may run only its inline code and connect only
/// to this broker.
const PAGE_POLICY: &str = "default-src 'none'; script-src 'unsafe-inline'; \
                           style-src 'unsafe-inline'; img-src data:; connect-src 'self'; \
                           frame-ancestors 'none'";

/// Returns the OpenAPI document.
pub(super) async fn description() -> Response {
    ([(CONTENT_TYPE, "application/json")], DOCUMENT.clone()).into_response()
}

/// Returns the HTML page that renders the OpenAPI document.
pub(super) async fn page() -> Response {
    let headers = [
        (CONTENT_TYPE, "text/html; charset=utf-8"),
        (CONTENT_SECURITY_POLICY, PAGE_POLICY),
    ];
    (headers, include_str!("docs.html")).into_response()
}

#[cfg(test)]
mod openapi_test;
