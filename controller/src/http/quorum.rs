//! `/v1/bootstrap` and `/v1/quorum`: forms a new quorum, reports its status, transfers leadership,
//! and adds and removes voters.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::{Query, Request, State};
use axum::http::HeaderMap;
use trimaran_api::controller::{
    AddControllerRequest, BootstrapRequest, RemoveControllerRequest, TransferLeadershipRequest,
};
use trimaran_api::{ApiError, paths};
use trimaran_types::KafkaError;

use super::app::{App, Node};
use super::codec::{HandlerResult, decode_body, encode_response, read_body};
use super::forward::{ADMIN_WAIT, ensure_active, on_leader, on_leader_or_locally};
use crate::raft::{add_voter, current_quorum, remove_voter, transfer_leadership};

/// Returns this controller's identity and bootstrap record.
pub(super) async fn bootstrap_status(
    State(app): State<Arc<App>>,
    headers: HeaderMap,
) -> HandlerResult {
    // The controllers of a dynamic quorum would take an empty directory for one of their founders.
    if app.bootstrap().is_founding_alone() {
        let message = "this controller is founding a cluster";
        return Err(ApiError::kafka(KafkaError::NotController, message).into());
    }
    let mut response = encode_response(&headers, &app.bootstrap().status())?;
    if let Ok(node) = app.node() {
        node.raft
            .identity()
            .name_incarnation(response.headers_mut());
    }
    Ok(response)
}

/// Adopts the bootstrap record sent by the voter with the lowest id, and responds once it is
/// durable.
pub(super) async fn adopt_bootstrap_record(
    State(app): State<Arc<App>>,
    headers: HeaderMap,
    request: Body,
) -> HandlerResult {
    let request: BootstrapRequest = decode_body(&headers, &read_body(request).await?)?;
    app.bootstrap().adopt(request).await?;
    encode_response(&headers, &app.bootstrap().status())
}

/// Returns this controller's view of the quorum, or the active controller's if the query requests that and there is
/// one. Only the leader knows the log positions of the other controllers.
pub(super) async fn status(
    State(app): State<Arc<App>>,
    Query(query): Query<Vec<(String, String)>>,
    request: Request,
) -> HandlerResult {
    let describe =
        |node: &Node, headers: &HeaderMap| encode_response(headers, &node.describe_quorum());
    let mut parameters = query
        .iter()
        .map(|(name, value)| (name.as_str(), value.as_str()));
    match parameters.any(|it| it == paths::ACTIVE_VIEW) {
        true => on_leader_or_locally(&app, request, describe).await,
        false => describe(&*app.node()?, request.headers()),
    }
}

/// Transfers leadership to another controller.
pub(super) async fn transfer(State(app): State<Arc<App>>, request: Request) -> HandlerResult {
    on_leader(&app, request, ADMIN_WAIT, |call| async move {
        let request: TransferLeadershipRequest = call.message()?;
        let requested = request.to.map(|id| id.0);
        if requested != Some(call.node.raft.identity().controller_id.0) {
            let transfer = transfer_leadership(&call.node.raft, requested);
            transfer.await.map_err(ApiError::from)?;
        }
        call.respond(&current_quorum(&call.node.raft))
    })
    .await
}

/// Adds a controller to the quorum as a voter.
pub(super) async fn add(State(app): State<Arc<App>>, request: Request) -> HandlerResult {
    on_leader(&app, request, ADMIN_WAIT, |call| async move {
        ensure_active(&call.node)?;
        let request: AddControllerRequest = call.message()?;
        call.respond(&add_voter(&call.node.raft, &request).await?)
    })
    .await
}

/// Removes a voter from the quorum.
pub(super) async fn remove(State(app): State<Arc<App>>, request: Request) -> HandlerResult {
    on_leader(&app, request, ADMIN_WAIT, |call| async move {
        ensure_active(&call.node)?;
        let request: RemoveControllerRequest = call.message()?;
        call.respond(&remove_voter(&call.node.raft, request).await?)
    })
    .await
}
