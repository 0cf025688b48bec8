//! Tests how recovery and `inspect` treat the preallocated zeros that an unclean shutdown leaves.

use std::fs;
use std::path::Path;
use std::sync::Arc;

use trimaran_commit_log::{Checkpointed, Damage, Finding, OpenError, Problem, RealDisk, Severity};
use trimaran_types::Offset;

use crate::inspect::inspect_with_checkpoints;
use crate::preallocated::{
    fill_and_flush, idle_minute, preallocated_bytes, preallocated_log, rig_on,
};
use crate::rig::read_all;

fn findings(dir: &Path, recovery_point: Option<Offset>) -> Vec<Finding> {
    let checkpointed = Checkpointed {
        recovery_point,
        ..Checkpointed::default()
    };
    inspect_with_checkpoints(dir, &checkpointed).1
}

#[test]
fn a_torn_batch_before_preallocated_space_is_truncated_with_it() {
    let rig = rig_on(Arc::new(RealDisk));
    let log = preallocated_log(&rig);
    let (path, data_bytes) = (rig.segments()[&0].clone(), log.bytes());
    drop(log);
    let file = fs::OpenOptions::new().write(true).open(&path).unwrap();
    std::os::unix::fs::FileExt::write_all_at(&file, &[0, 0, 7], data_bytes).unwrap();
    let (log, report) = rig.open(0, false).unwrap();
    assert_eq!(log.log_end(), Offset(3));
    assert_eq!(report.torn_tail.unwrap().position, data_bytes);
    assert_eq!(preallocated_bytes(&rig, &log), 0);
}

#[test]
fn zeros_below_the_synced_end_are_corruption() {
    let rig = rig_on(Arc::new(RealDisk));
    let log = preallocated_log(&rig);
    let (path, data_bytes) = (rig.segments()[&0].clone(), log.bytes());
    drop(log);
    let original = fs::read(&path).unwrap();
    let batch_bytes = usize::try_from(data_bytes / 3).unwrap();
    // Zero either the last batch and everything after it, or the second of the three batches.
    let bytes = usize::try_from(data_bytes).unwrap();
    for hole in [
        2 * batch_bytes..original.len(),
        batch_bytes..2 * batch_bytes,
    ] {
        let mut zeroed = original.clone();
        zeroed[hole.clone()].fill(0);
        fs::write(&path, &zeroed).unwrap();
        let opened = rig.open(3, false);
        assert!(
            matches!(
                opened,
                Err(OpenError::Corrupt { position, cause: Damage::Batch(_), .. })
                    if position == hole.start as u64
            ),
            "{opened:?}"
        );
        let reported = findings(&rig.dir(), Some(Offset(3)));
        assert_eq!(reported[0].severity, Severity::Damage, "{reported:?}");
        assert_eq!(
            fs::read(&path).unwrap(),
            zeroed,
            "the file must be unchanged"
        );
    }
    // Above the synced end offset, zeros are preallocated space.
    let mut zeroed = original;
    zeroed[2 * batch_bytes..bytes].fill(0);
    fs::write(&path, &zeroed).unwrap();
    let (log, _) = rig.open(2, false).unwrap();
    assert_eq!(log.log_end(), Offset(2));
}

#[test]
fn zeros_after_a_clean_shutdown_are_corruption() {
    let rig = rig_on(Arc::new(RealDisk));
    preallocated_log(&rig).close().unwrap();
    let path = rig.segments()[&0].clone();
    let bytes = fs::metadata(&path).unwrap().len();
    let file = fs::OpenOptions::new().write(true).open(&path).unwrap();
    file.set_len(bytes + 5000).unwrap();
    let opened = rig.open(3, true);
    assert!(
        matches!(opened, Err(OpenError::Corrupt { .. })),
        "{opened:?}"
    );
}

/// Simulates a power cut after a roll, in which the new segment's directory entry survived but the
/// trimming of the old segment did not.
#[test]
fn preallocated_space_in_a_sealed_segment_is_truncated_without_data_loss() {
    for recovery_point_is_the_next_base in [false, true] {
        let rig = rig_on(Arc::new(RealDisk));
        let mut log = rig.fresh();
        while rig.segments().len() < 3 {
            fill_and_flush(&rig, &mut log, 1);
        }
        idle_minute(&mut log);
        let end = log.log_end();
        drop(log);
        let (base, _) = rig.segments().pop_last().unwrap();
        let (_, second) = rig.segments().into_iter().nth(1).unwrap();
        let original_len = fs::metadata(&second).unwrap().len();
        let file = fs::OpenOptions::new().write(true).open(&second).unwrap();
        file.set_len(original_len + 777).unwrap();
        let reported = findings(&rig.dir(), None);
        assert_eq!(reported[0].problem, Problem::Preallocated { bytes: 777 });
        assert!(
            reported
                .iter()
                .all(|reported| reported.severity == Severity::Note)
        );
        let recovery_point = if recovery_point_is_the_next_base {
            base
        } else {
            1
        };
        let (log, report) = rig.open(recovery_point, false).unwrap();
        assert_eq!((log.log_end(), report.torn_tail), (end, None));
        assert!(report.preallocated_bytes >= 777);
        assert_eq!(fs::metadata(&second).unwrap().len(), original_len);
        assert_eq!(read_all(&log.reader(), 1000).len() as i64, end.0);
    }
}

/// An untrimmed sealed segment lies below the log start offset, so recovery does not scan it.
#[test]
fn preallocated_space_in_a_segment_below_the_log_start_is_truncated() {
    let mut rig = rig_on(Arc::new(RealDisk));
    let mut log = rig.fresh();
    while rig.segments().len() < 2 {
        fill_and_flush(&rig, &mut log, 1);
    }
    drop(log);
    let (base, _) = rig.segments().pop_last().unwrap();
    let first = rig.segments()[&0].clone();
    let original_len = fs::metadata(&first).unwrap().len();
    let file = fs::OpenOptions::new().write(true).open(&first).unwrap();
    file.set_len(original_len + 777).unwrap();
    rig.log_start = Some(Offset(base));
    let (log, _) = rig.open(0, false).unwrap();
    assert_eq!(log.log_start(), Offset(base));
    assert_eq!(fs::metadata(&first).unwrap().len(), original_len);
}
