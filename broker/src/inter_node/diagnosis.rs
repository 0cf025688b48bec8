//! Relays the controllers' views to a broker that cannot reach a quorum for its diagnosis.

use std::sync::Arc;

use axum::extract::rejection::JsonRejection;
use axum::routing::post;
use axum::{Json, Router};
use trimaran_api::{ApiError, paths};
use trimaran_transport::Peer;
use trimaran_types::KafkaError;

use super::{NodeResult, StartedOps, msgpack_response};
use crate::ops::{App, ForwardedContext, RequestContext};

type ContextBody = Result<Json<ForwardedContext>, JsonRejection>;

pub(super) fn routes() -> Router<Arc<App>> {
    Router::new()
        .route(paths::DIAGNOSIS_QUORUM, post(reaches_quorum))
        .route(paths::DIAGNOSIS_VIEWS, post(controller_views))
}

async fn reaches_quorum(
    StartedOps(ops): StartedOps,
    peer: Peer,
    body: ContextBody,
) -> NodeResult<Json<bool>> {
    Ok(Json(ops.reaches_quorum(&client_context(body, peer)?).await))
}

async fn controller_views(
    StartedOps(ops): StartedOps,
    peer: Peer,
    body: ContextBody,
) -> NodeResult {
    let context = client_context(body, peer)?;
    msgpack_response(&ops.relay_controller_views(&context).await?)
}

fn client_context(body: ContextBody, peer: Peer) -> NodeResult<RequestContext> {
    let Json(context) =
        body.map_err(|error| ApiError::kafka(KafkaError::InvalidRequest, error.body_text()))?;
    Ok(context.into_context(peer))
}
