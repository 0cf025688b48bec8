//! What both listeners have in common: health checks, the metrics page, the 405 fallback and
//! request counting.

use std::sync::Arc;

use axum::Router;
use axum::routing::get;
use trimaran_api::paths;

use super::openapi::Routes;
use super::{App, diagnosis, health, measure, metrics_page, route_errors};

/// Returns the routes that both listeners serve.
pub(super) fn routes() -> Routes {
    Routes::new()
        .route(paths::HEALTHZ, get(health::healthz))
        .route(paths::READYZ, get(health::readyz))
        .route(paths::PROBLEMS, get(diagnosis::local_problems))
        .route(paths::METRICS, get(metrics_page::metrics))
}

/// Adds the common routes and request counting to a listener's own routes and fallback. Routes
/// added afterwards are not counted.
pub(crate) fn with_common_routes(listener_routes: Router<Arc<App>>, app: Arc<App>) -> Router {
    let router = listener_routes
        .merge(routes().into_router())
        .method_not_allowed_fallback(route_errors::unknown_method);
    measure::with_response_metrics(router, Arc::clone(&app)).with_state(app)
}
