//! [`Peers`] and [`RaftClient`]: send Raft requests to the other controllers.

use std::future::Future;
use std::sync::Arc;
use std::time::{Duration, Instant};

use openraft::errors::{NetworkError, RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::v2::RaftNetworkV2;
use openraft::network::{RPCOption, RaftNetworkFactory};
use openraft::raft::{
    AppendEntriesRequest, AppendResult, SnapshotResponse, TransferLeaderRequest,
    TransferLeaderResponse, VoteRequest, VoteResponse,
};
use openraft::type_config::alias::{SnapshotOf, VoteOf};
use parking_lot::Mutex;
use serde::Serialize;
use serde::de::DeserializeOwned;
use trimaran_api::body::to_msgpack;
use trimaran_api::rpc::{CallError, Connector, Request};
use trimaran_raft_store::LogReader;
use trimaran_transport::Body;
use trimaran_types::Timestamp;

use super::addresses::AddressBook;
use super::bounds::{BoundsError, MessageBounds};
use super::candidates::CopyRejections;
use super::divergences::Divergences;
use super::entry_times::{PREVIOUS_TIME, stored_time};
use super::envelope::{
    APPEND_PATH, Identity, PRE_VOTE_PATH, SNAPSHOT_PATH, TRANSFER_LEADER_PATH, VOTE_PATH,
    mark_heartbeat, name_source_address,
};
use super::messages::{self, SnapshotHeader};
use super::snapshot_frame::encode_snapshot;
use super::state_machine::ImageSnapshot;
use super::store::StoredCodec;
use super::types::{ControllerNode, TypeConfig};

/// An append waits for up to two syncs on the peer, and each can take seconds under heavy
/// write-back. A shorter timeout would only cause resends; heartbeats check liveness.
const APPEND_TIMEOUT: Duration = Duration::from_secs(10);

/// The additional timeout per KiB of a message. An entry that creates many partitions can reach 8
/// MiB. With a fixed timeout, the leader would resend it to a slow peer indefinitely.
const TIMEOUT_PER_KIB: Duration = Duration::from_millis(4);

/// The timeout for transferring a whole snapshot.
const SNAPSHOT_TIMEOUT: Duration = Duration::from_secs(120);

/// The minimum interval between log messages about a failing peer, so that not every heartbeat logs
/// one.
const FAILURE_LOG_INTERVAL: Duration = Duration::from_secs(10);

type C = TypeConfig;

/// The factory from which openraft gets one client per peer.
#[derive(Clone)]
pub(crate) struct Peers {
    connector: Connector,
    identity: Identity,
    addresses: Arc<AddressBook>,
    rejections: Arc<CopyRejections>,
    divergences: Arc<Divergences>,
    log: LogReader<C, StoredCodec>,
}

impl Peers {
    /// Creates a factory whose clients identify as `identity`.
    pub(super) const fn new(
        connector: Connector,
        identity: Identity,
        addresses: Arc<AddressBook>,
        rejections: Arc<CopyRejections>,
        divergences: Arc<Divergences>,
        log: LogReader<C, StoredCodec>,
    ) -> Self {
        Self {
            connector,
            identity,
            addresses,
            rejections,
            divergences,
            log,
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
        RaftClient {
            connector: self.connector.clone(),
            identity: self.identity,
            target,
            member: node.clone(),
            addresses: Arc::clone(&self.addresses),
            rejections: Arc::clone(&self.rejections),
            divergences: Arc::clone(&self.divergences),
            log: self.log.clone(),
            purpose,
            last_failure_log: Mutex::new(None),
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

/// The Raft client for one peer controller.
pub(crate) struct RaftClient {
    connector: Connector,
    identity: Identity,
    target: u64,
    member: ControllerNode,
    addresses: Arc<AddressBook>,
    rejections: Arc<CopyRejections>,
    divergences: Arc<Divergences>,
    log: LogReader<C, StoredCodec>,
    purpose: Purpose,
    last_failure_log: Mutex<Option<Instant>>,
}

impl RaftClient {
    fn address(&self) -> String {
        self.addresses.address_of(self.target, &self.member)
    }

    async fn post<Q: Serialize, A: DeserializeOwned>(
        &self,
        path: &str,
        message: &Q,
        previous_time: Option<Timestamp>,
        timeout: Duration,
    ) -> Result<A, RPCError<C>> {
        let body = to_msgpack(message)
            .map_err(|error| RPCError::Network(NetworkError::from_string(error)))?;
        let timeout = timeout.saturating_add(extra_timeout(body.len()));
        let mut request = self.request(path, timeout).body(body);
        if let Some(time) = previous_time {
            request = request.header(PREVIOUS_TIME, time.0);
        }
        let call = async {
            let response = request.send(&self.connector, &self.address()).await?;
            response.buffer().await?.msgpack()
        };
        call.await.map_err(|error| self.rpc_error(&error))
    }

    async fn request_vote(
        &self,
        path: &str,
        rpc: VoteRequest<C>,
        timeout: Duration,
    ) -> Result<VoteResponse<C>, RPCError<C>> {
        let bounds = MessageBounds::for_request(&rpc.vote, rpc.last_log_id.as_ref());
        let request = messages::VoteRequest::from(rpc);
        let response: messages::VoteResponse = self.post(path, &request, None, timeout).await?;
        let response = VoteResponse::from(response);
        let validation = bounds.check_vote_response(&response);
        self.accept_if_valid(response, validation)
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

    fn request(&self, path: &str, timeout: Duration) -> Request {
        let mut headers = self
            .identity
            .headers_to(self.target, self.member.directory_id);
        let own_address = self
            .addresses
            .configured()
            .get(&self.identity.controller_id.0);
        let announces =
            self.purpose == Purpose::Heartbeat || [VOTE_PATH, PRE_VOTE_PATH].contains(&path);
        if let Some(address) = own_address.filter(|_| announces) {
            name_source_address(&mut headers, address);
        }
        if self.purpose == Purpose::Heartbeat {
            mark_heartbeat(&mut headers);
        }
        Request::post(path).headers(headers).timeout(timeout)
    }

    /// Converts a call error. openraft backs off after a failed connection or a rejection, and
    /// otherwise retries immediately.
    fn rpc_error(&self, error: &CallError) -> RPCError<C> {
        match error {
            CallError::Unreachable { .. } => {
                self.log_failure(error);
                RPCError::Unreachable(Unreachable::from_string(error))
            }
            CallError::Refused(rejection) => {
                self.rejections.record(self.target, rejection);
                self.divergences
                    .record(self.target, self.member.directory_id, rejection);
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
        let mut last = self.last_failure_log.lock();
        if last.is_some_and(|last| last.elapsed() < FAILURE_LOG_INTERVAL) {
            return;
        }
        *last = Some(Instant::now());
        let controller = self.target;
        match error {
            CallError::Refused(rejection) if rejection.body.retriable => {
                tracing::info!(controller, %error, "a controller is temporarily not accepting raft requests");
            }
            CallError::Refused(_) => {
                tracing::error!(
                    controller,
                    %error,
                    "another controller rejected this controller's request"
                );
            }
            _ => tracing::warn!(controller, %error, "a controller is not responding"),
        }
    }
}

/// Returns the additional timeout for a message of this size.
fn extra_timeout(bytes: usize) -> Duration {
    TIMEOUT_PER_KIB.saturating_mul(u32::try_from(bytes / 1024).unwrap_or(u32::MAX))
}

impl RaftNetworkV2<C> for RaftClient {
    type SnapshotData = ImageSnapshot;

    async fn append_entries(
        &mut self,
        rpc: AppendEntriesRequest<C>,
        option: RPCOption,
    ) -> Result<AppendResult<C>, RPCError<C>> {
        let timeout = match self.purpose {
            Purpose::Heartbeat => option.hard_ttl(),
            Purpose::Replication => APPEND_TIMEOUT,
        };
        let bounds = MessageBounds::for_request(&rpc.vote, rpc.prev_log_id.as_ref());
        // A heartbeat must not wait for the disk.
        let previous_time = match rpc
            .prev_log_id
            .filter(|_| self.purpose == Purpose::Replication)
        {
            Some(id) => stored_time(&self.log, id)
                .await
                .map_err(|error| RPCError::Unreachable(Unreachable::from_string(error)))?,
            None => None,
        };
        let request = messages::AppendRequest::from(rpc);
        let response: messages::AppendResponse = self
            .post(APPEND_PATH, &request, previous_time, timeout)
            .await?;
        let Some(result) = response.result_of(&request) else {
            let cause = "the follower has reported a conflict at the start of the log";
            return Err(RPCError::Unreachable(Unreachable::from_string(cause)));
        };
        if self.purpose == Purpose::Replication
            && matches!(response, messages::AppendResponse::Success)
        {
            self.divergences.clear(self.target);
        }
        let validation = bounds.check_append_response(&result);
        self.accept_if_valid(result, validation)
    }

    async fn vote(
        &mut self,
        rpc: VoteRequest<C>,
        option: RPCOption,
    ) -> Result<VoteResponse<C>, RPCError<C>> {
        self.request_vote(VOTE_PATH, rpc, option.hard_ttl()).await
    }

    async fn pre_vote(
        &mut self,
        rpc: VoteRequest<C>,
        option: RPCOption,
    ) -> Result<VoteResponse<C>, RPCError<C>> {
        self.request_vote(PRE_VOTE_PATH, rpc, option.hard_ttl())
            .await
    }

    async fn full_snapshot(
        &mut self,
        vote: VoteOf<C>,
        snapshot: SnapshotOf<C, ImageSnapshot>,
        cancel: impl Future<Output = ReplicationClosed> + Send + 'static,
        _option: RPCOption,
    ) -> Result<SnapshotResponse<C>, StreamingError<C>> {
        let body = snapshot.snapshot.body;
        let bounds = MessageBounds::for_request(&vote, snapshot.meta.last_log_id.as_ref());
        let head = SnapshotHeader {
            vote,
            meta: snapshot.meta,
            length: body.length(),
            checksum: body.checksum(),
        };
        let stream = encode_snapshot(&head, body)
            .map_err(|error| StreamingError::Network(NetworkError::from_string(error)))?;
        let request = self.request(SNAPSHOT_PATH, SNAPSHOT_TIMEOUT);
        tracing::info!(
            controller = self.target,
            bytes = head.length,
            last = ?head.meta.last_log_id,
            "sending a snapshot"
        );
        let address = self.address();
        let response = request.call_streaming(&self.connector, &address, Body::from_stream(stream));
        tokio::select! {
            closed = cancel => Err(StreamingError::Closed(closed)),
            response = response => {
                let messages::SnapshotResponse { vote } = response.map_err(|error| self.rpc_error(&error))?;
                let response = SnapshotResponse::<C>::new(vote.into());
                let validation = bounds.check_snapshot_response(&response);
                Ok(self.accept_if_valid(response, validation)?)
            }
        }
    }

    async fn transfer_leader(
        &mut self,
        rpc: TransferLeaderRequest<C>,
        option: RPCOption,
    ) -> Result<TransferLeaderResponse<C>, RPCError<C>> {
        let request = messages::TransferRequest::from(rpc);
        let response: messages::TransferResponse = self
            .post(TRANSFER_LEADER_PATH, &request, None, option.hard_ttl())
            .await?;
        Ok(response.map_err(Into::into))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timeout_grows_with_message_size() {
        assert_eq!(extra_timeout(1_000), Duration::ZERO);
        let largest = extra_timeout(8 * 1024 * 1024);
        assert!(largest > Duration::from_secs(30), "{largest:?}");
        assert!(extra_timeout(usize::MAX) > largest);
    }
}
