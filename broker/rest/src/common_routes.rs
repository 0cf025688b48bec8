//! What both HTTP listeners serve as soon as they are open: health checks, the metrics page, and
//! the errors for unknown paths and methods. It also counts all responses.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use axum::extract::{FromRequestParts, MatchedPath, Query, Request, State};
use axum::http::header::CONTENT_TYPE;
use axum::http::request::Parts;
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};
use axum::routing::Route;
use axum::{Json, Router};
use serde_json::json;
use tower::layer::layer_fn;
use tower::{Service as _, service_fn};
use trimaran_api::problems::ProblemsResponse;
use trimaran_api::{ApiError, Probe, exposition, paths};
use trimaran_broker_ops::readiness::DataDirStatus;
use trimaran_broker_ops::{App, RequestContext};
use trimaran_broker_rest_common::DocumentedRoutes;
use trimaran_broker_rest_common::authentication::Identity;
use trimaran_broker_rest_common::caller::ClientContext;
use trimaran_broker_rest_common::{HttpError, HttpResult};
use trimaran_transport::routing::get;

use crate::metrics::RequestTimer;

/// Extracts the context of a request on the inter-node listener. That listener authorises its
/// callers itself, so no ACL applies.
struct NodeContext;

impl<S: Sync> FromRequestParts<S> for NodeContext {
    type Rejection = Infallible;

    async fn from_request_parts(_: &mut Parts, _: &S) -> Result<Self, Infallible> {
        Ok(Self)
    }
}

impl From<NodeContext> for RequestContext {
    fn from(_: NodeContext) -> Self {
        // None of the common routes waits for a deadline.
        Self::internal(Duration::ZERO)
    }
}

/// Returns the common routes of a client listener.
pub(super) fn routes() -> DocumentedRoutes {
    routes_for::<ClientContext>()
}

/// Returns the common routes for the callers that `C` extracts.
fn routes_for<C>() -> DocumentedRoutes
where
    C: FromRequestParts<Arc<App>> + Into<RequestContext> + Send + 'static,
{
    DocumentedRoutes::new()
        .route(paths::HEALTHZ, get(healthz))
        .route(
            paths::READYZ,
            get(|app, caller: C, request: Request| readyz(app, caller.into(), request)),
        )
        .route(
            paths::PROBLEMS,
            get(|app, caller: C| problems(app, caller.into())),
        )
        .route(
            paths::METRICS,
            get(|app, caller: C, headers| metrics(app, caller.into(), headers)),
        )
}

/// Adds the common routes and request counting to a client listener's own routes and fallback.
/// Routes added afterwards are not counted.
pub(crate) fn with_common_routes(listener_routes: Router<Arc<App>>, app: Arc<App>) -> Router {
    complete_router(listener_routes, routes(), app)
}

/// Like [`with_common_routes`], for the inter-node listener, on which the routes check no ACLs.
pub(crate) fn with_common_node_routes(listener_routes: Router<Arc<App>>, app: Arc<App>) -> Router {
    complete_router(listener_routes, routes_for::<NodeContext>(), app)
}

fn complete_router(
    listener_routes: Router<Arc<App>>,
    common: DocumentedRoutes,
    app: Arc<App>,
) -> Router {
    let router = listener_routes
        .merge(common.into_router())
        .method_not_allowed_fallback(unknown_method);
    with_response_metrics(router, Arc::clone(&app)).with_state(app)
}

/// Reports that the process is alive.
async fn healthz() -> Response {
    Json(json!({ "status": "ok" })).into_response()
}

/// Reports whether the broker is ready for requests and, if it is not, all the reasons.
async fn readyz(
    State(app): State<Arc<App>>,
    context: RequestContext,
    request: Request,
) -> HttpResult {
    let Query(query) = Query::<Vec<_>>::try_from_uri(request.uri()).unwrap_or_default();
    let probe = Probe::from_query(&query)?;
    let identity = request.extensions().get::<Identity>();
    let mut report = match identity.is_some_and(Identity::lacks_login) {
        true => app.status.readiness_report_without_details(probe),
        false => app.status.readiness_report_for(&context, probe),
    };
    if probe == Probe::Stop {
        report.reasons = app.readiness.stop_reasons().await;
    }
    report.reasons.extend(Probe::cluster_mismatch(
        &query,
        app.ops().map(|ops| ops.metadata.cluster_id()),
    ));
    let status = if report.is_ready() {
        StatusCode::OK
    } else {
        StatusCode::SERVICE_UNAVAILABLE
    };
    let out_of_service = &report.out_of_service;
    let body = json!({
        "ready": report.is_ready(),
        "reasons": report.reasons,
        "warnings": report.warnings(),
        "replicas_out_of_service": out_of_service.names,
        "replicas_out_of_service_reasons": out_of_service.reasons,
        "replicas_out_of_space": out_of_service.out_of_space,
        "stray_logs": out_of_service.retained_strays,
        "log_dirs": report.log_dirs.iter().map(log_dir_json).collect::<Vec<_>>(),
        // Deprecated names, which programs written for earlier releases read.
        "replicas_lacking_room": out_of_service.out_of_space,
        "stray_logs_kept": out_of_service.retained_strays,
    });
    Ok((status, Json(body)).into_response())
}

fn log_dir_json(dir: &DataDirStatus) -> serde_json::Value {
    json!({
        "path": dir.path.display().to_string(),
        "directory_id": dir.id,
        "state": dir.state(),
        "failure": dir.failure,
        "replicas": dir.replicas,
        "replicas_out_of_space": dir.lacking_space,
        "replicas_failed_to_open": dir.unopened,
        // Deprecated names, which programs written for earlier releases read.
        "replicas_lacking_room": dir.lacking_space,
        "replicas_not_made": dir.unopened,
    })
}

/// Responds with this broker's problems.
async fn problems(State(app): State<Arc<App>>, context: RequestContext) -> HttpResult {
    let problems = app.status.describe_local_problems(&context).await?;
    Ok(Json(ProblemsResponse { problems }).into_response())
}

/// Returns the current metrics in the format that the `Accept` header requests.
async fn metrics(
    State(app): State<Arc<App>>,
    context: RequestContext,
    headers: HeaderMap,
) -> HttpResult {
    let page = app.status.authorized_metrics_page(&context).await?;
    let (content_type, text) = exposition(&headers, page);
    Ok(([(CONTENT_TYPE, content_type)], text).into_response())
}

/// Responds with 404 on the inter-node listener, and points the caller to the client listener.
pub(crate) async fn unknown_inter_node_path(request: Request) -> HttpError {
    let path: String = request.uri().path().chars().take(256).collect();
    let message = format!(
        "no resource exists at {path}: this port is for other brokers; clients must use the port \
         of listeners.client"
    );
    ApiError::new(404, message).into()
}

/// Responds with 405.
pub(super) async fn unknown_method(request: Request) -> HttpError {
    let path: String = request.uri().path().chars().take(256).collect();
    ApiError::new(
        405,
        format!("{} is not allowed on {path}", request.method()),
    )
    .into()
}

/// Wraps `router` so that every response of its handlers is counted by route and status. axum's
/// `from_fn` is avoided because it clones the inner service for each request.
fn with_response_metrics<S: Clone + Send + Sync + 'static>(
    router: Router<S>,
    app: Arc<App>,
) -> Router<S> {
    router.layer(layer_fn(move |mut route: Route| {
        let app = Arc::clone(&app);
        service_fn(move |request: Request| {
            let path = request.extensions().get::<MatchedPath>().cloned();
            let (head, body) = request.into_parts();
            let is_from_client = head
                .extensions
                .get()
                .is_some_and(Identity::is_on_client_listener);
            let timer = RequestTimer::start(&head).sent_by_node(!is_from_client);
            let (pending, app) = (
                route.call(Request::from_parts(head, body)),
                Arc::clone(&app),
            );
            async move {
                let response = pending.await?;
                // Unmatched paths share one label, so that clients cannot increase the metric's
                // cardinality.
                let path = path.as_ref().map_or("unknown", MatchedPath::as_str);
                timer.finish(&app, path, &response);
                Ok::<_, Infallible>(response)
            }
        })
    }))
}

#[cfg(test)]
mod access_test;
#[cfg(test)]
mod rollout_test;
