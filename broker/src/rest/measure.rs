//! Counts responses by route and status.

use std::convert::Infallible;
use std::sync::Arc;

use axum::Router;
use axum::extract::{MatchedPath, Request};
use axum::routing::Route;
use tower::layer::layer_fn;
use tower::{Service as _, service_fn};

use super::App;

/// Wraps `router` so that every response of its handlers is counted. axum's `from_fn` is avoided
/// because it clones the inner service for each request.
pub(super) fn with_response_metrics<S: Clone + Send + Sync + 'static>(
    router: Router<S>,
    app: Arc<App>,
) -> Router<S> {
    router.layer(layer_fn(move |mut route: Route| {
        let app = Arc::clone(&app);
        service_fn(move |request: Request| {
            let path = request.extensions().get::<MatchedPath>().cloned();
            let (pending, app) = (route.call(request), Arc::clone(&app));
            async move {
                let response = pending.await?;
                // Unmatched paths share one label, so that clients cannot increase the metric's
                // cardinality.
                let path = path.as_ref().map_or("unknown", MatchedPath::as_str);
                app.metrics.count_request(path, response.status());
                Ok::<_, Infallible>(response)
            }
        })
    }))
}
