//! [`Links`]: an in-process network between the test brokers and the controllers.

use std::collections::{BTreeMap, HashMap};
use std::sync::atomic::AtomicBool;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use futures_util::future::{BoxFuture, FutureExt as _};
use futures_util::stream::{self, BoxStream, StreamExt as _};
use parking_lot::Mutex;
use tokio::sync::mpsc;
use trimaran_replication::leader::{IsrProposal, IsrResponse};
use trimaran_types::replica::IncrementalFetchRequest;
use trimaran_types::replica::StreamedResponse;
use trimaran_types::{
    BrokerEpoch, BrokerId, LeaderEpoch, MetadataOffset, Offset, TopicIdPartition, TopicPartition,
};

use super::quorum::Quorum;
use crate::network::{
    FetchStream, FollowerView, LeaderRecord, Network, PartitionLeadership, RpcError,
};
use crate::replicas::{FetchInterrupt, PipelinedSession};
use crate::replicas::{FollowerSession, Replicas};

/// Runs before each fetch is served.
pub(super) type Hook = Box<dyn Fn() -> BoxFuture<'static, ()> + Send + Sync>;

/// Counters and a hook for the fetches of all followers.
#[derive(Default)]
pub(super) struct Fetches {
    /// The number of fetch requests.
    pub(super) count: AtomicUsize,
    /// How often the stream that has responded last had queried an owner.
    pub(super) owner_queries: AtomicUsize,
    /// The number of fetch streams opened.
    pub(super) streams: AtomicUsize,
    /// Whether new streams behave like those to an earlier release.
    pub(super) are_alternating: AtomicBool,
    pub(super) before_response: OnceLock<Hook>,
}

impl std::fmt::Debug for Fetches {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("Fetches").field(&self.count).finish()
    }
}

/// Maps addresses to brokers.
#[derive(Debug)]
pub(super) struct Links {
    quorum: Arc<Quorum>,
    brokers: Mutex<HashMap<String, Weak<Replicas>>>,
    pub(super) fetches: Arc<Fetches>,
}

impl Links {
    pub(super) fn new(quorum: Arc<Quorum>) -> Self {
        Self {
            quorum,
            brokers: Mutex::default(),
            fetches: Arc::default(),
        }
    }

    /// Makes `replicas` reachable at `address` until they are dropped.
    pub(super) fn listen(&self, address: &str, replicas: &Arc<Replicas>) {
        let mut brokers = self.brokers.lock();
        brokers.insert(address.to_owned(), Arc::downgrade(replicas));
    }
}

impl Network for Links {
    fn connect<'a>(
        &'a self,
        _leader: BrokerId,
        address: &'a str,
    ) -> BoxFuture<'a, Result<Box<dyn FetchStream>, RpcError>> {
        self.fetches.streams.fetch_add(1, Ordering::Relaxed);
        let brokers = self.brokers.lock();
        let stream = brokers.get(address).map(|leader| -> Box<dyn FetchStream> {
            Box::new(Link::open(Weak::clone(leader), Arc::clone(&self.fetches)))
        });
        let unreachable = || RpcError(format!("no broker is listening at {address}"));
        std::future::ready(stream.ok_or_else(unreachable)).boxed()
    }

    /// A leader that the test has not started counts as empty.
    fn largest_replicas<'a>(
        &'a self,
        _broker: BrokerId,
        address: &'a str,
        _timeout: Duration,
    ) -> BoxFuture<'a, Option<Vec<(TopicIdPartition, u64)>>> {
        let leader = self.brokers.lock().get(address).and_then(Weak::upgrade);
        let sizes = leader.map(|replicas| replicas.replica_sizes());
        let sizes = sizes.unwrap_or_else(|| {
            let image = self.quorum.image.borrow();
            image
                .partitions()
                .map(|partition| (partition.id(), 0))
                .collect()
        });
        std::future::ready(Some(sizes)).boxed()
    }

    fn leader_record<'a>(
        &'a self,
        _leader: (BrokerId, LeaderEpoch),
        address: &'a str,
        partition: TopicIdPartition,
        offset: Offset,
        _timeout: Duration,
    ) -> BoxFuture<'a, Option<LeaderRecord>> {
        let leader = self.brokers.lock().get(address).and_then(Weak::upgrade);
        let replica = leader.and_then(|replicas| replicas.get(partition));
        let record = replica.and_then(|replica| match offset < replica.reader().log_end() {
            true => replica
                .reader()
                .epochs()
                .epoch_at(offset)
                .map(LeaderRecord::InEpoch),
            false => Some(LeaderRecord::Missing),
        });
        std::future::ready(record).boxed()
    }

    fn alter_isr<'a>(
        &'a self,
        _broker_epoch: BrokerEpoch,
        proposals: &'a BTreeMap<TopicIdPartition, IsrProposal>,
    ) -> BoxFuture<'a, Result<Vec<(TopicIdPartition, IsrResponse)>, RpcError>> {
        let responses = proposals
            .iter()
            .map(|(id, proposal)| (*id, self.quorum.alter(*id, proposal)));
        std::future::ready(Ok(responses.collect())).boxed()
    }

    /// These controllers never confirm leadership.
    fn leadership<'a>(
        &'a self,
        _partition: &'a TopicPartition,
        _timeout: Duration,
    ) -> BoxFuture<'a, Option<PartitionLeadership>> {
        std::future::ready(None).boxed()
    }

    /// The followers do not respond either, so only a lease confirms a leadership.
    fn follower_view<'a>(
        &'a self,
        _follower: BrokerId,
        _address: &'a str,
        _metadata_end: MetadataOffset,
        _timeout: Duration,
    ) -> BoxFuture<'a, Option<FollowerView>> {
        std::future::ready(None).boxed()
    }
}

/// A fetch stream that counts requests and fails once the leader's broker stops.
struct Link {
    requests: mpsc::UnboundedSender<IncrementalFetchRequest>,
    responses: BoxStream<'static, StreamedResponse>,
    /// Set if requests and responses alternate.
    interrupt: Option<FetchInterrupt>,
}

impl std::fmt::Debug for Link {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Link")
    }
}

struct LeaderEnd {
    leader: Weak<Replicas>,
    requests: mpsc::UnboundedReceiver<IncrementalFetchRequest>,
    fetches: Arc<Fetches>,
    requests_applied: u64,
}

impl LeaderEnd {
    async fn on_request(&mut self) {
        self.requests_applied += 1;
        self.fetches.count.fetch_add(1, Ordering::Relaxed);
        if let Some(before_response) = self.fetches.before_response.get() {
            before_response().await;
        }
    }

    async fn push(&mut self, session: &mut PipelinedSession) -> Option<StreamedResponse> {
        loop {
            let request = tokio::select! {
                request = self.requests.recv() => Some(request?),
                () = session.changed() => None,
            };
            let leader = self.leader.upgrade()?;
            if let Some(request) = request {
                self.on_request().await;
                session.apply(&leader, request);
            }
            if let Some(streamed) = session.next_response(&leader).await {
                self.fetches
                    .owner_queries
                    .store(session.query_count(), Ordering::Relaxed);
                return Some(streamed);
            }
        }
    }

    async fn respond(&mut self, session: &mut FollowerSession) -> Option<StreamedResponse> {
        let request = self.requests.recv().await?;
        self.on_request().await;
        Some(StreamedResponse {
            requests_applied: self.requests_applied,
            response: self
                .leader
                .upgrade()?
                .follower_fetch(session, request)
                .await,
        })
    }
}

impl Link {
    fn open(leader: Weak<Replicas>, fetches: Arc<Fetches>) -> Self {
        let (requests, receiver) = mpsc::unbounded_channel();
        let alternating = fetches
            .are_alternating
            .load(Ordering::Relaxed)
            .then(FollowerSession::default);
        let interrupt = alternating.as_ref().map(FollowerSession::interrupt_handle);
        let end = LeaderEnd {
            leader,
            requests: receiver,
            fetches,
            requests_applied: 0,
        };
        let responses = match alternating {
            Some(session) => stream::unfold((end, session), |(mut end, mut session)| async move {
                Some((end.respond(&mut session).await?, (end, session)))
            })
            .boxed(),
            None => stream::unfold(
                (end, PipelinedSession::default()),
                |(mut end, mut session)| async move {
                    Some((end.push(&mut session).await?, (end, session)))
                },
            )
            .boxed(),
        };
        Self {
            requests,
            responses,
            interrupt,
        }
    }
}

fn stopped() -> RpcError {
    RpcError("the broker has stopped".to_owned())
}

impl FetchStream for Link {
    fn is_pipelined(&self) -> bool {
        self.interrupt.is_none()
    }

    fn send(&mut self, request: IncrementalFetchRequest) -> Result<(), RpcError> {
        self.requests.send(request).map_err(|_| stopped())
    }

    fn interrupt(&mut self) {
        self.interrupt.as_ref().unwrap().trigger();
    }

    fn receive(&mut self) -> BoxFuture<'_, Result<StreamedResponse, RpcError>> {
        self.responses
            .next()
            .map(|next| next.ok_or_else(stopped))
            .boxed()
    }
}
