//! Tests producers and transactions across power cuts and failed calls. A recovered log's producer
//! state must match exactly the batches that survived.
//!
//! A retry of a surviving batch therefore returns its original offsets, and a lost batch is
//! accepted as new (invariant P-ONCE). The last stable offset and the aborted transactions follow
//! from the surviving markers.

pub(crate) mod oracle;
mod workload;

use std::time::Instant;

use trimaran_commit_log::Log;
use trimaran_records::RecordBatch;
use trimaran_sim_disk::{Coverage, Fault, Limits, Op, PowerCut, SimDisk, Subsets};

use crate::expectations::open_dir;
use crate::seeds::Seeds;
use crate::sweep::{EIO, ENOSPC, FaultStats, restart_states};
use oracle::{DEDUP_WINDOW, ProducerOracle};
use workload::{
    Expectation, NOW, ProducerWorkload, assign_next_epoch, find_batch, is_marker, open,
};

const STEPS: usize = 45;
/// The number of steps with a journal, unless this is a long run.
const STEPS_JOURNALLED: usize = 25;
const LIMITS: Limits = Limits {
    exhaustive_trees_max: 1 << 12,
    pairs_max: 40,
    random_subsets: 4,
};

/// For one in this many recovered states, the log is stopped and checked again after the lost
/// batches are resent.
const STOPPED_EVERY: usize = 5;

#[derive(Debug, Default)]
struct CrashStats {
    subsets: Coverage,
    cuts: usize,
    restarts: usize,
    aborted: usize,
    committed: usize,
    /// The number of producer snapshot files created.
    snapshots: usize,
    txn_indexes: usize,
    /// The number of duplicates that recovered logs detected.
    duplicates: usize,
    reappended: usize,
    /// The number of segment writes made by journal replay.
    replays: usize,
}

/// Compares two batches bit for bit, ignoring the leader epoch, which the test assigns.
fn is_same(a: &RecordBatch, b: &RecordBatch) -> bool {
    let (a, b) = (a.bytes(), b.bytes());
    a.len() == b.len() && a[..12] == b[..12] && a[16..] == b[16..]
}

fn is_prefix(prefix: &[RecordBatch], batches: &[RecordBatch]) -> bool {
    prefix.len() <= batches.len() && prefix.iter().zip(batches).all(|(a, b)| is_same(a, b))
}

/// Opens the log and checks its batches and producer state.
fn recover_and_check(
    disk: &SimDisk,
    expected: &Expectation,
) -> Result<(Log, Vec<RecordBatch>), String> {
    let dir = open_dir(disk).map_err(|error| format!("directory: {error:?}"))?;
    let mut log = open(&dir, expected).map_err(|error| format!("log: {error:?}"))?;
    let end = log.log_end().0;
    if end < expected.flushed_end {
        return Err(format!("ends at {end}, promised {}", expected.flushed_end));
    }
    let batches = crate::batches::batches(&log.reader(), 700)?;
    if !expected.allowed.iter().any(|all| is_prefix(&batches, all)) {
        return Err(format!(
            "up to {end}, the log contains batches that were never written"
        ));
    }
    ProducerOracle::from_batches(&batches).check(&mut log)?;
    Ok((log, batches))
}

/// Resends each producer's most recent batches, and then the lost ones.
fn resend(
    log: &mut Log,
    batches: &[RecordBatch],
    expected: &Expectation,
) -> Result<[usize; 2], String> {
    let epoch = assign_next_epoch(log);
    let mut counts = [0, 0];
    let expected_state = ProducerOracle::from_batches(batches);
    for producer in expected_state.producers.values() {
        for (base, last, _) in producer.batches.iter().rev().take(DEDUP_WINDOW) {
            let batch = find_batch(batches, *base).clone();
            let end = log.log_end();
            let appended_batch = log
                .append_as_leader(vec![batch], epoch, NOW)
                .map_err(|error| format!("duplicate of {base}: {error}"))?
                .batches[0];
            let is_right = appended_batch.is_duplicate
                && (appended_batch.base.0, appended_batch.last.0) == (*base, *last);
            if !is_right || log.log_end() != end {
                return Err(format!("duplicate of {base}: {appended_batch:?}"));
            }
            counts[0] += 1;
        }
    }
    let fitting = expected
        .allowed
        .iter()
        .filter(|all| is_prefix(batches, all));
    let history = fitting.max_by_key(|all| all.len()).unwrap();
    for lost in &history[batches.len()..] {
        let base = lost.header().base_offset;
        let appended = if is_marker(lost) {
            log.append_as_coordinator(vec![lost.clone()], epoch, NOW)
        } else {
            log.append_as_leader(vec![lost.clone()], epoch, NOW)
        };
        let appended_batch = appended
            .map_err(|error| format!("lost {base} again: {error}"))?
            .batches[0];
        if appended_batch.is_duplicate || appended_batch.base != base {
            return Err(format!("lost {base} again: {appended_batch:?}"));
        }
        counts[1] += usize::from(lost.header().producer.is_some());
    }
    ProducerOracle::from_batches(history.iter()).check(log)?;
    Ok(counts)
}

/// Recovers twice, resends, and optionally stops and recovers once more. Returns the numbers of
/// duplicates, resent lost batches and journal replay writes.
fn check(disk: &SimDisk, expected: &Expectation, stop: Option<bool>) -> Result<[usize; 3], String> {
    let written = disk.segment_writes();
    let first = recover_and_check(disk, expected)?.1.len();
    let replays = disk.segment_writes() - written;
    let (mut log, batches) =
        recover_and_check(disk, expected).map_err(|error| format!("again: {error}"))?;
    if batches.len() != first {
        return Err(format!("again: {} batches, then {}", first, batches.len()));
    }
    let [duplicates, reappended] = resend(&mut log, &batches, expected)?;
    match stop {
        None => {}
        Some(true) => {
            let end = log.close().map_err(|error| format!("close: {error}"))?;
            let (log, _) =
                recover_and_check(disk, expected).map_err(|error| format!("closed: {error}"))?;
            if log.log_end() != end {
                return Err(format!("closed at {end}, then {}", log.log_end()));
            }
        }
        Some(false) => {
            drop(log);
            recover_and_check(disk, expected).map_err(|error| format!("killed: {error}"))?;
        }
    }
    Ok([duplicates, reappended, replays])
}

fn crash_everywhere(seed: u64, has_journal: bool, stats: &mut CrashStats) {
    let mut sender = ProducerWorkload::begin(SimDisk::empty(), seed, has_journal);
    let steps = if has_journal && !crate::is_long() {
        STEPS_JOURNALLED
    } else {
        STEPS
    };
    for _ in 0..steps {
        sender.step();
        sender.check_producer_state();
    }
    assert_eq!(sender.errors, Vec::<String>::new(), "seed {seed}");
    let expected_state = sender.oracle();
    stats.cuts += sender.truncations;
    stats.restarts += sender.restarts;
    stats.aborted += expected_state.aborted.len();
    stats.committed += expected_state.committed;
    let (expected, disk) = (sender.expectations, sender.disk);
    drop((sender.log, sender.dir));
    let (base, ops) = disk.recorded();
    let count_created = |kind: &str| {
        let is_created = |op: &Op| matches!(op, Op::Create { name, .. } if name.ends_with(kind));
        ops.iter().filter(|op| is_created(op)).count()
    };
    stats.snapshots += count_created(".snapshot");
    stats.txn_indexes += count_created(".txnindex");
    let mut cut = PowerCut::from_synced(&base);
    let mut subsets = Subsets::new(LIMITS, !seed);
    let mut recovered = 0_usize;
    for (count, op) in (1..).zip(&ops) {
        cut.record(op);
        let at = expected.partition_point(|(from, _)| *from <= count) - 1;
        let current = &expected[at].1;
        subsets.for_each_tree(&cut, at, |surviving, tree, _| {
            recovered += 1;
            let stops = recovered.is_multiple_of(STOPPED_EVERY);
            let stop = stops.then_some(recovered.is_multiple_of(2));
            let result = check(&SimDisk::from_tree(tree), current, stop);
            let [duplicates, reappended, replays] = result.unwrap_or_else(|error| {
                panic!(
                    "seed {seed}, {count} changes, {surviving:.4000?}: {error}\nafter {op:.200?}"
                )
            });
            stats.duplicates += duplicates;
            stats.reappended += reappended;
            stats.replays += replays;
        });
    }
    stats.subsets.add(&subsets.coverage);
}

fn crash_all(seeds: Seeds, has_journal: bool) -> CrashStats {
    let started = Instant::now();
    let mut all = CrashStats::default();
    seeds.run(|seed| crash_everywhere(seed, has_journal, &mut all));
    println!(
        "journal: {has_journal}: {all:#?} in {:.1?}",
        started.elapsed()
    );
    all
}

#[test]
fn producer_state_matches_batches_after_a_power_cut() {
    let all = crash_all(crate::seeds(2, 24), false);
    assert!(
        all.aborted > 2 && all.committed > 2 && all.cuts > 1 && all.restarts > 0,
        "{all:?}"
    );
    assert!(all.snapshots > 5 && all.txn_indexes > 1, "{all:?}");
    assert!(all.duplicates > 1000 && all.reappended > 1000, "{all:?}");
}

#[test]
fn producer_state_matches_batches_after_a_power_cut_with_a_journal() {
    let all = crash_all(crate::seeds(1, 24), true);
    assert!(all.replays > 100 && all.cuts > 0, "{all:?}");
    assert!(all.duplicates > 1000 && all.reappended > 300, "{all:?}");
}

/// Fails one call. Afterwards, either the producer state is unchanged or the directory has failed,
/// and synced data survives a restart.
fn fail_call(
    seed: u64,
    call: usize,
    fault: Fault,
    has_journal: bool,
    stats: &mut FaultStats,
) -> bool {
    let disk = SimDisk::empty();
    disk.fail_at(call, fault);
    let mut sender = ProducerWorkload::begin(disk.clone(), seed, has_journal);
    let mut steps = STEPS;
    while steps > 0 && disk.failed_call().is_none() {
        sender.step();
        steps -= 1;
    }
    let Some(failed) = disk.failed_call() else {
        return false;
    };
    let name = format!("seed {seed}, call {call}, {fault:?} ({failed}), journal: {has_journal}");
    stats.faults += 1;
    if fault.is_plain_for(failed) && !crate::is_long() {
        stats.redundant += 1;
        return true;
    }
    let has_failed = sender.has_failed();
    let ops = disk.ops_count();
    for _ in 0..10 {
        sender.step();
        sender.check_producer_state();
    }
    if has_failed {
        stats.offline += 1;
        assert_eq!(disk.ops_count(), ops, "{name}: written after the failure");
    } else if sender.errors.is_empty() {
        stats.tolerated += 1;
    } else {
        stats.rejected += 1;
    }
    let is_sync = matches!(failed, "sync_data" | "sync_dir") && fault == Fault::Errno(EIO);
    let is_over = has_failed || sender.log.is_none();
    assert!(!is_sync || is_over, "{name}: a failed sync was ignored");
    let expected = sender.expectations.last().unwrap().1.clone();
    drop((sender.log, sender.dir));
    for (surviving, tree) in restart_states(&disk, seed ^ call as u64) {
        check(&SimDisk::from_tree(tree), &expected, None)
            .unwrap_or_else(|error| panic!("{name}, {surviving:?}: {error}"));
    }
    true
}

/// Fails one call in every `stride`, each in a separate run.
fn fail_every_call(fault: Fault, has_journal: bool, seeds: Seeds, stride: usize) {
    let mut stats = FaultStats::default();
    seeds.run(|seed| {
        let calls = (1..).step_by(stride);
        let calls = calls.take_while(|call| fail_call(seed, *call, fault, has_journal, &mut stats));
        assert!(calls.count() * stride > 100, "{stats:?}");
    });
    println!("{fault:?}, journal: {has_journal}: {stats:?}");
    assert!(
        (stats.offline + stats.rejected + stats.redundant) * stride > 100,
        "{stats:?}"
    );
}

#[test]
fn producer_state_matches_batches_after_any_failed_call() {
    // Most calls are the same with and without a journal.
    let stride = if crate::is_long() { 1 } else { 3 };
    for fault in [
        Fault::Errno(EIO),
        Fault::Errno(ENOSPC),
        Fault::Short(ENOSPC),
        Fault::Short(EIO),
    ] {
        fail_every_call(fault, false, crate::seeds(3, 60), 1);
        fail_every_call(fault, true, crate::seeds(1, 60), stride);
    }
}
