//! The requests that the operations send to a coordinator about one HTTP consumer.
//!
//! Each request names the method of [`Shard`] that it applies, which documents its rules and errors.

use std::collections::BTreeSet;

use trimaran_coordinator::Subscription;
use trimaran_types::{Offset, TopicIdPartition, TopicPartition};

use super::{
    AssignmentStatus, CommitId, CommittedPosition, ConsumerName, ConsumerScope, ConsumerSettings,
    ConsumerSubscription, PositionAdvance, PositionToCommit, ReadPlan, ReaderId,
};
use crate::coordinators::groups::ClientIdentity;
use crate::coordinators::groups::shard::Shard;
use crate::coordinators::runtime::{CoordinationError, Request};

type ActionResult<T = ()> = Result<T, CoordinationError>;

/// A request to apply `action` to the consumer `name`.
#[derive(Debug)]
pub(crate) struct ConsumerRequest<A> {
    pub(crate) name: ConsumerName,
    pub(crate) caller: ClientIdentity,
    pub(crate) action: A,
}

/// What a [`ConsumerRequest`] does with its consumer.
pub(crate) trait ConsumerAction: Send + 'static {
    /// The result of a successful action.
    type Response: Send + 'static;

    /// Whether the coordinator skips the action if its caller has given up before it runs.
    const IS_CANCELLABLE: bool = false;

    /// Returns whether only the consumer's owner may request the action.
    fn requires_owner(&self) -> bool {
        true
    }

    /// Applies the action on the coordinator's task.
    fn apply(self, shard: &mut Shard, name: &ConsumerName) -> ActionResult<Self::Response>;
}

impl<A: ConsumerAction> Request<Shard> for ConsumerRequest<A> {
    type Response = A::Response;
    const IS_CANCELLABLE: bool = A::IS_CANCELLABLE;

    fn apply(self, shard: &mut Shard) -> ActionResult<A::Response> {
        // An operation sends several requests, and another user may take the name between them.
        if !shard.admit_caller(&self.name, &self.caller) && self.action.requires_owner() {
            return Err(CoordinationError::NotOwner);
        }
        self.action.apply(shard, &self.name)
    }
}

/// A change that has no result.
#[derive(Debug)]
pub(crate) enum Update {
    /// [`Shard::create_consumer`].
    Create(ConsumerSettings, ClientIdentity),
    /// [`Shard::delete_consumer`].
    Delete,
    /// [`Shard::evict_consumer`].
    Evict,
    /// [`Shard::unsubscribe`].
    Unsubscribe,
    /// [`Shard::assign`].
    Assign(BTreeSet<TopicIdPartition>),
    /// [`Shard::seek`].
    Seek(Vec<(TopicPartition, Offset)>),
    /// [`Shard::set_start_offsets`].
    SetStartOffsets(Vec<(TopicIdPartition, Offset)>),
    /// [`Shard::reset_out_of_range_position`].
    ResetPosition(TopicIdPartition, Offset),
    /// [`Shard::commit_delivered`].
    CommitDelivered(Option<CommitId>),
    /// [`Shard::commit_positions`].
    CommitPositions(Vec<PositionToCommit>),
    /// [`Shard::abandon_read`].
    AbandonRead(ReaderId),
    /// [`Shard::finish_empty_read`].
    FinishEmptyRead(ReaderId),
}

impl ConsumerAction for Update {
    type Response = ();

    fn requires_owner(&self) -> bool {
        !matches!(self, Self::Create(..) | Self::Evict)
    }

    fn apply(self, shard: &mut Shard, name: &ConsumerName) -> ActionResult {
        match self {
            Self::Create(settings, owner) => shard.create_consumer(name, settings, owner),
            Self::Evict => shard.evict_consumer(name),
            Self::Delete => shard.delete_consumer(name),
            Self::Unsubscribe => shard.unsubscribe(name),
            Self::Assign(partitions) => shard.assign(name, partitions),
            Self::Seek(positions) => shard.seek(name, &positions),
            Self::SetStartOffsets(starts) => shard.set_start_offsets(name, &starts),
            Self::ResetPosition(id, offset) => shard.reset_out_of_range_position(name, id, offset),
            Self::CommitDelivered(id) => shard.commit_delivered(name, id),
            Self::CommitPositions(positions) => shard.commit_positions(name, &positions),
            Self::AbandonRead(reader) => shard.abandon_read(name, &reader),
            Self::FinishEmptyRead(reader) => shard.finish_empty_read(name, &reader),
        }
    }
}

/// Joins the group, or checks the progress of a join.
#[derive(Debug)]
pub(crate) enum Join {
    /// [`Shard::subscribe`].
    Subscribe(Subscription),
    /// [`Shard::assignment_status`].
    Status,
}

impl ConsumerAction for Join {
    type Response = AssignmentStatus;

    fn apply(self, shard: &mut Shard, name: &ConsumerName) -> ActionResult<AssignmentStatus> {
        match self {
            Self::Subscribe(subscription) => shard.subscribe(name, subscription),
            Self::Status => shard.assignment_status(name),
        }
    }
}

/// Plans a read.
#[derive(Debug)]
pub(crate) enum PlanRead {
    /// [`Shard::plan_read`].
    StartPoll { number: Option<u64> },
    /// [`Shard::open_stream`].
    OpenStream,
    /// [`Shard::continue_read`].
    Continue(ReaderId),
}

impl ConsumerAction for PlanRead {
    type Response = ReadPlan;

    fn apply(self, shard: &mut Shard, name: &ConsumerName) -> ActionResult<ReadPlan> {
        match self {
            Self::StartPoll { number } => shard.plan_read(name, number),
            Self::OpenStream => shard.open_stream(name),
            Self::Continue(reader) => shard.continue_read(name, &reader),
        }
    }
}

/// [`Shard::plan_new_read`].
#[derive(Debug)]
pub(crate) struct StartNewPoll {
    pub(crate) number: Option<u64>,
}

impl ConsumerAction for StartNewPoll {
    type Response = Option<ReadPlan>;

    fn apply(self, shard: &mut Shard, name: &ConsumerName) -> ActionResult<Option<ReadPlan>> {
        shard.plan_new_read(name, self.number)
    }
}

/// [`Shard::advance`]. It is skipped once its caller is gone, because the records would not be sent.
#[derive(Debug)]
pub(crate) struct Advance {
    pub(crate) reader: ReaderId,
    pub(crate) ranges: Vec<PositionAdvance>,
}

impl ConsumerAction for Advance {
    type Response = Vec<bool>;
    const IS_CANCELLABLE: bool = true;

    fn apply(self, shard: &mut Shard, name: &ConsumerName) -> ActionResult<Vec<bool>> {
        shard.advance(name, &self.reader, &self.ranges)
    }
}

/// [`Shard::consumer_scope`].
#[derive(Debug)]
pub(crate) struct GetScope;

impl ConsumerAction for GetScope {
    type Response = ConsumerScope;

    fn requires_owner(&self) -> bool {
        false
    }

    fn apply(self, shard: &mut Shard, name: &ConsumerName) -> ActionResult<ConsumerScope> {
        shard.consumer_scope(name)
    }
}

/// [`Shard::settings`].
#[derive(Debug)]
pub(crate) struct GetSettings;

impl ConsumerAction for GetSettings {
    type Response = ConsumerSettings;

    fn apply(self, shard: &mut Shard, name: &ConsumerName) -> ActionResult<ConsumerSettings> {
        shard.settings(name)
    }
}

/// [`Shard::consumer_subscription`] and [`Shard::assignment`], from the same state.
#[derive(Debug)]
pub(crate) struct GetSubscription;

impl ConsumerAction for GetSubscription {
    type Response = (ConsumerSubscription, Vec<TopicPartition>);

    fn apply(self, shard: &mut Shard, name: &ConsumerName) -> ActionResult<Self::Response> {
        Ok((shard.consumer_subscription(name)?, shard.assignment(name)?))
    }
}

/// [`Shard::partitions_without_start`].
#[derive(Debug)]
pub(crate) struct GetPartitionsWithoutStart;

impl ConsumerAction for GetPartitionsWithoutStart {
    type Response = (ConsumerSettings, Vec<TopicIdPartition>);

    fn apply(self, shard: &mut Shard, name: &ConsumerName) -> ActionResult<Self::Response> {
        shard.partitions_without_start(name)
    }
}

/// [`Shard::committed_positions`].
#[derive(Debug)]
pub(crate) struct GetCommitted(pub(crate) Option<Vec<TopicPartition>>);

impl ConsumerAction for GetCommitted {
    type Response = Vec<CommittedPosition>;

    fn apply(self, shard: &mut Shard, name: &ConsumerName) -> ActionResult<Self::Response> {
        shard.committed_positions(name, self.0)
    }
}
