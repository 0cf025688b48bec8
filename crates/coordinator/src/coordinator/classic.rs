//! The coordinator's entry points for the classic group protocol.

use std::collections::BTreeSet;

use trimaran_types::MonotonicTime;

use super::Coordinator;
use crate::classic::{self, ClassicGroup, ClassicOperation};
use crate::groups::Changes;
use crate::instance::check_instance;
use crate::offsets::{CommitKind, delete_group_metadata};
use crate::timers::Timer;
use crate::{
    ClassicJoin, ClassicLeave, ClassicSender, ClassicSync, Committer, Context, Decision,
    GroupError, GroupId, MemberId,
};

impl Coordinator {
    /// Handles a JoinGroup request. The response arrives in [`Decision::completions`] of this or a
    /// later decision.
    ///
    /// # Errors
    /// See [`GroupError`]. [`GroupError::MemberIdRequired`] carries the id to rejoin with.
    pub fn join(
        &mut self,
        context: Context<'_>,
        request: &ClassicJoin,
    ) -> Result<Decision<()>, GroupError> {
        let id = &request.group;
        classic::check_session_timeout(&self.settings, request)?;
        if self.is_active_consumer_group(id) {
            return self.join_mixed(context, request);
        }
        if self.streams.contains_key(id) {
            return Err(GroupError::ProtocolMismatch {
                group: id.clone(),
                existing: "streams",
            });
        }
        if !self.classic.contains_key(id) {
            if let Some(member) = &request.member {
                let (group, member) = (id.clone(), member.clone());
                return Err(GroupError::UnknownMember { group, member });
            }
            self.classic.insert(id.clone(), ClassicGroup::new(""));
        }
        let joined = self.with_classic_group(context, id, |step| {
            classic::join(step, request)?;
            if step.changes.consumer(id).is_some() || step.changes.streams(id).exists() {
                delete_group_metadata(step.changes, id);
            }
            Ok(())
        });
        self.remove_classic_if_unused(id);
        joined
    }

    /// Handles a SyncGroup request. The response arrives in [`Decision::completions`] of this or a
    /// later decision.
    pub fn sync(
        &mut self,
        context: Context<'_>,
        request: &ClassicSync,
    ) -> Result<Decision<()>, GroupError> {
        if self.is_active_consumer_group(&request.sender.group) {
            return self.sync_mixed(context, request);
        }
        self.with_classic_group(context, &request.sender.group, |step| {
            classic::sync(step, request)
        })
    }

    /// Handles the heartbeat of a classic member.
    ///
    /// # Errors
    /// See [`GroupError`]. [`GroupError::RebalanceInProgress`] means that the member must rejoin.
    pub fn classic_heartbeat(
        &mut self,
        context: Context<'_>,
        sender: &ClassicSender,
    ) -> Result<Decision<()>, GroupError> {
        if self.is_active_consumer_group(&sender.group) {
            return self.heartbeat_mixed(context, sender);
        }
        self.with_classic_group(context, &sender.group, |step| {
            classic::heartbeat(step, sender)
        })
    }

    /// Removes members from a group of any protocol in one rebalance (`LeaveGroup`). The reply has a result
    /// for each of them.
    pub fn classic_leave(
        &mut self,
        context: Context<'_>,
        id: &GroupId,
        requests: &[ClassicLeave],
    ) -> Decision<Vec<Result<(), GroupError>>> {
        let resolved: Vec<_> = requests
            .iter()
            .map(|it| self.resolve_leaver(id, it))
            .collect();
        let members: BTreeSet<MemberId> = resolved.iter().flatten().cloned().collect();
        let mut decision = Decision::empty();
        if !members.is_empty() {
            decision = self.remove_members(context, id, members.into_iter().collect());
        }
        Decision {
            reply: resolved.into_iter().map(|it| it.map(drop)).collect(),
            records: decision.records,
            completions: decision.completions,
            rebalances: decision.rebalances,
        }
    }

    /// Finds the member that an entry of a `LeaveGroup` request refers to.
    fn resolve_leaver(&self, id: &GroupId, request: &ClassicLeave) -> Result<MemberId, GroupError> {
        let ClassicLeave { member, instance } = request;
        let classic = self.classic.get(id);
        let consumer = self.groups.get(id).map(|group| &group.consumer);
        if classic.is_some_and(|group| group.pending_members.contains(member)) {
            return Ok(member.clone());
        }
        let streams = self.groups.streams(id);
        let holder = instance.as_ref().and_then(|instance| match classic {
            Some(group) => group.static_member(instance),
            None if streams.exists() => streams.static_member(instance),
            None => consumer?.static_member(instance),
        });
        let member = holder
            .filter(|_| member.as_str().is_empty())
            .unwrap_or(member);
        check_instance(id, member, instance.as_ref(), |_| holder)?;
        if classic.is_some_and(|group| group.members.contains_key(member))
            || consumer.is_some_and(|group| group.members.contains_key(member))
            || streams.members.contains_key(member)
        {
            return Ok(member.clone());
        }
        let (group, member) = (id.clone(), member.clone());
        Err(GroupError::UnknownMember { group, member })
    }

    pub(super) fn with_classic_group(
        &mut self,
        context: Context<'_>,
        id: &GroupId,
        work: impl FnOnce(&mut ClassicOperation<'_, '_>) -> Result<(), GroupError>,
    ) -> Result<Decision<()>, GroupError> {
        let mut changes = Changes::new(&mut self.groups);
        let mut completions = Vec::new();
        let unknown = || GroupError::UnknownGroup { group: id.clone() };
        let mut step = ClassicOperation {
            id,
            group: self.classic.get_mut(id).ok_or_else(unknown)?,
            changes: &mut changes,
            timers: &mut self.timers,
            settings: &self.settings,
            now: context.now,
            wall_time: context.wall_time,
            completions: &mut completions,
        };
        work(&mut step)?;
        Ok(Decision {
            completions,
            ..changes.into_decision(())
        })
    }

    /// Restores the persisted classic groups and restarts every member's session.
    pub(super) fn load_classic(&mut self, now: MonotonicTime) {
        for (id, group) in self.groups.iter() {
            let Some(value) = &group.classic else {
                continue;
            };
            let group = ClassicGroup::from_record(value);
            for (member, member_state) in &group.members {
                let timer = Timer::Session(id.clone(), member.clone());
                self.timers
                    .set(timer, now.plus_ms(member_state.session_timeout_ms.into()));
            }
            self.classic.insert(id.clone(), group);
        }
    }

    /// Checks that `committer` may commit to a classic group. Returns `None` if the group is not
    /// classic.
    pub(super) fn check_classic_committer(
        &mut self,
        context: Context<'_>,
        id: &GroupId,
        committer: &Committer,
        kind: CommitKind,
    ) -> Option<Result<(), GroupError>> {
        let group = self.classic.get(id)?;
        let members = group.members.len();
        let Committer::Member {
            member,
            epoch,
            instance,
        } = committer
        else {
            let group = id.clone();
            return Some(Err(GroupError::CommitByNonMember { group, members }));
        };
        let sender = ClassicSender {
            group: id.clone(),
            member: member.clone(),
            instance: instance.clone(),
            generation: epoch.0,
        };
        if kind == CommitKind::Transactional {
            // A transactional commit comes from the producer, so it is allowed during a rebalance and does
            // not renew the consumer's session.
            return Some(group.check_sender(id, &sender));
        }
        let checked = classic::check_committer(group, id, &sender);
        if checked.is_ok() {
            // A commit renews the session. Ignore a rebalance error, which the member's next
            // heartbeat will return.
            let _ = self.classic_heartbeat(context, &sender);
        }
        Some(checked)
    }

    /// Returns the number of members of a classic group, including those that are still joining.
    pub(super) fn classic_member_count(&self, id: &GroupId) -> usize {
        self.classic.get(id).map_or(0, |group| group.members.len())
    }

    /// Removes a classic group that has no members, no pending members and no record in the log.
    pub(super) fn remove_classic_if_unused(&mut self, id: &GroupId) {
        let is_used =
            |group: &ClassicGroup| !group.members.is_empty() || !group.pending_members.is_empty();
        let is_logged = self
            .groups
            .get(id)
            .is_some_and(|group| group.classic.is_some());
        if !is_logged && !self.classic.get(id).is_some_and(is_used) {
            self.classic.remove(id);
        }
    }
}
