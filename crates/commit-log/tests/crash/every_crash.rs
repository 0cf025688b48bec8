//! Simulates a power cut after every disk operation of a workload, with each combination of
//! surviving writes that the disk permits (see Pillai et al., OSDI 2014).
//!
//! Some recovered states are crashed again, both during recovery and after further appends.

use std::fmt::Debug;
use std::sync::{Arc, Mutex};
use std::time::Instant;

use trimaran_commit_log::Flusher;
use trimaran_sim_disk::{Coverage as Subset, Limits, Op, PowerCut, SimDisk, Subsets, Tree, logs};
use trimaran_types::{LeaderEpoch, Timestamp};

use crate::expectations::{
    Branch, ExpectationHistory, LogExpectation, Repairs, open_dir_with, open_log,
};
use crate::recovery_cache::RecoveryCache;
use crate::seeds::Seeds;
use crate::workload::Workload;

/// One in this many recovered states is also crashed during recovery. The first value applies without a
/// journal, the second with one.
const NESTED_EVERY: [usize; 2] = [2999, 799];

const STEPS: usize = 60;
/// The number of steps in a short run. The first value applies without a journal, the second with one.
const STEPS_FEW: [usize; 2] = [45, 35];

const LIMITS: Limits = Limits {
    exhaustive_trees_max: 1 << 12,
    pairs_max: 20,
    random_subsets: 4,
};
const LIMITS_NESTED: Limits = Limits {
    exhaustive_trees_max: 1 << 6,
    pairs_max: 0,
    random_subsets: 1,
};

#[derive(Debug, Default)]
struct CrashStats {
    first: Subset,
    nested: Subset,
    repairs: Repairs,
}

struct Trial<'a> {
    seed: u64,
    has_journal: bool,
    base: &'a Tree,
    ops: &'a [Op],
    expectations: &'a ExpectationHistory,
    /// The number of states that this trial has recovered.
    recovered: usize,
    cache: &'a mut RecoveryCache,
    stats: &'a mut CrashStats,
}

impl Trial<'_> {
    /// Crashes after each operation and returns the statistics of the subsets tested.
    fn at_every_change(&mut self, mut subsets: Subsets, nested: bool) -> Subset {
        let mut cut = PowerCut::from_synced(self.base);
        for count in 0..=self.ops.len() {
            if let Some(last) = count.checked_sub(1) {
                cut.record(&self.ops[last]);
            }
            let number = self.expectations.number_after(count);
            subsets.for_each_tree(&cut, number, |surviving, tree, fingerprint| {
                self.check_state(tree, fingerprint, count, surviving, nested);
            });
        }
        subsets.coverage
    }

    fn check_state(
        &mut self,
        tree: Tree,
        fingerprint: u64,
        count: usize,
        surviving: &dyn Debug,
        nested: bool,
    ) {
        self.recovered += 1;
        let nested_every = NESTED_EVERY[usize::from(self.has_journal)];
        let nested_tree =
            (nested && self.recovered.is_multiple_of(nested_every)).then(|| tree.clone());
        let expectations = &self.expectations.after(count);
        let repairs = self.cache.check(tree, fingerprint, expectations).unwrap_or_else(|error| {
            let last = count.checked_sub(1).map(|last| &self.ops[last]);
            panic!(
                "seed {}, {count} changes, {surviving:.4000?}: {error}\nafter {last:.200?}\n{expectations:.2000?}",
                self.seed
            )
        });
        self.stats.repairs.add(&repairs);
        if let Some(tree) = nested_tree {
            self.crash_during_recovery(&tree, count, expectations);
        }
    }

    /// Recovers, appends and flushes, with a power cut after each of those disk operations.
    fn crash_during_recovery(
        &mut self,
        tree: &Tree,
        count: usize,
        expectations: &[LogExpectation],
    ) {
        let disk = SimDisk::from_tree(tree.clone());
        let mut nested_history = ExpectationHistory::default();
        let mut current = expectations.to_vec();
        nested_history.set(0, &current);
        {
            let dir = open_dir_with(&disk, count.is_multiple_of(2)).unwrap();
            let flusher = Flusher::without_threads(Arc::clone(&dir.context().health));
            for (number, expectation) in current.clone().iter().enumerate() {
                let Ok((mut log, _)) = open_log(&dir, number, expectation.generation) else {
                    continue;
                };
                let (start, end) = (log.log_start().0, log.log_end());
                let latest = log.latest_epoch().map_or(0, |epoch| epoch.0);
                let epoch = LeaderEpoch(latest + 1);
                log.assign_epoch(epoch, end).unwrap();
                let mut records = crate::expectations::read_all(&log).unwrap();
                let value: std::sync::Arc<[u8]> = vec![7; 3000].into();
                records.push((end.0, epoch.0, std::sync::Arc::clone(&value)));
                let branch = Branch {
                    start,
                    records: std::sync::Arc::new(records),
                };
                current[number].allowed.push(branch.clone());
                nested_history.set(disk.ops_count(), &current);
                let batch = crate::workload::batch(&[value]);
                log.append_as_leader(vec![batch], epoch, Timestamp(1))
                    .unwrap();
                logs::flush(&flusher, &mut log);
                current[number] = LogExpectation {
                    flushed_end: Some(branch.end()),
                    allowed: vec![branch],
                    may_be_empty: false,
                    is_being_deleted: false,
                    generation: expectation.generation,
                };
                nested_history.set(disk.ops_count(), &current);
            }
        }
        let (base, ops) = disk.recorded();
        let mut trial = Trial {
            seed: self.seed,
            has_journal: self.has_journal,
            base: &base,
            ops: &ops,
            expectations: &nested_history,
            recovered: 0,
            cache: self.cache,
            stats: &mut CrashStats::default(),
        };
        let subsets = Subsets::new(LIMITS_NESTED, count as u64);
        let stats = trial.at_every_change(subsets, false);
        self.stats.nested.add(&stats);
    }
}

fn crash_everywhere(seed: u64, has_journal: bool, steps: usize) -> CrashStats {
    let disk = SimDisk::empty();
    let mut workload = Workload::begin(disk.clone(), seed, has_journal);
    workload.run(steps);
    workload.check_readers().unwrap();
    workload.stop_cleanly();
    assert_eq!(workload.errors, Vec::<String>::new(), "seed {seed}");
    let expectations = workload.history.clone();
    drop(workload);
    let (base, ops) = disk.recorded();
    let mut stats = CrashStats::default();
    let mut trial = Trial {
        seed,
        has_journal,
        base: &base,
        ops: &ops,
        expectations: &expectations,
        recovered: 0,
        cache: &mut RecoveryCache::default(),
        stats: &mut stats,
    };
    let subsets = trial.at_every_change(Subsets::new(LIMITS, !seed), true);
    stats.first.add(&subsets);
    stats
}

#[test]
fn power_cut_after_any_operation_preserves_synced_records() {
    let stats = crash_all(crate::seeds(2, 24), false);
    // The workload must produce a torn batch followed by valid ones, or that case is untested.
    assert!(
        stats.repairs.truncations_before_valid_batches > 0,
        "{stats:?}"
    );
    assert!(stats.repairs.preallocated > 1000, "{stats:?}");
}

#[test]
fn power_cut_preserves_synced_records_with_a_journal() {
    let stats = crash_all(crate::seeds(1, 24), true);
    assert!(
        stats.repairs.replays > 300 && stats.nested.trees > 0,
        "{stats:?}"
    );
}

fn crash_all(seeds: Seeds, has_journal: bool) -> CrashStats {
    let started = Instant::now();
    let steps = if crate::is_long() {
        STEPS
    } else {
        STEPS_FEW[usize::from(has_journal)]
    };
    let stats = Mutex::new(CrashStats::default());
    seeds.run_in_parallel(|seed| {
        let part = crash_everywhere(seed, has_journal, steps);
        let mut stats = stats.lock().unwrap();
        stats.first.add(&part.first);
        stats.nested.add(&part.nested);
        stats.repairs.add(&part.repairs);
    });
    let stats = stats.into_inner().unwrap();
    println!(
        "journal: {has_journal}: {stats:#?} in {:.1?}",
        started.elapsed()
    );
    stats
}
