//! Serves other nodes' requests about the transactions that this broker coordinates or stores.

use std::sync::Arc;

use axum::{Json, Router};
use trimaran_api::paths;
use trimaran_api::replica::{MissingMarker, RunningTransactionsQuery, TransactionPartition};
use trimaran_api::rest::transactions::{EndHangingTransaction, EndedTransaction};
use trimaran_broker_ops::App;
use trimaran_broker_rest_common::node_request::{JsonBody, NodeResult, StartedOps, parse_body};
use trimaran_transport::routing::post;
use trimaran_types::{ProducerId, TopicIdPartition, TopicPartition};

pub(super) fn routes() -> Router<Arc<App>> {
    Router::new()
        .route(paths::TRANSACTION_PARTITION, post(verify_partition))
        .route(paths::RUNNING_TRANSACTIONS, post(select_running))
        .route(paths::END_HANGING_TRANSACTION, post(end_hanging))
        .route(paths::MISSING_MARKERS, post(missing_markers))
}

/// Verifies for a partition's leader that the partition is part of a transaction that this broker
/// coordinates.
async fn verify_partition(
    StartedOps(ops): StartedOps,
    body: JsonBody<TransactionPartition>,
) -> NodeResult<Json<()>> {
    let request = parse_body(body)?;
    ops.transactions
        .verify_transaction_as_coordinator(request)
        .await?;
    Ok(Json(()))
}

async fn select_running(
    StartedOps(ops): StartedOps,
    body: JsonBody<RunningTransactionsQuery>,
) -> NodeResult<Json<Vec<(ProducerId, TopicPartition)>>> {
    let query = parse_body(body)?;
    let running = ops.transactions.select_running_transactions(query);
    Ok(Json(running.await?))
}

async fn end_hanging(
    StartedOps(ops): StartedOps,
    body: JsonBody<EndHangingTransaction>,
) -> NodeResult<Json<EndedTransaction>> {
    let request = parse_body(body)?;
    let ended = ops.transactions.end_local_hanging_transaction(&request);
    Ok(Json(ended.await?))
}

async fn missing_markers(
    StartedOps(ops): StartedOps,
    body: JsonBody<TopicIdPartition>,
) -> NodeResult<Json<Vec<MissingMarker>>> {
    let markers = ops.transactions.find_missing_markers(parse_body(body)?);
    Ok(Json(markers.await?))
}
