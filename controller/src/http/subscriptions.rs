//! `/v1/client-metrics-configs`: changes a client metrics subscription.

use std::sync::Arc;

use axum::extract::{Request, State};
use trimaran_api::controller::AlterSubscriptionRequest;

use super::app::App;
use super::codec::HandlerResult;
use super::forward::{ADMIN_WAIT, on_leader};
use crate::decide::settings::alter_subscription;
use crate::proposer::Confirm;

/// Changes a subscription's settings, and responds after the commit.
pub(super) async fn alter_configs(State(app): State<Arc<App>>, request: Request) -> HandlerResult {
    on_leader(&app, request, ADMIN_WAIT, |call| async move {
        let request: AlterSubscriptionRequest = call.message()?;
        let proposal = call.propose(Confirm::Quorum, move |view| {
            alter_subscription(view, &request)
        });
        call.respond(&proposal.await?)
    })
    .await
}
