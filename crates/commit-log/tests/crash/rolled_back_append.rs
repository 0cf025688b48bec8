//! Tests an append that fails for lack of space and reports that nothing was written. No power cut
//! may restore any part of it, either immediately or after the log has grown past the base offsets
//! of the segments that it created.

use std::sync::Arc;

use trimaran_commit_log::{AppendError, FlushRequest, Log};
use trimaran_sim_disk::{Fault, Op, Seeded, SimDisk, logs};
use trimaran_types::{LeaderEpoch, Offset, Timestamp};

use crate::expectations::{Branch, LogExpectation, Record, check, open_dir, open_log};
use crate::workload::batch;

const ENOSPC: i32 = 28;
const EPOCH: LeaderEpoch = LeaderEpoch(0);
/// An upper bound on the disk calls of an append. The append can succeed despite some failures,
/// because indexes are optional.
const CALLS_OF_APPEND_MAX: usize = 40;

fn append(log: &mut Log, records: &mut Vec<Record>, bytes: usize) {
    let value: Arc<[u8]> = vec![7; bytes].into();
    let batches = vec![batch(&[Arc::clone(&value)])];
    log.append_as_leader(batches, EPOCH, Timestamp(1)).unwrap();
    records.push((log.log_end().0 - 1, EPOCH.0, value));
}

fn sync(log: &mut Log, request: &FlushRequest) {
    logs::sync(request);
    log.flushed(&request.token());
}

/// Fails one call of an append that creates two segments. Returns whether a segment was created and
/// rolled back, or `None` if the append succeeded.
fn fail_append(call: usize, appends_more: bool) -> Option<bool> {
    let disk = SimDisk::empty();
    let mut records = Vec::new();
    let dir = open_dir(&disk).unwrap();
    let (mut log, _) = open_log(&dir, 0, 0).unwrap();
    log.assign_epoch(EPOCH, Offset::ZERO).unwrap();
    append(&mut log, &mut records, 2000);
    let request = log.begin_flush().unwrap();
    sync(&mut log, &request);
    disk.fail_at(disk.calls() + call, Fault::Short(ENOSPC));
    // Neither batch fits in the active segment, and they do not fit in one segment together.
    let too_much = vec![batch(&[vec![7; 11_000].into()]); 2];
    match log.append_as_leader(too_much, EPOCH, Timestamp(1)) {
        Ok(_) => return None,
        Err(AppendError::NoSpace { .. }) => {}
        // The rollback may not be durable, so the error does not claim that nothing was written. A
        // plain write that hits ENOSPC must not fail the directory.
        Err(AppendError::DirFailed(_)) if disk.failed_call() != Some("write_all_at") => {
            return Some(false);
        }
        Err(error) => panic!("{error}"),
    }
    if appends_more {
        (0..5).for_each(|_| append(&mut log, &mut records, 300));
        let request = log.begin_checkpoint().unwrap().unwrap();
        sync(&mut log, &request);
        dir.write_recovery_points().unwrap();
    }
    let expectations = [LogExpectation {
        flushed_end: Some(log.flushed_end().0),
        allowed: vec![Branch {
            start: 0,
            records: Arc::new(records),
        }],
        ..LogExpectation::default()
    }];
    drop((log, dir));
    let cut = disk.cut();
    for surviving in cut.outcomes(40, &mut Seeded(call as u64)) {
        let after_cut = SimDisk::from_tree(cut.tree_after(surviving));
        check(&after_cut, &expectations)
            .unwrap_or_else(|error| panic!("call {call}, {surviving:?}: {error}"));
    }
    let is_rollback = |op: &Op| matches!(op, Op::Unlink { name, .. } if name.ends_with(".log"));
    Some(disk.recorded().1.iter().any(is_rollback))
}

#[test]
fn rejected_append_does_not_reappear_after_a_power_cut() {
    for appends_more in [false, true] {
        let calls = 1..=CALLS_OF_APPEND_MAX;
        let rolled_back: Vec<bool> = calls
            .filter_map(|call| fail_append(call, appends_more))
            .collect();
        assert!(
            rolled_back.contains(&true),
            "{appends_more}: {rolled_back:?}"
        );
    }
}
