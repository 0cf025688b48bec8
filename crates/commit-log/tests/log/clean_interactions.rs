//! Tests how the cleaner interacts with retention, snapshots, checkpoints, a full offset map and
//! records that are missing between segments.

use std::io;
use std::time::{Duration, UNIX_EPOCH};

use trimaran_commit_log::{CleanError, Damage, Log, OpenError, ReadError};
use trimaran_sim_disk::logs::open_log;
use trimaran_types::{Offset, Timestamp};

use crate::clean_rig::{CleanerPass, batches, keyed};
use crate::cleaner::{append, rig};
use crate::retention::{file_names, open_dir};
use crate::rig::{NOW, Rig, flush, topic_id};

#[test]
fn running_out_of_descriptors_is_a_transient_error() {
    let read = |errno| CleanError::Read {
        path: "t-0/0.log".into(),
        source: io::Error::from_raw_os_error(errno),
    };
    // ENFILE (23) and EMFILE (24) are transient; ENOENT (2) and EIO (5) are permanent.
    for (errno, is_lasting) in [(23, false), (24, false), (2, true), (5, true)] {
        assert_eq!(read(errno).is_permanent(), is_lasting, "{errno}");
    }
}

#[test]
fn snapshots_are_removed_with_their_segments() {
    let rig = rig();
    let mut log = rig.fresh();
    append(&mut log, &["a", "b"].repeat(30));
    CleanerPass::default().run(&mut log).unwrap().unwrap();
    append(&mut log, &["a", "b"].repeat(30));
    let before = rig.segments().len();
    CleanerPass::default().run(&mut log).unwrap().unwrap();
    assert!(rig.segments().len() < before, "some were merged");
    let actual = file_names(&rig.dir(), ".snapshot");
    let mut bases = rig.segments().into_keys();
    assert_eq!(bases.next(), Some(0), "the first segment needs no snapshot");
    let expected: Vec<_> = bases.map(|base| format!("{base:020}.snapshot")).collect();
    assert_eq!(actual, expected);
    assert_eq!(file_names(&rig.dir(), ".deleted"), Vec::<String>::new());
}

#[test]
fn cleaned_segment_inherits_the_newest_modification_time() {
    const WEEK_MS: u64 = 7 * 24 * 3_600_000;
    let mut rig = rig();
    rig.config.deletes = true;
    rig.config.retention_ms = Some(WEEK_MS);
    let mut log = rig.fresh();
    append(&mut log, &["a", "b"].repeat(60));
    // The records are timestamped in the future, so retention uses the old modification times.
    let now = Timestamp(NOW.0 - 1);
    let written = |number: u64| {
        let ms = NOW.0.unsigned_abs() - 2 * WEEK_MS + number * 1000;
        UNIX_EPOCH + Duration::from_millis(ms)
    };
    for (number, path) in (0..).zip(rig.segments().into_values()) {
        let file = std::fs::OpenOptions::new().write(true).open(path);
        file.unwrap().set_modified(written(number)).unwrap();
    }
    let (before, active) = (
        rig.segments().len(),
        *rig.segments().keys().next_back().unwrap(),
    );
    CleanerPass::default().run(&mut log).unwrap().unwrap();
    append(&mut log, &["a", "b"].repeat(60));
    CleanerPass::default().run(&mut log).unwrap().unwrap();
    let merged = rig.segments();
    let first = merged.values().next().unwrap();
    assert!(*merged.keys().nth(1).unwrap() >= active, "{merged:?}");
    let modified = std::fs::metadata(first).unwrap().modified().unwrap();
    assert_eq!(modified, written(before as u64 - 2));
    let retained = log.apply_retention(log.log_end(), now).unwrap().unwrap();
    assert_eq!(retained.log_start.0, *merged.keys().nth(1).unwrap());
}

#[test]
fn delete_horizon_is_set_by_the_first_pass_that_covers_the_tombstone() {
    let rig = rig();
    let mut log = rig.fresh();
    let keys: Vec<String> = (0..60).map(|number| format!("k{number}")).collect();
    let keys: Vec<&str> = keys.iter().map(String::as_str).collect();
    append(&mut log, &keys);
    let epoch = log.latest_epoch().unwrap();
    let tombstone = keyed(&[("k0", None), ("other", Some("value"))]);
    log.append_as_leader(vec![tombstone], epoch, NOW).unwrap();
    append(&mut log, &["filler"].repeat(20));
    flush(&mut log);
    let mut small = CleanerPass::default();
    small.cleaner.map_bytes_max = 24 * 32;
    let report = small.run(&mut log).unwrap().unwrap();
    assert!(report.clean_end < Offset(60), "{report:?}");
    let is_stamped = |log: &Log| {
        let actual = batches(&log.reader());
        let mut headers = actual.iter().map(trimaran_records::RecordBatch::header);
        let batch = headers.find(|header| header.last_offset() == Offset(61));
        batch.unwrap().attributes.has_delete_horizon()
    };
    assert!(!is_stamped(&log));
    for _ in 0..5 {
        if let Some(cleaned) = CleanerPass::default().run(&mut log) {
            cleaned.unwrap();
        }
    }
    assert!(is_stamped(&log));
}

#[test]
fn cleaner_checkpoint_is_lowered_to_the_log_end_offset() {
    let root = tempfile::tempdir().unwrap();
    let offsets = root.path().join("logs/cleaner-offset-checkpoint");
    drop(open_dir(root.path()));
    std::fs::write(&offsets, "0\n1\nt 0 500\n").unwrap();
    let dir = open_dir(root.path());
    let (log, _) = open_log(&dir, "t-0", topic_id(), rig().config).unwrap();
    assert_eq!(log.log_end(), Offset(0));
    let text = std::fs::read_to_string(&offsets).unwrap();
    assert!(text.contains("t 0 0"), "{text}");
}

#[test]
fn cleaner_ignores_leftover_segments_below_the_log_start() {
    let mut rig = rig();
    let mut log = rig.fresh();
    append(&mut log, &["a", "b", "c"].repeat(30));
    drop(log);
    let segments: Vec<_> = rig.segments().into_iter().collect();
    assert!(segments.len() > 5);
    // Of three renamed segments, a power cut restored the names of two.
    std::fs::remove_file(&segments[1].1).unwrap();
    rig.log_start = Some(Offset(segments[3].0));
    let (mut log, _) = rig.open(0, false).unwrap();
    assert_eq!(log.log_start(), Offset(segments[3].0));
    let report = CleanerPass::default().run(&mut log).unwrap().unwrap();
    assert!(report.records_dropped > 0, "{report:?}");
    let first = batches(&log.reader())[0].header().base_offset;
    assert!(first >= log.log_start(), "{first}");
}

/// Removes the last batches of a finished segment, as if they had never reached the disk.
fn lose_tail(rig: &Rig, nth: usize) {
    let path = rig.segments().into_values().nth(nth).unwrap();
    let batch_bytes = std::fs::metadata(&path).unwrap().len() / 2;
    let contents = std::fs::read(&path).unwrap();
    let mut end = 0;
    while (end as u64) < batch_bytes {
        let header = trimaran_records::BatchHeader::parse(&contents[end..]).unwrap();
        end += header.total_bytes();
    }
    let file = std::fs::OpenOptions::new().write(true).open(&path).unwrap();
    file.set_len(end as u64).unwrap();
}

#[test]
fn records_lost_between_segments_are_not_treated_as_a_gap() {
    for loses_all in [false, true] {
        let rig = rig();
        let mut log = rig.fresh();
        append(&mut log, &["a", "b", "c"].repeat(20));
        let end = log.close().unwrap();
        let (mut log, _) = rig.open(end.0, true).unwrap();
        match loses_all {
            true => {
                let path = rig.segments().into_values().nth(1).unwrap();
                std::fs::write(path, b"").unwrap();
            }
            false => lose_tail(&rig, 1),
        }
        // Recovery detects the loss on either side of the recovery point.
        for (recovery_point, clean_shutdown) in [(0, false), (end.0, true)] {
            let error = rig.open(recovery_point, clean_shutdown).unwrap_err();
            assert!(
                matches!(
                    &error,
                    OpenError::Corrupt {
                        cause: Damage::SegmentNotContiguous { .. },
                        ..
                    }
                ),
                "{error:?}"
            );
        }
        // In an open log, readers detect it, and so does the cleaner, which would otherwise turn it
        // into a valid gap.
        let reader = log.reader();
        let (mut from, mut read_error) = (Offset(0), None);
        while read_error.is_none() && from < end {
            match reader.read(from, end, 1) {
                Ok(bytes) => {
                    let batch = trimaran_records::BatchHeader::parse(&bytes).unwrap();
                    from = batch.next_offset();
                }
                Err(error) => read_error = Some(error),
            }
        }
        assert!(
            matches!(read_error, Some(ReadError::Corrupt { .. })),
            "{read_error:?}"
        );
        let cleaned = CleanerPass::default().run(&mut log).unwrap();
        assert!(
            matches!(cleaned, Err(CleanError::Corrupt { .. })),
            "{cleaned:?}"
        );
        assert!(rig.dir().join("gaps-allowed").exists());
    }
}
