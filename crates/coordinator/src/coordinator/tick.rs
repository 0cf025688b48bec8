//! Timer handling: session timeouts, rebalance timeouts and offset expiry.

use std::collections::BTreeMap;

use trimaran_types::MonotonicTime;

use super::Coordinator;
use crate::classic::{self, ClassicOperation};
use crate::groups::Changes;
use crate::timers::Timer;
use crate::{Context, Decision, GroupId, MemberId, consumer, offsets};

/// Maximum number of timers handled per tick, so that the tick's records fit in one batch.
const TIMERS_MAX: usize = 1_000;

/// The handler of a classic group's join or sync timeout.
type TimeoutHandler = fn(&mut ClassicOperation<'_, '_>);

/// The timers that have expired.
#[derive(Default)]
struct ExpiredTimers {
    /// Members whose session or revocation timeout has expired.
    expired_members: BTreeMap<GroupId, Vec<MemberId>>,
    /// Classic groups whose join or sync phase has timed out, each with its handler.
    rebalance_timeouts: Vec<(GroupId, TimeoutHandler)>,
    /// Large groups whose assignment interval has ended.
    assignments_due: Vec<GroupId>,
    offset_expiry: bool,
}

impl Coordinator {
    /// Returns when [`Self::tick`] must next be called.
    pub fn next_deadline(&self) -> Option<MonotonicTime> {
        self.timers.next_deadline()
    }

    /// Handles expired timers: ends sessions, removes members that did not release partitions, and
    /// deletes expired offsets. Further timers may already be due when it returns.
    pub fn tick(&mut self, context: Context<'_>) -> Decision<()> {
        let expired = self.take_expired_timers(context.now);
        let mut decision = Decision::empty();
        for (group, action) in expired.rebalance_timeouts {
            decision.extend(self.apply_to_classic_group(context, &group, action));
        }
        for (group, members) in expired.expired_members {
            decision.extend(self.remove_members(context, &group, members));
        }
        for group in expired.assignments_due {
            decision.extend(self.end_assignment_interval(context, &group));
        }
        if expired.offset_expiry {
            let mut changes = Changes::new(&mut self.groups);
            let limited = Context {
                wall_time: context.wall_time.min(self.expiry_limit),
                ..context
            };
            let more = offsets::expire(&mut changes, &self.settings, limited);
            decision.extend(changes.into_decision(()));
            let delay_ms = if more {
                0
            } else {
                self.settings.offsets_check_interval_ms
            };
            self.timers
                .set(Timer::OffsetExpiry, context.now.plus_ms(delay_ms));
            for group in self.classic.keys().cloned().collect::<Vec<_>>() {
                self.remove_classic_if_unused(&group);
            }
        }
        decision
    }

    fn take_expired_timers(&mut self, now: MonotonicTime) -> ExpiredTimers {
        let mut expired = ExpiredTimers::default();
        for _ in 0..TIMERS_MAX {
            match self.timers.pop_expired(now) {
                None => break,
                Some(Timer::OffsetExpiry) => expired.offset_expiry = true,
                Some(Timer::AssignmentInterval(group)) => expired.assignments_due.push(group),
                // The next heartbeat computes the assignment.
                Some(Timer::InitialRebalance(_)) => {}
                Some(Timer::JoinPhase(group)) => expired
                    .rebalance_timeouts
                    .push((group, classic::on_join_timeout)),
                Some(Timer::SyncPhase(group)) => expired
                    .rebalance_timeouts
                    .push((group, classic::on_sync_timeout)),
                Some(Timer::Session(group, member) | Timer::Revocation(group, member)) => {
                    expired
                        .expired_members
                        .entry(group)
                        .or_default()
                        .push(member);
                }
            }
        }
        expired
    }

    /// Removes members that left or timed out from a group of any protocol.
    pub(super) fn remove_members(
        &mut self,
        context: Context<'_>,
        group: &GroupId,
        mut members: Vec<MemberId>,
    ) -> Decision<()> {
        for member in &members {
            self.timers
                .clear(&Timer::Session(group.clone(), member.clone()));
            self.timers
                .clear(&Timer::Revocation(group.clone(), member.clone()));
        }
        if self.classic.contains_key(group) {
            let decision =
                self.apply_to_classic_group(context, group, |step| classic::remove(step, &members));
            self.remove_classic_if_unused(group);
            return decision;
        }
        if self.groups.streams(group).exists() {
            return self.remove_streams_members(context, group, members);
        }
        let timing = self.assignment_timing(group);
        let mut changes = Changes::new(&mut self.groups);
        let consumer_group = changes.consumer(group);
        members.retain(|member| consumer_group.is_some_and(|it| it.members.contains_key(member)));
        if !members.is_empty() {
            consumer::remove_members(&mut changes, context, group, &members, timing);
        }
        let mut decision = changes.into_decision(());
        self.start_assignment_interval(context.now, group, decision.rebalances);
        decision.extend(self.maybe_downgrade(context, group));
        decision
    }

    /// Runs an infallible action on a classic group. Does nothing if the group no longer exists.
    pub(super) fn apply_to_classic_group(
        &mut self,
        context: Context<'_>,
        group: &GroupId,
        action: impl FnOnce(&mut ClassicOperation<'_, '_>),
    ) -> Decision<()> {
        let result = self.with_classic_group(context, group, |step| {
            action(step);
            Ok(())
        });
        result.unwrap_or_else(|_| Decision::empty())
    }
}
