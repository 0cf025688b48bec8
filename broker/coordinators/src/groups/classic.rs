//! Broker-side handling of the classic group protocol, whose requests may have to wait for other
//! members.

use std::collections::HashMap;

use tokio::sync::oneshot;
use trimaran_coordinator::{
    ClassicJoin, ClassicLeave, ClassicResponse, ClassicSender, ClassicSync, Completion, GroupError,
    GroupId, Join, Sync, WaiterId,
};

use super::shard::Shard;
use crate::runtime::{CoordinationError, Request};

type WaiterResult = Result<ClassicResponse, CoordinationError>;

/// The pending JoinGroup and SyncGroup requests, and their responses until those are committed. If
/// the partition is reloaded, the remaining requests fail with `NotCoordinator` and the clients
/// retry.
#[derive(Debug, Default)]
pub(super) struct Waiters {
    last_id: u64,
    waiting: HashMap<WaiterId, oneshot::Sender<WaiterResult>>,
    completions: Vec<Completion>,
}

impl Waiters {
    fn register(&mut self) -> (WaiterId, oneshot::Receiver<WaiterResult>) {
        self.last_id += 1;
        let (waiter, (sender, receiver)) = (WaiterId(self.last_id), oneshot::channel());
        self.waiting.insert(waiter, sender);
        (waiter, receiver)
    }

    pub(super) fn add_completions(&mut self, completions: Vec<Completion>) {
        self.completions.extend(completions);
    }

    /// Returns whether any response is waiting for the current records to be committed.
    pub(super) const fn has_completions(&self) -> bool {
        !self.completions.is_empty()
    }

    /// Removes and returns the completed requests, each with its result.
    pub(super) fn take_completions(
        &mut self,
    ) -> Vec<(oneshot::Sender<WaiterResult>, WaiterResult)> {
        let completions = std::mem::take(&mut self.completions);
        let responses = completions.into_iter().filter_map(|it| {
            let sender = self.waiting.remove(&it.waiter)?;
            Some((sender, it.result.map_err(CoordinationError::from)))
        });
        responses.collect()
    }
}

/// The response to a JoinGroup or SyncGroup request that the group has accepted. It is complete once
/// the other members have sent their requests.
#[derive(Debug)]
pub struct PendingResponse(oneshot::Receiver<WaiterResult>);

impl PendingResponse {
    /// Waits until all members have joined or the rebalance has timed out.
    ///
    /// # Errors
    /// Fails if the group rejects the member or the coordinator moves in the meantime.
    pub async fn joined(self) -> Result<Join, CoordinationError> {
        match self.0.await {
            Ok(Ok(ClassicResponse::Join(joined))) => Ok(joined),
            Ok(Err(error)) => Err(error),
            Ok(Ok(ClassicResponse::Sync(_))) | Err(_) => Err(CoordinationError::NotCoordinator),
        }
    }

    /// Waits until the group leader has submitted the assignment.
    ///
    /// # Errors
    /// Fails if another rebalance starts or the coordinator moves in the meantime.
    pub async fn synced(self) -> Result<Sync, CoordinationError> {
        match self.0.await {
            Ok(Ok(ClassicResponse::Sync(synced))) => Ok(synced),
            Ok(Err(error)) => Err(error),
            Ok(Ok(ClassicResponse::Join(_))) | Err(_) => Err(CoordinationError::NotCoordinator),
        }
    }
}

/// The shard assigns the request's `waiter`.
impl Request<Shard> for ClassicJoin {
    type Response = PendingResponse;

    // Each attempt of a new member gets its own id, so the group would wait for an abandoned one.
    const IS_CANCELLABLE: bool = true;

    fn apply(self, shard: &mut Shard) -> Result<PendingResponse, CoordinationError> {
        if shard.queues.groups.contains(&self.group) {
            let (group, existing) = (self.group, "share");
            return Err(GroupError::ProtocolMismatch { group, existing }.into());
        }
        shard.register_waiter(|shard, waiter| {
            let request = Self { waiter, ..self };
            let joined = shard.try_decide(|groups, context| groups.join(context, &request));
            if let Err(GroupError::MemberIdRequired { .. } | GroupError::NoCommonProtocol { .. }) =
                joined
            {
                shard.create_group(&request.group);
            }
            joined?;
            shard.reconcile_http_consumers(&request.group);
            Ok(())
        })
    }
}

/// The shard assigns the request's `waiter`.
impl Request<Shard> for ClassicSync {
    type Response = PendingResponse;

    fn apply(self, shard: &mut Shard) -> Result<PendingResponse, CoordinationError> {
        shard.register_waiter(|shard, waiter| {
            let request = Self { waiter, ..self };
            shard.try_decide(|groups, context| groups.sync(context, &request))
        })
    }
}

/// Renews the session of a classic member. It fails while the group is rebalancing.
#[derive(Debug)]
pub struct ClassicHeartbeat(pub ClassicSender);

impl Request<Shard> for ClassicHeartbeat {
    type Response = ();

    fn apply(self, shard: &mut Shard) -> Result<(), CoordinationError> {
        Ok(shard.try_decide(|groups, context| groups.classic_heartbeat(context, &self.0))?)
    }
}

/// Removes the members of a `LeaveGroup` request, and returns a result for each.
#[derive(Debug)]
pub struct RemoveMembers {
    /// The group.
    pub group: GroupId,
    /// The members to remove.
    pub members: Vec<ClassicLeave>,
}

impl Request<Shard> for RemoveMembers {
    type Response = Vec<Result<(), GroupError>>;

    fn apply(self, shard: &mut Shard) -> Result<Self::Response, CoordinationError> {
        let Self { group, members } = &self;
        let results = shard.decide(|groups, context| groups.classic_leave(context, group, members));
        shard.reconcile_http_consumers(group);
        Ok(results)
    }
}

impl Shard {
    /// Registers a waiter and runs `handle`. The waiter is removed if the request is rejected
    /// immediately.
    fn register_waiter(
        &mut self,
        handle: impl FnOnce(&mut Self, WaiterId) -> Result<(), GroupError>,
    ) -> Result<PendingResponse, CoordinationError> {
        let (waiter, receiver) = self.waiters.register();
        if let Err(error) = handle(self, waiter) {
            self.waiters.waiting.remove(&waiter);
            return Err(error.into());
        }
        Ok(PendingResponse(receiver))
    }

    /// Kafka's clients expect a group to exist from its first commit or join, even if it has no offsets.
    pub(super) fn create_group(&mut self, group: &GroupId) {
        self.decide(|groups, _| groups.create_group(group));
    }
}
