//! `/metrics`: as Prometheus text or OpenMetrics.

use std::sync::Arc;

use axum::extract::State;
use axum::http::{HeaderMap, header};
use axum::response::IntoResponse;
use trimaran_api::exposition;

use super::{App, HandlerResult};
use crate::metrics;

/// Read at the moment of the call; nothing is counted in between but what the node counts.
pub(super) async fn metrics(State(app): State<Arc<App>>, headers: HeaderMap) -> HandlerResult {
    let text = metrics::render(app.node()?.as_ref());
    let (kind, text) = exposition(&headers, text);
    Ok(([(header::CONTENT_TYPE, kind)], text).into_response())
}
