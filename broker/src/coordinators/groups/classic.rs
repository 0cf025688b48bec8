//! Broker-side handling of the classic group protocol, whose requests may have to wait for other
//! members.

use std::collections::HashMap;

use tokio::sync::oneshot;
use trimaran_coordinator::{
    ClassicJoin, ClassicLeave, ClassicResponse, ClassicSender, ClassicSync, CommitOptions,
    Completion, GroupError, GroupId, Join, OffsetCommit, RejectedOffset, Sync, WaiterId,
};

use super::CoordinatorHandle;
use super::shard::Shard;
use crate::coordinators::runtime::CoordinationError;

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

impl CoordinatorHandle {
    /// Handles a JoinGroup request. Returns once all members have joined or the rebalance has timed
    /// out.
    ///
    /// # Errors
    /// Fails if the group rejects the request or the coordinator moves in the meantime.
    pub async fn join(&self, request: ClassicJoin) -> Result<Join, CoordinationError> {
        // Skip a request whose client has given up: each attempt of a new member gets its own id,
        // and the group would wait for it.
        let receiver = self.call_cancellable(|shard| {
            shard.register_waiter(request, |shard, waiter, request| {
                let request = ClassicJoin { waiter, ..request };
                let joined = shard.try_decide(|groups, context| groups.join(context, &request));
                if let Err(
                    GroupError::MemberIdRequired { .. } | GroupError::NoCommonProtocol { .. },
                ) = joined
                {
                    shard.create_group(&request.group);
                }
                joined?;
                shard.reconcile_http_consumers(&request.group);
                Ok(())
            })
        });
        match await_response(receiver.await?).await? {
            ClassicResponse::Join(joined) => Ok(joined),
            ClassicResponse::Sync(_) => Err(CoordinationError::NotCoordinator),
        }
    }

    /// Handles a SyncGroup request. Returns once the leader has submitted the assignment.
    pub async fn sync(&self, request: ClassicSync) -> Result<Sync, CoordinationError> {
        let receiver = self.call(|shard| {
            shard.register_waiter(request, |shard, waiter, request| {
                let request = ClassicSync { waiter, ..request };
                shard.try_decide(|groups, context| groups.sync(context, &request))
            })
        });
        match await_response(receiver.await?).await? {
            ClassicResponse::Sync(synced) => Ok(synced),
            ClassicResponse::Join(_) => Err(CoordinationError::NotCoordinator),
        }
    }
}

async fn await_response(result: oneshot::Receiver<WaiterResult>) -> WaiterResult {
    let result = result.await;
    result.map_err(|_| CoordinationError::NotCoordinator)?
}

impl Shard {
    /// Registers a waiter for the request and runs `handle`. The waiter is removed if the request
    /// is rejected immediately.
    fn register_waiter<R>(
        &mut self,
        request: R,
        handle: impl FnOnce(&mut Self, WaiterId, R) -> Result<(), GroupError>,
    ) -> Result<oneshot::Receiver<WaiterResult>, CoordinationError> {
        let (waiter, receiver) = self.waiters.register();
        if let Err(error) = handle(self, waiter, request) {
            self.waiters.waiting.remove(&waiter);
            return Err(error.into());
        }
        Ok(receiver)
    }

    /// Handles the heartbeat of a classic member.
    ///
    /// # Errors
    /// Returns the group's error, which includes a rebalance in progress.
    pub fn classic_heartbeat(&mut self, sender: &ClassicSender) -> Result<(), CoordinationError> {
        Ok(self.try_decide(|groups, context| groups.classic_heartbeat(context, sender))?)
    }

    /// Removes the members of a `LeaveGroup` request, and returns a result for each.
    pub fn classic_leave(
        &mut self,
        group: &GroupId,
        members: &[ClassicLeave],
    ) -> Vec<Result<(), GroupError>> {
        let results = self.decide(|groups, context| groups.classic_leave(context, group, members));
        self.reconcile_http_consumers(group);
        results
    }

    /// Commits the offsets of an `OffsetCommit` request, and returns those that were rejected individually.
    ///
    /// # Errors
    /// Fails if the sender is not allowed to commit for the group.
    pub fn commit_offsets(
        &mut self,
        request: &OffsetCommit,
        options: CommitOptions,
    ) -> Result<Vec<RejectedOffset>, CoordinationError> {
        let rejected =
            self.try_decide(|groups, context| groups.commit_with(context, request, options))?;
        self.create_group(&request.group);
        Ok(rejected)
    }

    /// Kafka's clients expect a group to exist from its first commit or join, even if it has no offsets.
    pub(super) fn create_group(&mut self, group: &GroupId) {
        self.decide(|groups, _| groups.create_group(group));
    }
}
