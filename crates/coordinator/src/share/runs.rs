//! [`Runs`]: the unfinished records of one partition, as ranges of offsets with the same state.
//!
//! Finished records have no entry, so one slow record costs one entry and delays no other record.

use std::collections::{BTreeMap, BTreeSet};

use trimaran_types::{MonotonicTime, Offset, Timestamp};

use super::{DeadLetterCause, Holder, OffsetRange};

/// The number of log records over which the runs of a partition are spread. A change rewrites only
/// the slots of the runs that it touches, and compaction keeps at most this many keys.
const SLOTS: i64 = 32;
/// Runs that start within the same multiple of this many offsets share a slot.
const OFFSETS_PER_SLOT: i64 = 64;

/// The state of an unfinished record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum RecordState {
    Available,
    Leased {
        holder: Holder,
        duration_ms: u32,
        expires_at: MonotonicTime,
    },
    Delayed {
        /// The wall-clock form of `due_at`, from which the next coordinator continues.
        until: Timestamp,
        /// The whole delay, which limits the effect of a wrong wall clock.
        duration_ms: u32,
        due_at: MonotonicTime,
    },
    /// The record is given up once its dead letter is stored.
    Dead(DeadLetterCause),
}

impl RecordState {
    const fn deadline(self) -> Option<MonotonicTime> {
        match self {
            Self::Leased { expires_at, .. } => Some(expires_at),
            Self::Delayed { due_at, .. } => Some(due_at),
            Self::Available | Self::Dead(_) => None,
        }
    }

    pub(super) fn is_leased_by(self, expected: Holder) -> bool {
        matches!(self, Self::Leased { holder, .. } if holder == expected)
    }
}

/// Consecutive offsets with the same state and delivery count.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Run {
    pub(crate) range: OffsetRange,
    pub(crate) delivery_count: u16,
    pub(crate) state: RecordState,
}

impl Run {
    fn slot(&self) -> i8 {
        let slot = (self.range.first.0 / OFFSETS_PER_SLOT).rem_euclid(SLOTS);
        i8::try_from(slot).expect("there are fewer than 128 slots")
    }

    const fn with_range(self, first: Offset, end: Offset) -> Self {
        let range = OffsetRange::new(first, end);
        Self { range, ..self }
    }
}

/// The number of records in each state.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct StateCounts {
    pub(super) available: u64,
    pub(super) leased: u64,
    pub(super) delayed: u64,
    pub(super) dead: u64,
}

impl StateCounts {
    pub(super) const fn total(self) -> u64 {
        self.available + self.leased + self.delayed + self.dead
    }

    const fn of(&mut self, state: RecordState) -> &mut u64 {
        match state {
            RecordState::Available => &mut self.available,
            RecordState::Leased { .. } => &mut self.leased,
            RecordState::Delayed { .. } => &mut self.delayed,
            RecordState::Dead(_) => &mut self.dead,
        }
    }
}

/// Runs that do not overlap, with indexes over them.
#[derive(Debug, Default)]
pub(super) struct Runs {
    by_offset: BTreeMap<Offset, Run>,
    available: BTreeSet<Offset>,
    deadlines: BTreeSet<(MonotonicTime, Offset)>,
    counts: StateCounts,
    changed_slots: BTreeSet<i8>,
}

impl Runs {
    pub(super) const fn counts(&self) -> StateCounts {
        self.counts
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &Run> {
        self.by_offset.values()
    }

    pub(super) fn first_available(&self) -> Option<Run> {
        self.by_offset.get(self.available.first()?).copied()
    }

    /// Returns the earliest end of a lease or a delay, and its run.
    pub(super) fn next_deadline(&self) -> Option<(MonotonicTime, Run)> {
        let (deadline, first) = self.deadlines.first()?;
        Some((*deadline, *self.by_offset.get(first)?))
    }

    /// Returns the parts of runs that lie within `range`, in order.
    pub(super) fn within(&self, range: OffsetRange) -> impl Iterator<Item = Run> {
        let earlier = self.by_offset.range(..range.first).next_back();
        let later = self
            .by_offset
            .range(range.first..range.end.max(range.first));
        let parts = earlier.into_iter().chain(later).map(move |(_, run)| {
            run.with_range(
                run.range.first.max(range.first),
                run.range.end.min(range.end),
            )
        });
        parts.filter(|part| part.range.count() > 0)
    }

    /// Adds a run, which must not overlap another.
    pub(super) fn insert(&mut self, run: Run) {
        debug_assert!(self.within(run.range).next().is_none(), "{run:?} overlaps");
        if run.range.count() == 0 {
            return;
        }
        let first = run.range.first;
        *self.counts.of(run.state) += run.range.count();
        if run.state == RecordState::Available {
            self.available.insert(first);
        }
        self.deadlines
            .extend(run.state.deadline().map(|at| (at, first)));
        self.changed_slots.insert(run.slot());
        self.by_offset.insert(first, run);
    }

    /// Removes `range`, which must lie within one run.
    pub(super) fn remove(&mut self, range: OffsetRange) {
        let containing = self.by_offset.range(..=range.first).next_back();
        let (&first, &run) = containing.expect("the range lies within a run");
        assert!(range.end <= run.range.end, "{range:?} exceeds {run:?}");
        self.by_offset.remove(&first);
        *self.counts.of(run.state) -= run.range.count();
        self.available.remove(&first);
        if let Some(at) = run.state.deadline() {
            self.deadlines.remove(&(at, first));
        }
        self.changed_slots.insert(run.slot());
        self.insert(run.with_range(first, range.first));
        self.insert(run.with_range(range.end, run.range.end));
    }

    /// Removes and returns the parts of runs within `range` whose state is selected.
    pub(super) fn take(
        &mut self,
        range: OffsetRange,
        is_selected: impl Fn(RecordState) -> bool,
    ) -> Vec<Run> {
        let parts = self.within(range).filter(|part| is_selected(part.state));
        let parts: Vec<Run> = parts.collect();
        for part in &parts {
            self.remove(part.range);
        }
        parts
    }

    pub(super) fn has_changed(&self) -> bool {
        !self.changed_slots.is_empty()
    }

    /// Returns the whole content of each slot that has changed since the last call.
    pub(super) fn take_changed_slots(&mut self) -> BTreeMap<i8, Vec<Run>> {
        let changed = std::mem::take(&mut self.changed_slots).into_iter();
        let mut slots: BTreeMap<_, _> = changed.map(|slot| (slot, Vec::new())).collect();
        for run in self.by_offset.values() {
            if let Some(slot) = slots.get_mut(&run.slot()) {
                slot.push(*run);
            }
        }
        slots
    }
}
