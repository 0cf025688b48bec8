//! Tests of compressed topics through the client listener, with in-memory partitions.

use std::time::Duration;

use axum::body::Body;
use axum::http::Request;
use serde_json::{Value, json};
use trimaran_api::replica::RequiredAcks;
use trimaran_records::{BatchBuilder, BatchHeader, Codec, Compression, RecordBatch, TimestampType};
use trimaran_test_broker::TestBroker;
use trimaran_test_replicas::{image_with, partition};
use trimaran_types::{Offset, Timestamp};

use crate::test_client::HttpClient;

const JSON: &str = "application/vnd.kafka.json.v2+json";
const CODECS: [Compression; 4] = [
    Compression::Gzip,
    Compression::Snappy,
    Compression::Lz4,
    Compression::Zstd,
];

async fn broker_with_configs(configs: &[(&str, &str)]) -> TestBroker {
    let broker = TestBroker::serving().await;
    let image = image_with("t", &[Some(1), Some(1), None], configs);
    broker.set_image(image).await;
    broker
}

async fn read(broker: &TestBroker, offset: i64) -> (u16, Value) {
    let path =
        format!("/topics/t/partitions/0/records?offset={offset}&timeout=0&max_bytes=8000000");
    let request = Request::get(path)
        .header("accept", JSON)
        .body(Body::empty())
        .unwrap();
    let response = broker.request(request).await;
    (response.status.as_u16(), response.json())
}

/// Returns a small list of records, which is compressed on the request's thread, and a large one,
/// which is offloaded.
fn bodies() -> [Vec<Value>; 2] {
    [3, 2_000].map(|count| {
        let record = |n| json!({"key": n, "value": {"n": n, "text": "and again ".repeat(20)}});
        (0..count).map(record).collect()
    })
}

#[tokio::test]
async fn produced_records_are_stored_compressed_and_read_back() {
    for codec in CODECS {
        for records in bodies() {
            let broker = broker_with_configs(&[("compression.type", codec.name())]).await;
            let body = json!({ "records": records }).to_string();
            let response = broker.post("/topics/t/partitions/0", JSON, &body).await;
            assert_eq!(response.status, 200, "{response:?}");
            let stored = broker.partitions.stored(partition(1, 0));
            assert!(!stored.is_empty());
            for batch in &stored {
                assert_eq!(batch.header().attributes.compression(), codec);
                assert!(batch.bytes().len() < body.len());
            }
            let (status, fetched) = read(&broker, 0).await;
            assert_eq!(status, 200, "{fetched}");
            let fetched = fetched.as_array().unwrap();
            assert_eq!(fetched.len(), records.len());
            for (number, (fetched, sent)) in fetched.iter().zip(&records).enumerate() {
                assert_eq!(fetched["offset"], number);
                assert_eq!(fetched["key"], sent["key"]);
                assert_eq!(fetched["value"], sent["value"]);
            }
            // Read from the middle of the batch.
            let (_, rest) = read(&broker, 2).await;
            assert_eq!(rest[0]["offset"], 2);
        }
    }
}

#[tokio::test]
async fn streamed_records_are_compressed() {
    let broker = broker_with_configs(&[("compression.type", "zstd")]).await;
    let cluster = trimaran_test_broker::cluster_id();
    let record = json!({"partition_id": 0, "value": {"type": "JSON", "data": "x".repeat(500)}});
    let path = format!("/v3/clusters/{cluster}/topics/t/records");
    let response = broker
        .post(&path, "application/json", &record.to_string())
        .await;
    assert_eq!(response.status, 200, "{response:?}");
    let stored = broker.partitions.stored(partition(1, 0));
    assert_eq!(stored.len(), 1);
    let compression = stored[0].header().attributes.compression();
    assert_eq!(compression, Compression::Zstd);
}

#[tokio::test]
async fn records_are_stored_uncompressed_without_a_topic_codec() {
    for configs in [
        &[][..],
        &[("compression.type", "producer")],
        &[("compression.type", "uncompressed")],
    ] {
        let broker = broker_with_configs(configs).await;
        let body = json!({"records": [{"value": "x".repeat(500)}]}).to_string();
        broker.post("/topics/t/partitions/0", JSON, &body).await;
        let stored = broker.partitions.stored(partition(1, 0));
        assert_eq!(
            stored[0].header().attributes.compression(),
            Compression::None
        );
    }
}

fn uncompressed_batch(value: &[u8]) -> RecordBatch {
    let mut builder = BatchBuilder::new(TimestampType::CreateTime);
    builder.push(Timestamp(1), None, Some(value), &[]).unwrap();
    builder.build().unwrap()
}

/// Builds a batch with `block` as its payload and a header that claims gzip compression.
fn forged_gzip_batch(block: &[u8]) -> RecordBatch {
    let mut header: BatchHeader = *uncompressed_batch(b"1").header();
    header.attributes = header.attributes.with_compression(Compression::Gzip);
    RecordBatch::assemble(&header, block).unwrap()
}

async fn broker_with_batches(batches: Vec<RecordBatch>) -> TestBroker {
    let broker = broker_with_configs(&[]).await;
    let appended = broker.partitions.append(
        partition(1, 0),
        batches,
        RequiredAcks::All,
        Duration::from_secs(1),
    );
    assert_eq!(appended.await.unwrap().base_offset, Some(Offset(0)));
    broker
}

#[tokio::test]
async fn decompression_bomb_is_reported_and_can_be_skipped() {
    let zeros = vec![0; trimaran_types::limits::DECOMPRESSED_BYTES_MAX + 1];
    let bomb = Codec::Gzip { level: 1 }.compress_bytes(&zeros).unwrap();
    let broker = broker_with_batches(vec![
        uncompressed_batch(b"1"),
        forged_gzip_batch(&bomb),
        uncompressed_batch(b"3"),
    ])
    .await;
    let (status, before) = read(&broker, 0).await;
    assert_eq!((status, before.as_array().unwrap().len()), (200, 1));
    let (status, error) = read(&broker, 1).await;
    assert_eq!(status, 422);
    assert_eq!(error["error_code"], 42203);
    assert_eq!(error["kafka_error"], "MESSAGE_TOO_LARGE");
    assert_eq!(
        error["details"],
        json!({"topic": "t", "partition": 0, "offset": 1, "next_offset": 2})
    );
    let (status, after) = read(&broker, 2).await;
    assert_eq!((status, &after[0]["value"]), (200, &json!(3)));
}

#[tokio::test]
async fn undecodable_batch_is_reported_and_can_be_skipped() {
    let poison = forged_gzip_batch(b"this was never gzip");
    let broker = broker_with_batches(vec![
        uncompressed_batch(b"1"),
        poison,
        uncompressed_batch(b"3"),
    ])
    .await;
    let (status, before) = read(&broker, 0).await;
    assert_eq!((status, before.as_array().unwrap().len()), (200, 1));
    let (status, error) = read(&broker, 1).await;
    assert_eq!((status, &error["retriable"]), (422, &json!(false)));
    assert_eq!(error["kafka_error"], "CORRUPT_MESSAGE");
    assert_eq!(
        error["details"],
        json!({"topic": "t", "partition": 0, "offset": 1, "next_offset": 2})
    );
    let (status, after) = read(&broker, 2).await;
    assert_eq!((status, &after[0]["value"]), (200, &json!(3)));
}
