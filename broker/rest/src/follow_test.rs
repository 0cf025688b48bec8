//! Tests of streaming a consumer's records, with in-memory partitions.

use std::time::Duration;

use axum::body::{Body, BodyDataStream};
use axum::http::{Method, Request, StatusCode};
use futures_util::StreamExt as _;
use serde_json::{Value, json};
use tokio::time::Instant;
use tower::ServiceExt as _;
use trimaran_test_broker::TestBroker;

use crate::consumers_test::ConsumerClient;
use crate::test_client::HttpClient;

const LINES: &str = "application/x-ndjson";
const EVENTS: &str = "text/event-stream";
const TIMEOUT: Duration = Duration::from_secs(30);
/// Longer than any gap between two requests, even on a busy machine.
const SESSION_MS: u64 = 3_000;

/// An open record stream and the received text that the test has not consumed yet.
struct Stream {
    body: BodyDataStream,
    text: String,
    /// A fixed deadline, because keep-alives would reset a per-read timeout forever.
    deadline: Instant,
}

impl Stream {
    async fn open(broker: &TestBroker, consumer: &str, accept: &str) -> Self {
        Self::resume(broker, consumer, accept, "").await
    }

    async fn resume(broker: &TestBroker, consumer: &str, accept: &str, last_event: &str) -> Self {
        let request = Request::get(format!("{consumer}/records"))
            .header("accept", accept)
            .header("last-event-id", last_event);
        let request = request.body(Body::empty()).unwrap();
        let response = broker.client_routes().oneshot(request).await.unwrap();
        assert_eq!(response.status(), StatusCode::OK);
        let charset = if accept == EVENTS {
            "; charset=utf-8"
        } else {
            ""
        };
        assert_eq!(
            response.headers()["content-type"],
            format!("{accept}{charset}")
        );
        Self {
            body: response.into_body().into_data_stream(),
            text: String::new(),
            deadline: Instant::now() + TIMEOUT,
        }
    }

    /// Returns the next non-empty line, skipping keep-alive blank lines, or `None` at the end of
    /// the stream.
    async fn next(&mut self) -> Option<String> {
        loop {
            while let Some((item, rest)) = self.text.split_once('\n') {
                let (item, rest) = (item.to_owned(), rest.to_owned());
                self.text = rest;
                if !item.is_empty() {
                    return Some(item);
                }
            }
            let chunk = tokio::time::timeout_at(self.deadline, self.body.next());
            let chunk = chunk.await.expect("timed out reading the stream")?.unwrap();
            self.text.push_str(std::str::from_utf8(&chunk).unwrap());
        }
    }

    async fn json(&mut self) -> Value {
        let item = self.next().await.expect("the stream ended early");
        serde_json::from_str(&item).unwrap()
    }

    /// Returns the id and the value of the next event with a record.
    async fn event(&mut self) -> (String, i64) {
        while self.next().await.unwrap() != "event: record" {}
        let data = self.next().await.unwrap();
        let id = self.next().await.unwrap();
        let id = id.strip_prefix("id: ").unwrap().to_owned();
        let record: Value = serde_json::from_str(data.strip_prefix("data: ").unwrap()).unwrap();
        (id, record["value"].as_i64().unwrap())
    }

    async fn values(&mut self, count: usize) -> Vec<i64> {
        let mut values = Vec::new();
        while values.len() < count {
            values.push(self.json().await["value"].as_i64().expect("a record"));
        }
        values
    }
}

async fn committed_offset(broker: &TestBroker, consumer: &str) -> i64 {
    let path = format!("{consumer}/offsets?topic=t&partition=0");
    broker.get(&path).await.json()["offsets"][0]["offset"]
        .as_i64()
        .unwrap()
}

#[tokio::test]
async fn streamed_records_arrive_live_and_are_committed_only_on_request() {
    let broker = TestBroker::coordinating().await;
    broker.produce_values(0, 0..3).await;
    let a = broker.create_consumer("a", Value::Null).await;
    let mut stream = Stream::open(&broker, &a, LINES).await;
    assert_eq!(stream.values(3).await, [0, 1, 2]);
    broker.produce_values(0, 3..5).await;
    assert_eq!(stream.values(2).await, [3, 4]);
    assert_eq!(committed_offset(&broker, &a).await, -1);
    let offset = json!({ "offsets": [{ "topic": "t", "partition": 0, "offset": 2 }] });
    let path = format!("{a}/offsets");
    broker.send(Method::POST, &path, offset).await;
    assert_eq!(committed_offset(&broker, &a).await, 3);
    // A new stream starts at the first uncommitted record and ends the previous stream.
    let mut second_stream = Stream::open(&broker, &a, LINES).await;
    assert_eq!(second_stream.values(2).await, [3, 4]);
    assert_eq!(stream.json().await["error_code"], 40903);
    assert_eq!(stream.next().await, None);
    broker.send(Method::POST, &path, Value::Null).await;
    assert_eq!(committed_offset(&broker, &a).await, 5);
    drop(second_stream);
    assert!(broker.poll_values(&a).await.is_empty());
}

#[tokio::test]
async fn event_stream_resumes_after_whichever_event_arrived_last() {
    let broker = TestBroker::coordinating().await;
    broker.produce_values(0, 0..4).await;
    broker.produce_values(1, 4..8).await;
    let consumer = broker.create_consumer("a", Value::Null).await;
    let (mut last_event, mut values) = (String::new(), Vec::new());
    // Each connection breaks after its first event, although the broker has sent more.
    for _ in 0..8 {
        let (id, value) = Stream::resume(&broker, &consumer, EVENTS, &last_event)
            .await
            .event()
            .await;
        last_event = id;
        values.push(value);
    }
    assert_eq!(values, Vec::from_iter(0..8));
    broker.produce_values(0, 8..9).await;
    let mut stream = Stream::resume(&broker, &consumer, EVENTS, &last_event).await;
    assert_eq!(stream.event().await.1, 8);
    let invalid =
        Request::get(format!("{consumer}/records?lastEventId=7")).header("accept", EVENTS);
    let response = broker.request(invalid.body(Body::empty()).unwrap()).await;
    assert_eq!(response.status, StatusCode::BAD_REQUEST);
}

#[tokio::test]
async fn event_stream_sends_pings_and_a_final_error() {
    let broker = TestBroker::coordinating().await;
    let a = broker
        .create_consumer("a", json!({ "consumer.instance.timeout.ms": SESSION_MS }))
        .await;
    let mut stream = Stream::open(&broker, &a, EVENTS).await;
    assert_eq!(stream.next().await.unwrap(), "event: ping");
    assert_eq!(stream.next().await.unwrap(), "data: {}");
    broker.produce_values(1, 7..8).await;
    while stream.next().await.unwrap() != "event: record" {}
    let data = stream.next().await.unwrap();
    let record: Value = serde_json::from_str(data.strip_prefix("data: ").unwrap()).unwrap();
    assert_eq!(
        (&record["value"], &record["partition"]),
        (&json!(7), &json!(1))
    );
    broker.send(Method::DELETE, &a, Value::Null).await;
    while stream.next().await.unwrap() != "event: error" {}
    let data = stream.next().await.unwrap();
    assert!(data.starts_with("data: {\"error_code\":40403,"), "{data}");
    assert_eq!(stream.next().await, None);
}

#[tokio::test]
async fn consumer_that_stops_reading_its_stream_loses_its_partitions() {
    let broker = TestBroker::coordinating().await;
    broker.produce_values(0, 0..3).await;
    let stuck = broker
        .create_consumer(
            "stuck",
            json!({ "consumer.instance.timeout.ms": SESSION_MS }),
        )
        .await;
    let mut stream = Stream::open(&broker, &stuck, LINES).await;
    assert_eq!(stream.values(3).await, [0, 1, 2]);
    let other = broker.create_consumer("other", Value::Null).await;
    let taken_over = async {
        while broker.assigned_partition_count(&other).await < 3 {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    let waited = tokio::time::timeout(TIMEOUT, taken_over).await;
    assert!(
        waited.is_ok(),
        "the stuck consumer still owns the partitions"
    );
    assert_eq!(broker.poll_values(&other).await, [0, 1, 2]);
    assert_eq!(stream.json().await["error_code"], 40403);
}

#[tokio::test]
async fn restarted_worker_receives_the_events_that_it_has_acknowledged_but_not_committed() {
    let broker = TestBroker::coordinating().await;
    broker.produce_values(0, 0..2).await;
    let settings = json!({ "auto.commit.enable": false });
    let consumer = broker.create_consumer("a", settings).await;
    let (id, _) = Stream::open(&broker, &consumer, EVENTS).await.event().await;
    let mut resumed = Stream::resume(&broker, &consumer, EVENTS, &id).await;
    assert_eq!(resumed.event().await.1, 1);
    let mut restarted = Stream::open(&broker, &consumer, EVENTS).await;
    assert_eq!(restarted.event().await.1, 0);
}

#[tokio::test]
async fn event_of_an_earlier_consumer_is_rejected_if_the_new_one_would_start_at_the_end() {
    let broker = TestBroker::coordinating().await;
    broker.produce_values(0, 0..4).await;
    let earlier = broker.create_consumer("a", Value::Null).await;
    let (event, _) = Stream::open(&broker, &earlier, EVENTS).await.event().await;
    broker
        .send(Method::POST, "/consumers/other", json!({ "name": "a" }))
        .await;
    let consumer = "/consumers/other/instances/a";
    let resume = async || {
        let request = Request::get(format!("{consumer}/records"))
            .header("accept", EVENTS)
            .header("last-event-id", &event);
        let response = broker
            .client_routes()
            .oneshot(request.body(Body::empty()).unwrap());
        response.await.unwrap().status()
    };
    for step in ["assignments", "positions/beginning"] {
        assert_eq!(resume().await, StatusCode::CONFLICT);
        let partitions = json!({ "partitions": [{ "topic": "t", "partition": 0 }] });
        broker
            .send(Method::POST, &format!("{consumer}/{step}"), partitions)
            .await;
    }
    assert_eq!(resume().await, StatusCode::OK);
}

#[tokio::test]
async fn repeated_creation_returns_the_last_response_only_to_a_worker_that_polls_in_a_loop() {
    let broker = TestBroker::coordinating().await;
    let consumer = broker
        .create_consumer("a", json!({ "auto.commit.enable": true }))
        .await;
    let group = consumer.strip_suffix("/instances/a").unwrap();
    assert!(broker.poll_values(&consumer).await.is_empty());
    broker.produce_values(0, 0..2).await;
    assert_eq!(broker.poll_values(&consumer).await, [0, 1]);
    for expected in [&[0, 1][..], &[]] {
        broker
            .send(Method::POST, group, json!({ "name": "a" }))
            .await;
        assert_eq!(broker.poll_values(&consumer).await, expected);
    }
}
