//! HTTP handlers for the Raft requests that other controllers send to this node.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::extract::State;
use axum::http::HeaderMap;
use axum::response::Response;
use bytes::Bytes;
use futures_util::stream;
use openraft::errors::RaftError;
use openraft::raft::{AppendEntriesRequest, TransferLeaderRequest, VoteRequest};
use openraft::storage::Snapshot as RaftSnapshot;
use openraft::type_config::alias::VoteOf;
use serde::de::DeserializeOwned;
use tokio::sync::oneshot;
use trimaran_api::{ApiError, body};
use trimaran_transport::Peer;
use trimaran_types::KafkaError;

use super::app::App;
use super::codec::{HandlerResult, HttpError, msgpack_response};
use super::rollout;
use crate::config::controller_name;
use crate::raft::messages::{self, AppendResponse};
use crate::raft::{
    APPEND_PATH, BoundsError, ImageSnapshot, PRE_VOTE_PATH, Raft, RaftNode, SNAPSHOT_PATH,
    TRANSFER_LEADER_PATH, TransferError, TypeConfig, VOTE_PATH, check_candidate, check_entry_times,
    check_leader, is_heartbeat, read_image, receive_snapshot, record_announcement,
    record_candidate_address,
};

/// The size limit of an append. An append carries one log read of up to 4 MiB, or one entry of up
/// to 8 MiB.
const APPEND_BYTES_MAX: usize = 16 * 1024 * 1024;
const VOTE_BYTES_MAX: usize = 64 * 1024;
/// Larger bodies are decoded on a blocking thread, so that a huge entry does not delay heartbeats
/// and depose its leader.
const INLINE_DECODE_BYTES_MAX: usize = 64 * 1024;
/// Interval between keep-alive line feeds, which let both sides detect a dead peer.
const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(1);

type C = TypeConfig;

/// Returns the Raft node after checking that the request is addressed to it.
async fn checked_node(app: &App, headers: &HeaderMap) -> Result<Arc<RaftNode>, HttpError> {
    if let Some((node, cause)) = app.divergence() {
        node.raft.identity().check(headers)?;
        return Err(raft_stopped_error(cause));
    }
    let node = Arc::clone(&app.wait_for_node().await?.raft);
    node.identity().check(headers)?;
    if node.stopping().is_cancelled() {
        return Err(raft_stopped_error("it is stopping"));
    }
    Ok(node)
}

/// Checks that the caller is the leader or candidate that `vote` names, so that no controller can act
/// as another.
fn require_own_vote(app: &App, peer: &Peer, path: &str, vote: &VoteOf<C>) -> Result<(), HttpError> {
    let sender = controller_name(vote.leader_id.voted_for);
    app.access().require_node(peer, path, sender)
}

async fn admit_candidate(
    node: &Arc<RaftNode>,
    peer: &Peer,
    headers: &HeaderMap,
    vote: &VoteOf<C>,
) -> Result<(), ApiError> {
    let host = peer.address().map(|address| address.ip());
    check_candidate(node, vote.leader_id.voted_for, headers, host).await?;
    record_candidate_address(node, vote.leader_id.voted_for, headers);
    Ok(())
}

async fn admit_leader(
    node: &Arc<RaftNode>,
    peer: &Peer,
    headers: &HeaderMap,
    vote: &VoteOf<C>,
) -> Result<(), ApiError> {
    let host = peer.address().map(|address| address.ip());
    check_leader(node, vote.leader_id.voted_for, headers, host).await
}

async fn decode_request<T: DeserializeOwned + Send + 'static>(
    request: Body,
    bytes_max: usize,
) -> Result<T, HttpError> {
    let bytes = axum::body::to_bytes(request, bytes_max)
        .await
        .map_err(|error| ApiError::new(413, format!("cannot read the body: {error}")))?;
    let decoded = if bytes.len() <= INLINE_DECODE_BYTES_MAX {
        body::from_msgpack(&bytes)
    } else {
        let decode_task = trimaran_runtime::spawn_blocking(move || body::from_msgpack(&bytes));
        decode_task.await.map_err(raft_stopped_error)?
    };
    decoded.map_err(|error| {
        tracing::error!(
            ?error,
            "cannot decode a request from another controller: check that all controllers run the \
             same release"
        );
        HttpError::from(ApiError::kafka(
            KafkaError::InvalidRequest,
            error.to_string(),
        ))
    })
}

async fn decode_vote_request(node: &RaftNode, request: Body) -> Result<VoteRequest<C>, HttpError> {
    let request: messages::VoteRequest = decode_request(request, VOTE_BYTES_MAX).await?;
    let current = node.handle().with_raft_state(|state| *state.vote_ref());
    Ok(request.for_voter(current.await.map_err(raft_stopped_error)?))
}

/// Logs an out-of-bounds message, which must not reach Raft, and returns the error response.
fn bounds_error(error: BoundsError) -> HttpError {
    tracing::error!(
        %error,
        "rejected an implausible message from another controller: check its disk and its \
         configuration"
    );
    ApiError::kafka(KafkaError::InvalidRequest, error.to_string())
        .with_code(400)
        .into()
}

fn raft_stopped_error(error: impl std::fmt::Display) -> HttpError {
    ApiError::new(503, format!("this controller's raft has stopped: {error}"))
        .retriable()
        .into()
}

pub(super) async fn append(
    State(app): State<Arc<App>>,
    peer: Peer,
    headers: HeaderMap,
    request: Body,
) -> HandlerResult {
    let node = checked_node(&app, &headers).await?;
    let request: messages::AppendRequest = decode_request(request, APPEND_BYTES_MAX).await?;
    let rpc = AppendEntriesRequest::<C>::from(request);
    require_own_vote(&app, &peer, APPEND_PATH, &rpc.vote)?;
    admit_leader(&node, &peer, &headers, &rpc.vote).await?;
    node.message_bounds()
        .check_append_request(&rpc)
        .map_err(bounds_error)?;
    let log_ids = rpc.entries.iter().map(|entry| entry.log_id);
    node.log_reader()
        .check_history(&rpc.vote, rpc.prev_log_id.into_iter().chain(log_ids))
        .await
        .map_err(raft_stopped_error)?;
    check_entry_times(&node, &rpc, &headers)
        .await
        .map_err(raft_stopped_error)?;
    let (commit_end, leader) = (rollout::commit_end(&rpc), rpc.vote.leader_id.voted_for);
    let response = if rpc.entries.is_empty() && is_heartbeat(&headers) {
        handle_heartbeat(node.handle(), rpc).await
    } else {
        node.handle().append_entries(rpc).await.map(Into::into)
    };
    let response = response.map_err(raft_stopped_error)?;
    if !matches!(response, AppendResponse::HigherVote(_)) {
        node.record_leader_contact();
        record_announcement(&node, leader, &headers);
        app.catch_up().record_leader_commit(commit_end);
    }
    msgpack_response(&response)
}

pub(super) async fn vote(
    State(app): State<Arc<App>>,
    peer: Peer,
    headers: HeaderMap,
    request: Body,
) -> HandlerResult {
    let node = checked_node(&app, &headers).await?;
    let rpc = decode_vote_request(&node, request).await?;
    require_own_vote(&app, &peer, VOTE_PATH, &rpc.vote)?;
    admit_candidate(&node, &peer, &headers, &rpc.vote).await?;
    node.message_bounds()
        .check_vote_request(&rpc)
        .map_err(bounds_error)?;
    let response = node.handle().vote(rpc).await.map_err(raft_stopped_error)?;
    msgpack_response(&messages::VoteResponse::from(response))
}

pub(super) async fn pre_vote(
    State(app): State<Arc<App>>,
    peer: Peer,
    headers: HeaderMap,
    request: Body,
) -> HandlerResult {
    let node = checked_node(&app, &headers).await?;
    let rpc = decode_vote_request(&node, request).await?;
    require_own_vote(&app, &peer, PRE_VOTE_PATH, &rpc.vote)?;
    admit_candidate(&node, &peer, &headers, &rpc.vote).await?;
    node.message_bounds()
        .check_vote_request(&rpc)
        .map_err(bounds_error)?;
    let response = node
        .handle()
        .pre_vote(rpc)
        .await
        .map_err(raft_stopped_error)?;
    msgpack_response(&messages::VoteResponse::from(response))
}

pub(super) async fn transfer_leader(
    State(app): State<Arc<App>>,
    peer: Peer,
    headers: HeaderMap,
    request: Body,
) -> HandlerResult {
    let node = checked_node(&app, &headers).await?;
    let request: messages::TransferRequest = decode_request(request, VOTE_BYTES_MAX).await?;
    let rpc = TransferLeaderRequest::<C>::from(request);
    require_own_vote(&app, &peer, TRANSFER_LEADER_PATH, rpc.from_leader())?;
    node.message_bounds()
        .check_transfer_request(&rpc)
        .map_err(bounds_error)?;
    let response = node
        .handle()
        .handle_transfer_leader(rpc)
        .await
        .map_err(raft_stopped_error)?;
    msgpack_response(&response.map_err(messages::TransferRejection::from))
}

/// Receives, verifies and decodes a snapshot before passing it to Raft, for which an unreadable
/// snapshot would be fatal. The leader retries a failed transfer.
pub(super) async fn snapshot(
    State(app): State<Arc<App>>,
    peer: Peer,
    headers: HeaderMap,
    request: Body,
) -> HandlerResult {
    let node = checked_node(&app, &headers).await?;
    let stream = request.into_data_stream();
    let (head, body) = receive_snapshot(stream, node.snapshots()).await.map_err(|error| {
        tracing::error!(
            %error,
            "failed to receive a complete metadata snapshot; the active controller will resend it"
        );
        match error {
            TransferError::Store(error) => raft_stopped_error(error),
            other => ApiError::kafka(KafkaError::CorruptMessage, other.to_string()).into(),
        }
    })?;
    require_own_vote(&app, &peer, SNAPSHOT_PATH, &head.vote)?;
    admit_leader(&node, &peer, &headers, &head.vote).await?;
    node.message_bounds()
        .check_snapshot_request(&head)
        .map_err(bounds_error)?;
    node.snapshots()
        .check_history(&head.meta)
        .map_err(raft_stopped_error)?;
    let image = read_image(&body, &node.published().image())
        .await
        .map_err(|error| {
            tracing::error!(
                %error,
                "cannot read a metadata snapshot from the active controller, which will resend it"
            );
            HttpError::from(ApiError::kafka(
                KafkaError::CorruptMessage,
                error.to_string(),
            ))
        })?;
    tracing::info!(bytes = head.length, last = ?head.meta.last_log_id, "received a snapshot");
    let data = ImageSnapshot {
        body,
        image: Some(image),
    };
    let snapshot = RaftSnapshot {
        meta: head.meta,
        snapshot: data,
    };
    let response = node
        .handle()
        .install_full_snapshot(head.vote, snapshot)
        .await
        .map_err(raft_stopped_error)?;
    msgpack_response(&messages::SnapshotResponse {
        vote: response.vote.into(),
    })
}

/// Streams keep-alives until this node stops. A follower holds this stream open to its leader.
pub(super) async fn presence(State(app): State<Arc<App>>, headers: HeaderMap) -> HandlerResult {
    let node = checked_node(&app, &headers).await?;
    let lines = stream::unfold((node.stopping(), true), |(stop, is_first)| async move {
        let pause = if is_first {
            Duration::ZERO
        } else {
            KEEP_ALIVE_INTERVAL
        };
        tokio::select! {
            () = tokio::time::sleep(pause) => {
                Some((Ok::<_, Infallible>(Bytes::from_static(b"\n")), (stop, false)))
            }
            () = stop.cancelled() => None,
        }
    });
    Ok(Response::new(Body::from_stream(lines)))
}

/// Passes the heartbeat to Raft and responds without waiting for the disk.
///
/// Raft responds to an append only after all earlier entries are synced. A heartbeat response only
/// confirms the leader, so it need not wait. Otherwise a slow disk would make the leader conclude
/// that it has lost its quorum.
///
/// # Errors
/// Fails if Raft has stopped.
async fn handle_heartbeat(
    raft: &Raft,
    heartbeat: AppendEntriesRequest<TypeConfig>,
) -> Result<AppendResponse, RaftError<TypeConfig>> {
    let leader = heartbeat.vote;
    let response = raft.append_entries(heartbeat);
    // Raft handles requests in order and rejects immediately, so an append that is still pending
    // when this query runs is only waiting for the disk.
    let seen = async {
        let (sender, follows) = oneshot::channel();
        let query = raft.external_request(move |state| {
            // The append may have completed first.
            let _ = sender.send(*state.vote_ref() == leader);
        });
        if query.await.is_err() || !matches!(follows.await, Ok(true)) {
            // Raft has stopped or rejected the heartbeat; the append's result reports that.
            std::future::pending::<()>().await;
        }
    };
    tokio::select! {
        biased;
        response = response => response.map(Into::into),
        () = seen => Ok(AppendResponse::Success),
    }
}
