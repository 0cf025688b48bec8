//! Handles a partition leader's query about a transaction that this broker coordinates.

use std::sync::Arc;

use axum::extract::rejection::JsonRejection;
use axum::routing::post;
use axum::{Json, Router};
use trimaran_api::replica::TransactionPartition;
use trimaran_api::{ApiError, paths};
use trimaran_types::KafkaError;

use super::{NodeResult, StartedOps};
use crate::ops::App;

pub(super) fn routes() -> Router<Arc<App>> {
    Router::new().route(paths::TRANSACTION_PARTITION, post(verify_partition))
}

/// Verifies that the partition is part of the transaction.
async fn verify_partition(
    StartedOps(ops): StartedOps,
    request: Result<Json<TransactionPartition>, JsonRejection>,
) -> NodeResult<Json<()>> {
    let Json(request) =
        request.map_err(|error| ApiError::kafka(KafkaError::InvalidRequest, error.body_text()))?;
    ops.verify_transaction_as_coordinator(request).await?;
    Ok(Json(()))
}
