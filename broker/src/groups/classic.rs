//! Groups whose leader computes who reads what: requests that may have to wait for other members.

use std::collections::HashMap;

use tokio::sync::oneshot;
use trimaran_coordinator::{
    ClassicAnswer, ClassicJoin, ClassicLeave, ClassicSender, ClassicSync, CommitOptions,
    GroupError, GroupId, Joined, OffsetCommit, RefusedOffset, Synced, WaiterId, Woken,
};

use super::CoordinatorHandle;
use super::shard::Shard;
use crate::coordination::CoordinationError;

type Answer = Result<ClassicAnswer, CoordinationError>;

/// The requests that wait, and those that have their answer and wait for it to be committed. Who is still
/// here when the groups are loaded anew hears that the coordinator is gone, and comes again.
#[derive(Debug, Default)]
pub(super) struct Waiters {
    last: u64,
    waiting: HashMap<WaiterId, oneshot::Sender<Answer>>,
    woken: Vec<Woken>,
}

impl Waiters {
    fn begin(&mut self) -> (WaiterId, oneshot::Receiver<Answer>) {
        self.last += 1;
        let (waiter, (sender, answer)) = (WaiterId(self.last), oneshot::channel());
        self.waiting.insert(waiter, sender);
        (waiter, answer)
    }

    pub(super) fn wake(&mut self, woken: Vec<Woken>) {
        self.woken.extend(woken);
    }

    /// Whether somebody gets an answer when what was decided so far is committed.
    pub(super) const fn has_woken(&self) -> bool {
        !self.woken.is_empty()
    }

    /// Those who do.
    pub(super) fn take_woken(&mut self) -> Vec<(oneshot::Sender<Answer>, Answer)> {
        let woken = std::mem::take(&mut self.woken);
        let found = woken.into_iter().filter_map(|it| {
            let sender = self.waiting.remove(&it.waiter)?;
            Some((sender, it.answer.map_err(CoordinationError::from)))
        });
        found.collect()
    }
}

impl CoordinatorHandle {
    /// A member joins, or joins again; answered when all have come, or their time is over.
    ///
    /// # Errors
    /// The group's refusal, or that the coordinator went meanwhile.
    pub async fn join(&self, request: ClassicJoin) -> Result<Joined, CoordinationError> {
        // Each try of a new member has an id of its own, which would be waited for.
        let answer = self.call_while_wanted(|shard| {
            shard.wait(request, |shard, waiter, request| {
                let request = ClassicJoin { waiter, ..request };
                let joined = shard.try_decide(|groups, context| groups.join(context, &request));
                if let Err(
                    GroupError::MemberIdRequired { .. } | GroupError::NoCommonProtocol { .. },
                ) = joined
                {
                    shard.create_group(&request.group);
                }
                joined?;
                shard.settle(&request.group);
                Ok(())
            })
        });
        match answered(answer.await?).await? {
            ClassicAnswer::Joined(joined) => Ok(joined),
            ClassicAnswer::Synced(_) => Err(CoordinationError::NotCoordinator),
        }
    }

    /// A member asks what it is to read; answered when the leader has said it.
    pub async fn sync(&self, request: ClassicSync) -> Result<Synced, CoordinationError> {
        let answer = self.call(|shard| {
            shard.wait(request, |shard, waiter, request| {
                let request = ClassicSync { waiter, ..request };
                shard.try_decide(|groups, context| groups.sync(context, &request))
            })
        });
        match answered(answer.await?).await? {
            ClassicAnswer::Synced(synced) => Ok(synced),
            ClassicAnswer::Joined(_) => Err(CoordinationError::NotCoordinator),
        }
    }
}

async fn answered(answer: oneshot::Receiver<Answer>) -> Answer {
    let answer = answer.await;
    answer.map_err(|_| CoordinationError::NotCoordinator)?
}

impl Shard {
    /// Has a request wait for its answer, unless it is refused at once.
    fn wait<R>(
        &mut self,
        request: R,
        ask: impl FnOnce(&mut Self, WaiterId, R) -> Result<(), GroupError>,
    ) -> Result<oneshot::Receiver<Answer>, CoordinationError> {
        let (waiter, answer) = self.waiters.begin();
        if let Err(refusal) = ask(self, waiter, request) {
            self.waiters.waiting.remove(&waiter);
            return Err(refusal.into());
        }
        Ok(answer)
    }

    /// A member of a classic group is alive.
    ///
    /// # Errors
    /// The group's refusal; that it shares out anew is one.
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
        self.settle(group);
        results
    }

    /// Commits the offsets of an `OffsetCommit` request, and returns those that were rejected individually.
    ///
    /// # Errors
    /// The sender may not commit.
    pub fn commit_offsets(
        &mut self,
        request: &OffsetCommit,
        options: CommitOptions,
    ) -> Result<Vec<RefusedOffset>, CoordinationError> {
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
