//! `/metrics`: serves the controller's metrics in Prometheus text or OpenMetrics format.

use std::sync::Arc;

use axum::extract::State;
use axum::http::{HeaderMap, header};
use axum::response::IntoResponse;
use trimaran_api::exposition;

use super::{App, HandlerResult};
use crate::metrics;

/// Returns the metrics. They are computed from the node's state at scrape time.
pub(super) async fn metrics(State(app): State<Arc<App>>, headers: HeaderMap) -> HandlerResult {
    let text = metrics::render(app.node()?.as_ref());
    let (content_type, text) = exposition(&headers, text);
    Ok(([(header::CONTENT_TYPE, content_type)], text).into_response())
}
