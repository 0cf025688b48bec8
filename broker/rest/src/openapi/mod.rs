//! `/openapi.json`, the OpenAPI description of the client listener, and `/docs`, a page for
//! browsing it.
//!
//! The program only embeds `openapi.json`. A test generates that file from the other modules and from the
//! request and response types, and fails if it has changed.
//!
//! Each route is described in a file under `describe`; a test fails if a route has no description
//! or a description has no route. `operation` is the builder that the descriptions use, `path_params` and
//! `produce_bodies` describe what several routes share, and `document` assembles the result.

#[cfg(test)]
mod describe;
#[cfg(test)]
mod document;
#[cfg(test)]
mod generators;
#[cfg(test)]
mod openapi_test;
#[cfg(test)]
mod operation;
#[cfg(test)]
mod path_params;
#[cfg(test)]
mod produce_bodies;

use std::sync::LazyLock;

use axum::http::header::{CONTENT_SECURITY_POLICY, CONTENT_TYPE};
use axum::response::{IntoResponse, Response};

const DOCUMENT: &str = include_str!("openapi.json");

/// The document without its indentation, which is over a quarter of the file.
static COMPACT_DOCUMENT: LazyLock<String> =
    LazyLock::new(|| DOCUMENT.lines().map(str::trim_start).collect());

/// The content security policy of the docs page: it may run only its inline code and connect only
/// to this broker.
const PAGE_POLICY: &str = "default-src 'none'; script-src 'unsafe-inline'; \
                           style-src 'unsafe-inline'; img-src data:; connect-src 'self'; \
                           frame-ancestors 'none'";

/// Returns the OpenAPI document.
pub(super) async fn description() -> Response {
    (
        [(CONTENT_TYPE, "application/json")],
        COMPACT_DOCUMENT.as_str(),
    )
        .into_response()
}

/// Returns the HTML page that renders the OpenAPI document.
pub(super) async fn page() -> Response {
    let headers = [
        (CONTENT_TYPE, "text/html; charset=utf-8"),
        (CONTENT_SECURITY_POLICY, PAGE_POLICY),
    ];
    (headers, include_str!("docs.html")).into_response()
}
