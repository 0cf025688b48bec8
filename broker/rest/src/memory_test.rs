//! Tests of how much of their memory budgets requests and responses use, and for how long
//! (P-BOUND).

use futures_util::poll;
use serde_json::Value;
use trimaran_test_broker::TestBroker;

use crate::consumers_test::ConsumerClient;
use crate::test_client::HttpClient;

const JSON: &str = "application/vnd.kafka.json.v2+json";
const RECORDS: &str = r#"{"records": [{"value": "a"}, {"value": "b"}]}"#;

#[tokio::test(start_paused = true)]
async fn request_body_is_charged_until_its_records_are_acknowledged() {
    let broker = TestBroker::serving().await;
    let used = || broker.app.memory.bodies.used_bytes();
    // Partition 2 has no leader, so the append waits until its deadline.
    let mut waiting = Box::pin(broker.post("/topics/t/partitions/2", JSON, RECORDS));
    assert!(poll!(&mut waiting).is_pending());
    assert_eq!(used(), RECORDS.len());
    assert_eq!(waiting.await.error_code(), 50302);
    assert_eq!(used(), 0);
}

#[tokio::test]
async fn reads_are_throttled_while_the_response_budget_is_exhausted() {
    let broker = TestBroker::serving().await;
    let written = broker.post("/topics/t/partitions/0", JSON, RECORDS).await;
    assert_eq!(written.status, 200);
    let read = async || {
        broker
            .get("/topics/t/partitions/0/records?offset=0&timeout=0")
            .await
    };
    assert_eq!(read().await.status, 200);
    assert_eq!(broker.app.memory.responses.used_bytes(), 0);

    let mut other_responses = broker.app.memory.responses.share();
    assert!(other_responses.grow(64 * 1024 * 1024));
    let throttled = read().await;
    assert_eq!(throttled.status, 429, "{}", throttled.text);
    assert_eq!(throttled.json()["retriable"], true);
    drop(other_responses);
    assert_eq!(read().await.status, 200);
}

#[tokio::test]
async fn throttled_consumer_gets_the_same_records_on_its_next_poll() {
    let broker = TestBroker::coordinating().await;
    broker.produce_values(0, 0..100).await;
    let consumer = broker.create_consumer("a", Value::Null).await;
    let mut other_responses = broker.app.memory.responses.share();
    // Leave enough budget to read a hundred numbers, but not enough for their JSON response.
    assert!(other_responses.grow(broker.app.memory.responses.free_bytes() - 3_000));
    let throttled = broker.get(&format!("{consumer}/records?timeout=0")).await;
    assert_eq!(throttled.status, 429, "{}", throttled.text);
    drop(other_responses);
    assert_eq!(broker.poll_values(&consumer).await.len(), 100);
}
