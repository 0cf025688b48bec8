//! Runs a leader under a steady load, with replicas that take given times for each record.

use super::*;
use crate::{Bypass, FollowerPace};

const NEVER: u64 = 1_000_000;

struct SteadyLoad {
    leader: Leader,
    now: u64,
    append_interval: u64,
    queued_bytes: u64,
    /// The follower that sends nothing.
    silent: Option<BrokerId>,
    ends: [i64; 3],
    isr_changes: Vec<(u64, Vec<u32>)>,
    stragglers: Vec<u32>,
    /// The broker's judgement of follower 3, and the verdict that the leader has received.
    pace: FollowerPace,
    bypass: Option<Bypass>,
    has_sick_disk: bool,
}

impl SteadyLoad {
    fn new(min_isr: usize) -> Self {
        let settings = LeaderSettings {
            min_isr,
            lag_time_max_ms: NEVER,
            ..SYNCED
        };
        Self {
            leader: start_with(&[1, 2, 3], settings, 0),
            now: 0,
            append_interval: 10,
            queued_bytes: 0,
            silent: None,
            ends: [0; 3],
            isr_changes: Vec::new(),
            stragglers: Vec::new(),
            pace: FollowerPace::default(),
            bypass: None,
            has_sick_disk: false,
        }
    }

    /// Appends records until `end`, and commits every proposal.
    fn run_until(&mut self, end: u64, delays: [u64; 3]) {
        while self.now < end {
            let (now, interval) = (self.now, self.append_interval);
            for (replica, (delay, index)) in (1..).zip(delays.into_iter().zip(0..)) {
                let reached = ((now + interval).saturating_sub(delay) / interval).cast_signed();
                if reached > self.ends[index] {
                    self.ends[index] = reached;
                    self.apply(if replica == 1 {
                        Event::Flushed(reached)
                    } else {
                        Event::Fetch(replica, reached, reached)
                    });
                }
            }
            if self
                .leader
                .next_deadline(at(now))
                .is_some_and(|due| due <= at(now))
            {
                self.leader
                    .update_contacts(|id| at(if Some(id) == self.silent { 0 } else { now }));
                self.apply(Event::Tick);
            }
            if now.is_multiple_of(interval) {
                self.apply(Event::Append((now / interval).cast_signed(), Some(NEVER)));
            }
            self.leader.sample_pace(self.queued_bytes);
            self.deliver_verdict();
            self.now += 10;
        }
    }

    fn deliver_verdict(&mut self) {
        let of_broker = self.pace.is_slow(at(self.now)).then_some(Bypass::Broker);
        let bypass = self
            .has_sick_disk
            .then_some(Bypass::Disk { severity: 1 })
            .or(of_broker);
        if std::mem::replace(&mut self.bypass, bypass) != bypass {
            let mut peers = peers();
            peers.get_mut(&BrokerId(3)).unwrap().bypass = bypass;
            self.apply(Event::Peers(peers));
        }
    }

    fn apply(&mut self, event: Event) {
        for action in apply(&mut self.leader, self.now, event) {
            match action {
                Action::ProposeIsr(proposal) => {
                    let isr: Vec<u32> = proposal.members.iter().map(|it| it.broker.0).collect();
                    self.apply(Event::State(committed(
                        &isr,
                        proposal.partition_epoch.0 + 1,
                    )));
                    self.isr_changes.push((self.now, isr));
                }
                Action::ReportStraggler(straggler) => self.stragglers.push(straggler.replica.0),
                Action::RecordPace {
                    follower: BrokerId(3),
                    is_late,
                } => self.pace.record(at(self.now), is_late),
                _ => {}
            }
        }
    }
}

#[test]
fn slow_follower_leaves_once_and_returns_when_it_has_recovered() {
    for delay in [300, 2_000, NEVER] {
        let mut load = SteadyLoad::new(2);
        load.run_until(60_000, [10, 10, delay]);
        assert!(
            matches!(load.isr_changes[..], [(3_200..7_000, _)]),
            "{delay}: {:?}",
            load.isr_changes
        );
        assert_eq!(load.leader.waiter_count(), 1);
        load.run_until(65_100, [10, 10, 10]);
        assert_eq!(load.leader.isr(), ids(&[1, 2, 3]));
    }
}

#[test]
fn silent_follower_leaves_within_a_second_unless_it_may_hold_a_lease() {
    for (silent_from, leaves_at) in [(1_000, 1_790), (0, 2_200)] {
        let mut load = SteadyLoad::new(2);
        load.run_until(silent_from, [10, 10, 10]);
        load.silent = Some(BrokerId(3));
        load.run_until(10_000, [10, 10, NEVER]);
        assert_eq!(load.isr_changes, [(leaves_at, vec![1, 2])]);
    }
}

#[test]
fn no_follower_leaves_if_its_peers_are_slow_or_too_few_or_the_queue_explains_its_delay() {
    for (min_isr, queued_bytes, delays) in [
        (2, 0, [300, 300, 900]),
        (1, 0, [10, 900, 900]),
        (3, 0, [10, 10, 900]),
        (2, 0, [10, 10, 150]),
        (2, 20 << 20, [10, 10, 900]),
    ] {
        let mut load = SteadyLoad {
            queued_bytes,
            ..SteadyLoad::new(min_isr)
        };
        load.run_until(30_000, delays);
        assert!(
            load.isr_changes.is_empty() && load.stragglers.is_empty(),
            "{delays:?}"
        );
    }
}

#[test]
fn follower_with_a_bypassed_disk_leaves_unless_it_is_needed_or_may_hold_a_lease() {
    for (min_isr, delay, expected) in [
        (2, 300, vec![(300, vec![1, 2])]),
        (2, NEVER, vec![(2_000, vec![1, 2])]),
        (3, 300, vec![]),
    ] {
        let mut load = SteadyLoad::new(min_isr);
        load.has_sick_disk = true;
        load.run_until(20_000, [10, 10, delay]);
        assert!(!load.pace.is_slow(at(20_000)));
        load.run_until(40_000, [10, 10, 10]);
        assert_eq!(load.isr_changes, expected);
        load.has_sick_disk = false;
        load.run_until(40_100, [10, 10, 10]);
        assert_eq!(load.leader.isr(), ids(&[1, 2, 3]));
    }
}

#[test]
fn each_relapse_doubles_the_exclusion() {
    let mut load = SteadyLoad::new(2);
    for round in 0..3 {
        load.run_until(round * 30_000 + 4_000, [10, 10, NEVER]);
        load.run_until((round + 1) * 30_000, [10, 10, 10]);
    }
    let absences: Vec<u64> = load
        .isr_changes
        .chunks(2)
        .map(|it| it[1].0 - it[0].0)
        .collect();
    assert_eq!(absences, [5_000, 10_000, 20_000]);
}

#[test]
fn straggler_returns_at_once_if_another_replica_fails() {
    let mut load = SteadyLoad::new(2);
    load.run_until(4_000, [10, 10, 300]);
    load.apply(Event::State(committed(&[1], 20)));
    load.apply(Event::Fetch(3, 400, 400));
    assert_eq!(load.leader.isr(), ids(&[1, 3]));
}

#[test]
fn slow_follower_is_found_at_any_rate_of_appends() {
    for append_interval in [60, 150, 240, 1_000] {
        let mut load = SteadyLoad {
            append_interval,
            ..SteadyLoad::new(2)
        };
        load.run_until(60_000, [10, 10, 300]);
        assert!(
            matches!(load.isr_changes[..], [(..5_000, _)]),
            "{append_interval}: {:?}",
            load.isr_changes
        );
    }
}

#[test]
fn partition_uses_the_better_of_two_bypassed_disks() {
    let mut load = SteadyLoad::new(2);
    for (severities, isr) in [([1, 2], [1, 2]), ([2, 2], [1, 2]), ([3, 0], [1, 3])] {
        let mut peers = peers();
        for (id, severity) in (2..).zip(severities) {
            peers.get_mut(&BrokerId(id)).unwrap().bypass = Some(Bypass::Disk { severity });
        }
        load.apply(Event::Peers(peers));
        load.run_until(load.now + 5_000, [10, 10, 10]);
        assert_eq!(load.leader.isr(), ids(&isr), "{severities:?}");
    }
    assert_eq!(load.isr_changes.len(), 3);
}
