//! Handlers for cluster-level changes, which are forwarded to the controllers. Their paths are next
//! to those of the corresponding views.

use axum::http::header::CONTENT_TYPE;
use axum::response::IntoResponse as _;
use serde::Serialize;
use serde::de::DeserializeOwned;
use trimaran_api::controller::{
    AddControllerRequest, QuorumChange, RemoveBrokerRequest, RemoveBrokerResponse,
    RemoveControllerRequest, TransferLeadershipRequest, UpdateFeaturesRequest,
    UpdateFeaturesResponse,
};
use trimaran_api::{ApiError, paths};

use super::admin;
use super::app::ClientService;
use super::error::json_bytes;
use super::v3::strict_body::StrictBody;
use super::{HttpResult, Ops};

/// Handles a request to switch the cluster to another `metadata.version`.
pub(super) async fn update_features(
    ClientService(service): ClientService,
    StrictBody(request): StrictBody<UpdateFeaturesRequest>,
) -> HttpResult {
    json_response(&change_features(&service, &request).await?)
}

/// Forwards a feature update to the controllers. Also used by the Kafka protocol handlers.
pub(crate) async fn change_features(
    service: &Ops,
    request: &UpdateFeaturesRequest,
) -> Result<UpdateFeaturesResponse, ApiError> {
    admin::post(service, paths::FEATURES, request).await
}

/// Transfers the quorum leadership to another controller.
pub(super) async fn transfer_leadership(
    ClientService(service): ClientService,
    StrictBody(request): StrictBody<TransferLeadershipRequest>,
) -> HttpResult {
    forward_change::<_, QuorumChange>(&service, paths::QUORUM_TRANSFER, &request).await
}

/// Adds a controller to the quorum as a voter.
pub(super) async fn add_controller(
    ClientService(service): ClientService,
    StrictBody(request): StrictBody<AddControllerRequest>,
) -> HttpResult {
    forward_change::<_, QuorumChange>(&service, paths::QUORUM_ADD, &request).await
}

/// Removes a controller from the quorum.
pub(super) async fn remove_controller(
    ClientService(service): ClientService,
    StrictBody(request): StrictBody<RemoveControllerRequest>,
) -> HttpResult {
    forward_change::<_, QuorumChange>(&service, paths::QUORUM_REMOVE, &request).await
}

/// Handles a request to unregister a broker.
pub(super) async fn handle_remove_broker(
    ClientService(service): ClientService,
    StrictBody(request): StrictBody<RemoveBrokerRequest>,
) -> HttpResult {
    json_response(&remove_broker(&service, &request).await?)
}

/// Forwards a broker's removal to the controllers. Also used by the Kafka protocol handlers.
pub(crate) async fn remove_broker(
    service: &Ops,
    request: &RemoveBrokerRequest,
) -> Result<RemoveBrokerResponse, ApiError> {
    admin::post(service, paths::BROKER_REMOVE, request).await
}

/// Forwards a change to the controllers and returns their response as JSON.
pub(super) async fn forward_change<B: Serialize, T: Serialize + DeserializeOwned>(
    service: &Ops,
    path: &str,
    request: &B,
) -> HttpResult {
    json_response(&admin::post::<T>(service, path, request).await?)
}

fn json_response<T: Serialize>(value: &T) -> HttpResult {
    let content_type = [(CONTENT_TYPE, "application/json")];
    Ok((content_type, json_bytes(value)?).into_response())
}
