//! [`LeaderCall`]: an HTTP request that the active controller handles.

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

/// A request to the active controller, with its body fully read.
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

    /// Decodes the request body.
    ///
    /// # Errors
    /// Returns status 400 if the body is not a valid `T`.
    pub(super) fn message<T: DeserializeOwned>(&self) -> Result<T, HttpError> {
        codec::decode_body(&self.headers, &self.body)
    }

    /// Runs `decide` and commits its records, within the request's timeout.
    ///
    /// # Errors
    /// Fails if the decision rejects the request or the commit is not confirmed.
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

    /// Proposes a decision, and requests leader elections unless `follow_up` returns `Nothing` for
    /// its response.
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
        let proposal = self.propose(Confirm::Quorum, move |view| {
            let decision = decide(view)?;
            // Do this before the commit, because a disconnect would cancel this handler.
            if follow_up(&decision.response) != FollowUp::Nothing {
                node.sessions().request_elections();
            }
            Ok(decision)
        });
        proposal.await
    }

    /// Encodes a successful response in the format that the caller accepts.
    ///
    /// # Errors
    /// Fails if `value` cannot be serialised.
    pub(super) fn respond<T: Serialize>(&self, value: &T) -> HandlerResult {
        codec::encode_response(&self.headers, value)
    }
}
