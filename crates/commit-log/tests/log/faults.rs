//! Tests disk faults: a failed write permanently fails the directory, but a lack of space for an
//! index does not.

use std::io;
use std::sync::Arc;

use trimaran_commit_log::AppendError;
use trimaran_types::{LeaderEpoch, Offset};

use crate::rig::{FaultyDisk, NOW, Rig, batch_of, flush, read_all};

#[test]
fn write_error_fails_the_directory() {
    let (rig, faults) = Rig::faulty();
    let mut log = rig.fresh();
    rig.fill(&mut log, 5, 60);
    *faults.write.lock().unwrap() = Some((io::ErrorKind::Other, 100));
    for _ in 0..2 {
        let batch = batch_of(&[&[9; 200]]);
        let error = log
            .append_as_leader(vec![batch], LeaderEpoch(0), NOW)
            .unwrap_err();
        assert!(matches!(error, AppendError::DirFailed(_)), "{error}");
    }
    assert!(log.truncate_to(Offset(0)).is_err());
    assert!(log.begin_checkpoint().is_err());
    assert_eq!(read_all(&log.reader(), 1000).len(), 5);
    assert!(log.close().is_err());
    let (log, report) = rig.open(5, false).unwrap();
    assert_eq!(log.log_end(), Offset(5));
    assert_eq!(report.torn_tail.unwrap().bytes, 100);
}

#[test]
fn recovery_syncs_directory_entries_of_the_previous_process() {
    let (rig, faults) = Rig::faulty();
    let mut log = rig.fresh();
    rig.fill(&mut log, 40, 60);
    assert!(rig.segments().len() > 1);
    // Kill the log before the new segments' directory entries are synced.
    drop(log);
    faults.dirs_synced.lock().unwrap().clear();
    drop(rig.open(0, false).unwrap());
    // One sync is for the segments, and one is for the snapshots that recovery removed.
    assert_eq!(*faults.dirs_synced.lock().unwrap(), [rig.dir(), rig.dir()]);

    let disk = FaultyDisk::default();
    let faults = Arc::clone(&disk.0);
    let data_dir = rig.root.path().join("data");
    drop(trimaran_sim_disk::logs::open_dir(Arc::new(disk), &data_dir).unwrap());
    let synced = faults.dirs_synced.lock().unwrap();
    assert!(synced.contains(&data_dir) && synced.contains(&data_dir.join("logs")));
}

#[test]
fn failed_index_truncation_does_not_fail_the_directory() {
    for (count, to) in [(20, 3), (5, 2)] {
        let (rig, faults) = Rig::faulty();
        let mut log = rig.fresh();
        rig.fill(&mut log, count, 60);
        *faults.indexes.lock().unwrap() = Some(io::ErrorKind::StorageFull);
        assert_eq!(log.truncate_to(Offset(to)).unwrap(), Offset(to));
        *faults.indexes.lock().unwrap() = None;
        rig.fill(&mut log, 40, 60);
        let records = read_all(&log.reader(), 300);
        let offsets: Vec<_> = records.iter().map(|record| record.0).collect();
        assert_eq!(offsets, (0..to + 40).collect::<Vec<_>>());
        flush(&mut log);
        log.close().unwrap();
        let (log, report) = rig.open(to + 40, true).unwrap();
        assert_eq!((log.log_end(), report.torn_tail), (Offset(to + 40), None));
        assert_eq!(read_all(&log.reader(), 300).len(), records.len());
    }
}

#[test]
fn a_log_closes_cleanly_without_free_space_for_its_indexes() {
    let (rig, faults) = Rig::faulty();
    let mut log = rig.fresh();
    rig.fill(&mut log, 20, 60);
    let records = read_all(&log.reader(), 300);
    *faults.indexes.lock().unwrap() = Some(io::ErrorKind::StorageFull);
    assert_eq!(log.close().unwrap(), Offset(20));
    *faults.indexes.lock().unwrap() = None;
    let (log, report) = rig.open(20, true).unwrap();
    assert_eq!((log.log_end(), report.torn_tail), (Offset(20), None));
    assert_eq!(read_all(&log.reader(), 300), records);
    log.close().unwrap();
    drop(rig.open(20, true).unwrap());
}

#[test]
fn log_opens_without_space_to_rebuild_a_missing_index() {
    let (rig, faults) = Rig::faulty();
    let mut log = rig.fresh();
    rig.fill(&mut log, 40, 60);
    let records = read_all(&log.reader(), 300);
    let bases: Vec<i64> = rig.segments().into_keys().collect();
    assert!(bases.len() > 2);
    log.close().unwrap();
    let index = crate::rig::segment_files(&rig.dir(), "index");
    std::fs::remove_file(&index[&bases[0]]).unwrap();
    *faults.write.lock().unwrap() = Some((io::ErrorKind::StorageFull, 0));
    let (log, _) = rig.open(40, true).unwrap();
    assert!(faults.write.lock().unwrap().is_none());
    assert_eq!(read_all(&log.reader(), 300), records);
    for kind in ["index", "timeindex"] {
        let files = crate::rig::segment_files(&rig.dir(), kind);
        assert!(!files.contains_key(&bases[0]) && files.contains_key(&bases[1]));
    }
}
