//! Forwards small appends to other brokers over one stream per leader, opened on first use.
//!
//! All appends that are queued when the stream becomes writable are sent in one write, as are the
//! responses; no append is delayed to form larger writes. Only this module can determine whether an
//! append was sent. One that was never written to a connection may be retried elsewhere. One that
//! was written either gets the leader's response or has an unknown outcome, and this module never
//! resends it.
//!
//! The numbers of queued appends, in-flight appends and unwritten bytes are all bounded.

mod link;
mod pending;

#[cfg(test)]
mod append_stream_test;

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use reqwest::Client;
use tokio::sync::mpsc::error::TrySendError;
use tokio::sync::oneshot;
use tokio::time::Instant;
use trimaran_api::client::CallError;
use trimaran_api::replica::{AppendResponse, RequiredAcks};
use trimaran_types::{BrokerId, ClusterId, TopicIdPartition};

use self::link::Link;
use super::remote::{Callee, NETWORK_SLACK};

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

/// This broker's append streams and their addresses, by leader id. Cheap to clone.
#[derive(Debug, Clone)]
pub(super) struct AppendStreams {
    http: Client,
    cluster_id: ClusterId,
    links: Arc<Mutex<HashMap<BrokerId, (String, Link)>>>,
}

impl AppendStreams {
    /// Creates an empty set of streams.
    pub(super) fn new(http: Client, cluster_id: ClusterId) -> Self {
        let links = Arc::default();
        Self {
            http,
            cluster_id,
            links,
        }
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
        let mut links = self.links.lock();
        if let Some((address, link)) = links.get(&callee.broker_id)
            && *address == callee.address
            && !link.appends.is_closed()
        {
            return link.clone();
        }
        // Remove closed streams, so that entries for dead leaders do not accumulate.
        links.retain(|_, (_, link)| !link.appends.is_closed());
        let link = Link::start(self.http.clone(), self.cluster_id, callee);
        let entry = (callee.address.clone(), link.clone());
        links.insert(callee.broker_id, entry);
        link
    }
}
