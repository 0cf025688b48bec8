//! Describes the broker's own endpoints, which are available even before it is ready.

use axum::http::Method;
use serde_json::Value;
use trimaran_api::paths;
use trimaran_api::problems::{ClusterProblemsResponse, ProblemsResponse};

use super::{ApiGroup, JSON, Operation};

static BROKER: ApiGroup = ApiGroup {
    name: "broker",
    description: "Health, metrics and documentation of this broker, available as soon as it starts.",
    media: &[JSON],
    error_media: &[JSON],
    error_statuses: &[],
};

pub(super) fn operations() -> Vec<Operation> {
    let get = |path, summary| Operation::new(&BROKER, Method::GET, path, summary);
    vec![
        get("/", "An empty object").response::<Value>(200),
        get(paths::HEALTHZ, "Liveness check").response::<Value>(200),
        get(
            paths::READYZ,
            "Readiness check, with the reasons if the broker is not ready",
        )
        .response::<Value>(200)
        .response::<Value>(503),
        get(
            paths::PROBLEMS,
            "The current problems of this broker, with causes and remedies",
        )
        .response::<ProblemsResponse>(200),
        get(
            paths::BROKER_PROBLEMS,
            "The current problems of all brokers in service",
        )
        .response::<ClusterProblemsResponse>(200)
        .response::<Value>(503),
        get(paths::METRICS, "Prometheus metrics")
            .response_as::<String>(200, &["text/plain", "application/openmetrics-text"]),
        get("/openapi.json", "This OpenAPI document").response::<Value>(200),
        get("/docs", "A page for browsing this OpenAPI document")
            .response_as::<String>(200, &["text/html"]),
    ]
}
