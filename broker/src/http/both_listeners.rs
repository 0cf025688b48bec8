//! What every listener of a broker has: health, metrics, an answer to everything else, and counts.

use std::sync::Arc;

use axum::Router;
use axum::routing::get;
use trimaran_api::paths;

use super::openapi::Routes;
use super::{App, health, measure, metrics_page, problems, route_errors};

/// The routes that all have.
pub(super) fn routes() -> Routes {
    Routes::new()
        .route(paths::HEALTHZ, get(health::healthz))
        .route(paths::READYZ, get(health::readyz))
        .route(paths::PROBLEMS, get(problems::of_this_broker))
        .route(paths::METRICS, get(metrics_page::metrics))
}

/// A listener's own routes, and what it says of other paths, with what all have. What is added later is not counted.
pub(super) fn completed(own: Router<Arc<App>>, app: Arc<App>) -> Router {
    let all = own
        .merge(routes().into_router())
        .method_not_allowed_fallback(route_errors::unknown_method);
    measure::counted(all, Arc::clone(&app)).with_state(app)
}
