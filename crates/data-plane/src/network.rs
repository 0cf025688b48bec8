//! [`Network`]: the requests that the data plane sends to other nodes. The broker crate provides the transport.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use trimaran_replication::leader::{IsrProposal, IsrResponse};
use trimaran_types::replica::IncrementalFetchRequest;
use trimaran_types::replica::StreamedResponse;
use trimaran_types::{
    BrokerEpoch, BrokerId, LeaderEpoch, MetadataOffset, Offset, TopicId, TopicIdPartition,
    TopicPartition,
};

use crate::transfer_progress::TransferProgress;

/// A request got no response. The remote node may still have processed it.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct RpcError(pub String);

/// A client for other brokers and the controllers.
pub trait Network: Debug + Send + Sync {
    /// Connects to the broker `leader` at its inter-broker `address`.
    fn connect<'a>(
        &'a self,
        leader: BrokerId,
        address: &'a str,
    ) -> BoxFuture<'a, Result<Box<dyn FetchStream>, RpcError>>;

    /// Returns the bytes of the largest replicas of `broker`, or `None` if there is no response
    /// within `timeout`.
    fn largest_replicas<'a>(
        &'a self,
        broker: BrokerId,
        address: &'a str,
        timeout: Duration,
    ) -> BoxFuture<'a, Option<Vec<(TopicIdPartition, u64)>>>;

    /// Returns what a partition's leader, given with its epoch, has at `offset`. Returns `None` if it does
    /// not respond within `timeout`, leads in another epoch, or has not committed the offset yet.
    fn leader_record<'a>(
        &'a self,
        leader: (BrokerId, LeaderEpoch),
        address: &'a str,
        partition: TopicIdPartition,
        offset: Offset,
        timeout: Duration,
    ) -> BoxFuture<'a, Option<LeaderRecord>>;

    /// Sends this broker's ISR proposals to the controllers, without retrying.
    fn alter_isr<'a>(
        &'a self,
        broker_epoch: BrokerEpoch,
        proposals: &'a BTreeMap<TopicIdPartition, IsrProposal>,
    ) -> BoxFuture<'a, Result<Vec<(TopicIdPartition, IsrResponse)>, RpcError>>;

    /// Returns a partition's current leader as confirmed by a majority of the controllers, or
    /// `None` if there is no confirmation within `timeout`.
    fn leadership<'a>(
        &'a self,
        partition: &'a TopicPartition,
        timeout: Duration,
    ) -> BoxFuture<'a, Option<PartitionLeadership>>;

    /// Queries the broker `follower` at `address` for its view of the partitions that this broker
    /// leads. This broker has applied the metadata before `metadata_end`. Returns `None` if there
    /// is no response within `timeout`.
    fn follower_view<'a>(
        &'a self,
        follower: BrokerId,
        address: &'a str,
        metadata_end: MetadataOffset,
        timeout: Duration,
    ) -> BoxFuture<'a, Option<FollowerView>>;
}

/// What a leader's log has at an offset.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LeaderRecord {
    /// The log ends before the offset.
    Missing,
    /// The log starts after the offset.
    Deleted,
    /// The log has lost its oldest segments, so no record shows that it has the earlier ones.
    LostStart,
    /// Compaction has removed the record.
    Compacted,
    /// The log has a committed record of this leader epoch.
    InEpoch(LeaderEpoch),
}

/// What another broker's metadata shows about this broker's leaderships.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum FollowerView {
    /// The other broker has no newer metadata than this broker.
    NotNewer,
    /// The other broker has newer metadata, in which this broker leads these partitions in these epochs.
    Newer(Arc<BTreeMap<TopicIdPartition, LeaderEpoch>>),
}

/// The current leader of a partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PartitionLeadership {
    /// The id of the topic that currently has the requested name.
    pub topic_id: TopicId,
    /// The leader and its epoch, or `None` if the partition has no leader.
    pub leader: Option<(BrokerId, LeaderEpoch)>,
}

/// A connection to a leader, which keeps a fetch session for it.
pub trait FetchStream: Debug + Send {
    /// Makes the stream advance `progress` while a response is arriving, if it receives responses in parts.
    fn report_progress_to(&mut self, _progress: &TransferProgress) {}

    /// Whether both sides may send at any time. Otherwise the leader runs an earlier release, and
    /// requests and responses must alternate.
    fn is_pipelined(&self) -> bool;

    /// Queues a request, which is transmitted during [`Self::receive`].
    ///
    /// # Errors
    /// Fails if the request cannot be encoded.
    fn send(&mut self, request: IncrementalFetchRequest) -> Result<(), RpcError>;

    /// Makes the leader of an alternating stream respond now. Repeated calls have no effect.
    fn interrupt(&mut self) {}

    /// Waits for the next response. Cancel safe. After an error, the caller must drop the stream.
    fn receive(&mut self) -> BoxFuture<'_, Result<StreamedResponse, RpcError>>;
}
