//! What happens when nothing else does.

use std::collections::BTreeMap;

use trimaran_types::MonotonicTime;

use super::Coordinator;
use crate::classic::{self, Step};
use crate::groups::Changes;
use crate::timers::Timer;
use crate::{Context, Decision, GroupId, MemberId, consumer, offsets};

/// Most timers that one tick takes, so that its records fit in one batch.
const TIMERS_MAX: usize = 1_000;

/// What is to become of a classic group.
type Act = fn(&mut Step<'_, '_>);

/// The timers that have run out.
#[derive(Default)]
struct Due {
    /// Members that were silent, or held on to partitions, for too long.
    gone: BTreeMap<GroupId, Vec<MemberId>>,
    /// Classic groups whose members took too long, and what to do about it.
    late: Vec<(GroupId, Act)>,
    offsets: bool,
}

impl Coordinator {
    /// When [`Self::tick`] has something to do next.
    pub fn next_deadline(&self) -> Option<MonotonicTime> {
        self.timers.next()
    }

    /// Does what is due: ends sessions, removes members that do not release partitions, forgets
    /// offsets that expired. More may be due at once.
    pub fn tick(&mut self, context: Context<'_>) -> Decision<()> {
        let due = self.take_due(context.now);
        let mut decision = Decision::nothing();
        for (group, act) in due.late {
            decision.extend(self.act(context, &group, act));
        }
        for (group, members) in due.gone {
            decision.extend(self.remove_members(context, &group, members));
        }
        if due.offsets {
            let mut changes = Changes::new(&mut self.groups);
            let more = offsets::expire(&mut changes, &self.settings, context.wall);
            decision.extend(changes.decide(()));
            let pause = if more {
                0
            } else {
                self.settings.offsets_check_interval_ms
            };
            self.timers.set(Timer::Offsets, context.now.plus_ms(pause));
            for group in self.classic.keys().cloned().collect::<Vec<_>>() {
                self.drop_unused(&group);
            }
        }
        decision
    }

    fn take_due(&mut self, now: MonotonicTime) -> Due {
        let mut due = Due::default();
        for _ in 0..TIMERS_MAX {
            match self.timers.take_due(now) {
                None => break,
                Some(Timer::Offsets) => due.offsets = true,
                Some(Timer::Joins(group)) => due.late.push((group, classic::joins_are_due)),
                Some(Timer::Syncs(group)) => due.late.push((group, classic::syncs_are_due)),
                Some(Timer::Session(group, member) | Timer::Release(group, member)) => {
                    due.gone.entry(group).or_default().push(member);
                }
            }
        }
        due
    }

    /// Removes members that left or timed out from a group of either protocol.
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
                .clear(&Timer::Release(group.clone(), member.clone()));
        }
        if self.classic.contains_key(group) {
            let decision = self.act(context, group, |step| classic::remove(step, &members));
            self.drop_unused(group);
            return decision;
        }
        let mut changes = Changes::new(&mut self.groups);
        let known = changes.consumer(group);
        members.retain(|member| known.is_some_and(|it| it.members.contains_key(member)));
        if !members.is_empty() {
            consumer::remove_members(&mut changes, context, group, &members);
        }
        let mut decision = changes.decide(());
        decision.extend(self.hand_back(context, group));
        decision
    }

    /// Something that a classic group cannot refuse; one that is gone has nothing to do.
    pub(super) fn act(
        &mut self,
        context: Context<'_>,
        group: &GroupId,
        act: impl FnOnce(&mut Step<'_, '_>),
    ) -> Decision<()> {
        let done = self.step(context, group, |step| {
            act(step);
            Ok(())
        });
        done.unwrap_or_else(|_| Decision::nothing())
    }
}
