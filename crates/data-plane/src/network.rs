//! [`Network`]: the requests that the data plane sends to other nodes. The broker crate provides the transport.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use trimaran_replication::leader::{IsrProposal, IsrResponse};
use trimaran_types::replica::{IncrementalFetchRequest, ReplicaFetchResponse};
use trimaran_types::{
    BrokerEpoch, BrokerId, LeaderEpoch, MetadataOffset, TopicId, TopicIdPartition, TopicPartition,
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

/// A connection that carries sequential fetches to a leader, which keeps the fetch session state
/// for it.
pub trait FetchStream: Debug + Send {
    /// Makes the stream advance `progress` while a response is arriving, if it receives responses in parts.
    fn report_progress_to(&mut self, _progress: &TransferProgress) {}

    /// Sends one fetch request. `interrupt` completes when another request is waiting, and makes
    /// the leader respond immediately.
    ///
    /// After an error or cancellation the caller must drop the stream, because the next response
    /// could belong to the previous request.
    fn fetch<'a>(
        &'a mut self,
        request: &'a IncrementalFetchRequest,
        interrupt: BoxFuture<'a, ()>,
    ) -> BoxFuture<'a, Result<ReplicaFetchResponse, RpcError>>;
}
