//! `/v1/group-configs`: changes the settings of a group.

use std::sync::Arc;

use axum::extract::{Request, State};
use trimaran_api::controller::AlterGroupConfigsRequest;

use super::app::App;
use super::codec::HandlerResult;
use super::forward::{ADMIN_WAIT, on_leader};
use crate::decide::settings::alter_group_configs;
use crate::proposer::Confirm;

/// Changes a group's settings, and responds after the commit.
pub(super) async fn alter_configs(State(app): State<Arc<App>>, request: Request) -> HandlerResult {
    on_leader(&app, request, ADMIN_WAIT, |call| async move {
        let request: AlterGroupConfigsRequest = call.message()?;
        let proposal = call.propose(Confirm::Quorum, move |view| {
            alter_group_configs(view, &request)
        });
        call.respond(&proposal.await?)
    })
    .await
}
