//! Tests retention and record deletion: which segments are deleted, in what order, and what
//! concurrent readers see.

use std::io::ErrorKind;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{SystemTime, UNIX_EPOCH};

use trimaran_commit_log::{
    DeleteError, Log, LogConfig, LogDir, ReadError, RealDisk, RetentionOutcome,
};
use trimaran_sim_disk::{Call, CallAction, RuledDisk, errno, logs};
use trimaran_types::{LeaderEpoch, Offset, Timestamp};

use crate::rig::{Faults, NOW, Rig, batch_at, flush, read_all, segment_files};

const WEEK_MS: i64 = 7 * 24 * 3_600_000;

/// Builds a fully flushed log with several small segments.
fn filled(rig: &Rig) -> Log {
    let mut log = rig.fresh();
    rig.fill(&mut log, 12, 600);
    flush(&mut log);
    assert!(rig.segments().len() >= 4, "{:?}", rig.segments());
    log
}

fn set_retention_bytes(log: &mut Log, bytes: u64) {
    let config = LogConfig {
        retention_bytes: Some(bytes),
        ..log.config().clone()
    };
    log.set_config(config).unwrap();
}

pub(crate) fn file_names(dir: &Path, suffix: &str) -> Vec<String> {
    let entries = std::fs::read_dir(dir).unwrap();
    let mut names: Vec<String> = entries
        .map(|entry| entry.unwrap().file_name().into_string().unwrap())
        .filter(|name| name.ends_with(suffix))
        .collect();
    names.sort_unstable();
    names
}

fn wall_clock() -> Timestamp {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap();
    Timestamp(i64::try_from(since.as_millis()).unwrap())
}

#[test]
fn log_start_advances_before_files_are_deleted() {
    let rig = Rig::new();
    let mut log = filled(&rig);
    let before = rig.segments();
    set_retention_bytes(&mut log, 2500);
    let end = log.log_end();
    let retained = log.apply_retention(end, NOW).unwrap().unwrap();
    assert!(!retained.rolled);
    assert_eq!(log.log_start(), retained.log_start);
    assert_eq!(
        rig.segments(),
        before,
        "no file is deleted before the log start offset is durable"
    );

    assert!(log.delete_segments(Offset::ZERO).unwrap().is_none());
    let deleted = log.delete_segments(retained.log_start).unwrap().unwrap();
    assert!(deleted.is_last_round());
    let remaining = rig.segments();
    assert_eq!(remaining.keys().next(), Some(&retained.log_start.0));
    assert_eq!(deleted.segments(), before.len() - remaining.len());
    let renamed = file_names(&rig.dir(), ".deleted");
    // Every segment but the first has a producer snapshot in addition to its three files.
    assert_eq!(renamed.len(), 4 * deleted.segments() - 1, "{renamed:?}");
    deleted.remove().unwrap();
    assert!(file_names(&rig.dir(), ".deleted").is_empty());
    assert_eq!(log.apply_retention(end, NOW).unwrap(), None);
    let first = read_all(&log.reader(), 1000)[0].0;
    assert_eq!(Offset(first), retained.log_start);
}

#[test]
fn a_timestamp_in_the_future_does_not_keep_a_segment_for_ever() {
    let rig = Rig::new();
    let mut log = rig.fresh();
    let future = wall_clock().0 + 1000 * WEEK_MS;
    for _ in 0..8 {
        let batch = batch_at(&[(future, &[7; 600])]);
        log.append_as_leader(vec![batch], LeaderEpoch(0), wall_clock())
            .unwrap();
    }
    flush(&mut log);
    let end = log.log_end();
    assert_eq!(
        log.apply_retention(end, wall_clock()).unwrap(),
        None,
        "written just now"
    );
    let soon = Timestamp(wall_clock().0 + WEEK_MS + 60_000);
    let retained = log.apply_retention(end, soon).unwrap();
    assert_eq!(
        retained,
        Some(RetentionOutcome {
            log_start: end,
            rolled: true
        })
    );
}

#[test]
fn the_age_of_a_segment_without_its_index_is_read_from_its_records() {
    let rig = Rig::new();
    let mut log = filled(&rig);
    for path in segment_files(&rig.dir(), "timeindex").values() {
        std::fs::write(path, b"not an index").unwrap();
    }
    let end = log.log_end();
    assert_eq!(
        log.apply_retention(end, Timestamp(NOW.0 + WEEK_MS))
            .unwrap(),
        None
    );
    let retained = log
        .apply_retention(end, Timestamp(NOW.0 + WEEK_MS + 1))
        .unwrap();
    assert_eq!(retained.unwrap().log_start, end);
}

#[test]
fn segment_whose_age_cannot_be_fully_read_is_retained() {
    let fails = Arc::new(AtomicBool::new(false));
    let rule = Arc::clone(&fails);
    let disk = RuledDisk::new(move |call: Call<'_>, path: &Path| match call {
        Call::Read(1.., _) if is_log(path) && rule.load(Ordering::Relaxed) => Err(errno(5)),
        _ => Ok(CallAction::Execute),
    });
    let mut rig = Rig::on(Arc::new(disk));
    rig.config.segment_bytes = 16 << 10;
    let mut log = rig.fresh();
    // The first segment starts with old records and ends with recent ones.
    for number in 0..40 {
        let at = NOW.0 + if number < 10 { 0 } else { WEEK_MS };
        let batch = batch_at(&[(at, &[7; 600])]);
        log.append_as_leader(vec![batch], LeaderEpoch(0), NOW)
            .unwrap();
    }
    flush(&mut log);
    for path in segment_files(&rig.dir(), "timeindex").values() {
        std::fs::write(path, b"not an index").unwrap();
    }
    let (end, later) = (log.log_end(), Timestamp(NOW.0 + WEEK_MS + 1));
    fails.store(true, Ordering::Relaxed);
    assert_eq!(log.apply_retention(end, later).unwrap(), None);
    fails.store(false, Ordering::Relaxed);
    assert_eq!(log.apply_retention(end, later).unwrap(), None);
    let much_later = Timestamp(later.0 + WEEK_MS);
    let retained = log.apply_retention(end, much_later).unwrap();
    assert_eq!(retained.unwrap().log_start, end);
}

fn is_log(path: &Path) -> bool {
    path.extension().is_some_and(|it| it == "log")
}

#[test]
fn compact_only_log_deletes_segments_only_below_its_start() {
    let rig = Rig::new();
    let mut log = filled(&rig);
    let config = LogConfig {
        deletes: false,
        retention_bytes: Some(0),
        ..log.config().clone()
    };
    log.set_config(config).unwrap();
    let (end, later) = (log.log_end(), Timestamp(NOW.0 + 9 * WEEK_MS));
    assert_eq!(log.apply_retention(end, later).unwrap(), None);
    let second = Offset(*rig.segments().keys().nth(1).unwrap());
    log.advance_log_start(second.next());
    let retained = log.apply_retention(end, later).unwrap().unwrap();
    assert_eq!(
        retained.log_start,
        second.next(),
        "a segment is never partly deleted"
    );
    assert_eq!(
        log.delete_segments(second.next())
            .unwrap()
            .unwrap()
            .segments(),
        1
    );
}

#[test]
fn concurrent_reader_gets_valid_records_or_out_of_range() {
    let rig = Rig::new();
    let mut log = filled(&rig);
    let reader = log.reader();
    let stop = Arc::new(AtomicBool::new(false));
    let reader_thread = std::thread::spawn({
        let stop = Arc::clone(&stop);
        move || {
            let mut out_of_range = 0_u64;
            while !stop.load(Ordering::Relaxed) {
                for offset in (0..12).map(Offset) {
                    match reader.read(offset, Offset(i64::MAX), 700) {
                        Ok(bytes) => {
                            let records = crate::rig::records_in(bytes);
                            assert_eq!(records[0].0, offset.0);
                            assert_eq!(records[0].2, vec![u8::try_from(offset.0).unwrap(); 600]);
                        }
                        Err(ReadError::OutOfRange { log_start, .. }) => {
                            assert!(offset < log_start);
                            out_of_range += 1;
                        }
                        Err(error) => panic!("{error}"),
                    }
                }
            }
            out_of_range
        }
    });
    let end = log.log_end();
    for bytes in (0..=8000).rev().step_by(50) {
        set_retention_bytes(&mut log, bytes);
        if let Some(retained) = log.apply_retention(end, NOW).unwrap() {
            while let Some(deleted) = log.delete_segments(retained.log_start).unwrap() {
                deleted.remove().unwrap();
            }
        }
    }
    // One more round of reads after the last deletion has begun.
    let after = log.reader().read(Offset::ZERO, end, 100);
    assert!(
        matches!(after, Err(ReadError::OutOfRange { .. })),
        "{after:?}"
    );
    stop.store(true, Ordering::Relaxed);
    reader_thread.join().unwrap();
}

#[test]
fn segment_deletion_on_a_full_disk_can_be_retried() {
    let faults = Arc::new(Faults::default());
    let rig = Rig::on(Arc::new(RuledDisk(Arc::clone(&faults))));
    let mut log = filled(&rig);
    set_retention_bytes(&mut log, 2500);
    let retained = log.apply_retention(log.log_end(), NOW).unwrap().unwrap();
    *faults.renames.lock().unwrap() = Some((ErrorKind::StorageFull, 2));
    let result = log.delete_segments(retained.log_start);
    assert!(matches!(result, Err(DeleteError::Io { .. })), "{result:?}");
    *faults.renames.lock().unwrap() = None;
    let deleted = log.delete_segments(retained.log_start).unwrap().unwrap();
    assert!(deleted.is_last_round());
    assert_eq!(rig.segments().keys().next(), Some(&retained.log_start.0));
    rig.fill(&mut log, 1, 10);
}

pub(crate) fn open_dir(root: &Path) -> LogDir {
    logs::open_dir(Arc::new(RealDisk), root).unwrap()
}

#[test]
fn segments_roll_early_by_a_deterministic_jitter() {
    let rolled_at = |jitter_ms: u64, base: i64| {
        let mut rig = Rig::new();
        rig.config.segment_bytes = 1 << 20;
        rig.config.segment_ms = 1000;
        rig.config.segment_jitter_ms = jitter_ms;
        let mut log = rig.fresh();
        log.truncate_fully_and_start_at(Offset(base)).unwrap();
        log.assign_epoch(LeaderEpoch(0), Offset(base)).unwrap();
        let mut age = 0;
        while rig.segments().len() < 2 {
            let batch = batch_at(&[(NOW.0, b"x")]);
            let now = Timestamp(NOW.0 + age);
            log.append_as_leader(vec![batch], LeaderEpoch(0), now)
                .unwrap();
            age += 20;
        }
        age - 20
    };
    assert_eq!(rolled_at(0, 0), 1020);
    let spread: std::collections::BTreeSet<i64> =
        (0..12).map(|base| rolled_at(1000, base)).collect();
    assert!(spread.len() > 3, "{spread:?}");
    assert!(spread.iter().all(|age| *age <= 1020), "{spread:?}");
    assert_eq!(rolled_at(1000, 5), rolled_at(1000, 5));
}
