//! `/v1/producer-ids`: blocks of ids for idempotent producers.

use std::sync::Arc;

use axum::extract::{Request, State};
use trimaran_api::controller::ProducerIdsRequest;

use super::forward::{ADMIN_WAIT, on_leader};
use super::{App, HandlerResult};
use crate::decide::allocate_producer_ids;
use crate::proposer::Confirm;

/// Allocates a block of producer ids, and responds after the commit.
pub(super) async fn allocate(State(app): State<Arc<App>>, request: Request) -> HandlerResult {
    on_leader(&app, request, ADMIN_WAIT, |call| async move {
        let request: ProducerIdsRequest = call.message()?;
        let proposal = call.propose(Confirm::Quorum, move |view| {
            allocate_producer_ids(view, &request)
        });
        call.respond(&proposal.await?)
    })
    .await
}
