//! Tests compressed batches: they are stored unchanged, can be searched by timestamp and receive
//! the leader's append time.

use tempfile::TempDir;
use trimaran_commit_log::{Log, LogConfig, LogContext, ReadError};
use trimaran_records::{
    Codec, DecompressLimits, RecordBatch, TimestampType, compress, decompress, split,
};
use trimaran_types::{LeaderEpoch, Offset, Timestamp};

use crate::rig::{NOW, batch_at, log_in, real_disk};

const CODECS: [Codec; 4] = [
    Codec::Gzip { level: 6 },
    Codec::Snappy,
    Codec::Lz4,
    Codec::Zstd { level: 3 },
];

fn open(root: &TempDir, config: &LogConfig) -> Log {
    let context = LogContext::standalone(real_disk(), root.path());
    log_in(&context, &root.path().join("t-0"), config)
}

fn in_every_codec(records: &[(i64, &[u8])]) -> Vec<RecordBatch> {
    let plain = batch_at(records);
    let limits = DecompressLimits::default();
    CODECS
        .iter()
        .map(|codec| compress(&plain, *codec, &limits).unwrap())
        .collect()
}

fn stored(log: &Log) -> Vec<RecordBatch> {
    let bytes = log
        .reader()
        .read(log.log_start(), log.log_end(), usize::MAX)
        .unwrap();
    split(bytes).map(Result::unwrap).collect()
}

#[test]
fn undecodable_records_are_reported_not_skipped() {
    let root = TempDir::new().unwrap();
    let mut log = open(&root, &LogConfig::default());
    let good = in_every_codec(&[(10, b"a")]).remove(0);
    // The header declares gzip and has a valid checksum, but the payload is not gzip.
    let bad = RecordBatch::assemble(good.header(), b"no gzip").unwrap();
    log.append_as_leader(vec![good.clone(), bad, good], LeaderEpoch(0), NOW)
        .unwrap();
    let reader = log.reader();
    let result = reader.offset_for_timestamp(Timestamp(10), log.log_end());
    assert_eq!(result.unwrap(), Some((Timestamp(10), Offset(0))));
    log.advance_log_start(Offset(1));
    match reader.offset_for_timestamp(Timestamp(10), log.log_end()) {
        Err(ReadError::Records { offset, cause }) => {
            assert_eq!(offset, Offset(1));
            assert!(cause.to_string().starts_with("records are not valid gzip"));
        }
        other => panic!("{other:?}"),
    }
    // The undecodable batch might contain the maximum timestamp.
    let latest = reader.offset_of_max_timestamp(log.log_end());
    assert!(matches!(latest, Err(ReadError::Records { offset, .. }) if offset == Offset(1)));
}

#[test]
fn log_append_time_changes_only_the_batch_header() {
    let root = TempDir::new().unwrap();
    let config = LogConfig {
        timestamp_type: TimestampType::LogAppendTime,
        ..LogConfig::default()
    };
    let mut log = open(&root, &config);
    let mut sent = in_every_codec(&[(5, b"a"), (7, b"b")]);
    sent.push(batch_at(&[(9, b"c")]));
    log.append_as_leader(sent.clone(), LeaderEpoch(0), NOW)
        .unwrap();
    let later = Timestamp(NOW.0 + 50);
    let last = batch_at(&[(1, b"d")]);
    log.append_as_leader(vec![last.clone()], LeaderEpoch(0), later)
        .unwrap();
    sent.push(last);
    let check = |log: &Log| {
        let stored_batch = stored(log);
        assert_eq!(stored_batch.len(), sent.len());
        for (stored_batch, sent) in stored_batch.iter().zip(&sent) {
            let header = stored_batch.header();
            let is_last = header.next_offset() == log.log_end();
            let expected = if is_last { later } else { NOW };
            assert_eq!(
                header.attributes.timestamp_type(),
                TimestampType::LogAppendTime
            );
            assert_eq!(
                header.attributes.compression(),
                sent.header().attributes.compression()
            );
            assert_eq!(header.max_timestamp, expected);
            assert_eq!(header.base_timestamp, sent.header().base_timestamp);
            assert_eq!(stored_batch.record_bytes(), sent.record_bytes());
            let plain = decompress(stored_batch, &DecompressLimits::default()).unwrap();
            assert!(
                plain
                    .views()
                    .all(|record| record.unwrap().timestamp == expected)
            );
        }
        let offset_at = |at_least| {
            let reader = log.reader();
            let result = reader.offset_for_timestamp(at_least, log.log_end());
            result.unwrap().map(|(_, offset)| offset)
        };
        assert_eq!(offset_at(NOW), Some(Offset(0)));
        assert_eq!(offset_at(Timestamp(NOW.0 + 1)), Some(Offset(9)));
        let latest = log.reader().offset_of_max_timestamp(log.log_end());
        assert_eq!(latest.unwrap(), Some((later, Offset(9))));
    };
    check(&log);
    // After reopening, the checksums are valid and the index has the new timestamps.
    drop(log);
    check(&open(&root, &config));
}
