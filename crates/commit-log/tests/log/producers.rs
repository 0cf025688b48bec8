//! Tests producer state through the log: duplicates, rejections, transactions and restarts.

use std::fs;

use trimaran_commit_log::{AppendError, Log, LogConfig, ProducerStateError};
use trimaran_records::{
    BatchBuilder, BatchProducer, EndMarker, RecordBatch, TimestampType, TransactionEnd,
};
use trimaran_types::{LeaderEpoch, Offset, ProducerEpoch, ProducerId};

use crate::rig::{NOW, Rig, batch_of, flush, read_all, segment_files};

pub(crate) const EPOCH: LeaderEpoch = LeaderEpoch(0);

/// Builds a batch of `count` records that starts at `sequence`.
pub(crate) fn sequenced_batch(
    producer: i64,
    epoch: i16,
    sequence: i32,
    count: usize,
    transactional: bool,
) -> RecordBatch {
    let mut builder = BatchBuilder::new(TimestampType::CreateTime).producer(BatchProducer {
        id: ProducerId(producer),
        epoch: ProducerEpoch(epoch),
        base_sequence: sequence,
    });
    if transactional {
        builder = builder.transactional();
    }
    for _ in 0..count {
        builder.push(NOW, None, Some(&[7; 20]), &[]).unwrap();
    }
    builder.build().unwrap()
}

pub(crate) fn end_marker((producer, epoch): (i64, i16), end: TransactionEnd) -> RecordBatch {
    let marker = EndMarker {
        end,
        coordinator_epoch: 0,
        timestamp: NOW,
    };
    marker.to_batch(ProducerId(producer), ProducerEpoch(epoch))
}

/// Appends as a client. Returns each batch's first and last offset, and whether it was a duplicate.
pub(crate) fn append(
    log: &mut Log,
    batches: Vec<RecordBatch>,
) -> Result<Vec<(i64, i64, bool)>, AppendError> {
    let appended = log.append_as_leader(batches, EPOCH, NOW)?;
    assert_eq!(appended.end, log.log_end());
    let offsets = |batch: &trimaran_commit_log::AppendedBatch| {
        (batch.base.0, batch.last.0, batch.is_duplicate)
    };
    Ok(appended.batches.iter().map(offsets).collect())
}

fn expect_rejection(
    result: Result<Vec<(i64, i64, bool)>, AppendError>,
) -> (usize, ProducerStateError) {
    match result {
        Err(AppendError::Producer { number, cause }) => (number, cause),
        other => panic!("expected a producer error: {other:?}"),
    }
}

#[test]
fn duplicate_returns_its_original_offsets_and_is_not_written() {
    let rig = Rig::new();
    let mut log = rig.fresh();
    let first = append(
        &mut log,
        vec![batch_of(&[b"x"]), sequenced_batch(1, 0, 0, 3, false)],
    );
    assert_eq!(first.unwrap(), [(0, 0, false), (1, 3, false)]);
    // The batch is not flushed yet, so the caller must wait for a duplicate's offsets as for new
    // ones.
    assert_eq!(log.flushed_end(), Offset(0));
    let retried = append(&mut log, vec![sequenced_batch(1, 0, 0, 3, false)]);
    assert_eq!(retried.unwrap(), [(1, 3, true)]);
    assert_eq!(log.log_end(), Offset(4));
    let mixed = vec![
        sequenced_batch(1, 0, 3, 2, false),
        sequenced_batch(1, 0, 0, 3, false),
        sequenced_batch(1, 0, 3, 2, false),
        batch_of(&[b"y"]),
    ];
    let offsets = append(&mut log, mixed).unwrap();
    assert_eq!(
        offsets,
        [(4, 5, false), (1, 3, true), (4, 5, true), (6, 6, false)]
    );
    assert_eq!(read_all(&log.reader(), 1 << 20).len(), 7);
}

/// A power cut loses the snapshot of the segment that retention created, leaving an older snapshot
/// that predates deleted batches.
#[test]
fn snapshot_older_than_deleted_batches_rejects_no_producer() {
    let mut rig = Rig::new();
    rig.config.retention_bytes = Some(0);
    let mut log = rig.fresh();
    append(&mut log, vec![sequenced_batch(1, 0, 0, 1, false)]).unwrap();
    let point = log.close().unwrap().0;
    let (mut log, _) = rig.open(point, true).unwrap();
    append(&mut log, vec![sequenced_batch(1, 0, 1, 1, false)]).unwrap();
    flush(&mut log);
    let end = log.log_end();
    let retained = log.apply_retention(end, NOW).unwrap().unwrap();
    assert_eq!(retained.log_start, end);
    drop(log.delete_segments(end).unwrap());
    drop(log);
    let snapshots = segment_files(&rig.dir(), "snapshot");
    assert_eq!(
        snapshots.keys().copied().collect::<Vec<_>>(),
        [point, end.0]
    );
    fs::write(&snapshots[&end.0], []).unwrap();
    rig.log_start = Some(end);
    let (mut log, _) = rig.open(point, false).unwrap();
    log.assign_epoch(EPOCH, end).unwrap();
    let offsets = append(&mut log, vec![sequenced_batch(1, 0, 2, 1, false)]).unwrap();
    assert_eq!(offsets, [(end.0, end.0, false)]);
}

#[test]
fn rejected_batch_fails_the_whole_append_before_any_write() {
    let rig = Rig::new();
    let mut log = rig.fresh();
    append(&mut log, vec![sequenced_batch(1, 0, 0, 3, false)]).unwrap();
    let before = fs::read(&rig.segments()[&0]).unwrap();
    let batches = vec![
        sequenced_batch(2, 0, 0, 1, false),
        sequenced_batch(1, 0, 4, 1, false),
    ];
    let groups: Vec<&[RecordBatch]> = batches.chunks(1).collect();
    let errors = log.validate_producer_batches(&groups, NOW);
    assert!(errors[0].is_none() && errors[1].is_some());
    let (number, cause) = expect_rejection(append(&mut log, batches));
    assert_eq!((number, Some(cause)), (1, errors[1]));
    assert!(matches!(
        cause,
        ProducerStateError::OutOfOrderSequence { .. }
    ));
    assert_eq!(log.log_end(), Offset(3));
    assert_eq!(fs::read(&rig.segments()[&0]).unwrap(), before);
    // The valid batch in the rejected append must not have changed the producer state either.
    assert_eq!(
        append(&mut log, vec![sequenced_batch(2, 0, 9, 1, false)]).unwrap(),
        [(3, 3, false)]
    );
}

#[test]
fn rejected_group_does_not_affect_other_groups() {
    let rig = Rig::new();
    let mut log = rig.fresh();
    let groups = [
        vec![sequenced_batch(1, 0, 0, 2, false)],
        vec![
            sequenced_batch(2, 0, 0, 1, false),
            sequenced_batch(1, 0, 9, 1, false),
        ],
        vec![
            sequenced_batch(1, 0, 2, 1, false),
            sequenced_batch(2, 0, 5, 1, false),
        ],
        vec![batch_of(&[b"plain"])],
    ];
    let groups: Vec<&[RecordBatch]> = groups.iter().map(Vec::as_slice).collect();
    let rejected: Vec<_> = log
        .validate_producer_batches(&groups, NOW)
        .iter()
        .map(Option::is_some)
        .collect();
    assert_eq!(rejected, [false, true, false, false]);
    assert_eq!(log.log_end(), Offset(0));
}

#[test]
fn a_client_cannot_write_markers() {
    let rig = Rig::new();
    let mut log = rig.fresh();
    let marker = end_marker((1, 0), TransactionEnd::Commit);
    let (_, cause) = expect_rejection(append(&mut log, vec![marker.clone()]));
    assert_eq!(cause, ProducerStateError::InvalidClientBatch);
    assert_eq!(cause.kafka_error().name(), "INVALID_RECORD");
    log.append_as_coordinator(vec![marker], EPOCH, NOW).unwrap();
    assert_eq!(log.log_end(), Offset(1));
}

#[test]
fn log_without_producers_writes_the_same_snapshots_as_kafka() {
    let (rig, log) = Rig::filled(40, 60);
    log.close().unwrap();
    let snapshots = segment_files(&rig.dir(), "snapshot");
    assert_eq!(snapshots.keys().copied().collect::<Vec<_>>(), [15, 30, 40]);
    for path in snapshots.values() {
        let golden = include_bytes!("../golden/00000000000000000001.snapshot");
        assert_eq!(fs::read(path).unwrap(), golden);
    }
    let (log, _) = rig.open(40, true).unwrap();
    log.close().unwrap();
    assert_eq!(segment_files(&rig.dir(), "snapshot").len(), 3);
    assert!(segment_files(&rig.dir(), "txnindex").is_empty());
}

#[test]
fn producers_expire_by_the_clock_of_the_log_and_not_of_their_records() {
    let rig = Rig {
        config: LogConfig {
            producer_id_expiration_ms: 3_600_000,
            ..Rig::new().config
        },
        ..Rig::new()
    };
    let mut log = rig.fresh();
    let later = |ms: i64| trimaran_types::Timestamp(NOW.0 * 2 + ms);
    let send = |log: &mut Log, producer: i64, sequence: i32, at: i64| {
        let batches = vec![sequenced_batch(producer, 0, sequence, 1, false)];
        log.append_as_leader(batches, EPOCH, later(at))
            .unwrap()
            .batches[0]
            .is_duplicate
    };
    // The record timestamps are far older than the expiration period.
    assert!(!send(&mut log, 1, 0, 0));
    assert!(!send(&mut log, 2, 0, 3_000_000));
    assert!(send(&mut log, 1, 0, 3_500_000));
    assert!(!send(&mut log, 2, 1, 4_200_000));
    let ids: Vec<_> = log
        .producer_positions()
        .iter()
        .map(|end| end.producer.0)
        .collect();
    assert_eq!(ids, [2]);
}

#[test]
fn short_expiration_is_enforced_on_leader_and_coordinator_appends() {
    for append in [Log::append_as_leader, Log::append_as_coordinator] {
        let mut rig = Rig::new();
        rig.config.producer_id_expiration_ms = 2_000;
        let mut log = rig.fresh();
        // The first expiration check runs on the second append, and the next one two seconds later.
        for (producer, sequence, at) in [(1, 0, 0), (2, 0, 1_500), (2, 1, 3_000), (2, 2, 3_600)] {
            let batches = vec![sequenced_batch(producer, 0, sequence, 1, false)];
            let now = trimaran_types::Timestamp(NOW.0 + at);
            append(&mut log, batches, EPOCH, now).unwrap();
        }
        let ends = log.producer_positions();
        let ids: Vec<_> = ends.iter().map(|end| end.producer.0).collect();
        assert_eq!(ids, [2]);
    }
}

/// Rolls a segment while writes of its producer snapshot fail.
fn roll_without_snapshot(kind: std::io::ErrorKind) -> (Rig, Log) {
    let (rig, faults) = Rig::faulty();
    let mut log = rig.fresh();
    append(&mut log, vec![sequenced_batch(1, 0, 0, 1, false)]).unwrap();
    *faults.snapshots.lock().unwrap() = Some(kind);
    while rig.segments().len() == 1 {
        rig.fill(&mut log, 1, 400);
    }
    (rig, log)
}

#[test]
fn failed_snapshot_write_fails_the_directory_unless_the_disk_is_full() {
    let (_rig, log) = roll_without_snapshot(std::io::ErrorKind::StorageFull);
    log.close()
        .expect("a full disk does not fail the directory");
    let (rig, mut log) = roll_without_snapshot(std::io::ErrorKind::Other);
    let rejected = log.append_as_leader(vec![sequenced_batch(1, 0, 1, 1, false)], EPOCH, NOW);
    assert!(
        matches!(rejected, Err(AppendError::DirFailed(_))),
        "{rejected:?}"
    );
    drop(rig);
}

#[test]
fn bounded_duplicate_search_covers_recent_batches() {
    let mut rig = Rig::new();
    rig.config = LogConfig {
        segment_bytes: 64 << 20,
        index_interval_bytes: 4096,
        ..rig.config
    };
    let mut log = rig.fresh();
    // Append more batches than the search reads, followed by the producer's recent ones.
    for _ in 0..50 {
        append(&mut log, vec![batch_of(&[b"x"]); 2001]).unwrap();
    }
    for n in 0..3 {
        append(&mut log, vec![sequenced_batch(1, 0, n, 1, false)]).unwrap();
        append(&mut log, vec![batch_of(&[b"x"]); 20_000]).unwrap();
    }
    let last = log.log_end().0;
    append(&mut log, vec![sequenced_batch(1, 0, 3, 1, false)]).unwrap();
    let end = log.close().unwrap();
    let (mut log, _) = rig.open(end.0, true).unwrap();
    for n in [2, 1, 0] {
        let at = last - i64::from(3 - n) * 20_001;
        let offsets = append(&mut log, vec![sequenced_batch(1, 0, n, 1, false)]).unwrap();
        assert_eq!(offsets, [(at, at, true)], "batch {n}");
    }
    assert_eq!(log.log_end(), end);
}

/// A snapshot holds only a producer's last batch. Earlier ones are read from the log and validated
/// like any other read.
#[test]
fn duplicate_is_never_resolved_from_a_corrupt_batch() {
    let batch_bytes = sequenced_batch(1, 0, 0, 1, false).bytes().len();
    // Either drop the bytes from inside the header of batch 1 to the same position in batch 2, or
    // flip a bit that the checksum of batch 2 covers.
    let corrupt = |bytes: &mut Vec<u8>, drops_bytes: bool| {
        if drops_bytes {
            bytes.drain(batch_bytes + 17..2 * batch_bytes + 17);
        } else {
            bytes[2 * batch_bytes + 30] ^= 1;
        }
    };
    for drops_bytes in [true, false] {
        let rig = Rig::new();
        let mut log = rig.fresh();
        for sequence in 0..4 {
            append(&mut log, vec![sequenced_batch(1, 0, sequence, 1, false)]).unwrap();
        }
        let end = log.close().unwrap();
        for is_corrupt in [false, true] {
            let (mut log, _) = rig.open(end.0, true).unwrap();
            let path = &rig.segments()[&0];
            let original = fs::read(path).unwrap();
            if is_corrupt {
                let mut bytes = original.clone();
                corrupt(&mut bytes, drops_bytes);
                fs::write(path, bytes).unwrap();
            }
            let retried = append(&mut log, vec![sequenced_batch(1, 0, 2, 1, false)]);
            if is_corrupt {
                let (_, cause) = expect_rejection(retried);
                let is_rejected = matches!(cause, ProducerStateError::OutOfOrderSequence { .. });
                assert!(is_rejected, "{drops_bytes}: {cause:?}");
                fs::write(path, original).unwrap();
            } else {
                assert_eq!(retried.unwrap(), [(2, 2, true)]);
            }
        }
    }
}
