//! Tests the states that a crash of Kafka can leave in a log, which a stored volume rarely has.

use std::fs;
use std::path::Path;

use tempfile::tempdir;
use trimaran_records::{BatchBuilder, TimestampType};
use trimaran_types::{LeaderEpoch, Offset, Timestamp};

use super::{BatchReader, TailRule, list_segments};

/// Returns a batch of one record for each offset.
fn batches(offsets: &[i64]) -> Vec<u8> {
    let batch = |offset: &i64| {
        let mut builder = BatchBuilder::new(TimestampType::CreateTime);
        builder
            .push(Timestamp(1), None, Some(b"value"), &[])
            .unwrap();
        let batch = builder.build().unwrap();
        batch.stamped(Offset(*offset), LeaderEpoch(0)).into_bytes()
    };
    offsets.iter().flat_map(batch).collect()
}

fn write(directory: &Path, base: i64, suffix: &str, bytes: &[u8]) {
    fs::write(directory.join(format!("{base:020}{suffix}")), bytes).unwrap();
}

/// Returns the offsets of a log's batches and the size of its torn tail, or the error.
fn read(directory: &Path, start: i64, rule: TailRule) -> Result<(Vec<i64>, u64), String> {
    let segments = list_segments(directory).map_err(|it| it.to_string())?;
    let (mut reader, mut offsets) = (BatchReader::new(&segments, Offset(start), rule), Vec::new());
    while let Some((batch, _)) = reader.next_batch().map_err(|it| it.to_string())? {
        offsets.push(batch.header().base_offset.0);
    }
    Ok((offsets, reader.torn_bytes()))
}

#[test]
fn swap_file_replaces_its_segments_once_no_cleaned_file_remains() {
    let directory = tempdir().unwrap();
    let path = directory.path();
    write(path, 0, ".log", &batches(&[0, 1]));
    write(path, 2, ".log", &batches(&[2, 3]));
    write(path, 4, ".log", &batches(&[4]));
    write(path, 5, ".log.deleted", &batches(&[5]));
    write(path, 0, ".log.swap", &batches(&[1, 3]));
    assert_eq!(read(path, 0, TailRule::Complete), Ok((vec![1, 3, 4], 0)));
    write(path, 0, ".index.cleaned", b"");
    assert_eq!(
        read(path, 0, TailRule::Complete),
        Ok((vec![0, 1, 2, 3, 4], 0))
    );
}

#[test]
fn invalid_bytes_end_a_log_only_where_kafka_had_not_synced_it() {
    let directory = tempdir().unwrap();
    let (path, batch_bytes) = (directory.path(), batches(&[0]).len());
    let mut bytes = batches(&[0, 1, 2]);
    bytes[2 * batch_bytes - 1] ^= 1;
    write(path, 0, ".log", &bytes);
    let torn = Ok((vec![0], 2 * batch_bytes as u64));
    assert_eq!(read(path, 0, TailRule::UnsyncedFrom(Offset(1))), torn);
    for rule in [
        TailRule::UnsyncedFrom(Offset(2)),
        TailRule::Complete,
        TailRule::LastBatch,
    ] {
        let error = read(path, 0, rule).unwrap_err();
        assert!(error.contains("is damaged"), "{rule:?}: {error}");
    }
    for length in batch_bytes + 1..2 * batch_bytes {
        write(path, 0, ".log", &batches(&[0, 1 << 56])[..length]);
        let torn = Ok((vec![0], (length - batch_bytes) as u64));
        assert_eq!(read(path, 0, TailRule::LastBatch), torn);
    }
}

#[test]
fn preallocated_space_is_not_reported_as_a_torn_tail() {
    let directory = tempdir().unwrap();
    write(
        directory.path(),
        0,
        ".log",
        &[batches(&[0]), vec![0; 4096]].concat(),
    );
    let rule = TailRule::UnsyncedFrom(Offset::ZERO);
    assert_eq!(read(directory.path(), 0, rule), Ok((vec![0], 0)));
}

#[test]
fn old_message_format_is_rejected_unless_it_is_below_the_log_start() {
    // Format 0 without compression, a null key and the value "a".
    let body = [0, 0, 255, 255, 255, 255, 0, 0, 0, 1, b'a'];
    let mut checksum = flate2::Crc::new();
    checksum.update(&body);
    let (length, checksum) = (15_u32.to_be_bytes(), checksum.sum().to_be_bytes());
    let directory = tempdir().unwrap();
    let bytes = [&[0; 8][..], &length, &checksum, &body, &batches(&[1])].concat();
    write(directory.path(), 0, ".log", &bytes);
    let rule = TailRule::UnsyncedFrom(Offset::ZERO);
    let error = read(directory.path(), 0, rule).unwrap_err();
    assert!(error.contains("offset 0 has a message format"), "{error}");
    assert_eq!(read(directory.path(), 1, rule), Ok((vec![1], 0)));
}
