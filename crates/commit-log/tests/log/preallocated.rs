//! Tests preallocation, which writes zeros after the data: when it happens, that readers never see
//! it, and when it is released.

use std::fs;
use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use trimaran_commit_log::{
    AppendError, Log, LogConfig, LogContext, PreallocationBudget, PreallocationLimits, RealDisk,
};
use trimaran_types::{LeaderEpoch, Offset};

use crate::rig::{Faults, FaultyDisk, NOW, Rig, batch_of, flush, log_in, read_all, sync};

const PAGE_BYTES: u64 = 4096;

/// Preallocates 8 KiB at a time after the first flush.
const EAGER: PreallocationLimits = PreallocationLimits {
    bytes_max: 1 << 20,
    chunk_bytes_min: 8192,
    chunk_bytes_max: 8192,
    flushes_min: 1,
};

pub(crate) fn rig_on(disk: Arc<dyn trimaran_commit_log::Disk>) -> Rig {
    let mut rig = Rig::on(disk);
    rig.preallocation = EAGER;
    rig.config = LogConfig {
        segment_bytes: 50_000,
        ..rig.config
    };
    rig
}

fn faulty_rig() -> (Rig, Arc<Faults>) {
    let disk = FaultyDisk::default();
    let faults = Arc::clone(&disk.0);
    (rig_on(Arc::new(disk)), faults)
}

fn file_bytes(rig: &Rig) -> u64 {
    let (_, path) = rig.segments().pop_last().unwrap();
    fs::metadata(path).unwrap().len()
}

pub(crate) fn preallocated_bytes(rig: &Rig, log: &Log) -> u64 {
    let all: u64 = rig
        .segments()
        .values()
        .map(|path| fs::metadata(path).unwrap().len())
        .sum();
    all - log.bytes()
}

pub(crate) fn fill_and_flush(rig: &Rig, log: &mut Log, count: usize) {
    for _ in 0..count {
        rig.fill(log, 1, 300);
        flush(log);
    }
}

pub(crate) fn preallocated_log(rig: &Rig) -> Log {
    let mut log = rig.fresh();
    fill_and_flush(rig, &mut log, 3);
    assert!(preallocated_bytes(rig, &log) > 0);
    log
}

/// Runs the periodic checkpoint that the owner performs every minute on an idle log.
pub(crate) fn idle_minute(log: &mut Log) {
    match log.begin_checkpoint().unwrap() {
        Some(request) => {
            sync(log, &request);
        }
        None => log.close_idle_file(),
    }
}

#[test]
fn small_flushes_trigger_preallocation_that_appends_reuse() {
    let rig = rig_on(Arc::new(RealDisk));
    let mut log = rig.fresh();
    rig.fill(&mut log, 3, 300);
    assert_eq!(
        preallocated_bytes(&rig, &log),
        0,
        "no space is preallocated before the first flush"
    );
    flush(&mut log);
    rig.fill(&mut log, 1, 300);
    let preallocated = file_bytes(&rig);
    assert!(preallocated.is_multiple_of(PAGE_BYTES) && preallocated > 4096);
    let mut lengths = vec![preallocated];
    while lengths.len() < 4 {
        fill_and_flush(&rig, &mut log, 1);
        let bytes = file_bytes(&rig);
        assert!(bytes >= log.bytes());
        if bytes != lengths[lengths.len() - 1] {
            lengths.push(bytes);
        }
        // Only zeros follow the data.
        let contents = fs::read(&rig.segments()[&0]).unwrap();
        let data = usize::try_from(log.bytes()).unwrap();
        assert!(contents[data..].iter().all(|byte| *byte == 0));
    }
    assert!(lengths.windows(2).all(|pair| pair[1] - pair[0] >= 4096));
    assert_eq!(read_all(&log.reader(), 1000).len() as i64, log.log_end().0);
}

#[test]
fn no_preallocation_for_large_flushes_or_when_disabled() {
    for (preallocate, bytes) in [(true, 70_000), (false, 300)] {
        let mut rig = rig_on(Arc::new(RealDisk));
        rig.config = LogConfig {
            segment_bytes: 1 << 20,
            preallocate,
            ..rig.config
        };
        let mut log = rig.fresh();
        for _ in 0..10 {
            rig.fill(&mut log, 1, bytes);
            flush(&mut log);
            assert_eq!(preallocated_bytes(&rig, &log), 0);
        }
    }
}

#[test]
fn preallocation_is_bounded_by_the_segment_and_trimmed_on_roll() {
    let rig = rig_on(Arc::new(RealDisk));
    let mut log = rig.fresh();
    while rig.segments().len() < 4 {
        fill_and_flush(&rig, &mut log, 1);
        let segments = rig.segments();
        let bases: Vec<i64> = segments.keys().copied().collect();
        for pair in bases.windows(2) {
            let finished = fs::read(&segments[&pair[0]]).unwrap();
            let records = crate::rig::records_in(finished.into());
            assert_eq!(records.last().unwrap().0 + 1, pair[1]);
        }
        assert!(file_bytes(&rig) <= 50_000);
    }
}

#[test]
fn preallocation_is_released_on_close_truncation_and_idleness() {
    let rig = rig_on(Arc::new(RealDisk));
    preallocated_log(&rig).close().unwrap();
    let (log, report) = rig.open(3, true).unwrap();
    assert_eq!((log.log_end(), report.preallocated_bytes), (Offset(3), 0));
    drop(log);

    let rig = rig_on(Arc::new(RealDisk));
    let mut log = preallocated_log(&rig);
    log.truncate_to(Offset(2)).unwrap();
    assert_eq!(preallocated_bytes(&rig, &log), 0);
    fill_and_flush(&rig, &mut log, 2);
    assert!(preallocated_bytes(&rig, &log) > 0);
    log.truncate_fully_and_start_at(Offset(90)).unwrap();
    assert_eq!(preallocated_bytes(&rig, &log), 0);

    let rig = rig_on(Arc::new(RealDisk));
    let mut log = preallocated_log(&rig);
    // The three idle periods checkpoint the records, trim the preallocated space and close the
    // file.
    idle_minute(&mut log);
    assert!(preallocated_bytes(&rig, &log) > 0);
    log.close_idle_file();
    idle_minute(&mut log);
    assert_eq!(preallocated_bytes(&rig, &log), 0);
    idle_minute(&mut log);
    // The log must flush again before it preallocates again.
    rig.fill(&mut log, 1, 300);
    assert_eq!(preallocated_bytes(&rig, &log), 0);
    log.close().unwrap();
}

#[test]
fn a_segment_that_retention_finishes_has_no_preallocated_space() {
    let mut rig = rig_on(Arc::new(RealDisk));
    rig.config.retention_ms = Some(1);
    let mut log = preallocated_log(&rig);
    let later = trimaran_types::Timestamp(NOW.0 + 1000);
    let retained = log.apply_retention(log.log_end(), later).unwrap().unwrap();
    assert!(retained.rolled);
    assert_eq!(preallocated_bytes(&rig, &log), 0);
}

#[test]
fn the_budget_bounds_the_preallocated_space_of_all_logs() {
    let rig = rig_on(Arc::new(RealDisk));
    let limits = PreallocationLimits {
        bytes_max: 20_000,
        ..EAGER
    };
    let context = LogContext {
        preallocated: Arc::new(PreallocationBudget::new(limits)),
        ..rig.context()
    };
    let dirs = (0..5).map(|n| rig.root.path().join(format!("t-{n}")));
    let mut logs: Vec<Log> = dirs
        .map(|dir| log_in(&context, &dir, &rig.config))
        .collect();
    let mut peak = 0;
    for round in 0..60 {
        for log in &mut logs {
            rig.fill(log, 1, 300);
            flush(log);
        }
        let used = context.preallocated.used_bytes();
        let on_disk: u64 = logs
            .iter()
            .map(|log| {
                let files = crate::rig::segment_files(log.dir(), "log");
                let bytes = files.values().map(|path| fs::metadata(path).unwrap().len());
                bytes.sum::<u64>() - log.bytes()
            })
            .sum();
        assert_eq!(used, on_disk, "round {round}");
        assert!(used <= 20_000);
        peak = peak.max(used);
    }
    assert!(peak > 10_000);
    let last = logs.pop().unwrap();
    last.close().unwrap();
    drop(logs);
    assert_eq!(context.preallocated.used_bytes(), 0);
}

#[test]
fn closed_files_are_identical_with_and_without_preallocation() {
    let run = |preallocate: bool| {
        let mut rig = rig_on(Arc::new(RealDisk));
        rig.config.preallocate = preallocate;
        let mut log = rig.fresh();
        let mut was_preallocated = 0;
        for round in 0..200_usize {
            rig.fill(&mut log, 1 + round % 3, 50 * (round % 11));
            if round % 4 != 3 {
                flush(&mut log);
            }
            was_preallocated += preallocated_bytes(&rig, &log);
            if round % 50 == 30 {
                log.truncate_to(Offset(log.log_end().0 - 7)).unwrap();
                let epoch = LeaderEpoch(i32::try_from(round).unwrap());
                log.assign_epoch(epoch, log.log_end()).unwrap();
            }
        }
        assert_eq!(was_preallocated > 0, preallocate);
        log.close().unwrap();
        let mut files = Vec::new();
        for entry in fs::read_dir(rig.dir()).unwrap() {
            let path = entry.unwrap().path();
            files.push((
                path.file_name().unwrap().to_owned(),
                fs::read(path).unwrap(),
            ));
        }
        files.sort();
        files
    };
    assert!(run(true) == run(false));
}

#[test]
fn append_succeeds_when_preallocation_runs_out_of_space() {
    let (rig, faults) = faulty_rig();
    let mut log = rig.fresh();
    fill_and_flush(&rig, &mut log, 1);
    // The append's own write succeeds, but the preallocation write stops halfway.
    faults.writes_before.store(1, Ordering::SeqCst);
    *faults.write.lock().unwrap() = Some((io::ErrorKind::StorageFull, 1000));
    rig.fill(&mut log, 1, 300);
    assert!(faults.write.lock().unwrap().is_none());
    assert_eq!(preallocated_bytes(&rig, &log), 0);
    assert_eq!(log.log_end(), Offset(2));
    fill_and_flush(&rig, &mut log, 2);
    assert!(
        preallocated_bytes(&rig, &log) > 0,
        "preallocation resumes later"
    );
    drop(log);
    let (log, report) = rig.open(0, false).unwrap();
    assert_eq!((log.log_end(), report.torn_tail), (Offset(4), None));
}

#[test]
fn io_error_during_preallocation_fails_the_directory() {
    let (rig, faults) = faulty_rig();
    let mut log = rig.fresh();
    fill_and_flush(&rig, &mut log, 1);
    faults.writes_before.store(1, Ordering::SeqCst);
    *faults.write.lock().unwrap() = Some((io::ErrorKind::Other, 1000));
    for _ in 0..2 {
        let batch = batch_of(&[&[1; 300]]);
        let error = log
            .append_as_leader(vec![batch], LeaderEpoch(0), NOW)
            .unwrap_err();
        assert!(matches!(error, AppendError::DirFailed(_)), "{error}");
    }
    assert_eq!(read_all(&log.reader(), 1000).len(), 1);
    assert!(log.close().is_err());
}
