//! Tests how recovery uses the recorded flushed end offset: it reports corruption below that offset
//! and truncates an invalid tail above it.

use std::sync::Arc;

use trimaran_commit_log::{Disk, OpenError, OpenMode, inspect_flushed_ends};
use trimaran_sim_disk::{CrashOutcome, Fault, SimDisk, logs};
use trimaran_types::{LeaderEpoch, Offset, Timestamp};

use crate::expectations::{open_dir, open_log, partition, topic_id};
use crate::workload::batch;

const FLUSHED: i64 = 3;
const WRITTEN: i64 = 6;
const LOG: &str = "/data/logs/t-0/00000000000000000000.log";

/// Returns a disk whose log was killed with half of its batches flushed and no recovery point.
fn killed() -> SimDisk {
    let disk = SimDisk::empty();
    let dir = open_dir(&disk).unwrap();
    let (mut log, _) = open_log(&dir, 0, 0).unwrap();
    log.assign_epoch(LeaderEpoch(0), Offset::ZERO).unwrap();
    for offset in 0..WRITTEN {
        let value: Arc<[u8]> = vec![5; 200].into();
        log.append_as_leader(vec![batch(&[value])], LeaderEpoch(0), Timestamp(1))
            .unwrap();
        if offset + 1 == FLUSHED {
            let request = log.begin_flush().unwrap();
            logs::sync(&request);
            log.flushed(&request.token());
        }
    }
    SimDisk::from_tree(disk.live())
}

/// Flips a bit in the middle of the batch with this offset.
fn corrupt_batch(disk: &SimDisk, offset: i64) {
    let file = disk.open(LOG.as_ref(), OpenMode::Existing).unwrap();
    let batch_bytes = file.bytes().unwrap() / u64::try_from(WRITTEN).unwrap();
    let at = batch_bytes * u64::try_from(offset).unwrap() + 100;
    let mut byte = Vec::new();
    file.read_at(at, 1, &mut byte).unwrap();
    file.write_all_at(at, &[byte[0] ^ 4]).unwrap();
}

#[test]
fn corruption_below_the_flushed_end_is_reported_not_truncated() {
    for offset in 0..FLUSHED {
        let disk = killed();
        corrupt_batch(&disk, offset);
        let file = disk.open(LOG.as_ref(), OpenMode::Existing).unwrap();
        let bytes = file.bytes().unwrap();
        let result = open_log(&open_dir(&disk).unwrap(), 0, 0);
        assert!(
            matches!(result, Err(OpenError::Corrupt { offset: at, .. }) if at == Offset(offset)),
            "{result:?}"
        );
        assert_eq!(file.bytes().unwrap(), bytes);
    }
}

#[test]
fn log_that_ends_below_the_flushed_end_is_corrupt() {
    let disk = killed();
    let file = disk.open(LOG.as_ref(), OpenMode::Existing).unwrap();
    file.truncate(file.bytes().unwrap() / 3).unwrap();
    let result = open_log(&open_dir(&disk).unwrap(), 0, 0);
    assert!(
        matches!(result, Err(OpenError::Corrupt { .. })),
        "{result:?}"
    );
}

#[test]
fn corruption_above_the_flushed_end_is_always_truncated() {
    for offset in FLUSHED..WRITTEN {
        let disk = killed();
        corrupt_batch(&disk, offset);
        let dir = open_dir(&disk).unwrap();
        let (log, report) = open_log(&dir, 0, 0).unwrap();
        let torn_tail = report.torn_tail.unwrap();
        assert_eq!(
            (log.log_end(), torn_tail.offset),
            (Offset(offset), Offset(offset))
        );
        assert_eq!(torn_tail.valid_batches_follow, offset + 1 < WRITTEN);
        drop((log, dir));
        let dir = open_dir(&disk).unwrap();
        let (log, report) = open_log(&dir, 0, 0).unwrap();
        assert_eq!((log.log_end(), report.torn_tail), (Offset(offset), None));
    }
}

#[test]
fn intact_batches_of_a_torn_tail_are_saved() {
    for offset in FLUSHED..WRITTEN {
        let disk = killed();
        corrupt_batch(&disk, offset);
        let read = |path: &std::path::Path| {
            let (file, mut bytes) = (disk.open(path, OpenMode::Existing).unwrap(), Vec::new());
            file.read_at(0, 1 << 20, &mut bytes).unwrap();
            bytes
        };
        let written = read(LOG.as_ref());
        let dir = open_dir(&disk).unwrap();
        dir.register_logs(&[partition(0)]).unwrap();
        open_log(&dir, 0, 0).unwrap();
        let tails = dir.saved_tails().unwrap();
        assert_eq!(tails.len(), usize::from(offset + 1 < WRITTEN));
        for tail in tails {
            assert_eq!(tail.offsets, Offset(offset + 1)..Offset(WRITTEN));
            let segment = format!("{}/{:020}.log", tail.dir_name(), offset + 1);
            let position = written.len() / WRITTEN as usize * (offset + 1) as usize;
            assert_eq!(read(&dir.logs_dir().join(segment)), written[position..]);
        }
    }
}

#[test]
fn without_a_flushed_end_a_later_valid_batch_implies_corruption() {
    for overwrite in [None, Some(b"TRIMFLE2".as_slice())] {
        let disk = killed();
        let path = "/data/logs/flushed-ends".as_ref();
        match overwrite {
            None => disk.remove_file(path).unwrap(),
            Some(bytes) => {
                let file = disk.open(path, OpenMode::Existing).unwrap();
                file.write_all_at(0, bytes).unwrap();
            }
        }
        corrupt_batch(&disk, FLUSHED);
        // A second start must also report the corruption instead of truncating.
        for _ in 0..2 {
            let result = open_log(&open_dir(&disk).unwrap(), 0, 0);
            assert!(
                matches!(result, Err(OpenError::Corrupt { .. })),
                "{result:?}"
            );
        }
    }
}

#[test]
fn missing_log_is_detected_before_its_first_recovery_point() {
    let disk = killed();
    disk.remove_dir("/data/logs/t-0".as_ref()).unwrap();
    match open_log(&open_dir(&disk).unwrap(), 0, 0) {
        Err(OpenError::Missing { recovery_point, .. }) => {
            assert_eq!(recovery_point, Offset(FLUSHED));
        }
        other => panic!("{other:?}"),
    }
    // The recorded offset does not apply to a log of the same name with a different topic id.
    let (log, _) = open_log(&open_dir(&disk).unwrap(), 0, 1).unwrap();
    assert_eq!(log.log_end(), Offset::ZERO);
}

#[test]
fn new_slot_is_synced_when_its_failed_claim_is_retried() {
    const ENOSPC: i32 = 28;
    let mut failures = 0;
    for call in 1..200 {
        let disk = SimDisk::empty();
        let dir = open_dir(&disk).unwrap();
        disk.fail_at(disk.calls() + call, Fault::Errno(ENOSPC));
        let retried = match open_log(&dir, 0, 0) {
            Ok(_) if disk.failed_call().is_none() => {
                assert!(failures > 3, "{failures}");
                return;
            }
            Ok(opened) => Ok(opened),
            Err(_) => {
                failures += 1;
                open_log(&dir, 0, 0)
            }
        };
        // A failed sync is permanent, so the retry fails too.
        let Ok((log, _)) = retried else {
            assert!(dir.context().health.failure().is_some(), "call {call}");
            continue;
        };
        drop(log);
        let cut = disk.cut();
        let after_cut = SimDisk::from_tree(cut.tree_after(CrashOutcome::Nothing));
        let ends = inspect_flushed_ends(&after_cut, "/data/logs".as_ref()).unwrap();
        let recorded = ends.get(topic_id(0), partition(0).partition);
        assert_eq!(recorded, Some(Offset::ZERO), "call {call}");
    }
    panic!("never opened");
}
