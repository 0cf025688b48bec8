//! `/v1/quorum`: reports the quorum status, transfers leadership, and adds and removes voters.

use std::sync::Arc;

use axum::extract::{Request, State};
use axum::http::HeaderMap;
use trimaran_api::ApiError;
use trimaran_api::controller::{
    AddControllerRequest, RemoveControllerRequest, TransferLeadershipRequest,
};
use trimaran_types::KafkaError;

use super::codec::encode_response;
use super::forward::{ADMIN_WAIT, ensure_active, on_leader};
use super::{App, HandlerResult};
use crate::handover::{LeadershipTransferError, transfer_leadership};
use crate::{membership, quorum};

/// Returns this controller's view of the quorum. Only the leader knows the log positions of the
/// other controllers.
pub(super) async fn status(State(app): State<Arc<App>>, headers: HeaderMap) -> HandlerResult {
    encode_response(&headers, &quorum::status(app.node()?.as_ref()))
}

/// Transfers leadership to another controller.
pub(super) async fn transfer(State(app): State<Arc<App>>, request: Request) -> HandlerResult {
    on_leader(&app, request, ADMIN_WAIT, |call| async move {
        let request: TransferLeadershipRequest = call.message()?;
        let requested = request.to.map(|id| id.0);
        if requested != Some(call.node.identity().controller_id.0) {
            transfer_leadership(&call.node, requested)
                .await
                .map_err(transfer_error)?;
        }
        call.respond(&membership::current_quorum(&call.node))
    })
    .await
}

fn transfer_error(error: LeadershipTransferError) -> ApiError {
    let kind = match error {
        LeadershipTransferError::NotLeader | LeadershipTransferError::Stopped(_) => {
            KafkaError::NotController
        }
        LeadershipTransferError::TimedOut(_) => KafkaError::RequestTimedOut,
        LeadershipTransferError::NoReachableVoter
        | LeadershipTransferError::TargetUnavailable(_) => KafkaError::InvalidRequest,
    };
    ApiError::kafka(kind, error.to_string())
}

/// Adds a controller to the quorum as a voter.
pub(super) async fn add(State(app): State<Arc<App>>, request: Request) -> HandlerResult {
    on_leader(&app, request, ADMIN_WAIT, |call| async move {
        ensure_active(&call.node)?;
        let request: AddControllerRequest = call.message()?;
        call.respond(&membership::add_voter(&call.node, &request).await?)
    })
    .await
}

/// Removes a voter from the quorum.
pub(super) async fn remove(State(app): State<Arc<App>>, request: Request) -> HandlerResult {
    on_leader(&app, request, ADMIN_WAIT, |call| async move {
        ensure_active(&call.node)?;
        let request: RemoveControllerRequest = call.message()?;
        call.respond(&membership::remove_voter(&call.node, request).await?)
    })
    .await
}
