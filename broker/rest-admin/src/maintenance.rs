//! The routes for deleted topics, hanging transactions, log levels, log directories and support bundles.

use axum::http::StatusCode;
use axum::response::IntoResponse;
use trimaran_api::controller::UndeleteTopicRequest;
use trimaran_api::rest::nodes::{LogLevelChanges, MoveReplicaRequest};
use trimaran_api::rest::transactions::EndHangingTransaction;
use trimaran_api::{ApiError, paths};
use trimaran_broker_ops::Ops;
use trimaran_broker_ops::cluster::NodeId;
use trimaran_broker_rest_common::DocumentedRoutes;
use trimaran_broker_rest_common::json::json_response;
use trimaran_broker_rest_common::params::{PathParams, QueryArgs, bad_request, topic_name};
use trimaran_broker_rest_common::strict_body::{OptionalStrictBody, StrictBody};
use trimaran_broker_rest_common::{Caller, HttpResult};
use trimaran_transport::routing::{FurtherMethods as _, delete, get, post};
use trimaran_types::BrokerId;

use crate::support;

pub(super) fn routes() -> DocumentedRoutes {
    DocumentedRoutes::new()
        .route(paths::DELETED_TOPICS, get(deleted_topics))
        .route(paths::DELETED_TOPIC, delete(purge))
        .route(paths::UNDELETE_TOPIC, post(undelete))
        .route(paths::END_HANGING_TRANSACTION, post(end_transaction))
        .route(
            paths::LOG_LEVELS,
            get(log_levels).or_post(change_log_levels),
        )
        .route(paths::LOG_DIRS, get(log_dirs).or_post(move_replica))
        .route(paths::SUPPORT_NODES, get(support::nodes))
        .route(paths::SUPPORT_REPORT, get(support::report))
}

async fn deleted_topics(Caller { ops, context, .. }: Caller) -> HttpResult {
    json_response(&ops.topics.list_deleted_topics(&context))
}

async fn purge(Caller { ops, context, .. }: Caller, path: PathParams) -> HttpResult {
    json_response(
        &ops.topics
            .purge_deleted_topics(&context, &topic_name(&path.topic)?)
            .await?,
    )
}

async fn undelete(
    Caller { ops, context, .. }: Caller,
    path: PathParams,
    OptionalStrictBody(request): OptionalStrictBody<UndeleteTopicRequest>,
) -> HttpResult {
    json_response(
        &ops.undelete
            .undelete_topic(&context, &topic_name(&path.topic)?, &request)
            .await?,
    )
}

async fn end_transaction(
    Caller { ops, context, .. }: Caller,
    StrictBody(request): StrictBody<EndHangingTransaction>,
) -> HttpResult {
    let ended = ops.transactions.end_hanging_transaction(&context, &request);
    json_response(&ended.await?)
}

async fn log_levels(Caller { ops, context, .. }: Caller, query: QueryArgs) -> HttpResult {
    json_response(
        &ops.cluster
            .log_levels(&context, node(&ops, &query)?)
            .await?,
    )
}

async fn change_log_levels(
    Caller { ops, context, .. }: Caller,
    query: QueryArgs,
    StrictBody(changes): StrictBody<LogLevelChanges>,
) -> HttpResult {
    json_response(
        &ops.cluster
            .change_log_levels(&context, node(&ops, &query)?, &changes, false)
            .await?,
    )
}

async fn log_dirs(Caller { ops, context, .. }: Caller, path: PathParams) -> HttpResult {
    json_response(&ops.cluster.log_dirs_of(&context, broker_in(&path)?).await?)
}

async fn move_replica(
    Caller { ops, context, .. }: Caller,
    path: PathParams,
    StrictBody(request): StrictBody<MoveReplicaRequest>,
) -> HttpResult {
    ops.cluster
        .move_replica(&context, broker_in(&path)?, &request)
        .await?;
    Ok(StatusCode::NO_CONTENT.into_response())
}

fn broker_in(path: &PathParams) -> Result<BrokerId, ApiError> {
    path.broker
        .parse()
        .map(BrokerId)
        .map_err(|_| ApiError::new(404, format!("broker '{:.64}' does not exist", path.broker)))
}

/// Returns the node that the query names, or this broker.
fn node(ops: &Ops, query: &QueryArgs) -> Result<NodeId, ApiError> {
    let Some(name) = query.text("node") else {
        return Ok(NodeId::Broker(ops.metadata.broker_id()));
    };
    name.parse::<NodeId>().map_err(bad_request)
}
