//! The `/metrics` handler of both listeners.

use std::sync::Arc;

use axum::extract::State;
use axum::http::HeaderMap;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse, Response};
use trimaran_api::exposition;

use super::{App, coordinator_metrics, group_metrics};

/// Returns the current metrics in the format that the `Accept` header requests.
pub(super) async fn metrics(State(app): State<Arc<App>>, headers: HeaderMap) -> Response {
    let collected = match app.ops() {
        Some(service) => {
            let coordinators = coordinator_metrics::collect(service);
            Some(tokio::join!(group_metrics::collect(service), coordinators))
        }
        None => None,
    };
    let text = app.metrics.text(|registry| {
        if let Some((groups, coordinators)) = collected {
            groups.register(registry);
            coordinators.register(registry);
        }
    });
    let (content_type, text) = exposition(&headers, text);
    ([(CONTENT_TYPE, content_type)], text).into_response()
}
