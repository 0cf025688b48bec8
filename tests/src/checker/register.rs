//! Checks the reads of a value that each write replaces, such as a committed offset.
//!
//! A read is legal if some write of its value may have been visible by then, and was not certainly
//! replaced before the read started. This is weaker than linearizability, but takes only a sort.

use std::collections::BTreeMap;
use std::time::Duration;

use super::report::Operation;
use super::timeline::Timeline;

/// A write that was not definitely rejected.
pub(super) struct Write<'a, V> {
    pub(super) value: Option<V>,
    /// Whether any higher value may have been stored instead.
    pub(super) at_least: bool,
    /// The earliest time of the write's place in the order of writes.
    pub(super) invoked: Duration,
    /// The earliest time at which a read may return the value.
    pub(super) visible_from: Duration,
    /// A time at which the write had certainly taken effect.
    pub(super) settled: Option<Duration>,
    /// Whether the write becomes visible only with a transaction marker.
    pub(super) is_transactional: bool,
    pub(super) operation: &'a dyn Operation,
}

/// The writes that a read must reflect.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Freshness {
    /// The read may be stale.
    Stale,
    /// All settled writes outside transactions.
    Current,
    /// All settled writes.
    Stable,
}

/// A successful read.
pub(super) struct Read<'a, V> {
    pub(super) value: Option<V>,
    pub(super) invoked: Duration,
    pub(super) completed: Duration,
    pub(super) freshness: Freshness,
    pub(super) operation: &'a dyn Operation,
}

/// Why a read is illegal.
#[derive(Clone, Copy)]
pub(super) enum Violation<'a> {
    /// No write explains the value.
    Phantom,
    /// The value had been replaced, as this write or earlier read shows.
    Replaced {
        by: &'a dyn Operation,
        is_transactional: bool,
    },
}

/// The writes of one value.
struct Candidates {
    earliest_invoked: Duration,
    /// The latest time at which a write may have taken effect, by the start of its visibility.
    latest_effect: Timeline<Duration, ()>,
}

/// The writes of one register, whose initial value is `None`.
pub(super) struct Register<'a, V> {
    by_value: BTreeMap<Option<V>, Candidates>,
    inexact: Vec<&'a Write<'a, V>>,
    /// The latest start of a write that has taken effect. It replaced all that settled earlier.
    current: Timeline<Duration, Violation<'a>>,
    /// The latest start of a write whose transaction has committed.
    stable: Timeline<Duration, Violation<'a>>,
}

impl<'a, V: Ord + Copy> Register<'a, V> {
    pub(super) fn new(writes: &'a [Write<'a, V>], reads: &[Read<'a, V>]) -> Self {
        let by_value = candidates_by_value(writes);
        let inexact: Vec<&Write<'a, V>> = writes.iter().filter(|it| it.at_least).collect();
        let earliest_inexact = inexact.iter().map(|it| it.invoked).min();
        let settled = |is_transactional: bool| {
            writes.iter().filter_map(move |write| {
                let by = write.operation;
                let violation = Violation::Replaced {
                    by,
                    is_transactional,
                };
                let point = (write.settled?, write.invoked, violation);
                (write.is_transactional == is_transactional).then_some(point)
            })
        };
        // A read proves that some write of its value has taken effect, even an unacknowledged one.
        let observed = reads.iter().filter_map(|read| {
            let exact = by_value.get(&read.value).map(|it| it.earliest_invoked);
            let invoked = exact.into_iter().chain(earliest_inexact).min()?;
            let violation = Violation::Replaced {
                by: read.operation,
                is_transactional: false,
            };
            Some((read.completed, invoked, violation))
        });
        let current = settled(false).chain(observed).collect();
        let stable = settled(true).collect();
        Self {
            by_value,
            inexact,
            current,
            stable,
        }
    }

    /// Returns why `read` is illegal, if it is.
    pub(super) fn check(&self, read: &Read<'_, V>) -> Option<Violation<'a>> {
        let deadline = read.completed.saturating_add(Duration::from_nanos(1));
        let exact = self.by_value.get(&read.value);
        let exact = exact.and_then(|it| it.latest_effect.highest_before(deadline));
        let inexact = self.inexact.iter().rev();
        let inexact = inexact.filter(|it| it.value <= read.value && it.visible_from < deadline);
        let effects = exact.map(|(time, ())| time).into_iter();
        let mut violation = Violation::Phantom;
        for effect in effects.chain(inexact.map(|it| it.settled.unwrap_or(Duration::MAX))) {
            violation = self.replaced(effect, read)?;
        }
        Some(violation)
    }

    /// Returns what replaced a write that took effect by `latest_effect`, before `read` started.
    fn replaced(&self, latest_effect: Duration, read: &Read<'_, V>) -> Option<Violation<'a>> {
        let replaced = |timeline: &Timeline<Duration, Violation<'a>>| {
            let (invoked, violation) = timeline.highest_before(read.invoked)?;
            (latest_effect < invoked).then_some(violation)
        };
        match read.freshness {
            Freshness::Stale => None,
            Freshness::Current => replaced(&self.current),
            Freshness::Stable => replaced(&self.stable).or_else(|| replaced(&self.current)),
        }
    }
}

fn candidates_by_value<V: Ord + Copy>(writes: &[Write<'_, V>]) -> BTreeMap<Option<V>, Candidates> {
    let initial = (Duration::ZERO, Duration::ZERO, Duration::ZERO);
    let mut times: BTreeMap<Option<V>, Vec<_>> = BTreeMap::from([(None, vec![initial])]);
    for write in writes {
        let settled = write.settled.unwrap_or(Duration::MAX);
        let same_value = times.entry(write.value).or_default();
        same_value.push((write.invoked, write.visible_from, settled));
    }
    times
        .into_iter()
        .map(|(value, times)| {
            let candidates = Candidates {
                earliest_invoked: times.iter().map(|it| it.0).min().unwrap_or_default(),
                latest_effect: times.iter().map(|it| (it.1, it.2, ())).collect(),
            };
            (value, candidates)
        })
        .collect()
}
