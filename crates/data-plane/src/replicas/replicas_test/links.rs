//! [`Links`]: an in-process network between the test brokers and the controllers.

use std::collections::{BTreeMap, HashMap};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use futures_util::future::{BoxFuture, FutureExt as _};
use parking_lot::Mutex;
use trimaran_replication::leader::{IsrProposal, IsrResponse};
use trimaran_types::replica::{IncrementalFetchRequest, ReplicaFetchResponse};
use trimaran_types::{BrokerEpoch, BrokerId, MetadataOffset, TopicIdPartition, TopicPartition};

use super::quorum::Quorum;
use crate::network::{FetchStream, FollowerView, Network, PartitionLeadership, RpcError};
use crate::replicas::{FollowerSession, Replicas};

/// Runs before each fetch is served.
pub(super) type Hook = Box<dyn Fn() -> BoxFuture<'static, ()> + Send + Sync>;

/// Counters and a hook for the fetches of all followers.
#[derive(Default)]
pub(super) struct Fetches {
    /// The number of fetch requests.
    pub(super) count: AtomicUsize,
    /// The number of fetch streams opened.
    pub(super) streams: AtomicUsize,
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
            Box::new(Link {
                leader: Weak::clone(leader),
                session: FollowerSession::default(),
                fetches: Arc::clone(&self.fetches),
            })
        });
        let unreachable = || RpcError(format!("no broker is listening at {address}"));
        std::future::ready(stream.ok_or_else(unreachable)).boxed()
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
#[derive(Debug)]
struct Link {
    leader: Weak<Replicas>,
    session: FollowerSession,
    fetches: Arc<Fetches>,
}

impl FetchStream for Link {
    fn fetch<'a>(
        &'a mut self,
        request: &'a IncrementalFetchRequest,
        interrupt: BoxFuture<'a, ()>,
    ) -> BoxFuture<'a, Result<ReplicaFetchResponse, RpcError>> {
        self.fetches.count.fetch_add(1, Ordering::Relaxed);
        async move {
            if let Some(before_response) = self.fetches.before_response.get() {
                before_response().await;
            }
            let stopped = || RpcError("the broker has stopped".to_owned());
            let leader = self.leader.upgrade().ok_or_else(stopped)?;
            let interrupt_handle = self.session.interrupt_handle();
            let fetching = leader.follower_fetch(&mut self.session, request.clone());
            tokio::pin!(fetching);
            tokio::select! {
                response = &mut fetching => return Ok(response),
                () = interrupt => interrupt_handle.trigger(),
            }
            Ok(fetching.await)
        }
        .boxed()
    }
}
