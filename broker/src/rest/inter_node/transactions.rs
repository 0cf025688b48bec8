//! Handles a partition leader's query about a transaction that this broker coordinates.

use axum::Json;
use axum::extract::rejection::JsonRejection;
use trimaran_api::ApiError;
use trimaran_api::replica::TransactionPartition;
use trimaran_types::KafkaError;

use crate::coordinators::transactions::handle_verification;
use crate::rest::HttpError;
use crate::rest::app::InterNodeService;

/// Verifies that the partition is part of the transaction.
pub(super) async fn verify_partition(
    InterNodeService(service): InterNodeService,
    request: Result<Json<TransactionPartition>, JsonRejection>,
) -> Result<Json<()>, HttpError> {
    let request =
        request.map_err(|error| ApiError::kafka(KafkaError::InvalidRequest, error.body_text()))?;
    handle_verification(&service, request.0).await?;
    Ok(Json(()))
}
