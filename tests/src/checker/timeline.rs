//! [`Timeline`]: the highest value that clients had observed before any given time.

use std::time::Duration;

/// The time of all final reads, which follow every other operation.
pub(super) const END_OF_RUN: Duration = Duration::from_secs(1 << 40);

/// A running maximum of keys, each with the evidence for it. It is collected from
/// `(time, key, evidence)` in any order.
pub(super) struct Timeline<K, E> {
    /// Sorted by time, with increasing keys.
    steps: Vec<(Duration, K, E)>,
}

impl<K: Ord, E> FromIterator<(Duration, K, E)> for Timeline<K, E> {
    fn from_iter<I: IntoIterator<Item = (Duration, K, E)>>(points: I) -> Self {
        let mut steps: Vec<(Duration, K, E)> = points.into_iter().collect();
        steps.sort_by_key(|step| step.0);
        steps.dedup_by(|next, highest| next.1 <= highest.1);
        Self { steps }
    }
}

impl<K: Copy, E: Copy> Timeline<K, E> {
    /// Returns the highest key strictly before `time`. Operations at equal times are concurrent.
    pub(super) fn highest_before(&self, time: Duration) -> Option<(K, E)> {
        let count = self.steps.partition_point(|step| step.0 < time);
        self.steps[..count].last().map(|step| (step.1, step.2))
    }
}
