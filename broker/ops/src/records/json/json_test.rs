//! Tests of encoding records as JSON: formats, limits and corruption.

use bytes::Bytes;
use trimaran_api::ApiError;
use trimaran_api::rest::FetchedRecord;
use trimaran_records::{BatchBuilder, Codec, TimestampType, compress};
use trimaran_types::{LeaderEpoch, Timestamp};

use super::*;

fn records(values: &[Option<&[u8]>]) -> PartitionRecords {
    let mut builder = BatchBuilder::new(TimestampType::CreateTime);
    for value in values {
        let headers: &[(&str, Option<&[u8]>)] = &[("h\"", Some(b"hi")), ("n", None)];
        builder
            .push(Timestamp(5), Some(b"\"k\""), *value, headers)
            .unwrap();
    }
    let batch = builder.build().unwrap().stamped(Offset(10), LeaderEpoch(0));
    PartitionRecords {
        bytes: batch.into_bytes(),
        high_watermark: Offset(10 + values.len() as i64),
        last_stable: Offset(10 + values.len() as i64),
        aborted: Vec::new(),
        log_start: Offset(0),
        lost_from: None,
        leader_epoch: LeaderEpoch(0),
    }
}

fn encode_and_parse(
    records: &PartitionRecords,
    offset: i64,
    bytes_max: usize,
    format: JsonRepresentation,
) -> Result<Vec<FetchedRecord>, ApiError> {
    let topic = TopicName::new("t").unwrap();
    let params = EncodeParams {
        topic: &topic,
        partition: PartitionIndex(3),
        offset: Offset(offset),
        bytes_max,
        records_max: usize::MAX,
        format,
        key_format: format,
        is_v1: false,
    };
    let mut out = Vec::new();
    let written = write_records(&mut out, &params, records, None)?;
    let read: Vec<FetchedRecord> = serde_json::from_slice(&out).unwrap();
    let last = read.last().map_or(params.offset, |last| last.offset.next());
    assert_eq!((read.len(), last), (written.count, written.next));
    Ok(read)
}

#[test]
fn every_format_encodes_the_stored_record() {
    let records = records(&[Some(b"{\"a\": 1.0}"), None]);
    for (format, key, value) in [
        (JsonRepresentation::Json, "\"k\"", r#"{"a":1.0}"#),
        (JsonRepresentation::Text, r#""\"k\"""#, r#""{\"a\": 1.0}""#),
        (
            JsonRepresentation::Binary,
            "\"ImsiIg==\"",
            "\"eyJhIjogMS4wfQ==\"",
        ),
    ] {
        let read = encode_and_parse(&records, 0, 1000, format).unwrap();
        let first = &read[0];
        if format != JsonRepresentation::Binary {
            assert_eq!(first.key.as_ref().unwrap().to_string(), key);
        }
        assert_eq!(first.value.as_ref().unwrap().to_string(), value);
        assert_eq!((first.offset, first.partition.0), (Offset(10), 3));
        assert_eq!(first.timestamp, Timestamp(5));
        assert_eq!(first.headers[0].key, "h\"");
        assert_eq!(first.headers[0].value.as_deref(), Some("aGk="));
        assert_eq!(first.headers[1].value, None);
        assert!(read[1].value.is_none());
    }
}

#[test]
fn start_offset_size_limit_and_high_watermark_bound_the_array() {
    let mut records = records(&[Some(b"1"), Some(b"2"), Some(b"3"), Some(b"4")]);
    let offsets = |records: &PartitionRecords, offset, bytes_max| -> Vec<i64> {
        encode_and_parse(records, offset, bytes_max, JsonRepresentation::Json)
            .unwrap()
            .iter()
            .map(|record| record.offset.0)
            .collect()
    };
    assert_eq!(offsets(&records, 12, 1000), [12, 13]);
    assert_eq!(offsets(&records, 10, 1), [10]);
    assert_eq!(offsets(&records, 10, 8), [10, 11]);
    records.high_watermark = Offset(12);
    assert_eq!(offsets(&records, 10, 1000), [10, 11]);
    assert!(offsets(&records, 12, 1000).is_empty());
    records.bytes = Bytes::new();
    assert!(offsets(&records, 0, 1000).is_empty());
}

#[test]
fn non_json_record_ends_the_array_or_fails_if_it_is_first() {
    let records = records(&[Some(b"1"), Some(b"{not json"), Some(b"3")]);
    let read = encode_and_parse(&records, 0, 1000, JsonRepresentation::Json).unwrap();
    assert_eq!(read.len(), 1);
    let error = encode_and_parse(&records, 11, 1000, JsonRepresentation::Json).unwrap_err();
    assert_eq!(error.body.error_code, 42203);
    assert!(error.body.message.contains("offset 11"), "{error}");
    assert_eq!(
        encode_and_parse(&records, 11, 1000, JsonRepresentation::Binary)
            .unwrap()
            .len(),
        2
    );
}

#[test]
fn undecodable_batch_keeps_earlier_records_and_reports_the_next_offset() {
    let good = records(&[Some(b"1"), Some(b"2")]);
    let limits = DecompressLimits::default();
    let plain = RecordBatch::parse(good.bytes.clone()).unwrap();
    for codec in [Codec::Snappy, Codec::Lz4] {
        let compressed = compress(&plain, codec, &limits).unwrap();
        let poison = RecordBatch::assemble(compressed.header(), b"no such thing").unwrap();
        let poison = poison.stamped(Offset(12), LeaderEpoch(0));
        let mut bytes = good.bytes.to_vec();
        bytes.extend_from_slice(poison.bytes());
        let all = PartitionRecords {
            bytes: Bytes::from(bytes),
            high_watermark: Offset(14),
            ..good.clone()
        };
        let read = encode_and_parse(&all, 10, 1000, JsonRepresentation::Json).unwrap();
        assert_eq!(read.len(), 2);
        for format in [JsonRepresentation::Json, JsonRepresentation::Binary] {
            let error = encode_and_parse(&all, 12, 1000, format).unwrap_err();
            assert_eq!(error.body.error_code, 42203);
            assert!(!error.body.retriable);
            let details = error.body.details.unwrap();
            assert_eq!(
                (&details["offset"], &details["next_offset"]),
                (&12.into(), &14.into())
            );
        }
    }
}

#[test]
fn corrupt_bytes_are_never_returned() {
    let mut records = records(&[Some(b"1")]);
    let mut bytes = records.bytes.to_vec();
    let last = bytes.len() - 1;
    bytes[last] ^= 1;
    records.bytes = Bytes::from(bytes);
    let error = encode_and_parse(&records, 0, 1000, JsonRepresentation::Json).unwrap_err();
    assert_eq!(error.body.error_code, 50002);
}

#[test]
fn pages_are_joined_into_one_array() {
    let mut array = b"[]".to_vec();
    for (page, expected) in [
        ("[]", "[]"),
        ("[1,2]", "[1,2]"),
        ("[]", "[1,2]"),
        ("[3]", "[1,2,3]"),
    ] {
        append_json_array(&mut array, page.as_bytes());
        assert_eq!(array, expected.as_bytes());
    }
}
