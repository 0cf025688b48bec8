//! The `/metrics` handler of both listeners.

use std::sync::Arc;

use axum::extract::State;
use axum::http::HeaderMap;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse, Response};
use trimaran_api::exposition;

use crate::ops::App;

/// Returns the current metrics in the format that the `Accept` header requests.
pub(super) async fn metrics(State(app): State<Arc<App>>, headers: HeaderMap) -> Response {
    let (content_type, text) = exposition(&headers, app.metrics_page().await);
    ([(CONTENT_TYPE, content_type)], text).into_response()
}
