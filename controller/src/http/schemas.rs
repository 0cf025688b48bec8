//! `/v1/schemas`: changes the schema registry.

use std::sync::Arc;

use axum::extract::{Request, State};
use trimaran_api::controller::{SchemaChange, SchemaChanged, SchemaRejectionKind};
use trimaran_api::limits::Limit;

use super::app::App;
use super::brokers::require_complete_metadata;
use super::codec::HandlerResult;
use super::forward::{ADMIN_WAIT, on_leader};
use crate::decide::change_schemas;
use crate::proposer::Confirm;

/// Applies the change, and responds once everything that the decision depends on is committed.
pub(super) async fn change(State(app): State<Arc<App>>, request: Request) -> HandlerResult {
    on_leader(&app, request, ADMIN_WAIT, |call| async move {
        let change: SchemaChange = call.message()?;
        if change.issues_ids() {
            require_complete_metadata(&call.node)?;
        }
        let proposal = call.propose(Confirm::Quorum, move |view| {
            Ok(change_schemas(view, &change))
        });
        let result = proposal.await?;
        if let Err(rejection) = &result
            && rejection.kind == SchemaRejectionKind::TooLarge
        {
            Limit::SchemaRegistry.report(&rejection.message);
        }
        let index = call.node.raft.published().image().position.index;
        call.respond(&SchemaChanged { result, index })
    })
    .await
}
