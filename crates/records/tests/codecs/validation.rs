//! Validation of produced batches: each rule in every codec, and agreement with the readers.

use bytes::Bytes;
use proptest::prelude::*;
use trimaran_records::{
    Attributes, BatchBuilder, BatchHeader, BatchProducer, Codec, DecompressError, DecompressLimits,
    ProducedBatch, RecordBatch, RecordFault, RecordRules, ScanError, TimestampBounds,
    TimestampType, ValidationError, compress, decompress, decompression_effort, put_varint,
    scan_records, validate_batch,
};
use trimaran_types::limits::{RECORD_HEADERS_MAX, STORED_HEADERS_MAX};
use trimaran_types::{KafkaError, LeaderEpoch, Offset, ProducerEpoch, ProducerId, Timestamp};

use crate::{CODECS, batch_at, in_every_codec};

const NOW: Timestamp = Timestamp(1_000);

fn validate(batch: RecordBatch) -> Result<RecordBatch, ValidationError> {
    validate_batch(batch, &RecordRules::PERMISSIVE, NOW)
}

fn error_code(batch: RecordBatch) -> KafkaError {
    validate(batch).unwrap_err().kafka_error()
}

fn with_header(batch: &RecordBatch, change: impl FnOnce(&mut BatchHeader)) -> RecordBatch {
    let mut header = *batch.header();
    change(&mut header);
    RecordBatch::assemble(&header, &batch.record_bytes()).unwrap()
}

fn with_attribute(batch: &RecordBatch, bit: i16) -> RecordBatch {
    with_header(batch, |header| {
        header.attributes = Attributes::from_bits(header.attributes.bits() | 1 << bit).unwrap();
    })
}

/// An uncompressed batch of records that have these bodies.
fn batch_of_bodies(bodies: &[Vec<u8>]) -> RecordBatch {
    let mut bytes = Vec::new();
    for body in bodies {
        put_varint(&mut bytes, i32::try_from(body.len()).unwrap());
        bytes.extend_from_slice(body);
    }
    let record_count = u32::try_from(bodies.len()).unwrap();
    let header = BatchHeader {
        record_count,
        last_offset_delta: record_count - 1,
        ..*batch_at(&[(1, "x")]).header()
    };
    RecordBatch::assemble(&header, &bytes).unwrap()
}

/// The batch in Snappy blocks of `block_bytes`, so that records cross chunk boundaries.
fn in_small_blocks(plain: &RecordBatch, block_bytes: usize) -> RecordBatch {
    let records = plain.record_bytes();
    let frames = records.chunks(block_bytes);
    let frames = frames.flat_map(|chunk| Codec::Snappy.compress_bytes(chunk).unwrap());
    let mut header = *plain.header();
    header.attributes = header
        .attributes
        .with_compression(Codec::Snappy.compression());
    RecordBatch::assemble(&header, &frames.collect::<Vec<u8>>()).unwrap()
}

#[test]
fn a_valid_batch_is_returned_without_a_copy() {
    let value = "a value that spans several chunks ".repeat(5_000);
    for batch in in_every_codec(&batch_at(&[(1, "a"), (3, &value), (2, "c")])) {
        let validated = validate(batch.clone()).unwrap();
        assert_eq!(validated.bytes().as_ptr(), batch.bytes().as_ptr());
        assert_eq!(validated, batch);
    }
}

#[test]
fn invalid_header_fields_are_rejected() {
    for batch in in_every_codec(&batch_at(&[(1, "a"), (2, "b")])) {
        let without_sequence = Some(BatchProducer {
            id: ProducerId(5),
            epoch: ProducerEpoch(0),
            base_sequence: -1,
        });
        for invalid in [
            batch.clone().stamped(Offset(7), LeaderEpoch(0)),
            with_header(&batch, |header| header.last_offset_delta = 2),
            with_header(&batch, |header| header.record_count = 0),
            with_header(&batch, |header| header.producer = without_sequence),
            with_attribute(&batch, 4),
            with_attribute(&batch, 5),
        ] {
            assert_eq!(error_code(invalid), KafkaError::InvalidRecord);
        }
    }
}

#[test]
fn the_header_is_corrected_without_touching_the_records() {
    for good in in_every_codec(&batch_at(&[(10, "a"), (30, "b"), (20, "c")])) {
        let wrong = [-5, -1, 29, 31, i64::MAX];
        let wrong = wrong.map(|max| good.clone().with_max_timestamp(Timestamp(max)));
        let flagged = [3, 6].map(|bit| with_attribute(&good, bit));
        for batch in wrong.into_iter().chain(flagged) {
            assert_eq!(validate(batch).unwrap(), good);
        }
    }
    let untimed = validate(batch_at(&[(-7, "a")])).unwrap();
    assert_eq!(untimed.header().max_timestamp, Timestamp(-1));
}

#[test]
fn a_wrong_record_count_is_rejected() {
    for batch in in_every_codec(&batch_at(&[(1, "nine bytes"), (2, "or ten")])) {
        for (count, cause) in [(1, "left over"), (3, "count is too high")] {
            let error = validate(with_header(&batch, |header| {
                (header.record_count, header.last_offset_delta) = (count, count - 1);
            }));
            let error = error.unwrap_err();
            assert_eq!(error.kafka_error(), KafkaError::InvalidRecord);
            assert!(error.to_string().contains(cause), "{error}");
        }
    }
}

#[test]
fn wrong_offset_deltas_are_renumbered_or_rejected_if_compressed() {
    let with_deltas = |deltas: [i32; 3]| {
        batch_of_bodies(&deltas.map(|delta| {
            let mut body = vec![0, 0];
            put_varint(&mut body, delta);
            body.extend_from_slice(b"\x02k\x02v\x02\x02h\x01");
            body
        }))
    };
    for deltas in [[0, 0, 0], [0, 2, 1], [0, 50, 100], [1, 2, 3], [0, 1, -1]] {
        assert_eq!(validate(with_deltas(deltas)), Ok(with_deltas([0, 1, 2])));
        for batch in in_every_codec(&with_deltas(deltas)).split_off(1) {
            assert_eq!(validate(batch), Err(ValidationError::OffsetDeltas));
        }
    }
}

#[test]
fn truncated_or_extended_compressed_data_is_rejected() {
    for batch in in_every_codec(&batch_at(&[(1, "a"), (2, "b")])).split_off(1) {
        let block = batch.record_bytes();
        let truncated = (0..block.len()).map(|length| block[..length].to_vec());
        for damaged in truncated.chain([[&block[..], b"garbage"].concat()]) {
            let damaged = RecordBatch::assemble(batch.header(), &damaged).unwrap();
            assert!(validate(damaged.clone()).is_err(), "{damaged:?}");
        }
    }
}

#[test]
fn every_record_that_violates_a_topic_rule_is_listed() {
    let mut rules = RecordRules {
        timestamp_bounds: TimestampBounds {
            before_ms_max: 10,
            after_ms_max: 10,
        },
        requires_keys: true,
        ..RecordRules::PERMISSIVE
    };
    let mut builder = BatchBuilder::new(TimestampType::CreateTime);
    let key = Some(&b""[..]);
    for (time, key) in [
        (1_000, key),
        (1_000, None),
        (989, key),
        (-1, key),
        (1_011, key),
    ] {
        builder.push(Timestamp(time), key, None, &[]).unwrap();
    }
    let batches = in_every_codec(&builder.build().unwrap().with_max_timestamp(NOW));
    let rejected = |batch: &RecordBatch, rules: &RecordRules| {
        let error = validate_batch(batch.clone(), rules, NOW).unwrap_err();
        let ValidationError::Records { rejected, .. } = &error else {
            panic!("{error}");
        };
        assert_eq!(rejected[0].fault, RecordFault::MissingKey);
        let indexes: Vec<u32> = rejected.iter().map(|record| record.index).collect();
        (error.kafka_error(), indexes)
    };
    for batch in &batches {
        let expected = (KafkaError::InvalidTimestamp, vec![1, 2, 4]);
        assert_eq!(rejected(batch, &rules), expected);
    }
    rules.timestamp_bounds = TimestampBounds::NONE;
    for batch in &batches {
        let expected = (KafkaError::InvalidRecord, vec![1]);
        assert_eq!(rejected(batch, &rules), expected);
    }
    let keyed = batch_at(&[(1, "a")]);
    assert!(!validate(keyed.clone()).unwrap().has_verified_keys());
    assert!(
        validate_batch(keyed, &rules, NOW)
            .unwrap()
            .has_verified_keys()
    );
}

#[test]
fn timestamp_bounds_are_inclusive_and_also_apply_to_a_claimed_append_time() {
    let rules = RecordRules {
        timestamp_bounds: TimestampBounds {
            before_ms_max: 10,
            after_ms_max: 20,
        },
        ..RecordRules::PERMISSIVE
    };
    let error_for = |batch| validate_batch(batch, &rules, NOW).err();
    for (time, is_valid) in [(989, false), (990, true), (1_020, true), (1_021, false)] {
        let expected = (!is_valid).then_some(KafkaError::InvalidTimestamp);
        let claimed = batch_at(&[(NOW.0, "a")]).with_append_time(Timestamp(time));
        for batch in [batch_at(&[(time, "a")]), claimed] {
            let error = error_for(batch).map(|error| error.kafka_error());
            assert_eq!(error, expected, "{time}");
        }
    }
}

#[test]
fn the_decompressed_record_limit_applies_only_to_compressed_batches() {
    let batches = in_every_codec(&batch_at(&[(1, "a"), (1, "0123456789")]));
    for (bytes_max, expected) in [(17, [true; 5]), (16, [true, false, false, false, false])] {
        let rules = RecordRules {
            decompressed_record_bytes_max: bytes_max,
            ..RecordRules::PERMISSIVE
        };
        let is_valid = |batch: &RecordBatch| validate_batch(batch.clone(), &rules, NOW).is_ok();
        assert_eq!(batches.iter().map(is_valid).collect::<Vec<_>>(), expected);
    }
}

#[test]
fn the_scan_and_the_readers_share_the_decompression_limit() {
    let plain = batch_at(&[(1, &"x".repeat(200_000))]);
    let bytes = plain.record_bytes().len();
    for batch in in_every_codec(&plain).split_off(1) {
        let limits = DecompressLimits { bytes_max: bytes };
        assert_eq!(scan_records(&batch, &limits, drop), Ok(bytes));
        assert!(decompress(&batch, &limits).is_ok());
        let limits = DecompressLimits {
            bytes_max: bytes - 1,
        };
        let error = decompress(&batch, &limits).unwrap_err();
        assert!(matches!(error, DecompressError::TooLarge { .. }));
        let scanned = scan_records(&batch, &limits, drop);
        assert_eq!(scanned, Err(ScanError::Decompress(error)));
    }
}

#[test]
fn a_highly_compressed_batch_is_readable_and_counts_as_expensive() {
    let mut builder = BatchBuilder::with_bytes_max(TimestampType::CreateTime, usize::MAX);
    let value = vec![0; 12_000_000];
    builder.push(NOW, None, Some(&value), &[]).unwrap();
    let limits = DecompressLimits::default();
    let batch = compress(&builder.build().unwrap(), CODECS[3], &limits).unwrap();
    assert!(batch.bytes().len() < 4_096);
    assert!(decompression_effort(batch.header(), batch.bytes()) > 4_096);
    let plain = decompress(&validate(batch).unwrap(), &limits).unwrap();
    assert!(plain.views().next().unwrap().unwrap().value == Some(&value));
}

#[test]
fn the_scan_and_the_readers_share_the_header_limit() {
    for count in [
        RECORD_HEADERS_MAX + 1,
        STORED_HEADERS_MAX,
        STORED_HEADERS_MAX + 1,
    ] {
        let mut builder = BatchBuilder::new(TimestampType::CreateTime);
        builder
            .push(NOW, None, None, &vec![("", None); count])
            .unwrap();
        let batch = builder.build().unwrap();
        let is_readable = batch.record_views().unwrap().all(|view| view.is_ok());
        assert_eq!(is_readable, count <= STORED_HEADERS_MAX);
        assert_eq!(validate(batch).is_ok(), is_readable);
    }
}

#[test]
fn framing_faults_get_kafkas_error_codes() {
    let good = batch_at(&[(1, "a")]).bytes().to_vec();
    let changed = |at: usize, byte: u8| {
        let mut bytes = good.clone();
        bytes[at] = byte;
        bytes
    };
    let (invalid, corrupt) = (KafkaError::InvalidRecord, KafkaError::CorruptMessage);
    for (data, expected) in [
        ([&good[..], &good[..30]].concat(), None),
        (Vec::new(), Some(invalid)),
        (good[..good.len() - 1].to_vec(), Some(invalid)),
        (good.repeat(2), Some(invalid)),
        (changed(16, 1), Some(invalid)),
        (changed(16, 3), Some(corrupt)),
        (changed(11, 13), Some(corrupt)),
        (changed(60, 99), Some(corrupt)),
        (changed(good.len() - 2, b'z'), Some(corrupt)),
    ] {
        let result = ProducedBatch::new(Bytes::from(data.clone()))
            .and_then(|batch| batch.validate(&RecordRules::PERMISSIVE, NOW));
        let error = result.err().map(|error| error.kafka_error());
        assert_eq!(error, expected, "{data:?}");
    }
}

/// Three records with keys, values and headers, with some bytes replaced.
fn damaged_batch(changes: &[(usize, u8)]) -> RecordBatch {
    let mut builder = BatchBuilder::new(TimestampType::CreateTime);
    for time in [5, 1 << 40, -3] {
        let headers = [("h", Some(&b"1"[..])), ("", None)];
        let pushed = builder.push(Timestamp(time), Some(b"k"), Some(b"vv"), &headers);
        pushed.unwrap();
    }
    with_changed_bytes(&builder.build().unwrap(), changes)
}

fn with_changed_bytes(batch: &RecordBatch, changes: &[(usize, u8)]) -> RecordBatch {
    let mut bytes = batch.record_bytes().to_vec();
    let length = bytes.len();
    for (at, byte) in changes {
        bytes[at % length] = *byte;
    }
    RecordBatch::assemble(batch.header(), &bytes).unwrap()
}

/// P-VALID: the batch is readable, and its header agrees with its records.
fn assert_consistent(batch: &RecordBatch) {
    let plain = decompress(batch, &DecompressLimits::default()).unwrap();
    let records: Vec<_> = plain.views().map(Result::unwrap).collect();
    let offsets: Vec<i64> = records.iter().map(|record| record.offset.0).collect();
    assert_eq!(offsets, [0, 1, 2]);
    let latest = records.iter().map(|record| record.timestamp).max();
    assert_eq!(
        Some(batch.header().max_timestamp),
        latest.max(Some(Timestamp(-1)))
    );
}

proptest! {
    #[test]
    fn validation_agrees_with_the_readers_wherever_chunks_end(
        changes in prop::collection::vec((0..100_usize, prop_oneof![0..8_u8, any::<u8>()]), 0..3),
        block_bytes in 1..20_usize,
    ) {
        let plain = damaged_batch(&changes);
        let is_readable = plain.record_views().unwrap().all(|view| view.is_ok());
        let chunked = validate(in_small_blocks(&plain, block_bytes));
        let whole = validate(plain);
        prop_assert_eq!(chunked.is_ok(), is_readable);
        let is_renumbered = chunked == Err(ValidationError::OffsetDeltas);
        prop_assert_eq!(whole.is_ok(), is_readable || is_renumbered);
        whole.iter().chain(&chunked).for_each(assert_consistent);
    }

    #[test]
    fn damaged_compressed_data_is_rejected_or_readable(
        changes in prop::collection::vec((0..200_usize, any::<u8>()), 1..3),
        codec in 0..4_usize,
    ) {
        let batch = compress(&damaged_batch(&[]), CODECS[codec], &DecompressLimits::default());
        if let Ok(validated) = validate(with_changed_bytes(&batch.unwrap(), &changes)) {
            assert_consistent(&validated);
        }
    }
}
