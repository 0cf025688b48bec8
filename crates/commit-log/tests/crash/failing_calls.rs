//! Fails each disk call of a workload once: with EIO, with ENOSPC and as a short write.
//!
//! Afterwards, either the log is unchanged, or the directory is permanently offline and receives no
//! further writes. Synced data must survive both a restart on a healthy disk and a power cut.

use trimaran_sim_disk::{Fault, SimDisk};

use crate::expectations::check;
use crate::sweep::{EIO, ENOSPC, FaultStats, restart_states};
use crate::workload::Workload;

const EMFILE: i32 = 24;
const STEPS_BEFORE: usize = 60;
const STEPS_AFTER: usize = 12;

fn fail_call(
    seed: u64,
    call: usize,
    fault: Fault,
    has_journal: bool,
    stats: &mut FaultStats,
) -> bool {
    let name = format!("seed {seed}, call {call}, {fault:?}, journal: {has_journal}");
    let disk = SimDisk::empty();
    disk.fail_at(call, fault);
    let mut workload = Workload::begin(disk.clone(), seed, has_journal);
    let mut steps = 0;
    while steps < STEPS_BEFORE && disk.failed_call().is_none() {
        workload.step();
        steps += 1;
    }
    let Some(failed) = disk.failed_call() else {
        return false;
    };
    let name = format!("{name} ({failed})");
    stats.faults += 1;
    if fault.is_plain_for(failed) && !crate::is_long() {
        stats.redundant += 1;
        return true;
    }
    let readable = workload.check_readers();
    readable.unwrap_or_else(|error| panic!("{name}: {error}"));
    if workload.has_failed() {
        stats.offline += 1;
        let ops = disk.ops_count();
        for _ in 0..STEPS_AFTER {
            workload.step();
        }
        workload.stop_cleanly();
        assert_eq!(disk.ops_count(), ops, "{name}: written after the failure");
    } else {
        let is_sync = matches!(failed, "sync_data" | "sync_dir");
        let may_continue = !is_sync || workload.has_no_directory();
        assert!(may_continue, "{name}: a failed sync was ignored");
        if workload.errors.is_empty() {
            stats.tolerated += 1;
        } else {
            stats.rejected += 1;
        }
        for _ in 0..STEPS_AFTER {
            workload.step();
        }
    }
    let readable = workload.check_readers();
    readable.unwrap_or_else(|error| panic!("{name}, later: {error}"));
    let history = workload.history.clone();
    drop(workload);
    // Restart on a disk that is healthy again.
    let expectations = history.after(disk.ops_count());
    for (surviving, tree) in restart_states(&disk, seed ^ call as u64) {
        check(&SimDisk::from_tree(tree), &expectations)
            .unwrap_or_else(|error| panic!("{name}, {surviving:?}: {error}\n{expectations:?}"));
    }
    true
}

fn fail_every_call(fault: Fault) {
    for has_journal in [false, true] {
        fail_every_call_of(fault, has_journal);
    }
}

fn fail_every_call_of(fault: Fault, has_journal: bool) {
    let mut stats = FaultStats::default();
    crate::seeds(if has_journal { 2 } else { 5 }, 200).run(|seed| {
        let calls = (1..).take_while(|call| fail_call(seed, *call, fault, has_journal, &mut stats));
        assert!(calls.count() > 150, "{stats:?}");
    });
    println!("{fault:?}, journal: {has_journal}: {stats:?}");
    assert!(
        stats.offline + stats.rejected + stats.redundant > 100,
        "{stats:?}"
    );
}

#[test]
fn io_error_at_any_call_fails_the_directory_or_changes_nothing() {
    fail_every_call(Fault::Errno(EIO));
}

#[test]
fn enospc_at_any_call_is_reported_and_changes_nothing() {
    fail_every_call(Fault::Errno(ENOSPC));
}

#[test]
fn emfile_at_any_call_is_reported_and_changes_nothing() {
    fail_every_call(Fault::Errno(EMFILE));
}

#[test]
fn short_write_at_any_call_leaves_no_partial_data() {
    fail_every_call(Fault::Short(ENOSPC));
    fail_every_call(Fault::Short(EIO));
}
