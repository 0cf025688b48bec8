//! Tests how compaction treats producers, transactions and control batches.

use trimaran_commit_log::Log;
use trimaran_records::{BatchHeader, RecordBatch};
use trimaran_types::{LeaderEpoch, Offset, ProducerId, Timestamp};

use crate::clean_rig::{
    ABORT, COMMIT, CleanerPass, TRANSACTIONAL, batches, keyed, marker, producer_batch, records,
};
use crate::cleaner::rig;
use crate::rig::{NOW, Rig, flush, segment_files};

fn append(log: &mut Log, batch: RecordBatch) -> Offset {
    let result = log.append_as_leader(vec![batch], LeaderEpoch(0), NOW);
    result.unwrap().base_offset
}

fn append_marker(log: &mut Log, key: &str) -> Offset {
    let result = log.append_as_coordinator(vec![marker(5, key)], LeaderEpoch(0), NOW);
    let end = result.unwrap().base_offset;
    log.on_high_watermark(log.log_end());
    end
}

/// Rolls the active segment by appending records with a filler key.
fn fill(log: &mut Log) {
    let value = "x".repeat(400);
    for _ in 0..4 {
        append(log, keyed(&[("filler", Some(&value))]));
    }
    flush(log);
}

fn clean(log: &mut Log, ms: i64) {
    let pass = CleanerPass {
        now: Timestamp(NOW.0 + ms),
        ..CleanerPass::default()
    };
    pass.run(log).unwrap().unwrap();
}

fn offsets_of(log: &Log, key: &str) -> Vec<i64> {
    let stored = records(&log.reader()).into_iter();
    stored.filter(|r| r.1 == key).map(|r| r.0).collect()
}

#[test]
fn last_batch_of_an_active_producer_is_retained_empty() {
    let rig = rig();
    let mut log = rig.fresh();
    append(&mut log, keyed(&[("first", Some("1"))]));
    let removed = append(&mut log, producer_batch(5, 0, 0, &[("k", Some("1"))]));
    let last = [("k", Some("2")), ("l", Some("2"))];
    let retained = append(&mut log, producer_batch(5, 1, 0, &last));
    append(&mut log, keyed(&[("k", Some("4")), ("l", Some("4"))]));
    fill(&mut log);
    clean(&mut log, 0);
    let stored = batches(&log.reader());
    let batch_at = |base: Offset| stored.iter().find(|b| b.header().base_offset == base);
    assert!(batch_at(removed).is_none());
    let header = batch_at(retained).unwrap().header();
    assert_eq!(
        (header.record_count, header.last_offset()),
        (0, retained.next())
    );
    assert_eq!(header.producer.unwrap().id, ProducerId(5));
    // The producer state is rebuilt from the remaining batches, so the retry is still detected.
    let end = log.log_end();
    drop(log);
    let (mut log, _) = rig.open(0, false).unwrap();
    assert_eq!(append(&mut log, producer_batch(5, 1, 0, &last)), retained);
    assert_eq!(log.log_end(), end);
    // Once the producer has expired, its empty batch is removed.
    fill(&mut log);
    let pass = CleanerPass {
        producer_ends: Some(Vec::new()),
        ..CleanerPass::default()
    };
    pass.run(&mut log).unwrap().unwrap();
    let stored = batches(&log.reader());
    assert!(stored.iter().all(|b| b.header().base_offset != retained));
}

#[test]
fn aborted_records_are_removed_and_supersede_nothing() {
    let rig = rig();
    let mut log = rig.fresh();
    append(&mut log, keyed(&[("k", Some("good"))]));
    append(
        &mut log,
        producer_batch(5, 0, TRANSACTIONAL, &[("k", Some("bad"))]),
    );
    let end = append_marker(&mut log, ABORT);
    append(&mut log, producer_batch(5, 1, 0, &[("other", Some("1"))]));
    fill(&mut log);
    clean(&mut log, 0);
    assert_eq!(offsets_of(&log, "k"), [0]);
    // That pass still saw the transaction's batch, so the marker stays. The next pass sets its
    // delete horizon.
    assert_eq!(offsets_of(&log, ABORT), [end.0]);
    for (ms, stays) in [(10, true), (1009, true), (1010, false)] {
        fill(&mut log);
        clean(&mut log, ms);
        assert_eq!(offsets_of(&log, ABORT).len(), usize::from(stays), "{ms}");
    }
    assert_eq!(offsets_of(&log, "k"), [0]);
}

#[test]
fn commit_marker_is_retained_while_its_records_exist() {
    let rig = rig();
    let mut log = rig.fresh();
    append(
        &mut log,
        producer_batch(5, 0, TRANSACTIONAL, &[("k", Some("1"))]),
    );
    let end = append_marker(&mut log, COMMIT);
    fill(&mut log);
    for ms in [0, 5_000, 10_000] {
        clean(&mut log, ms);
        assert_eq!(offsets_of(&log, COMMIT), [end.0]);
        fill(&mut log);
    }
}

/// Simulates a power cut that loses all unflushed batches.
fn lose_unflushed(rig: &Rig, log: Log) {
    let flushed = log.flushed_end();
    drop(log);
    let active = rig.segments().into_values().next_back().unwrap();
    let bytes = std::fs::read(&active).unwrap();
    let mut retained = 0;
    while retained < bytes.len() {
        let header = BatchHeader::parse(&bytes[retained..]).unwrap();
        if header.base_offset >= flushed {
            break;
        }
        retained += header.total_bytes();
    }
    std::fs::write(&active, &bytes[..retained]).unwrap();
}

#[test]
fn unflushed_batch_does_not_release_the_producers_previous_batch() {
    for has_snapshots in [true, false] {
        let rig = rig();
        let mut log = rig.fresh();
        append(&mut log, keyed(&[("first", Some("1"))]));
        let sent = producer_batch(5, 0, 0, &[("k", Some("1"))]);
        let retained = append(&mut log, sent.clone());
        append(&mut log, keyed(&[("k", Some("2"))]));
        fill(&mut log);
        append(&mut log, producer_batch(5, 1, 0, &[("l", Some("1"))]));
        if !has_snapshots {
            for path in segment_files(&rig.dir(), "snapshot").into_values() {
                std::fs::remove_file(path).unwrap();
            }
        }
        clean(&mut log, 0);
        let stored = batches(&log.reader());
        let batch = stored.iter().find(|b| b.header().base_offset == retained);
        assert_eq!(batch.map(|b| b.header().record_count), Some(0));
        lose_unflushed(&rig, log);
        let (mut log, _) = rig.open(0, false).unwrap();
        let end = log.log_end();
        assert_eq!(
            append(&mut log, sent),
            retained,
            "the duplicate is detected"
        );
        assert_eq!(log.log_end(), end);
        // The empty batch is removed once the cleaned range contains a later batch from the
        // producer.
        append(&mut log, producer_batch(5, 1, 0, &[("l", Some("1"))]));
        fill(&mut log);
        clean(&mut log, 0);
        let stored = batches(&log.reader());
        assert!(stored.iter().all(|b| b.header().base_offset != retained));
    }
}

#[test]
fn the_purged_end_follows_expired_tombstones_and_markers_and_survives_a_crash() {
    let rig = rig();
    let mut log = rig.fresh();
    append(&mut log, keyed(&[("k", Some("1"))]));
    let tombstone = append(&mut log, keyed(&[("k", None)]));
    append(
        &mut log,
        producer_batch(5, 0, TRANSACTIONAL, &[("t", Some("1"))]),
    );
    let marker = append_marker(&mut log, ABORT);
    append(&mut log, producer_batch(5, 1, 0, &[("other", Some("1"))]));
    // A superseded tombstone is not purged: the later record replaces it on every replica.
    append(&mut log, keyed(&[("again", None)]));
    append(&mut log, keyed(&[("again", Some("1"))]));
    let passes = [
        (0, Offset::ZERO, 0),
        (10, Offset::ZERO, 0),
        (1000, tombstone.next(), 1),
        (1010, marker.next(), 2),
        (5000, marker.next(), 2),
    ];
    for (ms, purged_end, count) in passes {
        fill(&mut log);
        clean(&mut log, ms);
        let stored = (log.purged_end(), log.reader().purge_count());
        assert_eq!(stored, (purged_end, count), "{ms}");
    }
    drop(log);
    let (log, _) = rig.open(0, false).unwrap();
    assert_eq!(log.purged_end(), marker.next());
}

#[test]
fn expired_tombstones_stay_from_the_purge_limit_on() {
    let rig = rig();
    let mut log = rig.fresh();
    append(&mut log, keyed(&[("copied", None)]));
    let needed = append(&mut log, keyed(&[("needed", None)]));
    fill(&mut log);
    clean(&mut log, 0);
    fill(&mut log);
    let pass = CleanerPass {
        now: Timestamp(NOW.0 + 1000),
        purge_limit: Some(needed),
        ..CleanerPass::default()
    };
    pass.run(&mut log).unwrap().unwrap();
    assert!(offsets_of(&log, "copied").is_empty());
    assert_eq!(offsets_of(&log, "needed"), [needed.0]);
    assert_eq!(log.purged_end(), needed);
}

#[test]
fn a_log_without_a_valid_purged_end_counts_as_purged_up_to_its_end() {
    let of_earlier_release = "version: 0\n";
    let damaged = "version: 1\npurged-end: 1\n#crc32c 5\n";
    for content in [of_earlier_release, damaged] {
        let rig = rig();
        let mut log = rig.fresh();
        fill(&mut log);
        let end = log.log_end();
        drop(log);
        std::fs::write(rig.dir().join("gaps-allowed"), content).unwrap();
        let (mut log, _) = rig.open(0, false).unwrap();
        assert_eq!(log.purged_end(), end);
        // The next pass persists this estimate of `purged_end`, so that it does not grow with every
        // restart.
        fill(&mut log);
        clean(&mut log, 0);
        drop(log);
        assert_eq!(rig.open(0, false).unwrap().0.purged_end(), end);
    }
}
