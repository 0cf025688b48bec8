//! `/v1/partitions/alter`: ISR changes.

use std::sync::Arc;

use axum::extract::{Request, State};
use trimaran_api::controller::AlterPartitionsRequest;

use super::forward::{ADMIN_WAIT, on_leader};
use super::{App, HandlerResult};
use crate::decide::partitions::alter_partitions;
use crate::proposer::Confirm;

/// Handles a leader's ISR changes, and responds once the accepted ones are committed.
pub(super) async fn alter(State(app): State<Arc<App>>, request: Request) -> HandlerResult {
    on_leader(&app, request, ADMIN_WAIT, |call| async move {
        let request: AlterPartitionsRequest = call.message()?;
        let node = Arc::clone(&call.node);
        let proposal = call.propose(Confirm::Quorum, move |view| {
            let unresponsive = node.sessions().lock().expired(node.clock().now());
            alter_partitions(view, &unresponsive, &request)
        });
        call.respond(&proposal.await?)
    })
    .await
}
