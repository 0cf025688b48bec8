//! [`Timers`]: the coordinator's timeouts. They are not persisted, so a new coordinator restarts them.

use std::collections::{BTreeMap, BTreeSet};

use trimaran_types::MonotonicTime;

use crate::{GroupId, MemberId};

/// The event that a timer triggers.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Timer {
    /// A member's session expired.
    Session(GroupId, MemberId),
    /// A member took too long to release partitions.
    Revocation(GroupId, MemberId),
    /// The members of a classic group did not all send JoinGroup in time.
    JoinPhase(GroupId),
    /// The members of a classic group did not all send SyncGroup in time.
    SyncPhase(GroupId),
    /// A streams group that was empty has waited long enough for further members.
    InitialRebalance(GroupId),
    /// A large consumer group or a streams group may compute its next target assignment.
    AssignmentInterval(GroupId),
    /// The periodic check for expired offsets is due.
    OffsetExpiry,
}

/// The running timers. Each timer has at most one deadline.
#[derive(Debug)]
pub(crate) struct Timers<T = Timer> {
    deadlines: BTreeMap<T, MonotonicTime>,
    by_deadline: BTreeSet<(MonotonicTime, T)>,
}

impl<T> Default for Timers<T> {
    fn default() -> Self {
        Self {
            deadlines: BTreeMap::new(),
            by_deadline: BTreeSet::new(),
        }
    }
}

impl<T: Clone + Ord> Timers<T> {
    /// Sets a timer, replacing any earlier deadline.
    pub(crate) fn set(&mut self, timer: T, deadline: MonotonicTime) {
        self.clear(&timer);
        self.by_deadline.insert((deadline, timer.clone()));
        self.deadlines.insert(timer, deadline);
    }

    /// Sets a timer unless it is already running.
    pub(crate) fn set_if_absent(&mut self, timer: T, deadline: MonotonicTime) {
        if !self.deadlines.contains_key(&timer) {
            self.set(timer, deadline);
        }
    }

    pub(crate) fn is_running(&self, timer: &T) -> bool {
        self.deadlines.contains_key(timer)
    }

    pub(crate) fn clear(&mut self, timer: &T) {
        if let Some((timer, deadline)) = self.deadlines.remove_entry(timer) {
            self.by_deadline.remove(&(deadline, timer));
        }
    }

    pub(crate) fn next_deadline(&self) -> Option<MonotonicTime> {
        self.by_deadline.first().map(|(deadline, _)| *deadline)
    }

    /// Removes and returns the expired timer with the earliest deadline.
    pub(crate) fn pop_expired(&mut self, now: MonotonicTime) -> Option<T> {
        let (deadline, _) = self.by_deadline.first()?;
        if *deadline > now {
            return None;
        }
        let (_, timer) = self.by_deadline.pop_first()?;
        self.deadlines.remove(&timer);
        Some(timer)
    }
}
