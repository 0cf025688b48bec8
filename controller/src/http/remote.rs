//! `/v1/remote-changes`: records tiered partitions, and restores backups.

use std::sync::Arc;

use axum::extract::{Request, State};
use trimaran_api::ApiError;
use trimaran_api::controller::{RemoteChange, RemoteChanged};
use trimaran_types::KafkaError;

use super::app::App;
use super::codec::HandlerResult;
use super::forward::{ADMIN_WAIT, on_leader};
use crate::decide::remote::change_remote;
use crate::proposer::Confirm;

/// Applies the change, and responds after the commit.
pub(super) async fn change(State(app): State<Arc<App>>, request: Request) -> HandlerResult {
    on_leader(&app, request, ADMIN_WAIT, |call| async move {
        // The parser's message may quote a part of the body, which holds credentials.
        let change: RemoteChange = call.message().map_err(|_| {
            let message = "the body is not a valid change of tiered storage";
            ApiError::kafka(KafkaError::InvalidRequest, message).with_code(400)
        })?;
        let seed = rand::random();
        let decide = move |view: &_| change_remote(view, &change, seed);
        call.propose(Confirm::Quorum, decide).await?;
        let index = call.node.raft.published().image().position.index;
        call.respond(&RemoteChanged { index })
    })
    .await
}
