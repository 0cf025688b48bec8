//! `/v1/reassignments`: replicas move to other brokers.

use std::sync::Arc;

use axum::extract::{Request, State};
use trimaran_api::ApiError;
use trimaran_api::controller::{ReassignRequest, RebalanceRequest};

use super::forward::{ADMIN_WAIT, ensure_active, on_leader};
use super::{App, HandlerResult};
use crate::decide::{partitions, rebalance};
use crate::proposer::Confirm;

/// Starts or cancels reassignments, and responds after the commit.
pub(super) async fn reassign(State(app): State<Arc<App>>, request: Request) -> HandlerResult {
    on_leader(&app, request, ADMIN_WAIT, |call| async move {
        let request: ReassignRequest = call.message()?;
        let lacking = call.node.sessions().lock().full_replicas();
        let decided = call.propose(Confirm::Quorum, move |view| {
            partitions::reassign(view, &lacking, &request)
        });
        call.respond(&decided.await?)
    })
    .await
}

/// Plans how partitions would best be shared out; nothing is changed.
pub(super) async fn plan(State(app): State<Arc<App>>, request: Request) -> HandlerResult {
    on_leader(&app, request, ADMIN_WAIT, |call| async move {
        let request: RebalanceRequest = call.message()?;
        ensure_active(&call.node)?;
        let image = call.node.published().image();
        // It walks all partitions many times: seconds, where there are a hundred thousand.
        let lacking = call.node.sessions().lock().full_replicas();
        let planned =
            tokio::task::spawn_blocking(move || rebalance::plan(&image, &lacking, &request));
        let planned = planned
            .await
            .map_err(|error| ApiError::new(500, format!("planning broke off: {error}")))?;
        let plan = planned.map_err(|it| ApiError::kafka(it.error, it.message))?;
        call.respond(&plan)
    })
    .await
}
