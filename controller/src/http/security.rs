//! `/v1/security`: changes ACLs, users and quotas.

use std::sync::Arc;

use axum::extract::{Request, State};
use trimaran_api::ApiError;
use trimaran_api::controller::{SecurityChanged, SecurityChanges};
use trimaran_types::KafkaError;

use super::app::App;
use super::brokers::require_complete_metadata;
use super::codec::HandlerResult;
use super::forward::{ADMIN_WAIT, on_leader};
use crate::decide::change_security;
use crate::proposer::Confirm;

/// Applies the changes atomically, and responds after the commit.
pub(super) async fn change(State(app): State<Arc<App>>, request: Request) -> HandlerResult {
    on_leader(&app, request, ADMIN_WAIT, |call| async move {
        // The parser's message may quote a part of the body, which holds credentials.
        let changes: SecurityChanges = call.message().map_err(|_| {
            let message = "the body is not a valid set of changes to ACLs, users and quotas";
            ApiError::kafka(KafkaError::InvalidRequest, message).with_code(400)
        })?;
        require_complete_metadata(&call.node)?;
        let proposal = call.propose(Confirm::Quorum, move |view| change_security(view, &changes));
        let deleted_acls = proposal.await?;
        let index = call.node.raft.published().image().position.index;
        call.respond(&SecurityChanged {
            deleted_acls,
            index,
        })
    })
    .await
}
