//! Tests of the routes under `/v1/queues`.

use axum::body::Body;
use axum::http::Request;
use serde_json::{Value, json};
use trimaran_broker_ops::queues::QueueOps;
use trimaran_test_broker::TestBroker;

use super::test_client::TestResponse;
use crate::test_client::HttpClient;

async fn post(broker: &TestBroker, action: &str, body: &Value) -> TestResponse {
    let (path, body) = (format!("/v1/queues/g/{action}"), body.to_string());
    broker.post(&path, "application/json", &body).await
}

async fn receive_one(broker: &TestBroker) -> Value {
    let response = post(broker, "receive", &json!({ "topic": "jobs" })).await;
    let body = response.json();
    assert_eq!(body["records"].as_array().map(Vec::len), Some(1), "{body}");
    body["records"][0].clone()
}

/// Sends the record's receipt to a route, and returns the status.
async fn apply(broker: &TestBroker, action: &str, record: &Value) -> u16 {
    let body = json!({ "receipts": [record["receipt"]] });
    post(broker, action, &body).await.status.as_u16()
}

#[tokio::test]
async fn each_receipt_route_applies_its_disposition() {
    let broker = TestBroker::coordinating()
        .await
        .with_queue_topic("jobs")
        .await;
    tokio::spawn(QueueOps::clone(&broker.app.ops().unwrap().queues).run_queue_tasks());
    let records = r#"{"records":[{"value":"a"},{"value":"b"}]}"#;
    let json_v2 = "application/vnd.kafka.json.v2+json";
    let produced = broker.post("/topics/jobs/partitions/0", json_v2, records);
    assert_eq!(produced.await.status, 200);

    let first = receive_one(&broker).await;
    assert_eq!(apply(&broker, "extend", &first).await, 200);
    assert_eq!(apply(&broker, "release", &first).await, 200);
    let again = receive_one(&broker).await;
    assert_eq!(again["value"], "a");
    assert_eq!(again["delivery_count"], 2);
    let body = json!({ "receipts": [first["receipt"], again["receipt"]] });
    let partial = post(&broker, "acknowledge", &body).await;
    assert_eq!(partial.status, 409, "{}", partial.text);
    assert_eq!(partial.json()["details"]["applied"], 1);
    let totals = async || broker.get("/v1/queues/g").await.json()["totals"].clone();
    assert_eq!(totals().await["acknowledged"], 1);

    let second = receive_one(&broker).await;
    assert_eq!(apply(&broker, "reject", &second).await, 200);
    assert_eq!(totals().await["discarded"], 1);
}

#[tokio::test]
async fn value_out_of_range_is_rejected_with_its_field_and_limits() {
    let broker = TestBroker::serving().await;
    for (action, field, value, limits) in [
        ("receive", "max_records", 0, "1 and 10000"),
        ("receive", "max_records", 10_001, "1 and 10000"),
        ("receive", "max_bytes", 0, "1 and 4294967295"),
        ("receive", "wait_ms", 60_001, "0 and 60000"),
        ("receive", "lease_ms", 999, "1000 and 3600000"),
        ("extend", "lease_ms", 3_600_001, "1000 and 3600000"),
        ("release", "delay_ms", 86_400_001, "0 and 86400000"),
        ("redrive", "max_records", 0, "1 and 10000"),
    ] {
        let mut body = match action {
            "receive" => json!({ "topic": "t" }),
            "redrive" => json!({}),
            _ => json!({ "receipts": [] }),
        };
        body[field] = json!(value);
        let response = post(&broker, action, &body).await;
        assert_eq!(response.status, 400, "{action} {body}");
        let expected = format!("`{field}` is {value}, but must be between {limits}");
        assert_eq!(response.json()["message"], expected);
    }
}

#[tokio::test]
async fn redrive_needs_no_body_and_accepts_only_json() {
    let broker = TestBroker::coordinating()
        .await
        .with_queue_topic("jobs")
        .await;
    let path = "/v1/queues/g/redrive";
    let form = "application/x-www-form-urlencoded";
    let without_body = Request::post(path).body(Body::empty()).unwrap();
    // The queue does not exist, so 404 shows that the body was accepted.
    for (response, status) in [
        (broker.request(without_body).await, 404),
        (broker.post(path, form, "").await, 404),
        (
            broker.post(path, "application/json", "\u{feff}{}").await,
            404,
        ),
        (broker.post(path, form, "{}").await, 415),
    ] {
        assert_eq!(response.status, status, "{}", response.text);
    }
}

#[tokio::test]
async fn query_parameters_stand_in_for_omitted_fields() {
    let broker = TestBroker::coordinating()
        .await
        .with_queue_topic("jobs")
        .await;
    tokio::spawn(QueueOps::clone(&broker.app.ops().unwrap().queues).run_queue_tasks());
    let records = r#"{"records":[{"value":"a"},{"value":"b"},{"value":"c"}]}"#;
    broker
        .post(
            "/topics/jobs/partitions/0",
            "application/vnd.kafka.json.v2+json",
            records,
        )
        .await;
    let received = post(&broker, "receive?maxRecords=2", &json!({ "topic": "jobs" }))
        .await
        .json();
    assert_eq!(
        received["records"].as_array().map(Vec::len),
        Some(2),
        "{received}"
    );
    assert_eq!(post(&broker, "purge?dry-run", &json!({})).await.status, 200);
    assert_eq!(receive_one(&broker).await["value"], "c");
}
