//! [`TestNetwork`]: the other nodes, as the replicas of a test see them.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use trimaran_data_plane::network::{
    FetchStream, FollowerView, LeaderRecord, Network, PartitionLeadership, RpcError,
};
use trimaran_replication::leader::{IsrProposal, IsrResponse};
use trimaran_types::{
    BrokerEpoch, BrokerId, LeaderEpoch, MetadataOffset, Offset, TopicIdPartition, TopicPartition,
};

/// Controllers that only confirm leaderships, and brokers that never respond.
#[derive(Debug, Default)]
pub(crate) struct TestNetwork {
    pub(crate) leaderships: Mutex<BTreeMap<TopicPartition, PartitionLeadership>>,
    pub(crate) are_controllers_unreachable: AtomicBool,
}

impl Network for TestNetwork {
    fn connect<'a>(
        &'a self,
        _: BrokerId,
        _: &'a str,
    ) -> BoxFuture<'a, Result<Box<dyn FetchStream>, RpcError>> {
        Box::pin(std::future::pending())
    }

    fn largest_replicas<'a>(
        &'a self,
        _: BrokerId,
        _: &'a str,
        _: Duration,
    ) -> BoxFuture<'a, Option<Vec<(TopicIdPartition, u64)>>> {
        Box::pin(std::future::ready(Some(Vec::new())))
    }

    fn leader_record<'a>(
        &'a self,
        _: (BrokerId, LeaderEpoch),
        _: &'a str,
        _: TopicIdPartition,
        _: Offset,
        _: Duration,
    ) -> BoxFuture<'a, Option<LeaderRecord>> {
        Box::pin(std::future::ready(None))
    }

    fn alter_isr<'a>(
        &'a self,
        _: BrokerEpoch,
        _: &'a BTreeMap<TopicIdPartition, IsrProposal>,
    ) -> BoxFuture<'a, Result<Vec<(TopicIdPartition, IsrResponse)>, RpcError>> {
        Box::pin(std::future::pending())
    }

    fn leadership<'a>(
        &'a self,
        partition: &'a TopicPartition,
        _: Duration,
    ) -> BoxFuture<'a, Option<PartitionLeadership>> {
        let is_reachable = !self.are_controllers_unreachable.load(Ordering::Relaxed);
        let leadership = self.leaderships.lock().get(partition).copied();
        Box::pin(std::future::ready(leadership.filter(|_| is_reachable)))
    }

    fn follower_view<'a>(
        &'a self,
        _: BrokerId,
        _: &'a str,
        _: MetadataOffset,
        _: Duration,
    ) -> BoxFuture<'a, Option<FollowerView>> {
        Box::pin(std::future::ready(None))
    }
}
