//! `/healthz` and `/readyz`, which both listeners serve as soon as they are open.

use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use serde_json::json;

use crate::ops::App;
use crate::ops::status::readiness::DataDirStatus;

/// Reports that the process is alive.
pub(super) async fn healthz() -> Response {
    Json(json!({ "status": "ok" })).into_response()
}

/// Reports whether the broker is ready for requests and, if it is not, all the reasons.
pub(super) async fn readyz(State(app): State<Arc<App>>) -> Response {
    let report = app.readiness_report();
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
    (status, Json(body)).into_response()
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

/// Handles `GET /` with an empty object, as Confluent's REST Proxy does.
pub(super) async fn root() -> Response {
    Json(json!({})).into_response()
}
