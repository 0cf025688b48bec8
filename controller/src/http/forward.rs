//! Serves requests that need the active controller, locally or by forwarding them one hop.
//!
//! A request waits a bounded time for an active controller. An interrupted forwarded request is not
//! retried, because it may have taken effect.

use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::extract::Request;
use axum::http::{HeaderMap, HeaderName, HeaderValue, StatusCode, header};
use axum::response::Response;
use bytes::Bytes;
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::time::Instant;
use trimaran_api::rpc::{self, CallError, Connector};
use trimaran_api::{ApiError, ErrorBody, headers};
use trimaran_metadata::MetadataImage;
use trimaran_types::{Backoff, KafkaError};

use super::app::{App, Node};
use super::codec::{HandlerResult, HttpError, decode_body, encode_response, read_body};
use crate::config::{controller_name, pinning_headers};
use crate::decide::{Decision, DecisionError, FollowUp};
use crate::proposer::{Confirm, ProposeError};
use crate::raft::VOTER_PROBE_TIMEOUT;

/// How long an admin call waits for an active controller.
pub(super) const ADMIN_WAIT: Duration = Duration::from_secs(2);
/// The time that a heartbeat waits for an active controller; short, because the next heartbeat
/// supersedes it.
pub(super) const HEARTBEAT_WAIT: Duration = Duration::from_millis(500);

/// The delays between attempts to reach the active controller. The maximum is short because it adds
/// to the failover time.
const RETRY_BACKOFF: Backoff = Backoff::from_millis(10, 50);
/// A margin added to the active controller's own request timeout.
const FORWARD_MARGIN: Duration = Duration::from_secs(1);
/// The part of the caller's timeout reserved for the forwarding round trip.
const FORWARD_SLACK: Duration = Duration::from_millis(20);

/// Runs `handle` on the active controller. It may run again after `NOT_CONTROLLER`, which
/// guarantees that nothing was done.
///
/// If the caller sends a timeout, it gets a response by then, and work that has not started is
/// dropped.
pub(super) async fn on_leader<H, F>(
    app: &App,
    request: Request,
    wait: Duration,
    handle: H,
) -> HandlerResult
where
    H: Fn(LeaderCall) -> F + Sync,
    F: Future<Output = HandlerResult> + Send,
{
    let handle = |call| handle(call).boxed();
    route_to_leader(app, request, wait, &handle).await
}

/// Implements [`on_leader`] without type parameters, so that it is compiled once.
async fn route_to_leader<'a>(
    app: &App,
    request: Request,
    wait: Duration,
    handle: &(dyn Fn(LeaderCall) -> BoxFuture<'a, HandlerResult> + Sync),
) -> HandlerResult {
    let node = app.node()?;
    let (parts, body) = request.into_parts();
    let is_forwarded = parts.headers.contains_key(headers::FORWARDED);
    let timeout_max = node.config.request_timeout + wait + FORWARD_MARGIN;
    let timeout = requested_timeout(&parts.headers)
        .map_or(timeout_max, |timeout_hint| timeout_hint.min(timeout_max));
    let deadline = Instant::now() + timeout;
    // Reserve time for the reachability probes in the error message.
    let retry_until = Instant::now() + wait.min(timeout.saturating_sub(VOTER_PROBE_TIMEOUT));
    let body = read_body(body).await?;
    let mut backoff = RETRY_BACKOFF;
    loop {
        let remaining = deadline.saturating_duration_since(Instant::now());
        let outcome = if node.raft.is_leader() && !node.raft.has_lost_quorum() {
            let call = LeaderCall::new(&node, &parts.headers, &body, remaining);
            handle(call).await
        } else if let Some((leader, address)) = node.raft.leader().filter(|_| !is_forwarded) {
            let path = parts.uri.path_and_query().map_or("/", |path| path.as_str());
            let request = rpc::Request::new(parts.method.clone(), path)
                .headers(pinning_headers(&node.connector, controller_name(leader)))
                .headers(forwarded_headers(&parts.headers, remaining))
                // A controller of another cluster may have taken over the leader's address.
                .header(
                    headers::CLUSTER_ID,
                    node.raft.identity().cluster_id.to_string(),
                )
                .timeout(remaining)
                .body(body.clone());
            forward(request, &node.connector, &address).await
        } else {
            Err(ApiError::kafka(KafkaError::NotController, "no active controller").into())
        };
        match outcome {
            Err(error) if is_not_controller(&error.0.body) => {
                if is_forwarded {
                    return Err(error);
                }
            }
            outcome => return outcome,
        }
        if Instant::now() >= retry_until {
            return Err(no_leader_error(&node).await.into());
        }
        tokio::time::sleep(backoff.next_delay()).await;
    }
}

/// Serves a read on the active controller or, if there is none, from this controller's applied
/// state.
pub(super) async fn on_leader_or_locally<H>(app: &App, request: Request, handle: H) -> HandlerResult
where
    H: Fn(&Node, &HeaderMap) -> HandlerResult + Sync,
{
    let leader_handler = |call: LeaderCall| {
        std::future::ready(
            ensure_active(&call.node).and_then(|()| handle(&call.node, &call.headers)),
        )
    };
    on_leader_or(app, request, leader_handler, &handle).await
}

/// Runs `leader_handler` on the active controller, or `local_handler` on this controller if none is
/// active.
pub(super) async fn on_leader_or<H, F>(
    app: &App,
    request: Request,
    leader_handler: H,
    local_handler: impl Fn(&Node, &HeaderMap) -> HandlerResult,
) -> HandlerResult
where
    H: Fn(LeaderCall) -> F + Sync,
    F: Future<Output = HandlerResult> + Send,
{
    let node = app.node()?;
    let headers = request.headers().clone();
    if node.raft.leader().is_some() {
        match on_leader(app, request, ADMIN_WAIT, leader_handler).await {
            Err(error) if is_not_controller(&error.0.body) => {}
            result => return result,
        }
    }
    local_handler(&node, &headers)
}

/// Checks that this controller has applied everything that previous leaders committed, which a
/// newly elected leader may not have done yet.
///
/// # Errors
/// Returns `NOT_CONTROLLER` while the controller is catching up. A retry shortly afterwards should
/// succeed.
pub(super) fn ensure_active(node: &Node) -> Result<(), HttpError> {
    if node.is_active() {
        return Ok(());
    }
    let message = "this controller was elected but has not caught up yet";
    Err(ApiError::kafka(KafkaError::NotController, message).into())
}

/// Returns the timeout from the caller's header.
fn requested_timeout(received: &HeaderMap) -> Option<Duration> {
    let timeout_hint = received.get(headers::TIMEOUT_MS)?.to_str().ok()?;
    timeout_hint.parse().ok().map(Duration::from_millis)
}

fn is_not_controller(body: &ErrorBody) -> bool {
    body.kafka_error == Some(KafkaError::NotController)
}

/// Returns the headers to forward to the active controller, including the client's context, the
/// required consistency, the remaining timeout and the marker that prevents a second hop.
fn forwarded_headers(received: &HeaderMap, remaining: Duration) -> HeaderMap {
    let mut forwarded = HeaderMap::with_capacity(6);
    let own = [headers::CLIENT_CONTEXT, headers::LINEARIZABLE].map(HeaderName::from_static);
    for name in [header::CONTENT_TYPE, header::ACCEPT]
        .into_iter()
        .chain(own)
    {
        if let Some(value) = received.get(&name) {
            forwarded.insert(name, value.clone());
        }
    }
    forwarded.insert(headers::FORWARDED, HeaderValue::from_static("1"));
    let timeout_hint = remaining.saturating_sub(FORWARD_SLACK).as_millis();
    let timeout_hint = HeaderValue::from(u64::try_from(timeout_hint).unwrap_or(u64::MAX));
    forwarded.insert(headers::TIMEOUT_MS, timeout_hint);
    forwarded
}

async fn forward(request: rpc::Request, connector: &Connector, address: &str) -> HandlerResult {
    let response = request
        .exchange(connector, address)
        .await
        .map_err(|error| forwarding_error(&error, address))?;
    let status = response.status();
    let content_type = response.headers().get(header::CONTENT_TYPE).cloned();
    let leader = response.headers().get(headers::CONTROLLER_LEADER).cloned();
    let bytes = response
        .bytes()
        .await
        .map_err(|error| ApiError::kafka(KafkaError::NetworkException, error.to_string()))?;
    if status == StatusCode::SERVICE_UNAVAILABLE
        && let Ok(body) = serde_json::from_slice::<ErrorBody>(&bytes)
        && is_not_controller(&body)
    {
        return Err(ApiError {
            status,
            body: Box::new(body),
        }
        .into());
    }
    let mut relayed = Response::new(Body::from(bytes));
    *relayed.status_mut() = status;
    if let Some(content_type) = content_type {
        relayed
            .headers_mut()
            .insert(header::CONTENT_TYPE, content_type);
    }
    if let Some(leader) = leader {
        relayed
            .headers_mut()
            .insert(headers::CONTROLLER_LEADER, leader);
    }
    Ok(relayed)
}

/// Converts the failure of a forwarded request that got no response.
fn forwarding_error(error: &CallError, address: &str) -> ApiError {
    if let CallError::Unreachable { cause, .. } = error {
        // The request was never sent, so it is safe to retry once another controller is active.
        let message = format!("cannot reach the active controller at {address}: {cause}");
        return ApiError::kafka(KafkaError::NotController, message);
    }
    let message = format!(
        "the active controller at {address} did not respond; the change may still take effect"
    );
    ApiError::kafka(KafkaError::RequestTimedOut, message)
}

/// Builds the error for a missing leader, listing the reachable and unreachable voters.
async fn no_leader_error(node: &Node) -> ApiError {
    let (reachable, unreachable) = node.raft.reachable_voters().await;
    let list = |ids: &[u64]| {
        if ids.is_empty() {
            return "none".to_owned();
        }
        ids.iter()
            .map(u64::to_string)
            .collect::<Vec<_>>()
            .join(", ")
    };
    let message = format!(
        "there is no active controller; controllers reachable: {}; not reachable: {}",
        list(&reachable),
        list(&unreachable)
    );
    let details = serde_json::json!({"reachable": reachable, "unreachable": unreachable});
    ApiError::kafka(KafkaError::NotController, message)
        .with_code(503)
        .with_details(details)
}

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
    fn new(node: &Arc<Node>, headers: &HeaderMap, body: &Bytes, timeout: Duration) -> Self {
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
        decode_body(&self.headers, &self.body)
    }

    /// Runs `decide` and commits its records, within the request's timeout.
    ///
    /// # Errors
    /// Fails if the decision rejects the request or the commit is not confirmed.
    pub(super) async fn propose<R: Send + 'static>(
        &self,
        confirm: Confirm,
        decide: impl FnOnce(&MetadataImage) -> Result<Decision<R>, DecisionError> + Send + 'static,
    ) -> Result<R, ProposeError> {
        let proposer = self.node.proposer.within(self.timeout);
        proposer.propose(confirm, decide).await
    }

    /// Proposes a decision, and requests leader elections unless `follow_up` returns `Nothing` for
    /// its response.
    ///
    /// # Errors
    /// Fails if the proposal fails.
    pub(super) async fn propose_with_follow_up<R: Send + 'static>(
        &self,
        decide: impl FnOnce(&MetadataImage) -> Result<Decision<R>, DecisionError> + Send + 'static,
        follow_up: impl FnOnce(&R) -> FollowUp + Send + 'static,
    ) -> Result<R, ProposeError> {
        let node = Arc::clone(&self.node);
        let proposal = self.propose(Confirm::Quorum, move |view| {
            let decision = decide(view)?;
            // Do this before the commit, because a disconnect would cancel this handler.
            if follow_up(&decision.response) != FollowUp::Nothing {
                node.sessions.request_elections();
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
        encode_response(&self.headers, value)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn forwarded_request_keeps_the_client_context_but_not_the_target_node() {
        let mut received = HeaderMap::new();
        received.insert(headers::CLIENT_CONTEXT, HeaderValue::from_static("context"));
        received.insert(
            headers::TARGET_NODE,
            HeaderValue::from_static("controller-2"),
        );
        let forwarded = forwarded_headers(&received, Duration::from_millis(500));
        assert_eq!(forwarded[headers::CLIENT_CONTEXT], "context");
        assert_eq!(forwarded[headers::TIMEOUT_MS], "480");
        assert!(forwarded.contains_key(headers::FORWARDED));
        assert!(!forwarded.contains_key(headers::TARGET_NODE));
    }

    #[test]
    fn forwarded_read_stays_linearizable() {
        let mut received = HeaderMap::new();
        let is_linearizable = |received: &HeaderMap| {
            forwarded_headers(received, Duration::ZERO).contains_key(headers::LINEARIZABLE)
        };
        assert!(!is_linearizable(&received));
        received.insert(headers::LINEARIZABLE, HeaderValue::from_static("1"));
        assert!(is_linearizable(&received));
    }
}
