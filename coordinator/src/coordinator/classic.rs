//! Groups whose leader computes who reads what: the requests of the older protocol.

use std::collections::BTreeSet;

use trimaran_types::MonotonicTime;

use super::Coordinator;
use crate::classic::{self, ClassicGroup, Step};
use crate::groups::Changes;
use crate::instance::check_instance;
use crate::offsets::{CommitKind, forget_membership};
use crate::timers::Timer;
use crate::{
    ClassicJoin, ClassicLeave, ClassicSender, ClassicSync, Committer, Context, Decision,
    GroupError, GroupId, MemberId,
};

impl Coordinator {
    /// A member joins, or joins again. The answer comes in [`Decision::woken`], now or later.
    ///
    /// # Errors
    /// See [`GroupError`]. [`GroupError::MemberIdRequired`] has the id to come back with.
    pub fn join(
        &mut self,
        context: Context<'_>,
        request: &ClassicJoin,
    ) -> Result<Decision<()>, GroupError> {
        let id = &request.group;
        classic::check_timeout(&self.settings, request)?;
        if self.is_computed(id) {
            return self.join_computed(context, request);
        }
        if !self.classic.contains_key(id) {
            if let Some(member) = &request.member {
                let (group, member) = (id.clone(), member.clone());
                return Err(GroupError::UnknownMember { group, member });
            }
            self.classic.insert(id.clone(), ClassicGroup::new(""));
        }
        let joined = self.step(context, id, |step| {
            classic::join(step, request)?;
            if step.changes.consumer(id).is_some() {
                forget_membership(step.changes, id);
            }
            Ok(())
        });
        self.drop_unused(id);
        joined
    }

    /// A member asks what it is to read. The answer comes in [`Decision::woken`], now or later.
    pub fn sync(
        &mut self,
        context: Context<'_>,
        request: &ClassicSync,
    ) -> Result<Decision<()>, GroupError> {
        if self.is_computed(&request.sender.group) {
            return self.sync_computed(context, request);
        }
        self.step(context, &request.sender.group, |step| {
            classic::sync(step, request)
        })
    }

    /// A member of a classic group is alive.
    ///
    /// # Errors
    /// See [`GroupError`]. [`GroupError::RebalanceInProgress`] tells it to join again.
    pub fn classic_heartbeat(
        &mut self,
        context: Context<'_>,
        sender: &ClassicSender,
    ) -> Result<Decision<()>, GroupError> {
        if self.is_computed(&sender.group) {
            return self.heartbeat_computed(context, sender);
        }
        self.step(context, &sender.group, |step| {
            classic::heartbeat(step, sender)
        })
    }

    /// Removes members from a group of either protocol in one rebalance (`LeaveGroup`). The reply has a result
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
        let mut decision = Decision::nothing();
        if !members.is_empty() {
            decision = self.remove_members(context, id, members.into_iter().collect());
        }
        Decision {
            reply: resolved.into_iter().map(|it| it.map(drop)).collect(),
            records: decision.records,
            woken: decision.woken,
            rebalances: decision.rebalances,
        }
    }

    /// Finds the member that an entry of a `LeaveGroup` request refers to.
    fn resolve_leaver(&self, id: &GroupId, request: &ClassicLeave) -> Result<MemberId, GroupError> {
        let ClassicLeave { member, instance } = request;
        let classic = self.classic.get(id);
        let consumer = self.groups.get(id).map(|group| &group.consumer);
        if classic.is_some_and(|group| group.expected.contains(member)) {
            return Ok(member.clone());
        }
        let holder = instance.as_ref().and_then(|instance| match classic {
            Some(group) => group.holder(instance),
            None => consumer?.holder(instance),
        });
        let member = holder
            .filter(|_| member.as_str().is_empty())
            .unwrap_or(member);
        check_instance(id, member, instance.as_ref(), |_| holder)?;
        if classic.is_some_and(|group| group.members.contains_key(member))
            || consumer.is_some_and(|group| group.members.contains_key(member))
        {
            return Ok(member.clone());
        }
        let (group, member) = (id.clone(), member.clone());
        Err(GroupError::UnknownMember { group, member })
    }

    pub(super) fn step(
        &mut self,
        context: Context<'_>,
        id: &GroupId,
        work: impl FnOnce(&mut Step<'_, '_>) -> Result<(), GroupError>,
    ) -> Result<Decision<()>, GroupError> {
        let mut changes = Changes::new(&mut self.groups);
        let mut woken = Vec::new();
        let unknown = || GroupError::UnknownGroup { group: id.clone() };
        let mut step = Step {
            id,
            group: self.classic.get_mut(id).ok_or_else(unknown)?,
            changes: &mut changes,
            timers: &mut self.timers,
            settings: &self.settings,
            now: context.now,
            wall: context.wall,
            woken: &mut woken,
        };
        work(&mut step)?;
        Ok(Decision {
            woken,
            ..changes.decide(())
        })
    }

    /// Takes up the classic groups of the log; every member gets a fresh session.
    pub(super) fn load_classic(&mut self, now: MonotonicTime) {
        for (id, group) in self.groups.iter() {
            let Some(value) = &group.classic else {
                continue;
            };
            let group = ClassicGroup::loaded(value);
            for (member, known) in &group.members {
                let timer = Timer::Session(id.clone(), member.clone());
                self.timers
                    .set(timer, now.plus_ms(known.session_timeout_ms.into()));
            }
            self.classic.insert(id.clone(), group);
        }
    }

    /// Whether a classic group lets this committer; `None` where the group is no classic one.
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
            return Some(Err(GroupError::MembersCommit { group, members }));
        };
        let sender = ClassicSender {
            group: id.clone(),
            member: member.clone(),
            instance: instance.clone(),
            generation: epoch.0,
        };
        if kind == CommitKind::Transactional {
            // The producer commits independently of the consumer's rebalance, and proves nothing about the
            // consumer being alive.
            return Some(group.check_sender(id, &sender));
        }
        let checked = classic::check_committer(group, id, &sender);
        if checked.is_ok() {
            // Who commits is alive. That the others may be joining again, its next heartbeat tells it.
            let _ = self.classic_heartbeat(context, &sender);
        }
        Some(checked)
    }

    /// How many members a classic group has, those that are just joining too.
    pub(super) fn classic_members(&self, id: &GroupId) -> usize {
        self.classic.get(id).map_or(0, |group| group.members.len())
    }

    /// Forgets a classic group of which neither a member nor the log knows.
    pub(super) fn drop_unused(&mut self, id: &GroupId) {
        let is_used =
            |group: &ClassicGroup| !group.members.is_empty() || !group.expected.is_empty();
        let is_logged = self
            .groups
            .get(id)
            .is_some_and(|group| group.classic.is_some());
        if !is_logged && !self.classic.get(id).is_some_and(is_used) {
            self.classic.remove(id);
        }
    }
}
