//! `/v1/mirror-changes`: changes mirrors.

use std::sync::Arc;

use axum::extract::{Request, State};
use trimaran_api::ApiError;
use trimaran_api::controller::{MirrorChangeRequest, MirrorChanged};
use trimaran_types::{KafkaError, TopicId};
use uuid::Uuid;

use super::app::App;
use super::codec::HandlerResult;
use super::forward::{ADMIN_WAIT, on_leader};
use crate::decide::mirrors::{MirrorInputs, change_mirror};
use crate::decide::topics::with_kafka_min_isr;
use crate::proposer::Confirm;

/// Applies the change, and responds after the commit.
pub(super) async fn change(State(app): State<Arc<App>>, request: Request) -> HandlerResult {
    on_leader(&app, request, ADMIN_WAIT, |call| async move {
        // The parser's message may quote a part of the body, which holds credentials.
        let request: MirrorChangeRequest = call.message().map_err(|_| {
            let message = "the body is not a valid change of a mirror";
            ApiError::kafka(KafkaError::InvalidRequest, message).with_code(400)
        })?;
        let inputs = MirrorInputs {
            topic_id: TopicId::from_uuid(Uuid::new_v4()),
            seed: rand::random(),
            now: call.node.raft.clock().wall(),
            default_replication_factor: call.node.config.default_replication_factor,
        };
        let has_kafka_defaults = call.node.config.has_kafka_defaults;
        let proposal = call.propose(Confirm::Quorum, move |view| {
            let changed = change_mirror(view, &request, inputs)?;
            Ok(with_kafka_min_isr(view, has_kafka_defaults, changed))
        });
        proposal.await?;
        let index = call.node.raft.published().image().position.index;
        call.respond(&MirrorChanged { index })
    })
    .await
}
