//! Tests of the ACL checks of the routes for records and topics, in all versions of the API.

use std::convert::Infallible;

use axum::body::Body;
use axum::http::Request;
use futures_util::StreamExt as _;
use serde_json::{Value, json};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tower::ServiceExt as _;
use trimaran_broker_ops::security::{AuthorizerMode, Security};
use trimaran_logging::{AuditDestination, AuditLog};
use trimaran_security::acl::{Operation, Resource};
use trimaran_test_broker::{TestBroker, cluster_id};
use trimaran_test_replicas::partition;

use crate::test_client::HttpClient;

const USER: &str = "ANONYMOUS";
const TOPIC: Resource<'static> = Resource::topic("t");
const V2_JSON: &str = "application/vnd.kafka.json.v2+json";
const V2_RECORDS: &str = r#"{"records":[{"partition":0,"value":1}]}"#;
const V3_RECORD: &str = r#"{"partition_id":0,"value":{"type":"JSON","data":1}}"#;
const READ: &str = "/topics/t/partitions/0/records?offset=earliest&timeout=0";

fn v3(path: &str) -> String {
    format!("/v3/clusters/{}{path}", cluster_id())
}

/// Produces one record through each route, and returns the statuses.
async fn produce_statuses(broker: &TestBroker, topic: &str) -> Vec<u16> {
    let batch = r#"{"entries":[{"id":"1","partition_id":0,"value":{"type":"JSON","data":1}}]}"#;
    let mut statuses = Vec::new();
    for (path, content_type, body) in [
        (format!("/topics/{topic}"), V2_JSON, V2_RECORDS),
        (format!("/topics/{topic}/partitions/0"), V2_JSON, V2_RECORDS),
        (
            v3(&format!("/topics/{topic}/records")),
            "application/json",
            V3_RECORD,
        ),
        (
            v3(&format!("/topics/{topic}/records:batch")),
            "application/json",
            batch,
        ),
    ] {
        statuses.push(broker.post(&path, content_type, body).await.status.as_u16());
    }
    statuses
}

#[tokio::test]
async fn every_produce_route_needs_write_and_nothing_else() {
    let broker = TestBroker::enforcing().await;
    broker.allow(USER, Operation::Read, TOPIC);
    assert_eq!(produce_statuses(&broker, "t").await, [403; 4]);
    assert_eq!(produce_statuses(&broker, "unknown").await, [403; 4]);
    assert!(broker.partitions.stored(partition(1, 0)).is_empty());
    let broker = TestBroker::enforcing().await;
    broker.allow(USER, Operation::Write, TOPIC);
    assert_eq!(produce_statuses(&broker, "t").await, [200, 200, 200, 207]);
    assert_eq!(broker.partitions.stored(partition(1, 0)).len(), 4);
}

#[tokio::test]
async fn produce_denial_precedes_the_size_limit() {
    let request = Request::post("/topics/t")
        .header("content-type", V2_JSON)
        .header("content-length", 1 << 30)
        .body(Body::from(V2_RECORDS));
    let response = TestBroker::enforcing()
        .await
        .request(request.unwrap())
        .await;
    assert_eq!(response.error_code(), 40301);
    assert_eq!(response.json()["details"]["outcome"], "nothing-written");
}

#[tokio::test]
async fn revoking_write_ends_an_open_produce_stream() {
    let broker = TestBroker::enforcing().await;
    broker.allow(USER, Operation::Write, TOPIC);
    let (records, body) = mpsc::channel::<Result<&str, Infallible>>(1);
    let request = Request::post(v3("/topics/t/records"))
        .header("content-type", "application/json")
        .body(Body::from_stream(ReceiverStream::new(body)));
    let response = broker.client_routes().oneshot(request.unwrap()).await;
    let mut receipts = response.unwrap().into_body().into_data_stream();
    for expected in [200, 40301] {
        records.send(Ok(V3_RECORD)).await.unwrap();
        let receipt = receipts.next().await.unwrap().unwrap();
        let receipt: Value = serde_json::from_slice(&receipt).unwrap();
        assert_eq!(receipt["error_code"], expected);
        broker.deny(USER, Operation::Write, TOPIC);
    }
    assert!(receipts.next().await.is_none());
    assert_eq!(broker.partitions.stored(partition(1, 0)).len(), 1);
}

#[tokio::test]
async fn reading_needs_read_but_offsets_need_only_describe() {
    let broker = TestBroker::enforcing().await;
    broker.allow(USER, Operation::Describe, TOPIC);
    assert_eq!(
        broker.get("/topics/t/partitions/0/offsets").await.status,
        200
    );
    for path in [
        READ,
        "/topics/t/partitions/0/messages?offset=0",
        "/topics/t/partitions/9/records?offset=0",
        "/topics/unknown/partitions/0/records?offset=0",
    ] {
        assert_eq!(broker.get(path).await.error_code(), 40301, "{path}");
    }
    assert_eq!(broker.partitions.read_count(), 0);
    broker.allow(USER, Operation::Read, TOPIC);
    assert_eq!(broker.get(READ).await.status, 200);
}

#[tokio::test]
async fn topic_has_its_settings_only_with_describe_configs() {
    let broker = TestBroker::enforcing().await;
    broker.allow(USER, Operation::Read, TOPIC);
    let topic = broker.get("/topics/t").await.json();
    assert_eq!(topic["configs"], json!({}));
    assert_eq!(topic["partitions"].as_array().unwrap().len(), 3);
    broker.allow(USER, Operation::DescribeConfigs, TOPIC);
    let topic = broker.get("/topics/t").await.json();
    assert_eq!(topic["configs"]["cleanup.policy"], "delete");
}

#[tokio::test]
async fn listings_show_only_visible_topics() {
    let broker = TestBroker::enforcing().await;
    assert_eq!(broker.get("/topics").await.json(), json!([]));
    broker.allow(USER, Operation::Read, TOPIC);
    for (path, count) in [
        ("/topics", 1),
        ("/brokers/1/partition-replicas", 3),
        ("/topics/-/configs", 0),
    ] {
        let listed = broker.get(&v3(path)).await.json();
        let listed = listed["data"].as_array().unwrap();
        assert_eq!(listed.len(), count, "{path}");
        assert!(listed.iter().all(|it| it["topic_name"] == "t"), "{path}");
    }
    for (query, expected) in [
        ("", json!([])),
        (
            "?include_authorized_operations=true",
            json!(["READ", "DESCRIBE"]),
        ),
    ] {
        let topic = broker.get(&v3(&format!("/topics/t{query}"))).await.json();
        assert_eq!(topic["authorized_operations"], expected);
    }
}

#[tokio::test]
async fn report_mode_logs_each_request_once_and_changes_have_their_outcome() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("audit.log");
    let audit = AuditLog::open(&AuditDestination::File(path.clone()), "broker-1").unwrap();
    let broker = TestBroker::with_security(Security {
        mode: AuthorizerMode::Report,
        audit: audit.clone(),
        ..Security::default()
    })
    .await;
    assert_eq!(produce_statuses(&broker, "t").await, [200, 200, 200, 207]);
    assert_eq!(broker.get(READ).await.status, 200);
    broker.allow(USER, Operation::Create, Resource::CLUSTER);
    for validate_only in [true, false] {
        let body = json!({ "topic_name": "new", "validate_only": validate_only }).to_string();
        broker.post(&v3("/topics"), "application/json", &body).await;
    }
    audit.flush();
    let lines = std::fs::read_to_string(path).unwrap();
    let events: Vec<Value> = lines
        .lines()
        .map(|line| serde_json::from_str(line).unwrap())
        .collect();
    let (change, denials) = events.split_last().unwrap();
    let operations: Vec<_> = denials.iter().map(|it| it["operation"].as_str()).collect();
    assert_eq!(
        operations,
        ["WRITE", "WRITE", "WRITE", "WRITE", "READ"].map(Some)
    );
    assert_eq!(change["action"], "create_topic");
    assert_eq!(change["resource_name"], "new");
    // The test broker has no controller.
    assert_eq!(change["outcome"], "failure");
}
