//! The requests that the operations send to a coordinator about one HTTP consumer.
//!
//! Each request names the method that it applies, which documents its rules and errors.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::time::Duration;

use tokio::sync::watch;
use trimaran_coordinator::{
    DeliveryId, DeliveryRanges, DeliveryVerdict, ReadAttempt, Subscription,
};
use trimaran_types::{Offset, TopicIdPartition, TopicPartition};

use super::{
    AssignmentStatus, CommittedPosition, ConsumerName, ConsumerScope, ConsumerSettings,
    ConsumerSubscription, PositionToCommit, ReadPlan, StreamEvent,
};
use crate::groups::ClientIdentity;
use crate::groups::shard::Shard;
use crate::runtime::{CoordinationError, Request};

type ActionResult<T = ()> = Result<T, CoordinationError>;

/// A request to apply `action` to the consumer `name`.
#[derive(Debug)]
pub struct ConsumerRequest<A> {
    pub name: ConsumerName,
    pub caller: ClientIdentity,
    pub action: A,
}

/// What a [`ConsumerRequest`] does with its consumer.
pub trait ConsumerAction: Send + 'static {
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
        let result = self.action.apply(shard, &self.name);
        shard.finish_hand_over_if_due(&self.name);
        shard.checkpoint_if_due(&self.name);
        result
    }
}

/// A change that has no result.
#[derive(Debug)]
pub enum Update {
    /// `Shard::create_consumer`.
    Create(ConsumerSettings, ClientIdentity),
    /// `Shard::delete_consumer`.
    Delete,
    /// `Shard::evict_consumer`.
    Evict,
    /// `Shard::unsubscribe`.
    Unsubscribe,
    /// `Shard::assign`.
    Assign(BTreeSet<TopicIdPartition>),
    /// `Shard::seek`.
    Seek(Vec<(TopicPartition, Offset)>),
    /// `Shard::set_start_offsets`.
    SetStartOffsets(Vec<(TopicIdPartition, Offset)>),
    /// `Shard::reset_position`.
    ResetPosition {
        id: TopicIdPartition,
        offset: Offset,
        valid: RangeInclusive<Offset>,
    },
    /// `Shard::commit_delivered`.
    CommitDelivered(Option<u64>, Option<DeliveryId>),
    /// `Shard::commit_positions`.
    CommitPositions(Vec<PositionToCommit>),
    /// [`trimaran_coordinator::ConsumerProgress::skip`].
    Skip(DeliveryRanges),
    /// `Shard::acknowledge_event`.
    AcknowledgeEvent(StreamEvent),
    /// `Shard::judge_delivery`.
    Judge(DeliveryId, DeliveryVerdict),
}

impl ConsumerAction for Update {
    type Response = ();

    fn requires_owner(&self) -> bool {
        !matches!(self, Self::Create(..) | Self::Evict | Self::Judge(..))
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
            Self::ResetPosition { id, offset, valid } => {
                shard.reset_position(name, id, offset, valid)
            }
            Self::CommitDelivered(id, token) => shard.commit_delivered(name, id, token),
            Self::CommitPositions(positions) => shard.commit_positions(name, &positions),
            Self::Skip(ranges) => shard
                .touch_consumer(name)
                .map(|it| it.progress.skip(&ranges)),
            Self::AcknowledgeEvent(event) => shard.acknowledge_event(name, &event),
            Self::Judge(id, verdict) => {
                shard.judge_delivery(name, id, verdict);
                Ok(())
            }
        }
    }
}

/// Joins the group, or checks the progress of a join.
#[derive(Debug)]
pub enum JoinConsumer {
    /// `Shard::subscribe`.
    Subscribe(Subscription),
    /// `Shard::assignment_status`.
    Status,
}

impl ConsumerAction for JoinConsumer {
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
pub enum PlanRead {
    /// `Shard::start_read`.
    Start(ReadAttempt),
    /// Like `Start`, for a client that has none of the uncommitted records.
    Restart(ReadAttempt),
    /// `Shard::plan_read`.
    Continue(ReadAttempt),
}

impl ConsumerAction for PlanRead {
    type Response = ReadPlan;
    const IS_CANCELLABLE: bool = true;

    fn apply(self, shard: &mut Shard, name: &ConsumerName) -> ActionResult<ReadPlan> {
        if shard
            .consumers
            .get(name)
            .is_some_and(|consumer| consumer.lease.is_some())
        {
            return Err(CoordinationError::OtherConsumerApi);
        }
        match self {
            Self::Start(attempt) => shard.start_read(name, attempt),
            Self::Restart(attempt) => {
                shard.touch_consumer(name)?.progress.restart();
                shard.start_read(name, attempt)
            }
            Self::Continue(attempt) => shard.plan_read(name, attempt),
        }
    }
}

/// [`trimaran_coordinator::ConsumerProgress::deliver`].
pub struct Deliver {
    pub attempt: ReadAttempt,
    pub id: DeliveryId,
    pub ranges: DeliveryRanges,
}

impl ConsumerAction for Deliver {
    type Response = Option<DeliveryId>;
    const IS_CANCELLABLE: bool = true;

    fn apply(self, shard: &mut Shard, name: &ConsumerName) -> ActionResult<Self::Response> {
        let consumer = shard.touch_consumer(name)?;
        consumer.end_turns(&self.ranges);
        Ok(consumer
            .progress
            .deliver(self.attempt, self.id, self.ranges)?)
    }
}

/// [`trimaran_coordinator::ConsumerProgress::pending_verdict`], how long requests have waited for it, and a way to
/// go on waiting. The time spans requests, because a client may give up each of them before the verdict is overdue.
pub struct GetPendingVerdict;

impl ConsumerAction for GetPendingVerdict {
    type Response = Option<(DeliveryId, Duration, watch::Receiver<u64>)>;

    fn apply(self, shard: &mut Shard, name: &ConsumerName) -> ActionResult<Self::Response> {
        let now = shard.now;
        let consumer = shard.touch_consumer(name)?;
        Ok(consumer.progress.pending_verdict().map(|id| {
            consumer.awaited.take_if(|(awaited, _)| *awaited != id);
            let (_, since) = *consumer.awaited.get_or_insert((id, now));
            (
                id,
                Duration::from_millis(now.ms_since(since)),
                consumer.changes.subscribe(),
            )
        }))
    }
}

/// `Shard::consumer_scope`.
#[derive(Debug)]
pub struct GetScope;

impl ConsumerAction for GetScope {
    type Response = ConsumerScope;

    fn requires_owner(&self) -> bool {
        false
    }

    fn apply(self, shard: &mut Shard, name: &ConsumerName) -> ActionResult<ConsumerScope> {
        shard.consumer_scope(name)
    }
}

/// `Shard::has_consumer`.
#[derive(Debug)]
pub struct Exists;

impl ConsumerAction for Exists {
    type Response = bool;

    fn requires_owner(&self) -> bool {
        false
    }

    fn apply(self, shard: &mut Shard, name: &ConsumerName) -> ActionResult<bool> {
        Ok(shard.has_consumer(name))
    }
}

/// `Shard::settings`.
#[derive(Debug)]
pub struct GetSettings;

impl ConsumerAction for GetSettings {
    type Response = ConsumerSettings;

    fn apply(self, shard: &mut Shard, name: &ConsumerName) -> ActionResult<ConsumerSettings> {
        shard.settings(name)
    }
}

/// `Shard::consumer_subscription` and `Shard::assignment`, from the same state.
#[derive(Debug)]
pub struct GetSubscription;

impl ConsumerAction for GetSubscription {
    type Response = (ConsumerSubscription, Vec<TopicPartition>);

    fn apply(self, shard: &mut Shard, name: &ConsumerName) -> ActionResult<Self::Response> {
        Ok((shard.consumer_subscription(name)?, shard.assignment(name)?))
    }
}

/// `Shard::partitions_without_start`.
#[derive(Debug)]
pub struct GetPartitionsWithoutStart;

impl ConsumerAction for GetPartitionsWithoutStart {
    type Response = (ConsumerSettings, Vec<TopicIdPartition>);

    fn apply(self, shard: &mut Shard, name: &ConsumerName) -> ActionResult<Self::Response> {
        shard.partitions_without_start(name)
    }
}

/// `Shard::committed_positions`.
#[derive(Debug)]
pub struct GetCommitted(pub Option<Vec<TopicPartition>>);

impl ConsumerAction for GetCommitted {
    type Response = Vec<CommittedPosition>;

    fn apply(self, shard: &mut Shard, name: &ConsumerName) -> ActionResult<Self::Response> {
        shard.committed_positions(name, self.0)
    }
}
