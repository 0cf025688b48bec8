//! [`ThroughputHistory`]: this broker's recent traffic, and the merging of several brokers' histories.
//!
//! All brokers sample at the same multiples of wall-clock time, so their samples can be added.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use trimaran_api::rest::summary::ThroughputSample;
use trimaran_types::Timestamp;

/// The time between two samples.
const INTERVAL_MS: i64 = 2_000;
/// The number of samples in a merged history, which covers 10 minutes.
const MERGED_SAMPLES: i64 = 300;
/// The number of samples that a broker retains. The surplus keeps the oldest merged sample complete
/// while one broker is ahead of the others.
const RETAINED_SAMPLES: i64 = MERGED_SAMPLES + 5;

/// Counts of the records and bytes that clients have produced and fetched.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct TrafficTotals {
    pub(crate) produced_records: u64,
    pub(crate) produced_bytes: u64,
    pub(crate) fetched_records: u64,
    pub(crate) fetched_bytes: u64,
}

impl TrafficTotals {
    pub(crate) const fn bytes(&self) -> u64 {
        self.produced_bytes + self.fetched_bytes
    }
}

impl std::ops::AddAssign for TrafficTotals {
    fn add_assign(&mut self, other: Self) {
        self.produced_records += other.produced_records;
        self.produced_bytes += other.produced_bytes;
        self.fetched_records += other.fetched_records;
        self.fetched_bytes += other.fetched_bytes;
    }
}

/// The samples of consecutive intervals, oldest first.
#[derive(Debug, Default)]
pub(super) struct ThroughputHistory {
    samples: VecDeque<ThroughputSample>,
    /// The start of the current interval, and the totals that the samples account for.
    baseline: Option<(i64, TrafficTotals)>,
}

impl ThroughputHistory {
    /// Adds a sample for each interval that has ended by `now`. If several have, because the process
    /// was paused, they share the traffic equally.
    pub(super) fn record(&mut self, now: Timestamp, totals: TrafficTotals) {
        let end = now.0 - now.0.rem_euclid(INTERVAL_MS);
        let (start, previous) = self.baseline.unwrap_or((end, totals));
        if end <= start {
            // If the clock has been set back, the samples that are now in the future are dropped.
            self.samples.retain(|sample| sample.at.0 <= end);
            self.baseline = Some((end, previous));
            return;
        }
        let seconds = (end - start) as f64 / 1_000.0;
        let rate = |total: u64, previous: u64| total.saturating_sub(previous) as f64 / seconds;
        let intervals = ((end - start) / INTERVAL_MS).min(RETAINED_SAMPLES);
        let samples = (0..intervals).rev().map(|age| ThroughputSample {
            at: Timestamp(end - age * INTERVAL_MS),
            produced_records: rate(totals.produced_records, previous.produced_records),
            produced_bytes: rate(totals.produced_bytes, previous.produced_bytes),
            fetched_records: rate(totals.fetched_records, previous.fetched_records),
            fetched_bytes: rate(totals.fetched_bytes, previous.fetched_bytes),
        });
        self.samples.extend(samples);
        let expired = end - RETAINED_SAMPLES * INTERVAL_MS;
        self.samples.retain(|sample| sample.at.0 > expired);
        self.baseline = Some((end, totals));
    }

    pub(super) fn samples(&self) -> Vec<ThroughputSample> {
        self.samples.iter().copied().collect()
    }
}

/// Returns the time from `now` to the end of the current interval.
pub(super) fn until_next_sample(now: Timestamp) -> Duration {
    Duration::from_millis((INTERVAL_MS - now.0.rem_euclid(INTERVAL_MS)).unsigned_abs())
}

/// Adds the histories of several brokers. The result ends with the newest interval that all of them
/// have sampled, apart from a broker that has just started and has no sample yet.
pub(crate) fn merge_throughput(histories: &[Vec<ThroughputSample>]) -> Vec<ThroughputSample> {
    let newest_samples = histories.iter().filter_map(|history| history.last());
    let Some(newest) = newest_samples.map(|sample| sample.at.0).min() else {
        return Vec::new();
    };
    let window = newest.saturating_sub((MERGED_SAMPLES - 1) * INTERVAL_MS)..=newest;
    let mut merged: BTreeMap<Timestamp, ThroughputSample> = BTreeMap::new();
    let samples = histories.iter().flatten();
    for sample in samples.filter(|sample| window.contains(&sample.at.0)) {
        let add = |sum: &mut ThroughputSample| {
            sum.produced_records += sample.produced_records;
            sum.produced_bytes += sample.produced_bytes;
            sum.fetched_records += sample.fetched_records;
            sum.fetched_bytes += sample.fetched_bytes;
        };
        merged.entry(sample.at).and_modify(add).or_insert(*sample);
    }
    merged.into_values().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the history of these readings of the clock and of the produced records. The other
    /// counters are distinct multiples of that one.
    fn history(readings: impl IntoIterator<Item = (i64, u64)>) -> Vec<ThroughputSample> {
        let mut history = ThroughputHistory::default();
        for (now, records) in readings {
            let totals = TrafficTotals {
                produced_records: records,
                produced_bytes: records * 100,
                fetched_records: records * 2,
                fetched_bytes: records * 200,
            };
            history.record(Timestamp(now), totals);
        }
        history.samples()
    }

    fn sample(at: i64, records: f64) -> ThroughputSample {
        ThroughputSample {
            at: Timestamp(at),
            produced_records: records,
            produced_bytes: records * 100.0,
            fetched_records: records * 2.0,
            fetched_bytes: records * 200.0,
        }
    }

    #[test]
    fn samples_are_rates_at_multiples_of_the_interval() {
        let samples = history([(700, 0), (1_999, 4), (2_003, 5), (4_001, 25)]);
        assert_eq!(samples, [sample(2_000, 2.5), sample(4_000, 10.0)]);
        let waits = [700, 1_999, 2_000].map(|now| until_next_sample(Timestamp(now)).as_millis());
        assert_eq!(waits, [1_300, 1, 2_000]);
    }

    #[test]
    fn missed_intervals_share_their_traffic() {
        let samples = history([(0, 0), (6_500, 30)]);
        assert_eq!(samples, [2_000, 4_000, 6_000].map(|at| sample(at, 5.0)));
    }

    #[test]
    fn clock_that_is_set_back_leaves_no_future_samples() {
        let samples = history([(0, 0), (2_000, 2), (6_000, 10), (2_500, 12), (4_000, 16)]);
        assert_eq!(samples, [sample(2_000, 1.0), sample(4_000, 3.0)]);
    }

    #[test]
    fn history_is_bounded_even_if_the_clock_jumps_ahead() {
        let steady = history((0..=1_000).map(|tick| (tick * 2_000, 0)));
        let jumped = history([(0, 0), (2_000, 0), (2_000_000, 0)]);
        assert_eq!(steady, jumped);
        assert_eq!(steady.len(), 305);
        assert_eq!(steady.last(), Some(&sample(2_000_000, 0.0)));
    }

    #[test]
    fn merged_history_ends_with_the_newest_complete_sample() {
        let ahead = [2_000, 4_000, 6_000].map(|at| sample(at, 1.0)).to_vec();
        let restarted = vec![sample(4_000, 10.0)];
        let merged = merge_throughput(&[ahead, restarted, Vec::new()]);
        assert_eq!(merged, [sample(2_000, 1.0), sample(4_000, 11.0)]);
        assert!(merge_throughput(&[Vec::new()]).is_empty());
    }

    #[test]
    fn oldest_merged_sample_is_complete_while_a_broker_is_ahead() {
        let until = |ticks: i64| history([(0, 0), (ticks * 2_000, ticks.unsigned_abs() * 2)]);
        let merged = merge_throughput(&[until(1_000), until(1_001)]);
        assert_eq!(merged.len(), 300);
        assert_eq!(merged.first(), Some(&sample(1_402_000, 2.0)));
    }
}
