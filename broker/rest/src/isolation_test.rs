//! Tests of `read_committed` reads while a transaction is open.

use axum::http::Method;
use serde_json::{Value, json};
use trimaran_test_broker::TestBroker;
use trimaran_test_replicas::partition;

use crate::consumers_test::ConsumerClient;
use crate::test_client::HttpClient;

const JSON: &str = "application/vnd.kafka.json.v2+json";

#[tokio::test]
async fn read_committed_consumer_waits_for_an_open_transaction() {
    let broker = TestBroker::coordinating().await;
    broker.produce_values(0, 0..2).await;

    broker
        .partitions
        .append_in_transaction(partition(1, 0), &["2", "3"])
        .await;
    let uncommitted_reader = broker.create_consumer("all", Value::Null).await;
    assert_eq!(broker.poll_values(&uncommitted_reader).await, [0, 1, 2, 3]);
    broker
        .send(Method::DELETE, &uncommitted_reader, Value::Null)
        .await;

    let committed = json!({ "isolation.level": "read_committed" });
    let committed_reader = broker.create_consumer("careful", committed).await;
    let first_partition = json!({ "partitions": [{ "topic": "t", "partition": 0 }] });
    let seek = async |to: &str, body: Value| {
        let path = format!("{committed_reader}/positions{to}");
        let response = broker.send(Method::POST, &path, body).await;
        assert_eq!(response.status, 204, "{response:?}");
    };
    seek("/beginning", first_partition.clone()).await;
    assert_eq!(broker.poll_values(&committed_reader).await, [0, 1]);
    assert!(broker.poll_values(&committed_reader).await.is_empty());
    // Seeking to the end or to a timestamp never moves past the last stable offset.
    let late = json!({ "topic": "t", "partition": 0, "timestamp": "2100-01-01T00:00:00Z" });
    for (to, body) in [
        ("/end", first_partition),
        ("", json!({ "timestamps": [late] })),
    ] {
        seek(to, body).await;
        assert!(broker.poll_values(&committed_reader).await.is_empty());
        broker.partitions.commit_transaction(partition(1, 0)).await;
        assert_eq!(broker.poll_values(&committed_reader).await, [2, 3]);
        broker
            .partitions
            .append_in_transaction(partition(1, 0), &["2", "3"])
            .await;
    }
}

#[tokio::test]
async fn offsets_and_reads_stop_at_the_last_stable_offset() {
    let broker = TestBroker::serving().await;
    // The open transaction has the later timestamp.
    let record = json!({ "value": 0, "timestamp": 1_000 });
    let body = json!({ "records": [record, record] }).to_string();
    let response = broker.post("/topics/t/partitions/0", JSON, &body).await;
    assert_eq!(response.status, 200, "{response:?}");
    broker
        .partitions
        .append_in_transaction(partition(1, 0), &["0", "0"])
        .await;
    for (level, end) in [("read_uncommitted", 4), ("read_committed", 2)] {
        let partition_path = "/topics/t/partitions/0";
        let bounds = format!("{partition_path}/offsets?isolation_level={level}");
        let bounds = broker.get(&bounds).await.json();
        assert_eq!(bounds["end_offset"], end, "{level}");
        let latest = format!("{partition_path}/offsets?isolation_level={level}&timestamp=max");
        let is_visible = broker.get(&latest).await.json()["offset"].is_u64();
        assert_eq!(is_visible, end == 4, "{level}");
        let read = format!("{partition_path}/records?offset=0&timeout=0&isolation_level={level}");
        let read = broker.get(&read).await;
        assert_eq!(
            read.headers["kafka-next-offset"],
            end.to_string(),
            "{level}"
        );
    }
    let wrong = broker.get("/topics/t/partitions/0/offsets?isolation_level=none");
    assert_eq!(wrong.await.error_code(), 40002);
}

#[tokio::test]
async fn commit_covers_the_marker_after_the_last_record_but_no_further_record() {
    let broker = TestBroker::coordinating().await;
    broker
        .partitions
        .append_in_transaction(partition(1, 0), &["0", "1", "2", "3"])
        .await;
    broker.partitions.commit_transaction(partition(1, 0)).await;
    let settings = json!({ "isolation.level": "read_committed", "max.poll.records": 2 });
    let consumer = broker.create_consumer("a", settings).await;
    let offsets = format!("{consumer}/offsets");
    for (values, committed) in [([0, 1], 2), ([2, 3], 5)] {
        assert_eq!(broker.poll_values(&consumer).await, values);
        broker.send(Method::POST, &offsets, Value::Null).await;
        let stored = broker.get(&format!("{offsets}?topic=t&partition=0")).await;
        assert_eq!(stored.json()["offsets"][0]["offset"], committed);
    }
}
