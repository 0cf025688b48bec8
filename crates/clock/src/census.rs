//! [`ClockCensus`]: the active controller's record of the nodes' clocks, and their median. Performs no I/O.

use std::collections::{BTreeMap, BTreeSet};

use trimaran_types::{BrokerId, ControllerId, MonotonicTime, Timestamp};

use crate::{TOLERANCE_MS, TimeBounds};

/// For how long a reading is used.
const READING_LIFETIME_MS: u64 = 10_000;
/// For how long a silent node counts as a clock of unknown time. Without a limit, nodes that never return
/// could stop retention for ever.
const SILENCE_MS_MAX: u64 = 15 * 60_000;
/// For how long a clock that has jumped counts with both its times. A delayed reading looks like a jump,
/// and the readings of different nodes are not simultaneous.
const JUMP_MS: u64 = 1_500;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Owner {
    Voter(ControllerId),
    Broker(BrokerId),
}

/// A node's clock. An offset is its time minus the monotonic time.
#[derive(Debug, Clone, Copy)]
struct Reading {
    offset: i64,
    at: MonotonicTime,
    /// When the clock last jumped, and the range of its offsets before that.
    jump: Option<(MonotonicTime, (i64, i64))>,
}

impl Reading {
    /// Returns the lowest and the highest offset that the clock may have.
    fn offsets(&self, now: MonotonicTime) -> (i64, i64) {
        match self.jump {
            Some((at, (low, high))) if now.ms_since(at) < JUMP_MS => {
                (low.min(self.offset), high.max(self.offset))
            }
            _ => (self.offset, self.offset),
        }
    }
}

/// The clocks of the voters and the brokers. A process with both roles has one clock.
#[derive(Debug, Default)]
pub struct ClockCensus {
    /// When the voters were first set.
    started_at: Option<MonotonicTime>,
    voters: BTreeSet<ControllerId>,
    /// The brokers whose process also runs the controller with the same id.
    combined: BTreeSet<BrokerId>,
    readings: BTreeMap<Owner, Reading>,
}

impl ClockCensus {
    /// Sets the voters of the quorum. There is no median before the first call.
    pub fn set_voters(&mut self, voters: BTreeSet<ControllerId>, now: MonotonicTime) {
        self.started_at.get_or_insert(now);
        self.voters = voters;
    }

    /// Records that a voter's clock shows `time`.
    pub fn record_voter(&mut self, voter: ControllerId, time: Timestamp, now: MonotonicTime) {
        self.record(Owner::Voter(voter), time, now);
    }

    /// Records that a broker's clock shows `time`.
    pub fn record_broker(
        &mut self,
        broker: BrokerId,
        is_combined: bool,
        time: Timestamp,
        now: MonotonicTime,
    ) {
        match is_combined {
            true => self.combined.insert(broker),
            false => self.combined.remove(&broker),
        };
        self.record(Owner::Broker(broker), time, now);
        if self.shares_voter_clock(broker) {
            self.record_voter(ControllerId(broker.0.into()), time, now);
        }
    }

    /// Returns whether the broker has reported that it runs in the process of a voter.
    pub fn shares_voter_clock(&self, broker: BrokerId) -> bool {
        self.combined.contains(&broker) && self.has_voter_id(broker)
    }

    fn has_voter_id(&self, broker: BrokerId) -> bool {
        self.voters.contains(&ControllerId(broker.0.into()))
    }

    fn record(&mut self, owner: Owner, time: Timestamp, now: MonotonicTime) {
        let offset = time.0.saturating_sub_unsigned(now.0);
        let jump = self.readings.get(&owner).and_then(|previous| {
            match previous.offset.abs_diff(offset) > TOLERANCE_MS.unsigned_abs() {
                true => Some((now, previous.offsets(now))),
                false => previous.jump,
            }
        });
        let at = now;
        self.readings.insert(owner, Reading { offset, at, jump });
    }

    /// Returns the median of the clocks of the voters and of the registered `brokers`, or `None` unless
    /// most of them have a recent reading.
    pub fn median(
        &self,
        brokers: impl IntoIterator<Item = BrokerId>,
        now: MonotonicTime,
    ) -> Option<TimeBounds> {
        let started_at = self.started_at?;
        // A broker with a voter's id is taken to be that voter until it reports otherwise.
        let has_own_clock = |broker: &BrokerId| {
            !self.has_voter_id(*broker)
                || (self.readings.contains_key(&Owner::Broker(*broker))
                    && !self.combined.contains(broker))
        };
        let brokers = brokers.into_iter().filter(has_own_clock).map(Owner::Broker);
        let owners = self.voters.iter().copied().map(Owner::Voter).chain(brokers);
        let mut clocks: Vec<_> = owners.map(|owner| self.readings.get(&owner)).collect();
        clocks.retain(|it| now.ms_since(it.map_or(started_at, |it| it.at)) < SILENCE_MS_MAX);
        let is_recent = |it: &&&Reading| now.ms_since(it.at) < READING_LIFETIME_MS;
        let recent = clocks.iter().flatten().filter(is_recent);
        let (mut lows, mut highs): (Vec<_>, Vec<_>) = recent
            .map(|reading| match clocks.len() {
                1 => (reading.offset, reading.offset),
                _ => reading.offsets(now),
            })
            .unzip();
        let majority = clocks.len() / 2 + 1;
        let spare = lows.len().checked_sub(majority)?;
        let time = |offset: i64| Timestamp(offset.saturating_add_unsigned(now.0));
        Some(TimeBounds {
            earliest: time(*lows.select_nth_unstable(spare).1),
            latest: time(*highs.select_nth_unstable(majority - 1).1),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY_MS: i64 = 86_400_000;

    /// A census, with the registered brokers and the true time. Clocks are given in days ahead of it.
    struct Cluster {
        census: ClockCensus,
        brokers: Vec<u32>,
        now: MonotonicTime,
    }

    impl Cluster {
        fn new(voters: &[u64], brokers: &[u32]) -> Self {
            let (mut census, now) = (ClockCensus::default(), MonotonicTime(0));
            census.set_voters(voters.iter().copied().map(ControllerId).collect(), now);
            let brokers = brokers.to_vec();
            Self {
                census,
                brokers,
                now,
            }
        }

        fn time(&self, days: i64) -> Timestamp {
            Timestamp(((20_000 + days) * DAY_MS).saturating_add_unsigned(self.now.0))
        }

        fn voter(&mut self, id: u64, days: i64) {
            let time = self.time(days);
            self.census.record_voter(ControllerId(id), time, self.now);
        }

        fn broker(&mut self, id: u32, is_combined: bool, days: i64) {
            let time = self.time(days);
            self.census
                .record_broker(BrokerId(id), is_combined, time, self.now);
        }

        fn wait(&mut self, ms: u64) {
            self.now = self.now.plus_ms(ms);
        }

        fn median(&self) -> Option<[i64; 2]> {
            let brokers = self.brokers.iter().copied().map(BrokerId);
            let bounds = self.census.median(brokers, self.now)?;
            Some([bounds.earliest, bounds.latest].map(|it| (it.0 - self.time(0).0) / DAY_MS))
        }
    }

    #[test]
    fn minority_of_wrong_clocks_does_not_move_the_median() {
        for (controller, brokers, expected) in [
            (0, &[8, 0, 0][..], [0, 0]),
            (0, &[-8, 0, 0], [0, 0]),
            (8, &[0, 0], [0, 0]),
            (-8, &[0, 0, 0, 9], [0, 0]),
            (0, &[8], [0, 8]),
            (8, &[8, 0, 0], [0, 8]),
        ] {
            let ids: Vec<u32> = (1..).take(brokers.len()).collect();
            let mut cluster = Cluster::new(&[11], &ids);
            cluster.voter(11, controller);
            for (id, days) in ids.iter().zip(brokers) {
                cluster.broker(*id, false, *days);
            }
            assert_eq!(cluster.median(), Some(expected), "{controller} {brokers:?}");
        }
    }

    #[test]
    fn new_controller_has_no_median_until_most_nodes_have_reported() {
        let mut cluster = Cluster::new(&[11], &[1, 2, 3, 4]);
        cluster.voter(11, 8);
        cluster.broker(1, false, 8);
        assert_eq!(cluster.median(), None);
        cluster.broker(2, false, 0);
        assert_eq!(cluster.median(), Some([0, 8]));
        cluster.broker(3, false, 0);
        cluster.broker(4, false, 0);
        assert_eq!(cluster.median(), Some([0, 0]));
    }

    #[test]
    fn combined_node_counts_once() {
        for (is_combined, expected) in [(true, [0, 0]), (false, [0, 8])] {
            let mut cluster = Cluster::new(&[1], &[1, 2, 3]);
            cluster.voter(1, 8);
            cluster.broker(1, is_combined, 8);
            cluster.broker(2, false, 0);
            cluster.broker(3, false, 0);
            assert_eq!(cluster.median(), Some(expected));
        }
        let mut cluster = Cluster::new(&[1, 2, 3], &[1, 2, 3]);
        cluster.broker(1, true, 0);
        assert_eq!(cluster.median(), None);
        cluster.broker(2, true, 0);
        assert_eq!(cluster.median(), Some([0, 0]));
    }

    #[test]
    fn single_node_follows_its_clock_at_once() {
        let mut cluster = Cluster::new(&[1], &[1]);
        for days in [0, 8, -8] {
            cluster.broker(1, true, days);
            assert_eq!(cluster.median(), Some([days, days]));
        }
    }

    #[test]
    fn jumps_move_the_median_only_if_they_last() {
        let mut cluster = Cluster::new(&[11], &[1, 2]);
        cluster.voter(11, 0);
        cluster.broker(1, false, 8);
        cluster.broker(2, false, 0);
        // The correction of broker 1's clock is not reported yet.
        cluster.broker(2, false, 8);
        assert_eq!(cluster.median(), Some([0, 8]));
        cluster.wait(JUMP_MS);
        assert_eq!(cluster.median(), Some([8, 8]));
    }

    #[test]
    fn silent_nodes_prevent_a_median_for_a_limited_time() {
        let mut cluster = Cluster::new(&[11], &[1, 2, 3]);
        cluster.broker(2, false, 0);
        for (ms, expected) in [
            (0, Some([0, 0])),
            (READING_LIFETIME_MS, None),
            (SILENCE_MS_MAX, Some([0, 0])),
        ] {
            cluster.wait(ms);
            cluster.voter(11, 0);
            cluster.broker(1, false, 0);
            assert_eq!(cluster.median(), expected, "{ms}");
        }
    }
}
