//! Checks that torn tails are truncated, corruption is reported and wrong data is never served.

use std::fs;

use trimaran_commit_log::{Damage, LogConfig, OpenError};
use trimaran_records::{BatchError, BatchHeader};
use trimaran_types::{LeaderEpoch, Offset};

use crate::rig::{NOW, Rig, batch_of, flush, read_all, segment_files, sync, topic_id};

/// Returns the start position of each batch in a log file, followed by the end position.
fn batch_positions(file: &[u8]) -> Vec<usize> {
    let mut positions = vec![0];
    while let Ok(header) = BatchHeader::parse(&file[*positions.last().unwrap()..]) {
        positions.push(positions.last().unwrap() + header.total_bytes());
    }
    positions
}

/// Builds a log with one segment of five two-record batches.
fn five_batches() -> (Rig, std::path::PathBuf, Vec<u8>) {
    let mut rig = Rig::new();
    rig.config = LogConfig {
        segment_bytes: 1 << 20,
        ..rig.config
    };
    let mut log = rig.fresh();
    for number in 0..5_u8 {
        log.append_as_leader(vec![batch_of(&[&[number; 40], b"x"])], LeaderEpoch(0), NOW)
            .unwrap();
    }
    drop(log);
    let path = rig.segments()[&0].clone();
    let bytes = fs::read(&path).unwrap();
    (rig, path, bytes)
}

#[test]
fn tail_truncated_at_any_byte_loses_only_incomplete_batches() {
    let (rig, path, original) = five_batches();
    let positions = batch_positions(&original);
    for length in positions[3]..original.len() {
        fs::write(&path, &original[..length]).unwrap();
        let intact = positions
            .iter()
            .filter(|batch_start| **batch_start <= length)
            .count()
            - 1;
        let (log, report) = rig.open(6, false).unwrap();
        assert_eq!(
            log.log_end(),
            Offset(2 * i64::try_from(intact).unwrap()),
            "cut at {length}"
        );
        assert_eq!(log.flushed_end(), log.log_end());
        assert_eq!(fs::metadata(&path).unwrap().len(), positions[intact] as u64);
        match report.torn_tail {
            // Trailing zeros count as preallocated space, and a batch may start with zeros.
            None => {
                assert!(
                    original[positions[intact]..length]
                        .iter()
                        .all(|byte| *byte == 0)
                );
                assert_eq!(
                    report.preallocated_bytes,
                    (length - positions[intact]) as u64
                );
            }
            Some(torn_tail) => {
                assert_eq!(
                    (torn_tail.position, torn_tail.bytes),
                    (
                        positions[intact] as u64,
                        (length - positions[intact]) as u64
                    )
                );
                assert!(matches!(
                    torn_tail.cause,
                    Damage::Batch(BatchError::Truncated { .. })
                ));
            }
        }
        assert_eq!(read_all(&log.reader(), 100).len(), 2 * intact);
    }
}

#[test]
fn truncation_below_the_recovery_point_is_reported_and_not_repaired() {
    let (rig, path, original) = five_batches();
    let positions = batch_positions(&original);
    for length in 0..original.len() {
        fs::write(&path, &original[..length]).unwrap();
        let synced_end = 10;
        match rig.open(synced_end, false) {
            Err(OpenError::Corrupt {
                file,
                position,
                offset,
                ..
            }) => {
                let intact = positions
                    .iter()
                    .filter(|batch_start| **batch_start <= length)
                    .count()
                    - 1;
                assert_eq!(file, path);
                assert_eq!(offset, Offset(2 * i64::try_from(intact).unwrap()));
                assert_eq!(position, positions[intact] as u64);
            }
            other => panic!("cut at {length}: {other:?}"),
        }
        assert_eq!(fs::metadata(&path).unwrap().len(), length as u64);
    }
}

#[test]
fn bit_flip_before_the_last_batch_is_corruption_even_above_the_recovery_point() {
    let (rig, path, original) = five_batches();
    let positions = batch_positions(&original);
    for position in 0..positions[4] {
        let mut corrupted = original.clone();
        corrupted[position] ^= 1 << (position % 8);
        fs::write(&path, &corrupted).unwrap();
        match rig.open(0, false) {
            Err(OpenError::Corrupt { .. }) => assert_eq!(fs::read(&path).unwrap(), corrupted),
            other => panic!("byte {position}: {other:?}"),
        }
    }
}

#[test]
fn torn_tail_after_a_clean_shutdown_is_corruption() {
    let (rig, path, original) = five_batches();
    let (log, _) = rig.open(0, false).unwrap();
    let end = log.close().unwrap();
    fs::write(&path, &original[..original.len() - 1]).unwrap();
    assert!(matches!(
        rig.open(end.0, true),
        Err(OpenError::Corrupt { .. })
    ));
    // It is corruption even if the recovery point was lost.
    assert!(matches!(rig.open(0, true), Err(OpenError::Corrupt { .. })));
}

#[test]
fn lost_segment_below_the_recovery_point_fails_the_open() {
    for clean_shutdown in [false, true] {
        let (rig, log) = Rig::filled(90, 200);
        let end = log.close().unwrap();
        let segments: Vec<_> = rig.segments().into_iter().collect();
        assert!(segments.len() >= 4);
        fs::remove_file(&segments[1].1).unwrap();
        let gap = Damage::SegmentNotContiguous {
            expected: Offset(segments[1].0),
            found: Offset(segments[2].0),
        };
        let error = rig.open(end.0, clean_shutdown).unwrap_err();
        assert!(
            matches!(&error, OpenError::Corrupt { cause, .. } if *cause == gap),
            "{error:?}"
        );
    }
}

#[test]
fn torn_segment_followed_by_valid_batches_is_corruption() {
    let (rig, log) = Rig::filled(30, 60);
    drop(log);
    let segments: Vec<_> = rig.segments().into_iter().collect();
    let (_, first) = &segments[0];
    let original = fs::read(first).unwrap();
    fs::write(first, &original[..original.len() - 1]).unwrap();
    assert!(matches!(rig.open(0, false), Err(OpenError::Corrupt { .. })));
    // Removing a whole batch leaves no invalid byte, but a gap before the next segment.
    let positions = batch_positions(&original);
    fs::write(first, &original[..positions[positions.len() - 2]]).unwrap();
    match rig.open(0, false) {
        Err(OpenError::Corrupt {
            cause:
                Damage::SegmentNotContiguous {
                    expected,
                    found: actual,
                },
            ..
        }) => {
            assert_eq!((expected.next(), actual), (actual, Offset(segments[1].0)));
        }
        other => panic!("{other:?}"),
    }
    // If all later segments are empty, it is a torn tail.
    for (_, later) in &segments[1..] {
        fs::write(later, b"").unwrap();
    }
    let (log, report) = rig.open(0, false).unwrap();
    assert_eq!(log.log_end().next(), Offset(segments[1].0));
    assert_eq!(rig.segments().len(), 1);
    assert!(report.torn_tail.is_some());
}

#[test]
fn corrupt_or_missing_indexes_do_not_affect_reads() {
    let (rig, log) = Rig::filled(100, 60);
    let expected = read_all(&log.reader(), 400);
    let end = log.close().unwrap().0;
    for extension in ["index", "timeindex"] {
        for (base, path) in segment_files(&rig.dir(), extension) {
            let original = fs::read(&path).unwrap();
            let garbage: Vec<u8> = original.iter().map(|byte| byte ^ 0x55).collect();
            let half = original[..original.len() / 2].to_vec();
            for content in [
                Some(vec![]),
                Some(garbage),
                Some(half),
                Some(vec![0; original.len()]),
                Some(vec![1; 7]),
                None,
            ] {
                match &content {
                    Some(content) => fs::write(&path, content).unwrap(),
                    None => fs::remove_file(&path).unwrap(),
                }
                for clean in [true, false] {
                    let (log, _) = rig.open(end, clean).unwrap();
                    assert_eq!(
                        read_all(&log.reader(), 400),
                        expected,
                        "{extension} of {base}: {content:?}"
                    );
                    let actual = log
                        .reader()
                        .offset_for_timestamp(NOW, log.log_end())
                        .unwrap();
                    assert_eq!(
                        actual,
                        Some((NOW, Offset(0))),
                        "{extension} of {base}: {content:?}"
                    );
                    let latest = log.reader().offset_of_max_timestamp(log.log_end());
                    assert_eq!(
                        latest.unwrap(),
                        Some((NOW, Offset(0))),
                        "{extension} of {base}: {content:?}"
                    );
                }
            }
            fs::write(&path, original).unwrap();
        }
    }
}

#[test]
fn recovery_scans_only_above_the_recovery_point() {
    let mut rig = Rig::new();
    rig.config = LogConfig {
        segment_bytes: 1 << 20,
        ..rig.config
    };
    let mut log = rig.fresh();
    rig.fill(&mut log, 1000, 60);
    let request = log.begin_checkpoint().unwrap().unwrap();
    sync(&mut log, &request);
    assert!(log.begin_checkpoint().unwrap().is_none());
    rig.fill(&mut log, 5, 60);
    flush(&mut log);
    let end = log.log_end();
    drop(log);
    let (log, report) = rig.open(1000, false).unwrap();
    assert_eq!(log.log_end(), end);
    assert!((5..15).contains(&report.scanned_batches), "{report:?}");
    log.close().unwrap();
    let (_, report) = rig.open(end.0, true).unwrap();
    assert!(report.scanned_batches < 5, "{report:?}");
}

#[test]
fn missing_synced_records_fail_the_open() {
    let rig = Rig::new();
    match rig.open(7, false) {
        Err(OpenError::Missing { recovery_point, .. }) => assert_eq!(recovery_point, Offset(7)),
        other => panic!("{other:?}"),
    }
    let mut log = rig.fresh();
    rig.fill(&mut log, 50, 60);
    drop(log);
    for (_, path) in rig.segments() {
        fs::remove_file(path).unwrap();
    }
    assert!(matches!(
        rig.open(50, false),
        Err(OpenError::Corrupt { .. })
    ));
}

#[test]
fn directory_of_another_topic_is_rejected() {
    let (rig, log) = Rig::filled(1, 10);
    drop(log);
    let path = rig.dir().join("partition.metadata");
    let text = format!("version: 0\ntopic_id: {}", topic_id());
    assert_eq!(fs::read_to_string(&path).unwrap(), text);
    fs::write(&path, "version: 0\ntopic_id: AAAAAAAAAAAAAAAAAAAAAg\n").unwrap();
    assert!(matches!(
        rig.open(0, false),
        Err(OpenError::OtherTopic { .. })
    ));
}

#[test]
fn invalid_partition_metadata_is_reported_as_a_missing_topic_id() {
    let (rig, log) = Rig::filled(1, 10);
    drop(log);
    let path = rig.dir().join("partition.metadata");
    let assert_missing = || {
        let result = rig.open(0, false);
        assert!(
            matches!(result, Err(OpenError::TopicIdMissing { .. })),
            "{result:?}"
        );
    };
    for bad in [&b"version: 0\ntopic_id: \xff\xfe\n"[..], b"nonsense", b""] {
        fs::write(&path, bad).unwrap();
        assert_missing();
    }
    fs::remove_file(&path).unwrap();
    assert_missing();
    fs::create_dir(&path).unwrap();
    assert_missing();
}

#[test]
fn file_at_the_partition_path_is_reported() {
    let (rig, log) = Rig::filled(1, 10);
    drop(log);
    fs::remove_dir_all(rig.dir()).unwrap();
    fs::write(rig.dir(), b"?").unwrap();
    let result = rig.open(0, false);
    assert!(
        matches!(result, Err(OpenError::NoDirectory { .. })),
        "{result:?}"
    );
    assert!(rig.context().health.failure().is_none());
}
