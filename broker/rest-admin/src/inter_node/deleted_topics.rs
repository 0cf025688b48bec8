//! Answers the queries that precede the restoration or the early purge of a deleted topic.

use std::sync::Arc;

use axum::{Json, Router};
use trimaran_api::controller::DeletedLogs;
use trimaran_api::paths;
use trimaran_broker_ops::App;
use trimaran_broker_ops::undelete::{UsersQuery, UsersReport};
use trimaran_broker_rest_common::node_request::{NodeResult, StartedOps};
use trimaran_transport::routing::{get, post};

pub(super) fn routes() -> Router<Arc<App>> {
    Router::new()
        .route(paths::DELETED_LOGS_REPORT, get(deleted_logs))
        .route(paths::TOPIC_USERS_REPORT, post(topic_users))
}

async fn deleted_logs(StartedOps(ops): StartedOps) -> NodeResult<Json<Vec<DeletedLogs>>> {
    Ok(Json(ops.undelete.report_deleted_logs().await?))
}

async fn topic_users(
    StartedOps(ops): StartedOps,
    Json(query): Json<UsersQuery>,
) -> NodeResult<Json<UsersReport>> {
    Ok(Json(ops.undelete.report_users(&query).await?))
}
