//! Fails each disk call of log maintenance once: retention, deletion of records and segments,
//! compaction, scrubbing, checkpoints, closing and reopening, interleaved with appends and flushes.
//!
//! Afterwards, either the directory is offline and receives no further writes, or the operation
//! returned an error, left the log unchanged and succeeds on retry. A failed call is never mistaken
//! for corruption. Synced data must survive both a restart on a healthy disk and a power cut.

mod driver;

use trimaran_sim_disk::{Fault, Op, SimDisk};

use crate::maintenance::{check, recover_twice, visible};
use crate::sweep::{EIO, ENOSPC, FaultStats, restart_states};
use driver::{ACTIONS, Action, ActionError, MaintenanceDriver, read};

/// Checks that after the directory has failed, reads still work, other operations fail and no data
/// is written.
fn continue_after_failure(driver: &mut MaintenanceDriver, action_index: usize, name: &str) {
    // The steps after a close would run in a new process.
    let remaining_actions = match ACTIONS[action_index] {
        Action::Close => &[],
        _ => &ACTIONS[action_index + 1..],
    };
    let is_from_failed_call = |op: &Op| matches!(op, Op::SyncFailed { .. } | Op::Write { .. });
    let ops_since_fault = driver.disk.ops_since_fault();
    let later_ops = match ops_since_fault.first() {
        Some(op) if is_from_failed_call(op) => &ops_since_fault[1..],
        _ => &ops_since_fault[..],
    };
    assert!(
        later_ops.is_empty(),
        "{name}: written after the failure: {later_ops:.1000?}"
    );
    for action in remaining_actions {
        match driver.perform(*action) {
            Ok(()) | Err(ActionError::Offline) => {}
            Err(ActionError::Rejected { .. }) if *action == Action::Remove => {}
            Err(failure) => panic!("{name}, {action:?} later: {failure:?}"),
        }
        if matches!(action, Action::Close | Action::Kill) {
            break;
        }
        if let Some(log) = &driver.log {
            read(log).unwrap();
        }
    }
    let final_op_count = driver.disk.ops_since_fault().len();
    assert_eq!(
        final_op_count,
        ops_since_fault.len(),
        "{name}: written long after the failure"
    );
}

fn fail_call(call: usize, fault: Fault, has_journal: bool, stats: &mut FaultStats) -> bool {
    let disk = SimDisk::empty();
    disk.fail_at(call, fault);
    let mut driver = MaintenanceDriver::new(disk.clone(), has_journal);
    for (action_index, action) in ACTIONS.iter().enumerate() {
        let state_before = driver.summary();
        let was_injected = disk.failed_call().is_some();
        let result = driver.perform(*action);
        let failed = disk.failed_call();
        let name =
            format!("call {call}, {fault:?} ({failed:?}), journal: {has_journal}, {action:?}");
        let is_injected = !was_injected && disk.failed_call().is_some();
        stats.faults += usize::from(is_injected);
        if failed.is_some_and(|failed| fault.is_plain_for(failed)) && !crate::is_long() {
            stats.redundant += 1;
            return true;
        }
        match result {
            Ok(()) => {
                let is_sync = matches!(disk.failed_call(), Some("sync_data" | "sync_dir"));
                let must_fail_dir = is_injected && is_sync && fault == Fault::Errno(EIO);
                assert!(
                    !must_fail_dir || driver.has_failed(),
                    "{name}: a failed sync was ignored"
                );
                if is_injected && driver.has_failed() {
                    stats.offline += 1;
                    continue_after_failure(&mut driver, action_index, &name);
                    break;
                }
                stats.tolerated += usize::from(is_injected);
            }
            Err(ActionError::Offline) => {
                assert!(is_injected, "{name}: failed on a healthy disk");
                stats.offline += 1;
                continue_after_failure(&mut driver, action_index, &name);
                break;
            }
            Err(ActionError::Rejected {
                error,
                is_unchanged,
            }) => {
                assert!(is_injected && !driver.has_failed(), "{name}: {error}");
                stats.rejected += 1;
                if is_unchanged && driver.log.is_some() {
                    assert_eq!(driver.summary(), state_before, "{name}: {error}");
                }
                let retried = driver.perform(*action);
                assert!(retried.is_ok(), "{name}: {error}, then {retried:?}");
            }
        }
        if is_injected && let Some(log) = &driver.log {
            check(log, &driver.written, &driver.expected)
                .unwrap_or_else(|error| panic!("{name}: {error}"));
        }
    }
    let Some(failed) = disk.failed_call() else {
        return false;
    };
    let name = format!("call {call}, {fault:?} ({failed}), journal: {has_journal}");
    if let Some(log) = &driver.log {
        check(log, &driver.written, &driver.expected)
            .unwrap_or_else(|error| panic!("{name}, at the end: {error}"));
        visible(log).unwrap();
    }
    stats.replays += recover_all_restart_states(&disk, driver, call, &name);
    true
}

/// Recovers from the state that the process left, with and without a subsequent power cut.
fn recover_all_restart_states(
    disk: &SimDisk,
    driver: MaintenanceDriver,
    call: usize,
    name: &str,
) -> usize {
    let MaintenanceDriver {
        written, expected, ..
    } = driver;
    let mut replays = 0;
    for (surviving, tree) in restart_states(disk, call as u64) {
        let restarted = SimDisk::from_tree(tree);
        replays += recover_twice(&restarted, &written, &expected, false, |_| true)
            .unwrap_or_else(|error| panic!("{name}, {surviving:?}: {error}\n{expected:?}"));
    }
    replays
}

fn fail_every_call(fault: Fault) {
    for has_journal in [false, true] {
        let mut stats = FaultStats::default();
        // Most calls are the same with and without a journal.
        let stride = if has_journal && !crate::is_long() {
            3
        } else {
            1
        };
        let calls = (1..).step_by(stride);
        let calls = calls.take_while(|call| fail_call(*call, fault, has_journal, &mut stats));
        let calls = calls.count() * stride;
        println!("{fault:?}, journal: {has_journal}: {stats:?}");
        let failed = stats.offline + stats.rejected + stats.redundant;
        assert!(calls > 500 && failed > 100, "{stats:?}");
        let replays_min = if stats.redundant > 0 { 0 } else { 200 };
        assert_eq!(stats.replays > replays_min, has_journal, "{stats:?}");
    }
}

#[test]
fn io_error_in_maintenance_fails_the_directory_or_changes_nothing() {
    fail_every_call(Fault::Errno(EIO));
    fail_every_call(Fault::Short(EIO));
}

#[test]
fn enospc_in_maintenance_is_reported_and_changes_nothing() {
    fail_every_call(Fault::Errno(ENOSPC));
    fail_every_call(Fault::Short(ENOSPC));
}
