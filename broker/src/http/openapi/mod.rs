//! `/openapi.json`, the description of the client listener, and `/docs`, a page to browse it.
//!
//! Each route has its description in a file of `describe`; a test fails when one of the two is missing. Schemas
//! come from the types that are sent.

mod describe;
mod document;
mod operation;
mod path_parts;
mod produce_bodies;
mod routes;

use std::sync::LazyLock;

use axum::http::header::{CONTENT_SECURITY_POLICY, CONTENT_TYPE};
use axum::response::{IntoResponse, Response};
use bytes::Bytes;

pub(super) use routes::Routes;

use super::client_router::paths_of_routes;

/// The document; the same for as long as the process lives.
static DOCUMENT: LazyLock<Bytes> = LazyLock::new(|| {
    let document = document::document(&describe::operations(), &paths_of_routes());
    Bytes::from(document.to_string())
});

/// The page runs what stands in it and asks this broker alone.
const PAGE_POLICY: &str = "default-src 'none'; script-src 'unsafe-inline'; \
                           style-src 'unsafe-inline'; img-src data:; connect-src 'self'; \
                           frame-ancestors 'none'";

/// The description, for programs.
pub(super) async fn description() -> Response {
    ([(CONTENT_TYPE, "application/json")], DOCUMENT.clone()).into_response()
}

/// The description, for people.
pub(super) async fn page() -> Response {
    let headers = [
        (CONTENT_TYPE, "text/html; charset=utf-8"),
        (CONTENT_SECURITY_POLICY, PAGE_POLICY),
    ];
    (headers, include_str!("docs.html")).into_response()
}

#[cfg(test)]
mod openapi_test;
