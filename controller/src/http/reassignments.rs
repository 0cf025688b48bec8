//! `/v1/reassignments`: plans, starts and cancels moves of replicas between brokers.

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
        let full_replicas = call.node.sessions().lock().full_replicas();
        let proposal = call.propose(Confirm::Quorum, move |view| {
            partitions::reassign(view, &full_replicas, &request)
        });
        call.respond(&proposal.await?)
    })
    .await
}

/// Computes a plan that balances partitions across brokers, without applying it.
pub(super) async fn plan(State(app): State<Arc<App>>, request: Request) -> HandlerResult {
    on_leader(&app, request, ADMIN_WAIT, |call| async move {
        let request: RebalanceRequest = call.message()?;
        ensure_active(&call.node)?;
        let image = call.node.published().image();
        // Planning iterates over all partitions many times, which takes seconds for 100,000
        // partitions, so it runs on a blocking thread.
        let full_replicas = call.node.sessions().lock().full_replicas();
        let planned =
            tokio::task::spawn_blocking(move || rebalance::plan(&image, &full_replicas, &request));
        let planned = planned
            .await
            .map_err(|error| ApiError::new(500, format!("the planning task failed: {error}")))?;
        let plan =
            planned.map_err(|rejection| ApiError::kafka(rejection.error, rejection.message))?;
        call.respond(&plan)
    })
    .await
}
