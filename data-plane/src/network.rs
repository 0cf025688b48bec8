//! [`Network`]: what the data plane asks of other nodes. How they are reached is the broker's business.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use trimaran_replication::leader::{IsrAnswer, IsrProposal};
use trimaran_types::replica::{FetchQuestion, ReplicaFetchResponse};
use trimaran_types::{
    BrokerEpoch, BrokerId, LeaderEpoch, MetadataOffset, TopicId, TopicIdPartition, TopicPartition,
};

use crate::transfer_progress::TransferProgress;

/// A question without an answer, and why. Whoever was asked may have acted on it all the same.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct NoAnswer(pub String);

/// The other nodes.
pub trait Network: Debug + Send + Sync {
    /// Connects to the broker `leader`, which listens for brokers at `address`.
    fn connect<'a>(
        &'a self,
        leader: BrokerId,
        address: &'a str,
    ) -> BoxFuture<'a, Result<Box<dyn FetchStream>, NoAnswer>>;

    /// Has the controllers decide on ISR changes that this broker proposes in its registration
    /// `broker_epoch`; one try.
    fn alter_isr<'a>(
        &'a self,
        broker_epoch: BrokerEpoch,
        proposals: &'a BTreeMap<TopicIdPartition, IsrProposal>,
    ) -> BoxFuture<'a, Result<Vec<(TopicIdPartition, IsrAnswer)>, NoAnswer>>;

    /// Who leads a partition now, by the word of a majority of the controllers; `None` when that is not to
    /// be had within `timeout`.
    fn leadership<'a>(
        &'a self,
        partition: &'a TopicPartition,
        timeout: Duration,
    ) -> BoxFuture<'a, Option<Leadership>>;

    /// Asks the broker `follower` at `address` what its metadata shows about this broker's leaderships.
    /// This broker has applied the metadata before `metadata_end`. Returns `None` if there is no response
    /// within `timeout`.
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

/// Who leads a partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Leadership {
    /// The topic that has the name now.
    pub topic_id: TopicId,
    /// The leader and its epoch, where there is one.
    pub leader: Option<(BrokerId, LeaderEpoch)>,
}

/// A connection to a leader, on which one fetch follows the other. The leader remembers what was asked on it.
pub trait FetchStream: Debug + Send {
    /// Makes the stream advance `progress` while a response is arriving, if it receives responses in parts.
    fn report_progress_to(&mut self, _progress: &TransferProgress) {}

    /// One fetch. When `hurry` comes, another question waits, and the leader answers at once with what it has.
    /// After an error, or when it is given up midway, the stream must be dropped: the next answer on it would
    /// belong to another question.
    fn ask<'a>(
        &'a mut self,
        question: &'a FetchQuestion,
        hurry: BoxFuture<'a, ()>,
    ) -> BoxFuture<'a, Result<ReplicaFetchResponse, NoAnswer>>;
}
