//! Runs this broker's part of a checkpoint or a repair for another broker.

use std::sync::Arc;

use axum::extract::DefaultBodyLimit;
use axum::{Json, Router};
use trimaran_api::paths;
use trimaran_broker_backup::{BackupOps, BackupStep, StepResult};
use trimaran_broker_ops::App;
use trimaran_broker_rest_common::node_request::{JsonBody, NodeResult, StartedOps, parse_body};
use trimaran_transport::routing::post;

/// A step names every partition that this broker leads, in about 150 bytes.
const BODY_BYTES_MAX: usize = 32 << 20;

pub(super) fn routes() -> Router<Arc<App>> {
    Router::new().route(
        paths::BACKUP_STEPS,
        post(run_step).layer(DefaultBodyLimit::max(BODY_BYTES_MAX)),
    )
}

async fn run_step(
    StartedOps(ops): StartedOps,
    body: JsonBody<BackupStep>,
) -> NodeResult<Json<StepResult>> {
    Ok(Json(
        ops.subject::<BackupOps>()
            .run_step(parse_body(body)?)
            .await?,
    ))
}
