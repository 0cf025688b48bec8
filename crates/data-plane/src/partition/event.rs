//! [`Event`]: the messages that a replica's owner receives.
//!
//! Large variants are boxed, because events are moved between queues.

use std::sync::Arc;

use tokio::sync::oneshot;
use tokio::time::Instant;
use trimaran_commit_log::{
    CleanedSegment, DeletedSegments, ProducerPosition, ReplaceError, ReplacedFiles,
    RetentionOutcome, SnapshotProducer,
};
use trimaran_records::RecordBatch;
use trimaran_replication::follower::FetchPosition;
use trimaran_replication::leader::{FetchDecision, FollowerFetch, IsrResponse};
use trimaran_types::replica::{AppendResponse, FetchPartitionResult};
use trimaran_types::{LeaderEpoch, Offset, PartitionEpoch};

use super::epoch_end::EpochEnd;
use super::error::PartitionError;
use super::parked_fetches::FetchWaiter;
use super::{AppendOrigin, Assignment};
use crate::byte_budget::ByteShare;

/// A message to a replica's owner task.
#[derive(Debug)]
pub(crate) enum Event {
    /// A client appends batches.
    Append(Box<AppendRequest>),
    /// A fetch request from a follower.
    FollowerFetch(Box<FollowerRequest>),
    /// The leader's response to this follower's fetch.
    Fetched(Box<Fetched>),
    /// The fetcher requests the initial fetch position.
    GetFetchPosition(oneshot::Sender<NextFetch>),
    /// The metadata has changed.
    Assign(Box<Assignment>),
    /// The controllers' response to an ISR proposal.
    IsrResponded(Box<IsrResponded>),
    /// A client requests the end offset of a leader epoch.
    EndOfEpoch(
        LeaderEpoch,
        oneshot::Sender<Result<EpochEnd, PartitionError>>,
    ),
    /// Writes a recovery point. The owner replies if there was nothing to write, and otherwise drops the
    /// sender when it is done.
    Checkpoint(oneshot::Sender<()>),
    /// A client deletes the records before an offset.
    DeleteRecords(Box<DeleteRecordsRequest>),
    /// Applies retention and replies with what may be deleted.
    Retain(oneshot::Sender<Option<RetentionOutcome>>),
    /// Deletes the segments below this persisted log start offset.
    DeleteSegments(Box<(Offset, oneshot::Sender<Option<DeletedSegments>>)>),
    /// The cleaner requests each producer's last position.
    ProducerEnds(oneshot::Sender<Vec<ProducerPosition>>),
    /// The cleaner requests the offset from which tombstones and markers must stay.
    PurgeLimit(oneshot::Sender<Option<Offset>>),
    /// Requests the state of all producers.
    AllProducers(oneshot::Sender<Vec<SnapshotProducer>>),
    /// The leadership check needs the followers in the maximal ISR.
    MaximalIsr(oneshot::Sender<Vec<trimaran_types::BrokerId>>),
    /// The cleaner submits a compacted segment to replace the original ones.
    ReplaceSegments(
        Box<(
            CleanedSegment,
            oneshot::Sender<Result<ReplacedFiles, ReplaceError>>,
        )>,
    ),
    /// The log directory has free space again.
    SpaceAvailable,
    /// The log directory has failed.
    DirFailed,
    /// Closes the replica.
    Close(CloseMode, oneshot::Sender<Result<(), String>>),
}

/// How a replica is closed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CloseMode {
    /// The log is flushed before it is closed.
    Clean,
    /// The log is about to be deleted, so it is not flushed.
    Discard,
}

/// A client's batches, to be appended together.
#[derive(Debug)]
pub(crate) struct AppendRequest {
    pub(super) origin: AppendOrigin,
    pub(super) batches: Vec<RecordBatch>,
    pub(super) acks: trimaran_types::replica::RequiredAcks,
    pub(super) deadline: Instant,
    pub(super) reply: oneshot::Sender<Result<AppendResponse, PartitionError>>,
    /// The memory reservations, held until the append completes.
    pub(super) permits: [ByteShare; 2],
}

impl AppendRequest {
    /// Returns the total size of the batches, in bytes.
    pub(super) fn bytes(&self) -> u64 {
        let bytes: usize = self.batches.iter().map(|batch| batch.bytes().len()).sum();
        u64::try_from(bytes).unwrap_or(u64::MAX)
    }
}

/// A client's request to delete the oldest records.
#[derive(Debug)]
pub(crate) struct DeleteRecordsRequest {
    /// The first record to keep.
    pub(super) before: Offset,
    pub(super) deadline: Instant,
    pub(super) reply: oneshot::Sender<Result<Offset, PartitionError>>,
}

/// A follower's fetch of this partition.
#[derive(Debug)]
pub(crate) struct FollowerRequest {
    pub(crate) fetch: FollowerFetch,
    pub(crate) waiter: Arc<FetchWaiter>,
    pub(crate) reply: oneshot::Sender<FetchReply>,
}

/// The owner's reply to a follower's fetch. The caller reads the records itself.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct FetchReply {
    pub(crate) decision: FetchDecision,
    pub(crate) high_watermark: Offset,
    pub(crate) log_start: Offset,
    /// The log's purge count when the owner checked the follower's position.
    pub(crate) purge_count: u64,
}

/// The leader's response, with the position that was fetched.
#[derive(Debug)]
pub(crate) struct Fetched {
    pub(crate) position: FetchPosition,
    pub(crate) result: FetchPartitionResult,
    pub(crate) reply: oneshot::Sender<NextFetch>,
}

/// Instructs the fetcher how to continue with a partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct NextFetch {
    /// The next position to fetch, or `None` to stop for this leader epoch.
    pub position: Option<FetchPosition>,
    /// Whether to back off before the next fetch.
    pub pause: bool,
}

impl NextFetch {
    /// Stops fetching.
    pub(super) const STOP: Self = Self {
        position: None,
        pause: false,
    };
}

/// The response to an ISR proposal, with the epochs that identify the proposal.
#[derive(Debug)]
pub(crate) struct IsrResponded {
    pub(crate) leader_epoch: LeaderEpoch,
    pub(crate) base_epoch: PartitionEpoch,
    pub(crate) response: IsrResponse,
}
