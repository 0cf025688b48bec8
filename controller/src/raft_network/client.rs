//! [`Peers`] and [`RaftClient`]: this node's calls to the other controllers.

use std::collections::BTreeMap;
use std::future::Future;
use std::sync::Arc;
use std::time::{Duration, Instant};

use openraft::errors::{NetworkError, RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::{RPCOption, RaftNetworkFactory, v2::RaftNetworkV2};
use openraft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, SnapshotResponse, TransferLeaderRequest,
    TransferLeaderResponse, VoteRequest, VoteResponse,
};
use openraft::type_config::alias::{SnapshotOf, VoteOf};
use parking_lot::Mutex;
use serde::Serialize;
use serde::de::DeserializeOwned;
use trimaran_api::body::to_msgpack;
use trimaran_api::client::{CallError, call};
use trimaran_types::DirectoryId;

use super::bounds::{BoundsError, MessageBounds};
use super::envelope::{Identity, mark_heartbeat};
use super::snapshot_frame::{SnapshotHead, outgoing};
use super::{APPEND, PRE_VOTE, SNAPSHOT, TRANSFER_LEADER, VOTE};
use crate::state_machine::ImageSnapshot;
use crate::type_config::{ControllerNode, TypeConfig};

/// An append waits for up to two syncs on the peer, and each can take seconds under heavy
/// write-back. A shorter timeout would only cause resends; heartbeats check liveness.
const APPEND_TIMEOUT: Duration = Duration::from_secs(10);

/// Added for each KiB of a message. An entry may have 8 MiB, the creation of many partitions; a peer that
/// needs longer for it than the time of a small one would be sent it again for ever.
const TIMEOUT_OF_KIB: Duration = Duration::from_millis(4);

/// Longest time for one whole snapshot.
const SNAPSHOT_TIMEOUT: Duration = Duration::from_secs(120);

/// A peer that cannot be reached is mentioned this often, not with every heartbeat.
const COMPLAINT_INTERVAL: Duration = Duration::from_secs(10);

type C = TypeConfig;

/// The factory from which openraft gets one client per peer.
#[derive(Clone)]
pub(crate) struct Peers {
    http: reqwest::Client,
    identity: Identity,
    /// Addresses from the configuration; they win over those in the membership, so that a voter
    /// may move.
    addresses: Arc<BTreeMap<u64, String>>,
}

impl Peers {
    /// Calls as `identity`, to the addresses given or, for others, those in the membership.
    pub(crate) fn new(
        http: reqwest::Client,
        identity: Identity,
        addresses: BTreeMap<u64, String>,
    ) -> Self {
        Self {
            http,
            identity,
            addresses: Arc::new(addresses),
        }
    }
}

impl RaftNetworkFactory<C> for Peers {
    type Network = RaftClient;

    async fn new_client(&mut self, target: u64, node: &ControllerNode) -> RaftClient {
        self.client(target, node, Purpose::Replication)
    }

    async fn new_heartbeat_client(&mut self, target: u64, node: &ControllerNode) -> RaftClient {
        self.client(target, node, Purpose::Heartbeat)
    }
}

impl Peers {
    fn client(&self, target: u64, node: &ControllerNode, purpose: Purpose) -> RaftClient {
        let address = self.addresses.get(&target).unwrap_or(&node.address).clone();
        RaftClient {
            http: self.http.clone(),
            identity: self.identity,
            target,
            address,
            directory_id: node.directory_id,
            purpose,
            last_complaint: Mutex::new(None),
        }
    }
}

/// The kind of requests that a client sends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Purpose {
    /// Appends with a durable acknowledgement, votes and snapshots.
    Replication,
    /// Empty appends whose response only confirms the leader.
    Heartbeat,
}

/// Calls to one controller.
pub(crate) struct RaftClient {
    http: reqwest::Client,
    identity: Identity,
    target: u64,
    address: String,
    directory_id: DirectoryId,
    purpose: Purpose,
    last_complaint: Mutex<Option<Instant>>,
}

impl RaftClient {
    async fn post<Q: Serialize, A: DeserializeOwned>(
        &self,
        path: &str,
        message: &Q,
        timeout: Duration,
    ) -> Result<A, RPCError<C>> {
        let body = to_msgpack(message)
            .map_err(|error| RPCError::Network(NetworkError::from_string(error)))?;
        let timeout = timeout.saturating_add(time_for(body.len()));
        let request = self.request(path, timeout).body(body);
        call(request, &self.address)
            .await
            .map_err(|error| self.rpc_error(&error))
    }

    /// Returns the response if it passed the bounds check.
    fn accept_if_valid<A>(
        &self,
        response: A,
        validation: Result<(), BoundsError>,
    ) -> Result<A, RPCError<C>> {
        match validation {
            Ok(()) => Ok(response),
            Err(error) => {
                let controller = self.target;
                tracing::error!(
                    controller,
                    %error,
                    "ignored an implausible response from another controller: check its disk and \
                     its configuration"
                );
                Err(RPCError::Unreachable(Unreachable::from_string(error)))
            }
        }
    }

    fn request(&self, path: &str, timeout: Duration) -> reqwest::RequestBuilder {
        let mut headers = self.identity.headers_to(self.target, self.directory_id);
        if self.purpose == Purpose::Heartbeat {
            mark_heartbeat(&mut headers);
        }
        self.http
            .post(format!("http://{}{path}", self.address))
            .headers(headers)
            .timeout(timeout)
    }

    /// Converts a call error. openraft backs off after a failed connection or a rejection, and
    /// otherwise retries immediately.
    fn rpc_error(&self, error: &CallError) -> RPCError<C> {
        match error {
            CallError::Unreachable { .. } => {
                self.log_failure(error);
                RPCError::Unreachable(Unreachable::from_string(error))
            }
            CallError::Refused(_) => {
                self.log_failure(error);
                RPCError::Unreachable(Unreachable::from_string(error))
            }
            CallError::TimedOut { .. }
            | CallError::Broken { .. }
            | CallError::Unreadable { .. } => {
                self.log_failure(error);
                RPCError::Network(NetworkError::from_string(error))
            }
        }
    }

    fn log_failure(&self, error: &CallError) {
        let mut last = self.last_complaint.lock();
        if last.is_some_and(|last| last.elapsed() < COMPLAINT_INTERVAL) {
            return;
        }
        *last = Some(Instant::now());
        let controller = self.target;
        match error {
            CallError::Refused(rejection) if rejection.body.retriable => {
                tracing::info!(controller, %error, "a controller takes no raft calls now");
            }
            CallError::Refused(_) => {
                tracing::error!(
                    controller,
                    %error,
                    "another controller rejected this controller's request"
                );
            }
            _ => tracing::warn!(controller, %error, "a controller does not answer"),
        }
    }
}

/// Returns the additional timeout for a message of this size.
fn time_for(bytes: usize) -> Duration {
    TIMEOUT_OF_KIB.saturating_mul(u32::try_from(bytes / 1024).unwrap_or(u32::MAX))
}

impl RaftNetworkV2<C> for RaftClient {
    type SnapshotData = ImageSnapshot;

    async fn append_entries(
        &mut self,
        rpc: AppendEntriesRequest<C>,
        option: RPCOption,
    ) -> Result<AppendEntriesResponse<C>, RPCError<C>> {
        let timeout = match self.purpose {
            Purpose::Heartbeat => option.hard_ttl(),
            Purpose::Replication => APPEND_TIMEOUT,
        };
        let response = self.post(APPEND, &rpc, timeout).await?;
        let validation = MessageBounds::of_call(&rpc.vote, rpc.prev_log_id.as_ref())
            .check_append_response(&response);
        self.accept_if_valid(response, validation)
    }

    async fn vote(
        &mut self,
        rpc: VoteRequest<C>,
        option: RPCOption,
    ) -> Result<VoteResponse<C>, RPCError<C>> {
        let response = self.post(VOTE, &rpc, option.hard_ttl()).await?;
        let validation = MessageBounds::of_call(&rpc.vote, rpc.last_log_id.as_ref())
            .check_vote_response(&response);
        self.accept_if_valid(response, validation)
    }

    async fn pre_vote(
        &mut self,
        rpc: VoteRequest<C>,
        option: RPCOption,
    ) -> Result<VoteResponse<C>, RPCError<C>> {
        let response = self.post(PRE_VOTE, &rpc, option.hard_ttl()).await?;
        let validation = MessageBounds::of_call(&rpc.vote, rpc.last_log_id.as_ref())
            .check_vote_response(&response);
        self.accept_if_valid(response, validation)
    }

    async fn full_snapshot(
        &mut self,
        vote: VoteOf<C>,
        snapshot: SnapshotOf<C, ImageSnapshot>,
        cancel: impl Future<Output = ReplicationClosed> + Send + 'static,
        _option: RPCOption,
    ) -> Result<SnapshotResponse<C>, StreamingError<C>> {
        let body = snapshot.snapshot.body;
        let reach = MessageBounds::of_call(&vote, snapshot.meta.last_log_id.as_ref());
        let head = SnapshotHead {
            vote,
            meta: snapshot.meta,
            length: body.length(),
            checksum: body.checksum(),
        };
        let stream = outgoing(&head, body)
            .map_err(|error| StreamingError::Network(NetworkError::from_string(error)))?;
        let request = self
            .request(SNAPSHOT, SNAPSHOT_TIMEOUT)
            .body(reqwest::Body::wrap_stream(stream));
        tracing::info!(
            controller = self.target,
            bytes = head.length,
            last = ?head.meta.last_log_id,
            "sending a snapshot"
        );
        let response = call(request, &self.address);
        tokio::select! {
            closed = cancel => Err(StreamingError::Closed(closed)),
            response = response => {
                let response = response.map_err(|error| self.rpc_error(&error))?;
                let validation = reach.check_snapshot_response(&response);
                Ok(self.accept_if_valid(response, validation)?)
            }
        }
    }

    async fn transfer_leader(
        &mut self,
        rpc: TransferLeaderRequest<C>,
        option: RPCOption,
    ) -> Result<TransferLeaderResponse<C>, RPCError<C>> {
        self.post(TRANSFER_LEADER, &rpc, option.hard_ttl()).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_large_message_gets_more_time() {
        assert_eq!(time_for(1_000), Duration::ZERO);
        let largest = time_for(8 * 1024 * 1024);
        assert!(largest > Duration::from_secs(30), "{largest:?}");
        assert!(time_for(usize::MAX) > largest);
    }
}
