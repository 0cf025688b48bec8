//! Forwards reads and offset queries over one stream per leader, opened on first use.
//!
//! The leader responds to every query within its timeout. A response may still wait behind large ones,
//! so the caller gives up only if the stream has become silent.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use http::StatusCode;
use parking_lot::RwLock;
use tokio::sync::{mpsc, oneshot};
use tokio_util::sync::CancellationToken;
use trimaran_api::paths;
use trimaran_api::replica::read_stream::{
    PartitionQuery, QueryResult, READ_PROTOCOL, ReadRequest, ReadResponse,
};
use trimaran_api::rpc::CallError;
use trimaran_transport::Upgraded;
use trimaran_types::{BrokerEpoch, BrokerId};

use super::remote::{Callee, NETWORK_SLACK};
use crate::peer::PeerClient;
use crate::peer::message_stream::MessageStream;
use crate::peer::stream::MessageError;

/// How long an overdue response is awaited after the last bytes of any other.
const SILENCE_TIMEOUT: Duration = Duration::from_secs(2);

/// A result, and the record batches that belong to it.
type Response = (QueryResult, Bytes);
/// A message for the leader, and the recipient of its response.
type Command = (
    ReadRequest,
    Option<oneshot::Sender<Result<Response, CallError>>>,
);

/// This broker's read streams, by leader. Cheap to clone.
#[derive(Debug, Clone)]
pub(super) struct ReadStreams {
    peers: PeerClient,
    links: Arc<RwLock<BTreeMap<BrokerId, Arc<Link>>>>,
}

/// The stream to one process of a leader.
#[derive(Debug)]
struct Link {
    address: String,
    broker_epoch: Option<BrokerEpoch>,
    /// Each waiting caller has at most two commands here, which bounds the channel.
    commands: mpsc::UnboundedSender<Command>,
    next_id: AtomicU64,
    status: Arc<LinkStatus>,
}

/// What the callers and the task of a stream share.
#[derive(Debug, Default)]
struct LinkStatus {
    /// Grows whenever bytes arrive.
    progress: AtomicU64,
    /// Whether the leader runs a release without read streams.
    is_unsupported: AtomicBool,
    close: CancellationToken,
}

/// Cancels its query at the leader when it is dropped before the response.
struct PendingQuery<'a> {
    link: &'a Link,
    id: Option<u64>,
}

impl Drop for PendingQuery<'_> {
    fn drop(&mut self) {
        if let Some(id) = self.id {
            // A closed stream has no queries.
            let _ = self.link.commands.send((ReadRequest::Cancel(id), None));
        }
    }
}

impl ReadStreams {
    pub(super) fn new(peers: PeerClient) -> Self {
        let links = Arc::default();
        Self { peers, links }
    }

    /// Runs a query at the leader. Returns `None` if the leader's release has no read streams.
    pub(super) async fn query(
        &self,
        callee: &Callee,
        query: PartitionQuery,
        timeout: Duration,
    ) -> Result<Option<Response>, CallError> {
        let link = self.link_to(callee);
        match link.query(callee, query, timeout).await {
            Err(_) if link.status.is_unsupported.load(Ordering::Acquire) => Ok(None),
            Err(error) => Err(error),
            Ok((QueryResult::TimedOut, _)) => Err(link.timed_out()),
            Ok((result, batches)) => Ok(Some((result.into_result()?, batches))),
        }
    }

    fn link_to(&self, callee: &Callee) -> Arc<Link> {
        let find = |links: &BTreeMap<BrokerId, Arc<Link>>| {
            let link = links.get(&callee.broker_id)?;
            let is_usable = link.address == callee.address
                && link.broker_epoch == callee.broker_epoch
                && (!link.commands.is_closed()
                    || link.status.is_unsupported.load(Ordering::Acquire));
            is_usable.then(|| Arc::clone(link))
        };
        if let Some(link) = find(&self.links.read()) {
            return link;
        }
        let mut links = self.links.write();
        if let Some(link) = find(&links) {
            return link;
        }
        let (commands, receiver) = mpsc::unbounded_channel();
        let link = Arc::new(Link {
            address: callee.address.clone(),
            broker_epoch: callee.broker_epoch,
            commands,
            next_id: AtomicU64::new(0),
            status: Arc::default(),
        });
        let status = Arc::clone(&link.status);
        tokio::spawn(run_link(
            self.peers.clone(),
            callee.clone(),
            receiver,
            status,
        ));
        links.insert(callee.broker_id, Arc::clone(&link));
        link
    }
}

impl Link {
    async fn query(
        &self,
        callee: &Callee,
        query: PartitionQuery,
        timeout: Duration,
    ) -> Result<Response, CallError> {
        let id = self.next_id.fetch_add(1, Ordering::Relaxed);
        let request = ReadRequest::Start {
            id,
            partition: callee.partition,
            query,
            timeout_ms: u64::try_from(timeout.as_millis()).unwrap_or(u64::MAX),
        };
        let (reply, mut response) = oneshot::channel();
        // A closed stream drops the command, which ends the wait below.
        let _ = self.commands.send((request, Some(reply)));
        let mut pending = PendingQuery {
            link: self,
            id: Some(id),
        };
        let mut wait = timeout.saturating_add(NETWORK_SLACK);
        loop {
            let progress = self.status.progress.load(Ordering::Relaxed);
            if let Ok(result) = tokio::time::timeout(wait, &mut response).await {
                pending.id = None;
                return result.unwrap_or_else(|_| {
                    Err(CallError::Broken {
                        address: self.address.clone(),
                        cause: "the read stream has closed".to_owned(),
                    })
                });
            }
            if self.status.progress.load(Ordering::Relaxed) == progress {
                self.status.close.cancel();
                return Err(self.timed_out());
            }
            wait = SILENCE_TIMEOUT;
        }
    }

    fn timed_out(&self) -> CallError {
        CallError::TimedOut {
            address: self.address.clone(),
        }
    }
}

/// Opens the stream and runs it until it fails, is closed or has no more users.
async fn run_link(
    peers: PeerClient,
    callee: Callee,
    mut commands: mpsc::UnboundedReceiver<Command>,
    status: Arc<LinkStatus>,
) {
    let (leader, address) = (callee.broker_id, callee.address.as_str());
    let opening = peers.open_stream(leader, address, paths::READ_STREAM, READ_PROTOCOL);
    let error = match opening.await {
        Ok(stream) => {
            let running = exchange(MessageStream::new(stream), &mut commands, &status);
            if let Some(Err(error)) = status.close.run_until_cancelled(running).await {
                tracing::debug!(%leader, address, %error, "read stream closed");
            }
            return;
        }
        Err(error) => error,
    };
    status
        .is_unsupported
        .store(is_unknown_route(&error), Ordering::Release);
    commands.close();
    while let Some((_, reply)) = commands.recv().await {
        if let Some(reply) = reply {
            // The caller may have given up.
            let _ = reply.send(Err(error.clone()));
        }
    }
}

async fn exchange(
    mut stream: MessageStream<Upgraded>,
    commands: &mut mpsc::UnboundedReceiver<Command>,
    status: &LinkStatus,
) -> Result<Infallible, MessageError> {
    let mut replies = BTreeMap::new();
    let on_progress = || {
        status.progress.fetch_add(1, Ordering::Relaxed);
    };
    loop {
        tokio::select! {
            biased;
            command = commands.recv() => {
                let (request, reply) = command.ok_or(MessageError::Closed)?;
                let (ReadRequest::Start { id, .. } | ReadRequest::Cancel(id)) = request;
                match reply {
                    Some(reply) => replies.insert(id, reply),
                    None => replies.remove(&id),
                };
                stream.send(&request)?;
            }
            received = stream.receive_with_payload(on_progress) => {
                let (ReadResponse { id, result }, batches) = received?;
                if let Some(reply) = replies.remove(&id) {
                    let _ = reply.send(Ok((result, batches)));
                }
            }
        }
    }
}

/// Returns whether a broker of an earlier release has rejected the request for a stream.
pub(super) fn is_unknown_route(error: &CallError) -> bool {
    matches!(error, CallError::Refused(error) if error.status == StatusCode::NOT_FOUND)
}
