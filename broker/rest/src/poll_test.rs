//! Tests of reads and polls: their limits, their parameters, and the errors of single partitions.

use axum::body::Body;
use axum::http::{Method, Request, StatusCode};
use serde_json::{Value, json};
use trimaran_broker_coordinators::groups::OFFSETS_TOPIC;
use trimaran_test_broker::TestBroker;
use trimaran_test_replicas::{image, with_topic};

use crate::consumers_test::ConsumerClient;
use crate::test_client::HttpClient;

const TEXT: &str = "application/vnd.kafka.text.v2+json";

#[tokio::test]
async fn undecodable_record_is_reported_while_another_partition_has_records() {
    let broker = TestBroker::coordinating().await;
    broker.produce_values(0, 0..2).await;
    let text = json!({ "records": [{ "value": "not JSON" }] }).to_string();
    broker.post("/topics/t/partitions/1", TEXT, &text).await;
    broker.produce_values(1, 2..3).await;
    let consumer = broker.create_consumer("a", Value::Null).await;
    let error = broker.get(&format!("{consumer}/records")).await.json();
    assert_eq!(
        error["details"],
        json!({ "topic": "t", "partition": 1, "offset": 0, "next_offset": 1 })
    );
    let message = error["message"].as_str().unwrap();
    let advice = &message[message.find('{').unwrap()..=message.rfind('}').unwrap()];
    let positions = format!("{consumer}/positions");
    let advice = serde_json::from_str(advice).unwrap();
    broker.send(Method::POST, &positions, advice).await;
    assert_eq!(broker.poll_values(&consumer).await, [0, 1, 2]);
}

#[tokio::test]
async fn position_out_of_range_is_reset_while_another_partition_has_records() {
    let broker = TestBroker::coordinating().await;
    let latest = json!({ "auto.offset.reset": "latest" });
    let consumer = broker.create_consumer("a", latest).await;
    let seek = json!({ "partitions": [{ "topic": "t", "partition": 1, "offset": 100 }] });
    let positions = format!("{consumer}/positions");
    broker.send(Method::POST, &positions, seek).await;
    broker.produce_values(1, 9..10).await;
    broker.produce_values(0, 0..1).await;
    assert_eq!(broker.poll_values(&consumer).await, [0]);
    broker.produce_values(0, 1..2).await;
    broker.produce_values(1, 2..3).await;
    assert_eq!(broker.poll_values(&consumer).await, [1, 2]);
}

#[tokio::test]
async fn polls_with_a_record_limit_serve_the_partitions_in_turn() {
    let broker = TestBroker::coordinating().await;
    broker.produce_values(0, 0..5).await;
    broker.produce_values(1, 10..15).await;
    let limit = json!({ "max.poll.records": 2 });
    let consumer = broker.create_consumer("a", limit).await;
    for expected in [[0, 1], [10, 11], [2, 3]] {
        assert_eq!(broker.poll_values(&consumer).await, expected);
    }
    let records = broker
        .get(&format!("{consumer}/records?max_records=1"))
        .await;
    assert_eq!(records.json().as_array().unwrap().len(), 1);
    assert_eq!(records.json()[0]["value"], 12);
    let none = broker
        .get(&format!("{consumer}/records?max_records=0"))
        .await;
    assert_eq!(none.status, StatusCode::BAD_REQUEST);
}

#[tokio::test]
async fn keys_have_a_format_of_their_own() {
    let broker = TestBroker::coordinating().await;
    let settings = json!({ "key.format": "text" });
    let too_early = broker
        .send(Method::POST, "/consumers/g", settings.clone())
        .await;
    assert_eq!(too_early.status, StatusCode::BAD_REQUEST);
    let upgrade = trimaran_metadata::MetadataVersion::V11.record().into();
    broker.edit_image(|image| *image = image.replay_pending(&[upgrade]).unwrap());
    let record = json!({ "records": [{ "key": "order-1", "value": "30" }] }).to_string();
    broker.post("/topics/t/partitions/0", TEXT, &record).await;
    let consumer = broker.create_consumer("a", settings).await;
    let records = broker.get(&format!("{consumer}/records")).await.json();
    assert_eq!(records[0]["key"], "order-1");
    assert_eq!(records[0]["value"], 30);
}

#[tokio::test]
async fn token_in_the_header_protects_a_lost_response() {
    let broker = TestBroker::coordinating().await;
    broker.produce_values(0, 0..1).await;
    let consumer = broker.create_consumer("a", Value::Null).await;
    let poll = async |query: &str| {
        let request = Request::get(format!("{consumer}/records?timeout=0{query}"));
        let request = request
            .header("consumer-token", "start")
            .body(Body::empty());
        broker.request(request.unwrap()).await
    };
    for _ in 0..2 {
        assert_eq!(poll("").await.json()[0]["value"], 0);
    }
    let contradiction = poll("&token=t0000000000000001").await;
    assert_eq!(contradiction.status, StatusCode::BAD_REQUEST);
}

#[tokio::test]
async fn seek_with_only_unknown_fields_is_rejected() {
    let broker = TestBroker::coordinating().await;
    let consumer = broker.create_consumer("a", Value::Null).await;
    let path = format!("{consumer}/positions");
    let targets = json!([{ "topic": "t", "partition": 0, "offset": 0 }]);
    for (body, status) in [
        (json!({ "positions": targets }), 422),
        (json!({ "offsets": targets, "comment": "replay" }), 204),
        (json!({ "offsets": [] }), 204),
    ] {
        assert_eq!(broker.send(Method::POST, &path, body).await.status, status);
    }
}

#[tokio::test]
async fn polls_read_only_the_partitions_that_have_records() {
    let broker = TestBroker::coordinating().await;
    let consumer = broker.create_consumer("a", Value::Null).await;
    let replicas = broker.partitions.replicas();
    let before = replicas.read_count();
    assert!(broker.poll_values(&consumer).await.is_empty());
    let waiting = format!("{consumer}/records?timeout=30000");
    let (response, ()) = tokio::join!(broker.get(&waiting), broker.produce_values(1, 0..1));
    assert_eq!(response.json()[0]["value"], 0);
    assert!(broker.poll_values(&consumer).await.is_empty());
    assert_eq!(replicas.read_count() - before, 1);
}

#[tokio::test]
async fn read_of_a_partition_honours_each_spelling_of_its_limits() {
    let broker = TestBroker::coordinating().await;
    broker.produce_values(0, 0..5).await;
    for (query, expected) in [
        ("max_records=2", 2),
        ("count=3", 3),
        ("maxBytes=1", 1),
        ("Max-Records=4", 4),
        ("_=1", 5),
    ] {
        let records = broker
            .get(&format!("/topics/t/partitions/0/records?offset=0&{query}"))
            .await
            .json();
        assert_eq!(records.as_array().map(Vec::len), Some(expected), "{query}");
    }
    let misspelt = broker
        .get("/topics/t/partitions/0/records?offset=0&isolation.level=x")
        .await;
    assert_eq!(misspelt.status, StatusCode::BAD_REQUEST);
}

#[tokio::test]
async fn poll_reports_that_its_assigned_topic_is_gone() {
    let broker = TestBroker::coordinating().await;
    let without_topic = broker.images.borrow().as_ref().clone();
    broker
        .set_image(with_topic(&without_topic, "u", 7, 1))
        .await;
    let consumer = "/consumers/g/instances/a";
    let settings = json!({ "name": "a", "format": "json" });
    broker.send(Method::POST, "/consumers/g", settings).await;
    let partitions = json!({ "partitions": [{ "topic": "u", "partition": 0 }] });
    broker
        .send(Method::POST, &format!("{consumer}/assignments"), partitions)
        .await;
    assert!(broker.poll_values(consumer).await.is_empty());

    broker.set_image(without_topic).await;
    let response = broker
        .get(&format!("{consumer}/records?timeout=25000"))
        .await;
    assert_eq!(response.status, StatusCode::CONFLICT, "{response:?}");
    let message = response.json()["message"].to_string();
    assert!(message.contains("have been deleted"), "{message}");
}

#[tokio::test]
async fn request_that_would_ignore_its_arguments_is_rejected() {
    let broker = TestBroker::coordinating().await;
    let consumer = broker.create_consumer("a", Value::Null).await;
    for (method, path, body, status) in [
        (
            Method::POST,
            "positions?topic=t&partition=0&offset=0",
            Value::Null,
            422,
        ),
        (Method::POST, "offsets?offsets=4", Value::Null, 422),
        (Method::POST, "offsets?topic_name=t", Value::Null, 422),
        (Method::POST, "positions/beginning", Value::Null, 422),
        (
            Method::POST,
            "positions/end",
            json!({ "partitions": [] }),
            422,
        ),
        (
            Method::POST,
            "offsets?topic=t&partition=0&offset=1",
            Value::Null,
            422,
        ),
        (
            Method::GET,
            "records?timeout=0&isolation_level=read_committed",
            Value::Null,
            400,
        ),
        (
            Method::GET,
            "records?timeout=0&isolation_level=read_uncommitted",
            Value::Null,
            200,
        ),
    ] {
        let response = broker
            .send(method, &format!("{consumer}/{path}"), body)
            .await;
        assert_eq!(response.status, status, "{path}: {response:?}");
    }
}

#[tokio::test]
async fn waiting_poll_reads_a_partition_that_gets_its_first_leader() {
    let broker = TestBroker::coordinating().await;
    let consumer = broker.create_consumer("a", Value::Null).await;
    let path = format!("{consumer}/records?timeout=25000");
    let mut poll = std::pin::pin!(broker.get(&path));
    let started = tokio::time::timeout(std::time::Duration::from_millis(200), &mut poll);
    assert!(started.await.is_err());
    let led = image("t", &[Some(1); 3]);
    broker
        .set_image(with_topic(&led, OFFSETS_TOPIC, 2, 3))
        .await;
    broker.produce_values(2, 7..8).await;
    assert_eq!(poll.await.json()[0]["value"], 7);
}

#[tokio::test]
async fn worker_without_tokens_restarts_by_creating_its_consumer_again() {
    let broker = TestBroker::coordinating().await;
    broker.produce_values(0, 0..2).await;
    let consumer = broker
        .create_consumer("a", json!({ "auto.commit.enable": false }))
        .await;
    assert_eq!(broker.poll_values(&consumer).await, [0, 1]);
    let again = broker
        .send(Method::POST, "/consumers/g", json!({ "name": "a" }))
        .await;
    assert_eq!(again.status, StatusCode::CONFLICT);
    assert_eq!(broker.poll_values(&consumer).await, [0, 1]);
}

#[tokio::test]
async fn reset_to_the_end_does_not_replace_a_manual_commit() {
    let broker = TestBroker::coordinating().await;
    let settings = json!({ "auto.commit.enable": false, "auto.offset.reset": "latest" });
    let consumer = broker.create_consumer("a", settings).await;
    broker.produce_values(0, 0..5).await;
    let beyond = json!({ "offsets": [{ "topic": "t", "partition": 0, "offset": 500 }] });
    broker
        .send(Method::POST, &format!("{consumer}/positions"), beyond)
        .await;
    assert!(broker.poll_values(&consumer).await.is_empty());
    let committed = broker
        .get(&format!("{consumer}/offsets?topic=t&partition=0"))
        .await;
    assert_eq!(committed.json()["offsets"][0]["offset"], 0);
}

#[tokio::test]
async fn full_response_does_not_delay_the_reset_of_another_partition() {
    let broker = TestBroker::coordinating().await;
    let settings = json!({ "auto.offset.reset": "latest", "maxPollRecords": 1 });
    let consumer = broker.create_consumer("a", settings).await;
    let seek = json!({ "offsets": [{ "topic": "t", "partition": 1, "offset": 100 }] });
    broker
        .send(Method::POST, &format!("{consumer}/positions"), seek)
        .await;
    broker.produce_values(0, 0..5).await;
    assert_eq!(broker.poll_values(&consumer).await, [0]);
    broker.produce_values(1, 10..11).await;
    assert_eq!(broker.poll_values(&consumer).await, [10]);
}

#[tokio::test]
async fn partition_and_key_format_may_be_in_the_query() {
    let broker = TestBroker::coordinating().await;
    let record = json!({ "records": [{ "key": "order-1", "value": "30" }] }).to_string();
    for partition in 0..2 {
        broker
            .post(&format!("/topics/t?partition={partition}"), TEXT, &record)
            .await;
        let path = format!("/topics/t/partitions/{partition}/records?offset=0&key_format=text");
        assert_eq!(broker.get(&path).await.json()[0]["key"], "order-1");
    }
}

#[tokio::test]
async fn queue_does_not_ignore_a_parameter_that_narrows_a_change() {
    let broker = TestBroker::coordinating().await;
    for path in [
        "redrive?dry_run=true",
        "redrive?topic=t",
        "purge?topic_name=a,b",
    ] {
        let response = broker
            .send(Method::POST, &format!("/v1/queues/q/{path}"), Value::Null)
            .await;
        assert_eq!(response.status, StatusCode::BAD_REQUEST, "{path}");
    }
}
