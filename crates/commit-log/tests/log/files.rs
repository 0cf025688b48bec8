//! Tests Kafka-compatible segment files: their names, rolling, size limits and offset gaps.

use std::sync::atomic::Ordering;

use bytes::Bytes;
use trimaran_commit_log::{AppendError, Damage, Log, LogConfig};
use trimaran_records::{BatchHeader, RecordBatch, split};
use trimaran_types::{LeaderEpoch, Offset, Timestamp};

use crate::rig::{NOW, Rig, batch_at, batch_of, read_all};

#[test]
fn segment_is_rolled_by_age() {
    let mut rig = Rig::new();
    rig.config = LogConfig {
        segment_bytes: 1 << 20,
        segment_ms: 1000,
        ..rig.config
    };
    let mut log = rig.fresh();
    let mut append = |ms: i64| {
        let now = Timestamp(NOW.0 + ms);
        log.append_as_leader(vec![batch_of(&[b"x"])], LeaderEpoch(0), now)
            .unwrap();
    };
    [0, 10, 1000, 1001, 1500, 2001, 2002]
        .into_iter()
        .for_each(&mut append);
    assert_eq!(rig.segments().into_keys().collect::<Vec<_>>(), [0, 3, 6]);
    drop(log);
    // After a restart, the segment's age is taken from its first batch's timestamp.
    let (mut log, _) = rig.open(0, false).unwrap();
    let now = Timestamp(NOW.0 + 5000);
    log.append_as_leader(vec![batch_of(&[b"x"])], LeaderEpoch(0), now)
        .unwrap();
    assert_eq!(rig.segments().into_keys().collect::<Vec<_>>(), [0, 3, 6, 7]);
}

#[test]
fn segment_is_rolled_by_the_span_of_its_record_timestamps() {
    let mut rig = Rig::new();
    rig.config = LogConfig {
        segment_bytes: 1 << 20,
        segment_ms: 1000,
        ..rig.config
    };
    let old = [-9000, -8500, -8000, -7999, -9500, -6999, -6998].map(|ms| NOW.0 + ms);
    // The first future timestamp rolls the segment of old records. The others neither force a roll
    // nor delay the next one.
    let future = [
        i64::MAX,
        NOW.0 + 5000,
        NOW.0,
        i64::MAX,
        NOW.0 - 10,
        -1,
        i64::MAX,
    ];
    let batches: Vec<_> = old
        .into_iter()
        .chain(future)
        .map(|at| batch_at(&[(at, b"x")]))
        .collect();
    let mut log = rig.fresh();
    for batch in &batches {
        log.append_as_leader(vec![batch.clone()], LeaderEpoch(0), NOW)
            .unwrap();
    }
    let bases = |rig: &Rig| rig.segments().into_keys().collect::<Vec<_>>();
    assert_eq!(bases(&rig), [0, 3, 6, 7]);
    let later = Timestamp(NOW.0 + 1001);
    let future = batch_at(&[(i64::MAX, b"x")]);
    log.append_as_leader(vec![future], LeaderEpoch(0), later)
        .unwrap();
    assert_eq!(bases(&rig), [0, 3, 6, 7, 14]);

    // A single append and a follower append must roll at the same offsets.
    let at_once = Rig {
        config: rig.config.clone(),
        ..Rig::new()
    };
    let mut log = at_once.fresh();
    log.append_as_leader(batches, LeaderEpoch(0), NOW).unwrap();
    let bytes: Vec<Bytes> = bases(&at_once)
        .into_iter()
        .map(|base| {
            let reader = log.reader();
            reader.read(Offset(base), log.log_end(), 1 << 20).unwrap()
        })
        .collect();
    let follower = Rig {
        config: rig.config,
        ..Rig::new()
    };
    let mut log = follower.open(0, false).unwrap().0;
    log.append_as_follower(bytes.concat().into(), NOW).unwrap();
    for rig in [at_once, follower] {
        assert_eq!(bases(&rig), [0, 3, 6, 7]);
    }
}

#[test]
fn invalid_batch_fails_the_whole_append() {
    let mut rig = Rig::new();
    rig.config = LogConfig {
        batch_bytes_max: 500,
        ..rig.config
    };
    let mut log = rig.fresh();
    rig.fill(&mut log, 2, 10);
    let error = log
        .append_as_leader(vec![batch_of(&[b"x"])], LeaderEpoch(1), NOW)
        .unwrap_err();
    let latest = Some(LeaderEpoch(0));
    assert_eq!(
        error,
        AppendError::WrongEpoch {
            epoch: LeaderEpoch(1),
            latest
        }
    );
    let large = batch_of(&[&[0; 500]]);
    let bytes = large.bytes().len();
    let error = log
        .append_as_leader(vec![batch_of(&[b"x"]), large], LeaderEpoch(0), NOW)
        .unwrap_err();
    assert_eq!(
        error,
        AppendError::BatchTooLarge {
            bytes,
            bytes_max: 500
        }
    );

    let stamped =
        |base: i64, epoch: i32| batch_of(&[b"a", b"b"]).stamped(Offset(base), LeaderEpoch(epoch));
    let join = |parts: &[RecordBatch]| {
        Bytes::from(
            parts
                .iter()
                .flat_map(|b| b.bytes().to_vec())
                .collect::<Vec<_>>(),
        )
    };
    let cases = [
        (join(&[stamped(1, 0)]), 0),
        (join(&[stamped(2, 0), stamped(3, 0)]), 1),
        (join(&[stamped(2, 0), stamped(7, 0), stamped(8, 0)]), 2),
        (join(&[stamped(2, 1), stamped(4, 0)]), 1),
        (join(&[batch_of(&[b"no epoch"])]), 0),
        (join(&[stamped(2, 0), stamped(4, 0)]).slice(..100), 1),
    ];
    for (bytes, at) in cases {
        match log.append_as_follower(bytes, NOW).unwrap_err() {
            AppendError::Invalid { number, cause } => assert_eq!(number, at, "{cause}"),
            other => panic!("{other}"),
        }
        assert_eq!(log.log_end(), Offset(2));
        assert_eq!(log.latest_epoch(), Some(LeaderEpoch(0)));
        assert!(!rig.dir().join("gaps-allowed").exists());
    }
    log.append_as_follower(join(&[stamped(2, 0), stamped(4, 7)]), NOW)
        .unwrap();
    assert_eq!(log.latest_epoch(), Some(LeaderEpoch(7)));
    assert_eq!(
        log.end_offset_for_epoch(LeaderEpoch(0)),
        Some((LeaderEpoch(0), Offset(4)))
    );
}

#[test]
fn compacted_log_accepts_offset_gaps() {
    let mut rig = Rig::new();
    rig.config = LogConfig {
        compacted: true,
        ..rig.config
    };
    let mut log = rig.fresh();
    let stamped = |base: i64| batch_of(&[&[1; 100]]).stamped(Offset(base), LeaderEpoch(0));
    let offsets: Vec<i64> = (0..60).map(|n| n * 10).collect();
    for base in &offsets {
        log.append_as_follower(stamped(*base).into_bytes(), NOW)
            .unwrap();
    }
    let backwards = log
        .append_as_follower(stamped(5).into_bytes(), NOW)
        .unwrap_err();
    let AppendError::Invalid {
        cause: Damage::OffsetOutOfOrder {
            expected,
            found: actual,
        },
        ..
    } = backwards
    else {
        panic!("{backwards}")
    };
    assert_eq!((expected, actual), (Offset(591), Offset(5)));
    // Each segment is named after the end offset of the previous one.
    let segments: Vec<_> = rig.segments().into_iter().collect();
    assert!(segments.len() > 3);
    for pair in segments.windows(2) {
        let last = split(std::fs::read(&pair[0].1).unwrap().into()).last();
        let end = last.unwrap().unwrap().header().next_offset();
        assert_eq!(Offset(pair[1].0), end);
    }
    for log in [log, rig.open(0, false).unwrap().0] {
        let read: Vec<_> = read_all(&log.reader(), 300)
            .into_iter()
            .map(|r| r.0)
            .collect();
        assert_eq!(read, offsets);
        let bytes = log.reader().read(Offset(123), Offset(600), 1).unwrap();
        assert_eq!(BatchHeader::parse(&bytes).unwrap().base_offset, Offset(130));
    }
}

#[test]
fn replicated_gap_marks_the_log_as_allowing_gaps() {
    let rig = Rig::new();
    let mut log = rig.fresh();
    let stamped = |base: i64| batch_of(&[&[1; 100]]).stamped(Offset(base), LeaderEpoch(0));
    let marker = rig.dir().join("gaps-allowed");
    log.append_as_follower(stamped(0).into_bytes(), NOW)
        .unwrap();
    assert!(!marker.exists(), "dense so far");
    let bytes = [stamped(5), stamped(6), stamped(9)].map(RecordBatch::into_bytes);
    log.append_as_follower(bytes.concat().into(), NOW).unwrap();
    assert!(marker.exists());
    let offsets = |log: &Log| -> Vec<i64> {
        let read = read_all(&log.reader(), 1);
        read.into_iter().map(|record| record.0).collect()
    };
    assert_eq!(offsets(&log), [0, 5, 6, 9]);
    drop(log);
    let (log, report) = rig.open(0, false).unwrap();
    assert_eq!((offsets(&log), report.torn_tail), (vec![0, 5, 6, 9], None));
}

#[test]
fn gaps_marker_is_durable_before_the_first_gap() {
    let (rig, faults) = Rig::faulty();
    let mut log = rig.fresh();
    faults.sync.store(true, Ordering::SeqCst);
    let bytes = batch_of(&[b"a"]).stamped(Offset(5), LeaderEpoch(0));
    let result = log.append_as_follower(bytes.into_bytes(), NOW);
    assert!(
        matches!(result, Err(AppendError::DirFailed(_))),
        "{result:?}"
    );
    assert_eq!(log.log_end(), Offset(0));
}

#[test]
fn empty_append_writes_nothing() {
    let rig = Rig::new();
    let mut log = rig.fresh();
    let appended = log
        .append_as_leader(Vec::new(), LeaderEpoch(0), NOW)
        .unwrap();
    assert_eq!(
        (appended.base_offset, appended.end, appended.bytes),
        (Offset(0), Offset(0), 0)
    );
    log.append_as_follower(Bytes::new(), NOW).unwrap();
    assert!(log.begin_flush().is_none());
    assert!(
        log.begin_checkpoint().unwrap().is_some(),
        "the epoch is new"
    );
}
