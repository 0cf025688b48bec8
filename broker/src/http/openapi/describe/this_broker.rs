//! What a broker says of itself, whether or not it serves.

use axum::http::Method;
use serde_json::Value;
use trimaran_api::paths;
use trimaran_api::problems::{ClusterProblemsResponse, ProblemsResponse};

use super::{Family, JSON, Operation};

static BROKER: Family = Family {
    name: "broker",
    about: "What this broker says of itself, from the first moment on.",
    media: &[JSON],
    refusal_media: &[JSON],
    refusals: &[],
};

pub(super) fn operations() -> Vec<Operation> {
    let get = |path, summary| Operation::new(&BROKER, Method::GET, path, summary);
    vec![
        get("/", "An empty object").answers::<Value>(200),
        get(paths::HEALTHZ, "The broker lives").answers::<Value>(200),
        get(
            paths::READYZ,
            "Whether requests should come here, or why not",
        )
        .answers::<Value>(200)
        .answers::<Value>(503),
        get(
            paths::PROBLEMS,
            "The current problems of this broker, with causes and remedies",
        )
        .answers::<ProblemsResponse>(200),
        get(
            paths::BROKER_PROBLEMS,
            "The current problems of all brokers in service",
        )
        .answers::<ClusterProblemsResponse>(200)
        .answers::<Value>(503),
        get(paths::METRICS, "Metrics, for Prometheus")
            .answers_as::<String>(200, &["text/plain", "application/openmetrics-text"]),
        get("/openapi.json", "This description").answers::<Value>(200),
        get("/docs", "A page to browse it").answers_as::<String>(200, &["text/html"]),
    ]
}
