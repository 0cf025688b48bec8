//! [`LeaderCall`]: a call as the active controller sees it.

use std::sync::Arc;
use std::time::Duration;

use axum::http::HeaderMap;
use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;
use trimaran_metadata::MetadataImage;

use super::{HandlerResult, HttpError, codec};
use crate::decide::{self, Decision, FollowUp};
use crate::node::Node;
use crate::proposer::{Confirm, ProposeError};

/// One call, its body read whole.
pub(super) struct LeaderCall {
    /// The active controller.
    pub(super) node: Arc<Node>,
    /// The caller's headers.
    pub(super) headers: HeaderMap,
    body: Bytes,
    timeout: Duration,
}

impl LeaderCall {
    /// Creates a request that must complete within `timeout`.
    pub(super) fn new(
        node: &Arc<Node>,
        headers: &HeaderMap,
        body: &Bytes,
        timeout: Duration,
    ) -> Self {
        Self {
            node: Arc::clone(node),
            headers: headers.clone(),
            body: body.clone(),
            timeout,
        }
    }

    /// The message in the body.
    ///
    /// # Errors
    /// 400: it is not that message.
    pub(super) fn message<T: DeserializeOwned>(&self) -> Result<T, HttpError> {
        codec::decode_body(&self.headers, &self.body)
    }

    /// Decides and commits, as long as the caller waits.
    ///
    /// # Errors
    /// As of a proposal.
    pub(super) async fn propose<R: Send + 'static>(
        &self,
        confirm: Confirm,
        decide: impl FnOnce(&MetadataImage) -> Result<Decision<R>, decide::DecisionError>
        + Send
        + 'static,
    ) -> Result<R, ProposeError> {
        let proposer = self.node.proposer().within(self.timeout);
        proposer.propose(confirm, decide).await
    }

    /// Proposes a decision, and requests leader elections if `follow_up` of its response requires
    /// them.
    ///
    /// # Errors
    /// Fails if the proposal fails.
    pub(super) async fn propose_with_follow_up<R: Send + 'static>(
        &self,
        decide: impl FnOnce(&MetadataImage) -> Result<Decision<R>, decide::DecisionError>
        + Send
        + 'static,
        follow_up: impl FnOnce(&R) -> FollowUp + Send + 'static,
    ) -> Result<R, ProposeError> {
        let node = Arc::clone(&self.node);
        let decided = self.propose(Confirm::Quorum, move |view| {
            let decision = decide(view)?;
            // Do this before the commit, because a disconnect would cancel this handler.
            if follow_up(&decision.response) != FollowUp::Nothing {
                node.sessions().request_elections();
            }
            Ok(decision)
        });
        decided.await
    }

    /// A success, in the form that the caller accepts.
    ///
    /// # Errors
    /// It cannot be written.
    pub(super) fn respond<T: Serialize>(&self, value: &T) -> HandlerResult {
        codec::encode_response(&self.headers, value)
    }
}
