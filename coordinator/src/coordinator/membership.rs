//! Members of groups whose assignment is computed here.

use trimaran_types::MonotonicTime;

use super::Coordinator;
use crate::consumer::{self, Current, MemberState};
use crate::groups::Changes;
use crate::timers::Timer;
use crate::{
    Context, Decision, GroupError, GroupId, Heartbeat, HeartbeatReply, Leave, MemberEpoch,
    MemberId, Subscription,
};

impl Coordinator {
    /// A member joins, is alive, or reports what it holds.
    pub fn heartbeat(
        &mut self,
        context: Context<'_>,
        request: &Heartbeat,
    ) -> Result<Decision<HeartbeatReply>, GroupError> {
        let Heartbeat { group, member, .. } = request;
        let taken_up = self.take_up_classic(context, request)?;
        let before = self.current(group, member).cloned();
        let mut changes = Changes::new(&mut self.groups);
        for fact in taken_up {
            changes.write(group, fact);
        }
        let reply = consumer::heartbeat(&mut changes, context, &self.settings, request, None)?;
        let mut decision = changes.decide(reply);
        decision.woken = self.end_classic(context.now, group);
        self.begin_session(context.now, group, member);
        self.follow_release(context.now, group, member, before.as_ref());
        Ok(decision)
    }

    /// A member goes; the others get its partitions.
    pub fn leave(
        &mut self,
        context: Context<'_>,
        request: &Leave,
    ) -> Result<Decision<()>, GroupError> {
        let mut changes = Changes::new(&mut self.groups);
        consumer::leave(&mut changes, context, request)?;
        let mut decision = changes.decide(());
        let Leave { group, member, .. } = request;
        self.timers
            .clear(&Timer::Release(group.clone(), member.clone()));
        if self.current(group, member).is_none() {
            self.timers
                .clear(&Timer::Session(group.clone(), member.clone()));
        }
        decision.extend(self.hand_back(context, group));
        Ok(decision)
    }

    /// The members of a group for whom a heartbeat would change something now: they have partitions
    /// to release or to get. For a broker that sends heartbeats for its clients.
    pub fn members_to_move(&self, group: &GroupId) -> Vec<MemberId> {
        let Some(group) = self.groups.get(group) else {
            return Vec::new();
        };
        let group = &group.consumer;
        group
            .members
            .keys()
            .filter(|member| group.can_move(member))
            .cloned()
            .collect()
    }

    /// What a member wants to read, as it said last.
    pub fn subscription(&self, group: &GroupId, member: &MemberId) -> Option<&Subscription> {
        let members = &self.groups.get(group)?.consumer.members;
        members.get(member).map(|member| &member.subscription)
    }

    /// Checks that a member may fetch offsets under this epoch. Only consumer-protocol groups restrict that.
    ///
    /// # Errors
    /// The member is unknown, or at another epoch.
    pub fn check_member(
        &self,
        id: &GroupId,
        member: &MemberId,
        epoch: MemberEpoch,
    ) -> Result<(), GroupError> {
        match self.groups.get(id).map(|group| &group.consumer) {
            Some(group) if group.exists() && !self.classic.contains_key(id) => {
                crate::offsets::check_epoch(group, id, member, epoch)
            }
            _ => Ok(()),
        }
    }

    pub(super) fn current(&self, group: &GroupId, member: &MemberId) -> Option<&Current> {
        self.groups.get(group)?.consumer.current.get(member)
    }

    /// Gives a member that has begun to release partitions its time for that, once for each epoch.
    pub(super) fn follow_release(
        &mut self,
        now: MonotonicTime,
        group: &GroupId,
        member: &MemberId,
        before: Option<&Current>,
    ) {
        let releases =
            |current: &Current| (current.state == MemberState::Releasing).then_some(current.epoch);
        let timer = Timer::Release(group.clone(), member.clone());
        let since = self.current(group, member).and_then(releases);
        if since.is_none() {
            self.timers.clear(&timer);
        } else if since != before.and_then(releases) {
            let metadata = self
                .groups
                .get(group)
                .and_then(|group| group.consumer.members.get(member));
            let timeout = metadata.map_or(0, |metadata| metadata.rebalance_timeout_ms);
            self.timers.set(timer, now.plus_ms(timeout.into()));
        }
    }
}
