//! The coordinator's entry points for the consumer group protocol (KIP-848).

use std::collections::BTreeSet;

use trimaran_types::{MonotonicTime, TopicIdPartition};

use super::Coordinator;
use crate::consumer::{self, AssignmentTiming};
use crate::groups::Changes;
use crate::reconcile::{CurrentAssignment, MemberState};
use crate::timers::Timer;
use crate::{
    Context, Decision, GroupError, GroupId, Heartbeat, HeartbeatReply, Leave, MemberEpoch,
    MemberId, Subscription,
};

/// The least time between the assignments for the joins and leaves of a large group, as in Kafka.
const ASSIGNMENT_INTERVAL_MS: u64 = 1_000;

impl Coordinator {
    /// Handles a heartbeat, with which a member joins, renews its session or reports its owned
    /// partitions.
    pub fn heartbeat(
        &mut self,
        context: Context<'_>,
        request: &Heartbeat,
    ) -> Result<Decision<HeartbeatReply>, GroupError> {
        let Heartbeat { group, member, .. } = request;
        if self.groups.streams(group).exists() {
            return Err(GroupError::WrongType {
                group: group.clone(),
                existing: "streams",
            });
        }
        let upgrade_records = self.prepare_upgrade(context, request)?;
        let previous = self.current_assignment(group, member).cloned();
        let timing = self.assignment_timing(group);
        let mut changes = Changes::new(&mut self.groups);
        for payload in upgrade_records {
            changes.write(group, payload);
        }
        let reply =
            consumer::heartbeat(&mut changes, context, &self.settings, request, None, timing)?;
        let mut decision = changes.into_decision(reply);
        self.start_assignment_interval(context.now, group, decision.rebalances);
        decision.completions = self.remove_classic_state(context, group);
        self.renew_session(context, group, member);
        self.update_revocation_timer(context.now, group, member, previous.as_ref());
        Ok(decision)
    }

    /// Removes a member and reassigns its partitions.
    pub fn leave(
        &mut self,
        context: Context<'_>,
        request: &Leave,
    ) -> Result<Decision<()>, GroupError> {
        let Leave { group, member, .. } = request;
        let timing = self.assignment_timing(group);
        let mut changes = Changes::new(&mut self.groups);
        consumer::leave(&mut changes, context, request, timing)?;
        let mut decision = changes.into_decision(());
        self.start_assignment_interval(context.now, group, decision.rebalances);
        self.timers
            .clear(&Timer::Revocation(group.clone(), member.clone()));
        if self.current_assignment(group, member).is_none() {
            self.timers
                .clear(&Timer::Session(group.clone(), member.clone()));
        }
        decision.extend(self.maybe_downgrade(context, group));
        Ok(decision)
    }

    pub(super) fn assignment_timing(&self, group: &GroupId) -> AssignmentTiming {
        if self
            .timers
            .is_running(&Timer::AssignmentInterval(group.clone()))
        {
            AssignmentTiming::Deferrable
        } else {
            AssignmentTiming::Immediate
        }
    }

    /// Starts the interval of a large group after an operation that has computed `assignments` for it.
    pub(super) fn start_assignment_interval(
        &mut self,
        now: MonotonicTime,
        id: &GroupId,
        assignments: u64,
    ) {
        let group = self.groups.get(id);
        if assignments > 0 && group.is_some_and(|group| consumer::is_large(&group.consumer)) {
            let timer = Timer::AssignmentInterval(id.clone());
            self.timers
                .set_if_absent(timer, now.plus_ms(ASSIGNMENT_INTERVAL_MS));
        }
    }

    /// Computes the assignment for the joins and leaves that the interval has deferred.
    pub(super) fn end_assignment_interval(
        &mut self,
        context: Context<'_>,
        group: &GroupId,
    ) -> Decision<()> {
        let mut changes = Changes::new(&mut self.groups);
        consumer::refresh_target(&mut changes, context, group);
        let decision = changes.into_decision(());
        self.start_assignment_interval(context.now, group, decision.rebalances);
        decision
    }

    /// Returns the members whose next heartbeat would revoke or assign partitions. A broker that
    /// sends heartbeats on behalf of its clients uses this to send them early.
    pub fn members_to_reconcile(&self, group: &GroupId) -> Vec<MemberId> {
        let Some(group) = self.groups.get(group) else {
            return Vec::new();
        };
        let group = &group.consumer;
        group
            .members
            .keys()
            .filter(|member| group.can_reconcile(member))
            .cloned()
            .collect()
    }

    /// Returns the member's latest subscription.
    pub fn subscription(&self, group: &GroupId, member: &MemberId) -> Option<&Subscription> {
        let members = &self.groups.get(group)?.consumer.members;
        members.get(member).map(|member| &member.subscription)
    }

    /// Returns the member's epoch and all partitions that it owns, if it still has to release some of them.
    pub fn assignment_before_release(
        &self,
        group: &GroupId,
        member: &MemberId,
    ) -> Option<(MemberEpoch, BTreeSet<TopicIdPartition>)> {
        let current = self.groups.get(group)?.consumer.current.get(member)?;
        let owned = current.assigned.iter().chain(&current.releasing);
        (current.state == MemberState::Releasing).then(|| (current.epoch, owned.copied().collect()))
    }

    /// Checks that a member may fetch offsets under this epoch. Classic groups do not restrict that.
    ///
    /// # Errors
    /// The member is unknown, or at another epoch.
    pub fn check_member(
        &self,
        id: &GroupId,
        member: &MemberId,
        epoch: MemberEpoch,
    ) -> Result<(), GroupError> {
        let streams = self.groups.streams(id);
        if streams.exists() {
            return streams.check_epoch(id, member, epoch);
        }
        match self.groups.get(id).map(|group| &group.consumer) {
            Some(group) if group.exists() && !self.classic.contains_key(id) => {
                crate::offsets::check_epoch(group, id, member, epoch)
            }
            _ => Ok(()),
        }
    }

    pub(super) fn current_assignment(
        &self,
        group: &GroupId,
        member: &MemberId,
    ) -> Option<&CurrentAssignment> {
        self.groups.get(group)?.consumer.current.get(member)
    }

    /// Starts the revocation timer when a member begins to release partitions, once per epoch, and
    /// clears it when the member is done.
    pub(super) fn update_revocation_timer(
        &mut self,
        now: MonotonicTime,
        group: &GroupId,
        member: &MemberId,
        previous: Option<&CurrentAssignment>,
    ) {
        let timer = Timer::Revocation(group.clone(), member.clone());
        let epoch = self
            .current_assignment(group, member)
            .and_then(CurrentAssignment::releasing_epoch);
        if epoch.is_none() {
            self.timers.clear(&timer);
        } else if epoch != previous.and_then(CurrentAssignment::releasing_epoch) {
            let metadata = self
                .groups
                .get(group)
                .and_then(|group| group.consumer.members.get(member));
            let timeout = metadata.map_or(0, |metadata| metadata.rebalance_timeout_ms);
            self.timers.set(timer, now.plus_ms(timeout.into()));
        }
    }
}
