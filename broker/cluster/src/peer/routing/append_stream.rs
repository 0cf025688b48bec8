//! Forwards small appends to other brokers over one stream per leader, opened on first use.
//!
//! All appends that are queued when the stream becomes writable are sent in one write, as are the
//! responses; no append is delayed to form larger writes. Only this module can determine whether an
//! append was sent. One that was never written to a connection may be retried elsewhere. One that
//! was written either gets the leader's response or has an unknown outcome, and this module never
//! resends it.
//!
//! The numbers of queued appends, in-flight appends and unwritten bytes are all bounded.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use parking_lot::RwLock;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::sync::mpsc::error::TrySendError;
use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use trimaran_api::paths;
use trimaran_api::replica::append_stream::{
    AppendFrame, AppendResponseFrame, FrameError, PROTOCOL,
};
use trimaran_api::replica::{AppendResponse, RequiredAcks};
use trimaran_api::rpc::CallError;
use trimaran_types::{BrokerEpoch, BrokerId, TopicIdPartition};

use super::remote::{Callee, NETWORK_SLACK};
use crate::peer::PeerClient;
use crate::peer::stream::reserve_input;

/// The capacity of the append queue. When it is full, callers wait until their deadline.
const QUEUE_CAPACITY: usize = 1_024;
/// The maximum number of in-flight appends. Further appends stay queued.
const PENDING_MAX: usize = 4_096;
/// The task stops dequeuing appends while this many bytes are waiting to be written.
const OUTPUT_BYTES_MAX: usize = 1024 * 1024;
/// The size of the read buffer, which can hold many responses.
const INPUT_BYTES: usize = 32 * 1024;

/// The result of a forwarded append.
type AppendResult = Result<AppendResponse, CallError>;

/// An append that has not been written to a connection yet.
#[derive(Debug)]
struct Outgoing {
    partition: TopicIdPartition,
    acks: RequiredAcks,
    /// The time by which the leader must respond.
    deadline: Instant,
    batches: Bytes,
    reply: oneshot::Sender<AppendResult>,
}

/// A leader's address and broker epoch. A stream belongs to one epoch, because a restarted leader
/// may have the same name but another IP address, and nothing then closes the old connection.
type Endpoint = (String, Option<BrokerEpoch>);

/// This broker's append streams and their endpoints, by leader id. Cheap to clone.
#[derive(Debug, Clone)]
pub(super) struct AppendStreams {
    peers: PeerClient,
    links: Arc<RwLock<HashMap<BrokerId, (Endpoint, Link)>>>,
}

impl AppendStreams {
    /// Creates an empty set of streams.
    pub(super) fn new(peers: PeerClient) -> Self {
        let links = Arc::default();
        Self { peers, links }
    }

    /// Appends on the leader. `batches` must fit in one frame.
    ///
    /// # Errors
    /// [`CallError::Unreachable`] guarantees that nothing was sent.
    pub(super) async fn append(
        &self,
        callee: &Callee,
        batches: Bytes,
        acks: RequiredAcks,
        timeout: Duration,
    ) -> AppendResult {
        let (reply, result) = oneshot::channel();
        let (started, address) = (Instant::now(), callee.address.as_str());
        let deadline = started + timeout;
        let outgoing = Outgoing {
            partition: callee.partition,
            acks,
            deadline,
            batches,
            reply,
        };
        let link = self.enqueue(callee, outgoing).await?;
        match tokio::time::timeout_at(deadline + NETWORK_SLACK, result).await {
            Ok(Ok(result)) => result,
            Ok(Err(_)) => Err(CallError::Broken {
                address: address.to_owned(),
                cause: "the stream ended without a response".to_owned(),
            }),
            Err(_) => {
                link.close_if_idle_since(started);
                Err(CallError::TimedOut {
                    address: address.to_owned(),
                })
            }
        }
    }

    /// Queues an append on its stream. If the queue is full, waits until the append's deadline.
    async fn enqueue(&self, callee: &Callee, outgoing: Outgoing) -> Result<Link, CallError> {
        let not_sent = |cause: &str| CallError::Unreachable {
            address: callee.address.clone(),
            cause: cause.to_owned(),
        };
        let link = self.link_to(callee);
        match link.appends.try_send(outgoing) {
            Ok(()) => Ok(link),
            Err(TrySendError::Closed(_)) => Err(not_sent("the append stream has just closed")),
            Err(TrySendError::Full(outgoing)) => {
                let deadline = outgoing.deadline;
                let sending = tokio::time::timeout_at(deadline, link.appends.send(outgoing));
                match sending.await {
                    Ok(Ok(())) => Ok(link),
                    Ok(Err(_)) => Err(not_sent("the append stream has just closed")),
                    Err(_) => Err(not_sent("the append queue is full")),
                }
            }
        }
    }

    /// Returns the stream to a leader, opening a new one if there is none or it has closed.
    fn link_to(&self, callee: &Callee) -> Link {
        let find = |links: &HashMap<BrokerId, (Endpoint, Link)>| {
            let ((address, epoch), link) = links.get(&callee.broker_id)?;
            let is_current = *address == callee.address && *epoch == callee.broker_epoch;
            (is_current && !link.appends.is_closed()).then(|| link.clone())
        };
        if let Some(link) = find(&self.links.read()) {
            return link;
        }
        let mut links = self.links.write();
        if let Some(link) = find(&links) {
            return link;
        }
        // Remove closed streams, so that entries for dead leaders do not accumulate.
        links.retain(|_, (_, link)| !link.appends.is_closed());
        let link = Link::start(self.peers.clone(), callee);
        let entry = ((callee.address.clone(), callee.broker_epoch), link.clone());
        links.insert(callee.broker_id, entry);
        link
    }
}

/// The append stream to one leader. It closes with its connection, and the next append opens a new
/// one.
#[derive(Debug, Clone)]
struct Link {
    appends: mpsc::Sender<Outgoing>,
    last_activity: Arc<LastActivity>,
    cancellation: CancellationToken,
}

/// The time at which data was last received from the leader.
#[derive(Debug)]
struct LastActivity {
    created_at: Instant,
    /// Microseconds from `created_at` to the last read (at least 1), or 0 if no data has been
    /// received.
    last_read_us: AtomicU64,
}

impl LastActivity {
    fn record_read(&self) {
        let elapsed_us = u64::try_from(self.created_at.elapsed().as_micros()).unwrap_or(u64::MAX);
        self.last_read_us
            .store(elapsed_us.max(1), Ordering::Relaxed);
    }

    fn is_idle_since(&self, since: Instant) -> bool {
        let since = since.saturating_duration_since(self.created_at).as_micros();
        let last_read = self.last_read_us.load(Ordering::Relaxed);
        last_read == 0 || u128::from(last_read) < since
    }
}

impl Link {
    /// Starts opening a stream. Appends can be queued immediately.
    fn start(peers: PeerClient, callee: &Callee) -> Self {
        let (sender, appends) = mpsc::channel(QUEUE_CAPACITY);
        let last_activity = Arc::new(LastActivity {
            created_at: Instant::now(),
            last_read_us: AtomicU64::new(0),
        });
        let cancellation = CancellationToken::new();
        let task = ConnectionTask {
            peers,
            leader: callee.broker_id,
            address: callee.address.clone(),
            last_activity: Arc::clone(&last_activity),
            cancellation: cancellation.clone(),
        };
        tokio::spawn(task.run(appends));
        Self {
            appends: sender,
            last_activity,
            cancellation,
        }
    }

    /// Closes the stream if the leader has sent no data after `since`. The connection is presumed
    /// dead, and further appends on it would also time out.
    fn close_if_idle_since(&self, since: Instant) {
        if self.last_activity.is_idle_since(since) {
            self.cancellation.cancel();
        }
    }
}

struct ConnectionTask {
    peers: PeerClient,
    leader: BrokerId,
    address: String,
    last_activity: Arc<LastActivity>,
    cancellation: CancellationToken,
}

impl ConnectionTask {
    async fn run(self, mut appends: mpsc::Receiver<Outgoing>) {
        let address = self.address.as_str();
        let opening = self
            .peers
            .open_stream(self.leader, address, paths::APPEND_STREAM, PROTOCOL);
        let error = match opening.await {
            Ok(stream) => {
                let mut pending = Pending::default();
                let cause = self.run_stream(stream, &mut appends, &mut pending).await;
                tracing::debug!(leader = %self.leader, address, cause, "append stream closed");
                appends.close();
                pending.fail_all(address, &cause);
                unsent(address, &cause)
            }
            Err(error) => {
                tracing::debug!(leader = %self.leader, address, %error, "failed to open append stream");
                appends.close();
                error
            }
        };
        while let Some(outgoing) = appends.recv().await {
            // A rejection by the leader applies to every queued append. Any other error means that
            // they were never sent.
            let append_error = match &error {
                CallError::Refused(api_error) => CallError::Refused(api_error.clone()),
                other => unsent(address, other),
            };
            let _ = outgoing.reply.send(Err(append_error));
        }
    }

    /// Sends appends and dispatches responses until the connection ends, then returns the reason.
    async fn run_stream(
        &self,
        stream: impl tokio::io::AsyncRead + tokio::io::AsyncWrite,
        appends: &mut mpsc::Receiver<Outgoing>,
        pending: &mut Pending,
    ) -> String {
        let (mut reader, mut writer) = tokio::io::split(stream);
        let (mut input, mut output) = (BytesMut::new(), BytesMut::new());
        let mut dequeued = Vec::new();
        loop {
            reserve_input(&mut input, INPUT_BYTES);
            let has_capacity = pending.len() < PENDING_MAX && output.len() < OUTPUT_BYTES_MAX;
            tokio::select! {
                read = reader.read_buf(&mut input) => match read {
                    Ok(0) => return "the leader closed the stream".to_owned(),
                    Ok(_) => {
                        self.last_activity.record_read();
                        if let Err(error) = pending.dispatch_responses(&mut input) {
                            return error.to_string();
                        }
                    }
                    Err(error) => return error.to_string(),
                },
                written = writer.write_buf(&mut output), if !output.is_empty() => match written {
                    Ok(0) => return "the leader stopped accepting data".to_owned(),
                    Ok(_) => {}
                    Err(error) => return error.to_string(),
                },
                count = appends.recv_many(&mut dequeued, QUEUE_CAPACITY), if has_capacity => {
                    if count == 0 {
                        return "the stream is no longer in use".to_owned();
                    }
                    for outgoing in dequeued.drain(..) {
                        pending.encode_append(outgoing, &self.address, &mut output);
                    }
                }
                () = self.cancellation.cancelled() => return "the leader is not responding".to_owned(),
            }
        }
    }
}

/// The in-flight appends of one connection. An append is registered before its first byte can be
/// written, and is removed when its response arrives or the connection ends.
#[derive(Debug, Default)]
struct Pending {
    last_id: u64,
    replies: HashMap<u64, oneshot::Sender<AppendResult>>,
}

impl Pending {
    fn len(&self) -> usize {
        self.replies.len()
    }

    /// Encodes an append at the end of `output`. Skips it if the caller is no longer waiting.
    fn encode_append(&mut self, outgoing: Outgoing, address: &str, output: &mut BytesMut) {
        if outgoing.reply.is_closed() {
            return;
        }
        let remaining = outgoing.deadline.saturating_duration_since(Instant::now());
        let id = self.last_id + 1;
        let frame = AppendFrame {
            id,
            partition: outgoing.partition,
            acks: outgoing.acks,
            timeout_ms: u32::try_from(remaining.as_millis()).unwrap_or(u32::MAX),
            batches: outgoing.batches,
        };
        match frame.encode(output) {
            Ok(()) => {
                self.last_id = id;
                self.replies.insert(id, outgoing.reply);
            }
            Err(error) => {
                let _ = outgoing.reply.send(Err(unsent(address, &error)));
            }
        }
    }

    /// Delivers the complete responses at the start of `input` to their callers.
    ///
    /// # Errors
    /// Fails if the input is not a valid response frame.
    fn dispatch_responses(&mut self, input: &mut BytesMut) -> Result<(), FrameError> {
        while let Some(AppendResponseFrame { id, result }) = AppendResponseFrame::decode(input)? {
            if let Some(reply) = self.replies.remove(&id) {
                // The caller may have stopped waiting.
                let _ = reply.send(result.map_err(CallError::Refused));
            }
        }
        Ok(())
    }

    /// Fails all in-flight appends after the connection has ended. Their outcome is unknown.
    fn fail_all(self, address: &str, cause: &str) {
        for reply in self.replies.into_values() {
            let _ = reply.send(Err(CallError::Broken {
                address: address.to_owned(),
                cause: cause.to_owned(),
            }));
        }
    }
}

/// Returns the error for an append that was never written to a connection.
fn unsent(address: &str, cause: &dyn std::fmt::Display) -> CallError {
    CallError::Unreachable {
        address: address.to_owned(),
        cause: cause.to_string(),
    }
}

#[cfg(test)]
mod append_stream_test;
