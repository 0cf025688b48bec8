//! Runs seeded schedules in which three replicas compact independently while followers lag, lose
//! their logs and become leader. Every caught-up replica must have the same live keys as the
//! uncompacted history.

use std::collections::BTreeMap;

use super::*;
use crate::follower::{Action as FollowerAction, Follower, LeaderResponse};
use crate::simulation_test::dice::SimRng;

#[derive(Debug, Clone, Copy)]
struct Record {
    offset: i64,
    key: u64,
    is_tombstone: bool,
}

#[derive(Debug, Default)]
struct Replica {
    records: Vec<Record>,
    end: i64,
    purged_end: i64,
}

/// Returns the offset of the current value of each key.
fn live_keys(records: &[Record]) -> BTreeMap<u64, i64> {
    let latest_by_key: BTreeMap<u64, Record> =
        records.iter().map(|record| (record.key, *record)).collect();
    let live = latest_by_key.values().filter(|record| !record.is_tombstone);
    live.map(|record| (record.key, record.offset)).collect()
}

struct Model {
    replicas: [Replica; 3],
    history: Vec<Record>,
    leader_index: usize,
    leader: Leader,
    /// Whether purges are reported to the `Leader`. If they are not, the model must find a
    /// violation.
    reports_purges: bool,
}

fn broker(index: usize) -> u32 {
    u32::try_from(index).unwrap() + 1
}

fn start_leader(index: usize, log_end: i64) -> Leader {
    let start = LeaderStart {
        local_id: BrokerId(broker(index)),
        committed: committed(&[broker(index)], 7),
        settings: SYNCED,
        peers: peers(),
        positions: positions(log_end),
        high_watermark: Offset(log_end),
    };
    Leader::start(at(0), start).0
}

const fn positions(log_end: i64) -> LogPositions {
    LogPositions {
        log_start: Offset::ZERO,
        flushed_end: Offset(log_end),
        log_end: Offset(log_end),
    }
}

impl Model {
    fn produce(&mut self, key: u64, is_tombstone: bool) {
        let replica = &mut self.replicas[self.leader_index];
        let offset = replica.end;
        let record = Record {
            offset,
            key,
            is_tombstone,
        };
        replica.records.push(record);
        replica.end += 1;
        self.history.push(record);
        apply(&mut self.leader, 0, Event::Append(offset, None));
    }

    /// Compacts below `before`, with `delete.retention.ms=0`. The last record is retained, as it
    /// would be in the active segment.
    fn compact(&mut self, index: usize, before: i64) {
        let replica = &mut self.replicas[index];
        let before = before.min(replica.end - 1);
        let cleanable = replica
            .records
            .iter()
            .filter(|record| record.offset < before);
        let latest_by_key: BTreeMap<u64, Record> =
            cleanable.map(|record| (record.key, *record)).collect();
        replica.records.retain(|record| {
            record.offset >= before
                || (latest_by_key[&record.key].offset == record.offset && !record.is_tombstone)
        });
        let purged = latest_by_key.values().filter(|record| record.is_tombstone);
        let purged_end = purged.map(|record| record.offset + 1).max().unwrap_or(0);
        replica.purged_end = replica.purged_end.max(purged_end);
        if index == self.leader_index && self.reports_purges {
            self.leader.purged(Offset(purged_end));
        }
    }

    /// Performs one fetch of at most two records for the follower at `index`.
    fn replicate(&mut self, index: usize) {
        let (end, leader_end) = (self.replicas[index].end, self.leader.positions().log_end);
        let last_epoch = (end > 0).then_some(EPOCH);
        let request = FollowerFetch {
            last_fetched_epoch: last_epoch,
            ..fetch(broker(index), end, end)
        };
        let epoch_end = |epoch| Some((epoch, leader_end));
        let response = self
            .leader
            .on_fetch(at(0), &request, epoch_end, &mut Vec::new());
        // The controllers reject every ISR expansion, so all followers stay outside the ISR.
        let rejected = IsrResponse::Failed(KafkaError::IneligibleReplica);
        apply(&mut self.leader, 0, Event::IsrResult(7, rejected));
        if let FetchDecision::Diverging { epoch, end: to } = response {
            let mut follower = Follower::start(EPOCH, positions(end), last_epoch, Offset::ZERO);
            let position = follower.next_fetch().unwrap();
            let response = LeaderResponse::Diverging {
                epoch,
                end: to,
                log_start: Offset::ZERO,
                records_end: None,
            };
            let actions = follower.on_fetch_response(&position, &response, |_| None);
            assert_eq!(actions, [FollowerAction::ResyncFromStart]);
            self.replicas[index].records.clear();
            self.replicas[index].end = 0;
            return;
        }
        let source = self.replicas[self.leader_index].records.iter();
        let fetched: Vec<Record> = source
            .filter(|record| record.offset >= end)
            .take(2)
            .copied()
            .collect();
        let replica = &mut self.replicas[index];
        for record in fetched {
            if record.offset > replica.end {
                replica.purged_end = replica.purged_end.max(record.offset);
            }
            replica.records.push(record);
            replica.end = record.offset + 1;
        }
    }

    fn is_caught_up(&self, index: usize) -> bool {
        self.replicas[index].end == self.leader.positions().log_end.0
    }

    fn elect(&mut self, index: usize) {
        self.leader_index = index;
        self.leader = start_leader(index, self.replicas[index].end);
        if self.reports_purges {
            self.leader.purged(Offset(self.replicas[index].purged_end));
        }
    }
}

/// Returns whether every caught-up replica matched the history at every step.
fn stays_consistent(seed: u64, reports_purges: bool) -> bool {
    let mut rng = SimRng::new(seed);
    let mut model = Model {
        replicas: Default::default(),
        history: Vec::new(),
        leader_index: 0,
        leader: start_leader(0, 0),
        reports_purges,
    };
    (0..400).all(|_| {
        let index = rng.index(3);
        let is_follower = index != model.leader_index;
        match rng.below(40) {
            0..10 => model.produce(rng.below(6), rng.below(2) == 0),
            10..16 => model.compact(
                index,
                model.replicas[index].end - rng.below(4).cast_signed(),
            ),
            16..35 if is_follower => model.replicate(index),
            35..39 if model.is_caught_up(index) => model.elect(index),
            39 if is_follower => model.replicas[index] = Replica::default(),
            _ => {}
        }
        !model.is_caught_up(index)
            || live_keys(&model.replicas[index].records) == live_keys(&model.history)
    })
}

#[test]
fn caught_up_replica_never_retains_a_deleted_key() {
    for seed in 0..300 {
        assert!(stays_consistent(seed, true), "seed {seed}");
    }
}

#[test]
fn model_detects_deleted_keys_if_leader_ignores_purges() {
    assert!((0..300).any(|seed| !stays_consistent(seed, false)));
}
