//! Tests against batches written by Apache Kafka's Java client and librdkafka.
//! `tests/data/README.md` explains how they were generated.

use bytes::Bytes;
use trimaran_records::{
    BatchBuilder, BatchProducer, DecompressLimits, Record, RecordBatch, RecordRules, TimestampType,
    TopicCompression, compress, decompress, validate_batch,
};
use trimaran_types::{LeaderEpoch, Offset, Timestamp};

use crate::{CODECS, offset};

const RECORDS: usize = 500;
const WRITERS: [&str; 2] = ["java", "librdkafka"];

#[expect(
    clippy::disallowed_methods,
    reason = "the test reads its batches from files"
)]
fn read(writer: &str, codec: &str) -> RecordBatch {
    let bytes = std::fs::read(format!("tests/data/{writer}-{codec}.batch")).unwrap();
    RecordBatch::parse(Bytes::from(bytes)).unwrap()
}

fn assert_is_record(record: &Record, number: usize, base: Offset) {
    let n = i64::try_from(number).unwrap();
    assert_eq!(record.offset, base.plus(n));
    assert_eq!(record.timestamp.0, 1_700_000_000_000 + n * 37 % 100);
    let key = (n % 5 != 4).then(|| format!("key-{n}"));
    assert_eq!(record.key.as_deref(), key.as_ref().map(String::as_bytes));
    let value = (n % 7 != 6).then(|| -> String {
        (0..12)
            .map(|k| format!("value {} ", n * 31 + k * 7 % 5))
            .collect()
    });
    assert_eq!(
        record.value.as_deref(),
        value.as_ref().map(String::as_bytes)
    );
    let headers: Vec<(&[u8], Option<&[u8]>)> = record
        .headers
        .iter()
        .map(|header| (&header.key[..], header.value.as_deref()))
        .collect();
    let trace = format!("t{n}");
    let expected: &[(&[u8], Option<&[u8]>)] =
        &[(b"trace", Some(trace.as_bytes())), (b"none", None)];
    assert_eq!(headers, if n % 3 == 0 { expected } else { &[] });
}

#[test]
fn every_record_is_read() {
    for codec in CODECS {
        for writer in WRITERS {
            let name = codec.compression().name();
            let batch = read(writer, name);
            let header = batch.header();
            assert_eq!(header.attributes.compression(), codec.compression());
            assert_eq!(
                header.attributes.timestamp_type(),
                TimestampType::CreateTime
            );
            assert_eq!(header.max_timestamp.0, 1_700_000_000_099);
            if writer == "java" {
                let producer = BatchProducer {
                    id: trimaran_types::ProducerId(4711),
                    epoch: trimaran_types::ProducerEpoch(3),
                    base_sequence: 42,
                };
                assert_eq!(header.base_offset, Offset(1000));
                assert_eq!(header.leader_epoch, Some(LeaderEpoch(9)));
                assert_eq!(header.producer, Some(producer));
            }
            let plain = decompress(&batch, &DecompressLimits::default()).unwrap();
            assert_eq!(plain.bytes().len(), 68_531);
            let records: Vec<Record> = plain.records().map(Result::unwrap).collect();
            assert_eq!(records.len(), RECORDS);
            for (number, record) in records.iter().enumerate() {
                assert_is_record(record, number, header.base_offset);
            }
        }
    }
}

/// Our builder reproduces the Java client's uncompressed batch byte for byte.
#[test]
fn uncompressed_batch_matches_the_java_client() {
    let theirs = read("java", "none");
    let mut builder =
        BatchBuilder::new(TimestampType::CreateTime).producer(theirs.header().producer.unwrap());
    for (number, record) in theirs.records().unwrap().enumerate() {
        let record = record.unwrap();
        assert_is_record(&record, number, Offset(1000));
        let headers: Vec<(&str, Option<&[u8]>)> = record
            .headers
            .iter()
            .map(|header| {
                let key = std::str::from_utf8(&header.key).unwrap();
                (key, header.value.as_deref())
            })
            .collect();
        let (key, value) = (record.key.as_deref(), record.value.as_deref());
        builder
            .push(record.timestamp, key, value, &headers)
            .unwrap();
    }
    let ours = builder.build().unwrap();
    let ours = ours.stamped(Offset(1000), LeaderEpoch(9));
    assert_eq!(ours.bytes(), theirs.bytes());
    assert_eq!(theirs.record_bytes().len(), 68_531);
    // The other files hold the same records.
    for codec in CODECS {
        let other = read("java", codec.compression().name());
        let plain = decompress(&other, &DecompressLimits::default()).unwrap();
        assert_eq!(plain.bytes(), &theirs.record_bytes());
    }
    let sent = theirs.stamped(Offset::ZERO, LeaderEpoch(0));
    let validated = validate_batch(sent.clone(), &RecordRules::PERMISSIVE, Timestamp(0)).unwrap();
    assert_eq!(validated.bytes(), sent.bytes());
}

#[test]
fn client_batches_pass_validation_unchanged() {
    for codec in CODECS {
        for writer in WRITERS {
            let name = codec.compression().name();
            let theirs = read(writer, name);
            let sent = theirs.stamped(Offset::ZERO, LeaderEpoch(0));
            let same_codec: TopicCompression = name.parse().unwrap();
            for compression in [TopicCompression::Producer, same_codec] {
                let validated =
                    validate_batch(sent.clone(), &RecordRules::PERMISSIVE, Timestamp(0)).unwrap();
                let stored = compression.apply(validated, &DecompressLimits::default());
                assert_eq!(stored.unwrap().bytes(), sent.bytes(), "{writer} {name}");
            }
        }
    }
}

/// Recompressing the Java client's batch with each codec preserves its records.
#[test]
fn recompression_preserves_records() {
    let limits = DecompressLimits::default();
    let theirs = read("java", "zstd");
    for codec in CODECS {
        let ours = compress(&theirs, codec, &limits).unwrap();
        let records = decompress(&ours, &limits).unwrap();
        for (number, record) in records.records().enumerate() {
            assert_is_record(&record.unwrap(), number, Offset(1000));
        }
        assert_eq!(
            ours.header().next_offset(),
            Offset(1000).plus(offset(RECORDS).0)
        );
        assert_eq!(ours.header().producer, theirs.header().producer);
        // Our output is less than 25% larger than the Java client's.
        let name = codec.compression().name();
        let (our_bytes, their_bytes) = (ours.bytes().len(), read("java", name).bytes().len());
        assert!(
            our_bytes < their_bytes * 5 / 4,
            "{name} {our_bytes} {their_bytes}"
        );
    }
}

/// The checksum detects corruption anywhere in a client's batch. With a recomputed checksum, the
/// batch is either rejected or read, without a panic.
#[test]
fn bit_flips_are_detected_and_never_panic() {
    for codec in CODECS {
        let bytes = read("librdkafka", codec.compression().name()).into_bytes();
        for at in (17..bytes.len()).step_by(37) {
            let mut damaged = bytes.to_vec();
            damaged[at] ^= 1 << (at % 8);
            assert!(
                RecordBatch::parse(Bytes::from(damaged.clone())).is_err(),
                "{at}"
            );
            let crc = crc32c::crc32c(&damaged[21..]);
            damaged[17..21].copy_from_slice(&crc.to_be_bytes());
            if let Ok(batch) = RecordBatch::parse(Bytes::from(damaged)) {
                let records = decompress(&batch, &DecompressLimits::default());
                let _ = records.map(|records| records.records().count());
            }
        }
    }
}
