//! Tests of consumers and consumer groups through the client listener, with in-memory partitions.

use std::time::Duration;

use axum::body::Body;
use axum::http::{Method, Request, StatusCode};
use serde_json::{Value, json};
use trimaran_broker_coordinators::groups::OFFSETS_TOPIC;
use trimaran_test_broker::{TestBroker, cluster_id};
use trimaran_test_replicas::{image, with_address, with_topic};
use trimaran_types::BrokerId;

use super::test_client::TestResponse;
use crate::test_client::HttpClient;

const JSON: &str = "application/vnd.kafka.json.v2+json";

pub(super) trait ConsumerClient: HttpClient {
    async fn send(&self, method: Method, path: &str, body: Value) -> TestResponse {
        let body = if body.is_null() {
            String::new()
        } else {
            body.to_string()
        };
        let request = Request::builder()
            .method(method)
            .uri(path)
            .header("content-type", "application/json")
            .body(Body::from(body));
        self.request(request.unwrap()).await
    }

    /// Creates a consumer in group `g` that starts at the earliest offset, subscribes it to `t` and
    /// returns its path.
    async fn create_consumer(&self, name: &str, settings: Value) -> String {
        let mut body = json!({ "name": name, "format": "json", "auto.offset.reset": "earliest" });
        let settings = settings.as_object().cloned().unwrap_or_default();
        body.as_object_mut().unwrap().extend(settings);
        let created = self.send(Method::POST, "/consumers/g", body).await;
        assert_eq!(created.status, StatusCode::OK, "{created:?}");
        let path = format!("/consumers/g/instances/{name}");
        let topics = json!({ "topics": ["t"] });
        let subscribed = self
            .send(Method::POST, &format!("{path}/subscription"), topics)
            .await;
        assert_eq!(subscribed.status, StatusCode::NO_CONTENT, "{subscribed:?}");
        path
    }

    /// Polls the consumer and returns the sorted record values.
    async fn poll_values(&self, consumer: &str) -> Vec<i64> {
        let response = self.get(&format!("{consumer}/records?timeout=0")).await;
        assert_eq!(response.status, StatusCode::OK, "{response:?}");
        let records = response.json();
        let records = records.as_array().unwrap().iter();
        let mut values: Vec<i64> = records.map(|it| it["value"].as_i64().unwrap()).collect();
        values.sort_unstable();
        values
    }

    async fn produce_values(&self, partition: u32, values: std::ops::Range<i64>) {
        let records: Vec<Value> = values.map(|value| json!({ "value": value })).collect();
        let path = format!("/topics/t/partitions/{partition}");
        let response = self
            .post(&path, JSON, &json!({ "records": records }).to_string())
            .await;
        assert_eq!(response.status, StatusCode::OK, "{response:?}");
    }

    async fn assigned_partition_count(&self, consumer: &str) -> usize {
        let response = self.get(&format!("{consumer}/assignments")).await;
        response.json()["partitions"].as_array().unwrap().len()
    }
}

impl ConsumerClient for TestBroker {}

#[tokio::test]
async fn consumers_share_a_topic_and_take_over_unprocessed_records() {
    let broker = TestBroker::coordinating().await;
    broker.produce_values(0, 0..3).await;
    broker.produce_values(1, 3..6).await;
    let a = broker.create_consumer("a", Value::Null).await;
    assert_eq!(broker.assigned_partition_count(&a).await, 3);
    assert_eq!(broker.poll_values(&a).await, [0, 1, 2, 3, 4, 5]);
    // Polling again marks the previous records as processed.
    assert!(broker.poll_values(&a).await.is_empty());
    let b = broker.create_consumer("b", Value::Null).await;
    let partition_counts = [
        broker.assigned_partition_count(&a).await,
        broker.assigned_partition_count(&b).await,
    ];
    assert_eq!(partition_counts.iter().sum::<usize>(), 3);
    assert!(
        partition_counts.iter().all(|count| *count > 0),
        "{partition_counts:?}"
    );
    broker.produce_values(0, 6..8).await;
    broker.produce_values(1, 8..9).await;
    let mut read = broker.poll_values(&a).await;
    read.extend(broker.poll_values(&b).await);
    read.sort_unstable();
    assert_eq!(read, [6, 7, 8]);
    // Deleting a consumer marks the records delivered to it as processed.
    let deleted = broker.send(Method::DELETE, &a, Value::Null).await;
    assert_eq!(deleted.status, StatusCode::NO_CONTENT);
    assert_eq!(broker.assigned_partition_count(&b).await, 3);
    assert!(broker.poll_values(&b).await.is_empty());
    let not_found = broker.get(&format!("{a}/records")).await;
    assert_eq!(
        (not_found.status.as_u16(), not_found.error_code()),
        (404, 40403)
    );
}

#[tokio::test]
async fn committed_offsets_follow_rest_proxy_conventions() {
    let broker = TestBroker::coordinating().await;
    broker.produce_values(0, 0..5).await;
    let a = broker
        .create_consumer("a", json!({ "auto.commit.enable": false }))
        .await;
    let offsets = format!("{a}/offsets");
    let committed = async || {
        let partitions = json!({ "partitions": [{ "topic": "t", "partition": 0 }] });
        let response = broker.send(Method::GET, &offsets, partitions).await;
        response.json()["offsets"][0]["offset"].as_i64().unwrap()
    };
    assert_eq!(committed().await, -1);
    assert_eq!(broker.poll_values(&a).await, [0, 1, 2, 3, 4]);
    assert_eq!(committed().await, -1);
    let offsets_at = |offset| json!([{ "topic": "t", "partition": 0, "offset": offset }]);
    for (body, status, expected) in [
        (json!({ "offsets": offsets_at(1) }), StatusCode::OK, 2),
        (json!({ "offsets": offsets_at(-1) }), StatusCode::OK, 0),
        (
            json!({ "offsets": offsets_at(-2) }),
            StatusCode::BAD_REQUEST,
            0,
        ),
        (
            json!({ "partitions": offsets_at(1) }),
            StatusCode::NO_CONTENT,
            1,
        ),
        (Value::Null, StatusCode::OK, 5),
        (json!({}), StatusCode::OK, 5),
    ] {
        let response = broker.send(Method::POST, &offsets, body).await;
        assert_eq!(response.status, status, "{response:?}");
        assert_eq!(committed().await, expected);
    }
    let unassigned = json!({ "offsets": [{ "topic": "t", "partition": 9, "offset": 1 }] });
    let rejected = broker.send(Method::POST, &offsets, unassigned).await;
    assert_eq!(
        (rejected.status.as_u16(), rejected.error_code()),
        (409, 40903)
    );
}

#[tokio::test]
async fn a_commit_applies_exactly_the_offsets_in_its_body() {
    let broker = TestBroker::coordinating().await;
    broker.produce_values(0, 0..5).await;
    broker.produce_values(1, 5..9).await;
    let manual = json!({ "auto.commit.enable": false });
    let consumer = broker.create_consumer("a", manual).await;
    assert_eq!(broker.poll_values(&consumer).await.len(), 9);
    let path = format!("{consumer}/offsets");
    let at = |partition, offset| json!([{ "topic": "t", "partition": partition, "offset": offset, "metadata": "m" }]);
    for (body, status, expected) in [
        (json!({ "ofsets": at(0, 1) }), 422, json!([])),
        (at(0, 1)[0].clone(), 422, json!([])),
        (json!({ "offsets": [] }), 200, json!([])),
        (
            json!({ "offsets": at(0, 1), "partitions": at(1, 4) }),
            200,
            json!([[2, "m"], [4, "m"]]),
        ),
        (json!({ "offsets": null }), 200, json!([[5, ""], [4, "m"]])),
    ] {
        let response = broker.send(Method::POST, &path, body.clone()).await;
        assert_eq!(response.status, status, "{body}: {response:?}");
        let committed = broker.get(&path).await.json();
        let committed = committed["offsets"].as_array().unwrap().iter();
        let committed: Value = committed
            .map(|it| json!([it["offset"], it["metadata"]]))
            .collect();
        assert_eq!(committed, expected, "{body}");
    }
}

#[tokio::test]
async fn a_commit_reports_uncommitted_records_of_a_revoked_partition_once() {
    let broker = TestBroker::coordinating().await;
    broker.produce_values(0, 0..5).await;
    let manual = json!({ "auto.commit.enable": false });
    let consumer = broker.create_consumer("a", manual).await;
    assert_eq!(broker.poll_values(&consumer).await.len(), 5);
    let subscription = format!("{consumer}/subscription");
    broker
        .send(Method::POST, &subscription, json!({ "topics": ["u"] }))
        .await;
    let path = format!("{consumer}/offsets");
    let rejected = broker.send(Method::POST, &path, Value::Null).await;
    assert_eq!(
        (rejected.status.as_u16(), rejected.error_code()),
        (409, 40903)
    );
    assert!(
        rejected.text.contains("t-0 was not committed"),
        "{rejected:?}"
    );
    assert_eq!(
        broker.send(Method::POST, &path, Value::Null).await.status,
        200
    );
}

#[tokio::test]
async fn the_karapace_profile_accepts_extra_settings_and_an_empty_offset_list() {
    let broker = TestBroker::coordinating().await;
    broker.produce_values(0, 0..5).await;
    let post = async |profile: &str, path: &str, body: &Value| {
        let request = Request::post(path).header("kafka-rest-compat", profile);
        broker
            .request(request.body(Body::from(body.to_string())).unwrap())
            .await
    };
    let settings = json!({
        "name": "a", "format": "json", "consumer.request.timeout.ms": 11000, "fetch.min.bytes": "1",
        "enable.auto.commit": false, "topic.metadata.refresh.interval.ms": 100,
        "session.timeout.ms": "45000",
    });
    for (profile, body, status) in [
        ("confluent", &settings, 422),
        ("karapace", &json!({ "formt": "json" }), 422),
        (
            "karapace",
            &json!({ "auto.offset.reset": "soon", "a.b": 1 }),
            422,
        ),
        ("karapace", &json!({ "fetch.min.bytes": "x" }), 400),
        ("karapace", &settings, 200),
    ] {
        let created = post(profile, "/consumers/g", body).await;
        assert_eq!(created.status, status, "{profile} {body}: {created:?}");
    }
    let consumer = "/consumers/g/instances/a";
    let (subscription, offsets) = (
        format!("{consumer}/subscription"),
        format!("{consumer}/offsets"),
    );
    post("karapace", &subscription, &json!({ "topics": ["t"] })).await;
    assert_eq!(broker.poll_values(consumer).await, [0, 1, 2, 3, 4]);
    let committed = post("karapace", &offsets, &json!({ "offsets": [] })).await;
    assert_eq!(committed.status, 204);
    assert_eq!(broker.get(&offsets).await.json()["offsets"][0]["offset"], 5);
}

#[tokio::test]
async fn consumer_resumes_at_the_seek_position() {
    let broker = TestBroker::coordinating().await;
    broker.produce_values(0, 0..5).await;
    let a = broker.create_consumer("a", Value::Null).await;
    let first_partition = json!({ "partitions": [{ "topic": "t", "partition": 0 }] });
    let position = json!({ "offsets": [{ "topic": "t", "partition": 0, "offset": 3 }] });
    for (path, body, expected) in [
        ("positions", position, vec![3, 4]),
        (
            "positions/beginning",
            first_partition.clone(),
            vec![0, 1, 2, 3, 4],
        ),
        ("positions/end", first_partition, vec![]),
    ] {
        let response = broker
            .send(Method::POST, &format!("{a}/{path}"), body)
            .await;
        assert_eq!(response.status, StatusCode::NO_CONTENT, "{response:?}");
        assert_eq!(broker.poll_values(&a).await, expected, "{path}");
    }
}

#[tokio::test]
async fn create_consumer_rejects_a_json_array() {
    let broker = TestBroker::coordinating().await;
    for body in [json!([]), json!([null, "a"])] {
        let rejected = broker.send(Method::POST, "/consumers/g", body).await;
        assert_eq!(
            (rejected.status.as_u16(), rejected.error_code()),
            (400, 400)
        );
    }
}

#[tokio::test]
async fn base_uri_resolves_for_unicode_and_long_consumer_names() {
    let broker = TestBroker::coordinating().await;
    let long = "x".repeat(15 * 1024);
    for name in [
        "ключ",
        "消费者",
        "قارئ",
        "a b/c%2F?d#e&f=g",
        "👩‍🚀\u{7f}\n",
        "...",
        &long,
    ] {
        let group = format!("/consumers/{}", percent_encode(name));
        let created = broker.send(Method::POST, &group, json!({ "name": name }));
        let created = created.await.json();
        assert_eq!(created["instance_id"], name, "{created}");
        let uri = created["base_uri"].as_str().unwrap();
        let path = uri.strip_prefix("http://127.0.0.1:8082").unwrap();
        let response = broker.get(&format!("{path}/subscription")).await;
        assert_eq!(response.status, StatusCode::OK, "{name}: {response:?}");
    }
    let too_long = "x".repeat(16 * 1024 + 1);
    // Each character takes nine bytes when percent-encoded.
    let too_long_encoded = "消".repeat(5_000);
    for name in ["", ".", "..", &too_long, &too_long_encoded] {
        let rejected = broker.send(Method::POST, "/consumers/g", json!({ "name": name }));
        let rejected = rejected.await;
        assert_eq!(
            rejected.status.as_u16(),
            422,
            "{}: {rejected:?}",
            name.len()
        );
    }
}

/// Percent-encodes a name as a path segment, escaping every byte except lower-case letters.
fn percent_encode(name: &str) -> String {
    let escaped = name.bytes().map(|byte| match byte {
        b'a'..=b'z' => char::from(byte).to_string(),
        _ => format!("%{byte:02X}"),
    });
    escaped.collect()
}

#[tokio::test]
async fn repeated_read_number_returns_the_same_records() {
    let broker = TestBroker::coordinating().await;
    broker.produce_values(0, 0..3).await;
    let a = broker.create_consumer("a", Value::Null).await;
    let read = async |number: u64| {
        let path = format!("{a}/records?timeout=0&max_bytes=1&read={number}");
        broker.get(&path).await.json()[0]["value"].clone()
    };
    for (number, expected) in [(1, 0), (1, 0), (2, 1), (2, 1), (2, 1), (3, 2)] {
        assert_eq!(read(number).await, expected, "read {number}");
    }
    assert_eq!(read(4).await, Value::Null);
}

/// Polls under `number`, and returns the values received.
async fn numbered_poll(broker: &TestBroker, consumer: &str, number: u64) -> Value {
    let path = format!("{consumer}/records?timeout=0&read={number}");
    let response = broker.get(&path).await;
    assert_eq!(response.status, StatusCode::OK, "{response:?}");
    let records = response.json();
    let values = records.as_array().unwrap().iter();
    values.map(|record| record["value"].clone()).collect()
}

#[tokio::test]
async fn delayed_attempt_of_an_earlier_poll_is_rejected() {
    let broker = TestBroker::coordinating().await;
    let a = broker.create_consumer("a", Value::Null).await;
    for number in 1..=3 {
        assert_eq!(numbered_poll(&broker, &a, number).await, json!([]));
    }
    broker.produce_values(0, 0..2).await;
    let delayed = broker.get(&format!("{a}/records?timeout=0&read=2")).await;
    assert_eq!(delayed.status, StatusCode::CONFLICT, "{delayed:?}");
    assert_eq!(numbered_poll(&broker, &a, 4).await, json!([0, 1]));

    broker.produce_values(0, 2..3).await;
    assert_eq!(numbered_poll(&broker, &a, 1).await, json!([2]));
    assert_eq!(numbered_poll(&broker, &a, 2).await, json!([]));
}

#[tokio::test]
async fn repeated_poll_takes_no_records_that_arrived_after_the_first_response() {
    let broker = TestBroker::coordinating().await;
    broker.produce_values(0, 0..2).await;
    let a = broker.create_consumer("a", Value::Null).await;
    assert_eq!(numbered_poll(&broker, &a, 1).await, json!([0, 1]));
    broker.produce_values(0, 2..4).await;
    assert_eq!(numbered_poll(&broker, &a, 1).await, json!([0, 1]));
    assert_eq!(numbered_poll(&broker, &a, 2).await, json!([2, 3]));
}

#[tokio::test]
async fn next_poll_does_not_acknowledge_what_only_a_repeated_poll_received() {
    let broker = TestBroker::coordinating().await;
    let a = broker.create_consumer("a", Value::Null).await;
    assert_eq!(numbered_poll(&broker, &a, 1).await, json!([]));
    broker.produce_values(0, 0..2).await;
    assert_eq!(numbered_poll(&broker, &a, 1).await, json!([0, 1]));
    assert_eq!(numbered_poll(&broker, &a, 2).await, json!([0, 1]));

    let offsets = format!("{a}/offsets");
    let committed = broker.send(Method::POST, &offsets, Value::Null).await;
    assert!(committed.status.is_success(), "{committed:?}");
    broker.produce_values(0, 2..3).await;
    assert_eq!(numbered_poll(&broker, &a, 2).await, json!([2]));
    assert_eq!(numbered_poll(&broker, &a, 3).await, json!([2]));
    assert_eq!(numbered_poll(&broker, &a, 4).await, json!([]));
}

#[tokio::test]
async fn only_a_returned_token_confirms_records() {
    let broker = TestBroker::coordinating().await;
    broker.produce_values(0, 0..3).await;
    let a = broker
        .create_consumer("a", json!({ "auto.commit.enable": false }))
        .await;
    let poll = async |token: &str, expected: Value| {
        let response = broker
            .get(&format!("{a}/records?timeout=0&max_bytes=1&token={token}"))
            .await;
        assert_eq!(response.json()[0]["value"], expected, "{response:?}");
        response.headers["consumer-token"]
            .to_str()
            .unwrap()
            .to_owned()
    };
    let commit = async |query: &str| {
        let status = broker
            .send(Method::POST, &format!("{a}/offsets?{query}"), Value::Null)
            .await
            .status;
        (
            status.as_u16(),
            broker.get(&format!("{a}/offsets")).await.json()["offsets"][0]["offset"].as_i64(),
        )
    };
    let first = poll("start", json!(0)).await;
    poll("", json!(0)).await;
    let second = poll(&first, json!(1)).await;
    poll(&first, json!(1)).await;
    assert_eq!(commit("").await, (409, None));
    assert_eq!(commit("token=7").await, (400, None));
    assert_eq!(commit(&format!("token={second}")).await, (200, Some(2)));
    let third = poll(&second, json!(2)).await;
    assert_eq!(commit(&format!("token={second}")).await, (200, Some(2)));
    assert_eq!(poll(&third, Value::Null).await, third);
    assert_eq!(commit(&format!("token={first}")).await, (409, Some(2)));
    assert_eq!(commit(&format!("token={third}")).await, (200, Some(3)));
}

#[tokio::test]
async fn record_larger_than_max_bytes_is_returned_alone() {
    let broker = TestBroker::coordinating().await;
    broker.produce_values(0, 100..103).await;
    let a = broker.create_consumer("a", Value::Null).await;
    for expected in 100..103 {
        let response = broker
            .get(&format!("{a}/records?timeout=0&max_bytes=1"))
            .await;
        let records = response.json();
        assert_eq!(records.as_array().unwrap().len(), 1);
        assert_eq!(records[0]["value"], expected);
    }
}

#[tokio::test]
async fn v1_client_reads_a_topic_without_subscribing() {
    let broker = TestBroker::coordinating().await;
    broker.produce_values(0, 0..2).await;
    let settings = json!({ "id": "old", "format": "json", "auto.offset.reset": "smallest" });
    broker.send(Method::POST, "/consumers/g", settings).await;
    let read = "/consumers/g/instances/old/topics";
    let response = broker.get(&format!("{read}/t?max_bytes=1")).await;
    let first = json!([{ "key": null, "value": 0, "partition": 0, "offset": 0 }]);
    assert_eq!(response.json(), first, "{response:?}");
    assert_eq!(
        response.headers["content-type"],
        "application/vnd.kafka.json.v1+json"
    );
    assert_eq!(broker.get(&format!("{read}/t")).await.json()[0]["value"], 1);
    let unknown = broker.get(&format!("{read}/none")).await;
    assert_eq!(
        (unknown.status.as_u16(), unknown.error_code()),
        (404, 40401)
    );
    let subscription_path = "/consumers/g/instances/old/subscription";
    let more = json!({ "topics": ["t", "u"] });
    broker.send(Method::POST, subscription_path, more).await;
    let rejected = broker.get(&format!("{read}/t")).await;
    assert_eq!(
        (rejected.status.as_u16(), rejected.error_code()),
        (409, 40901)
    );
}

#[tokio::test]
async fn invalid_consumer_requests_get_rest_proxy_error_codes() {
    let broker = TestBroker::coordinating().await;
    let a = broker.create_consumer("a", Value::Null).await;
    let assigned = json!({ "partitions": [{ "topic": "t", "partition": 0 }] });
    for (method, path, body, code) in [
        (Method::POST, "/consumers/g", json!({ "name": "a" }), 40902),
        (Method::POST, "/consumers/g", json!({ "nane": "a" }), 422),
        (
            Method::GET,
            "/consumers/g/instances/b/records",
            Value::Null,
            40403,
        ),
        (
            Method::POST,
            "/consumers/g/instances/b/offsets",
            json!({ "offsets": [] }),
            40403,
        ),
        (
            Method::POST,
            "/consumers/g/instances/a/assignments",
            assigned,
            40903,
        ),
        (
            Method::POST,
            "/consumers/g/instances/a/subscription",
            json!({ "topic_pattern": "t.*" }),
            40903,
        ),
        (
            Method::POST,
            "/consumers/g/instances/a/subscription",
            json!({ "topics": ["t"], "topic_pattern": "t.*" }),
            40903,
        ),
    ] {
        let description = format!("{method} {path} {body}");
        let rejected = broker.send(method, path, body).await;
        assert_eq!(rejected.error_code(), code, "{description}");
    }
    let request = Request::get(format!("{a}/records"))
        .header("accept", "application/vnd.kafka.binary.v2+json")
        .body(Body::empty());
    let rejected = broker.request(request.unwrap()).await;
    assert_eq!(
        (rejected.status.as_u16(), rejected.error_code()),
        (406, 40601)
    );
}

#[tokio::test]
async fn group_reports_its_members_and_lag() {
    let broker = TestBroker::coordinating().await;
    broker.produce_values(0, 0..5).await;
    let a = broker.create_consumer("a", Value::Null).await;
    let groups = format!("/v3/clusters/{}/consumer-groups", cluster_id());
    let list = broker.get(&groups).await.json();
    assert_eq!(list["data"][0]["consumer_group_id"], "g");
    assert_eq!(list["data"][0]["state"], "STABLE");
    let members = broker.get(&format!("{groups}/g/consumers")).await.json();
    assert_eq!(members["data"][0]["consumer_id"], "a");
    assert_eq!(members["data"][0]["partitions_count"], 3);
    let set = json!({ "data": [{ "topic_name": "t", "partition_id": 0, "next_offset": 2 }] });
    let offsets = format!("{groups}/g/offsets");
    let rejected = broker.send(Method::PUT, &offsets, set.clone()).await;
    assert_eq!(
        rejected.json()["kafka_error"],
        "UNKNOWN_MEMBER_ID",
        "{rejected:?}"
    );
    assert_eq!(
        broker.send(Method::DELETE, &a, Value::Null).await.status,
        StatusCode::NO_CONTENT
    );
    let done = broker.send(Method::PUT, &offsets, set).await;
    assert_eq!(done.status, StatusCode::NO_CONTENT, "{done:?}");
    let lag = broker
        .get(&format!("{groups}/g/lags/t/partitions/0"))
        .await
        .json();
    assert_eq!(
        (&lag["current_offset"], &lag["lag"]),
        (&json!(2), &json!(3))
    );
    let summary = broker.get(&format!("{groups}/g/lag-summary")).await.json();
    assert_eq!(
        (&summary["total_lag"], &summary["max_lag_partition_id"]),
        (&json!(3), &json!(0))
    );
    let deleted = broker
        .send(Method::DELETE, &format!("{groups}/g"), Value::Null)
        .await;
    assert_eq!(deleted.status, StatusCode::NO_CONTENT, "{deleted:?}");
    assert_eq!(
        broker.get(&format!("{groups}/g")).await.status,
        StatusCode::NOT_FOUND
    );
}

#[tokio::test]
async fn group_metrics_omit_the_lag_of_an_unresponsive_leader() {
    let broker = TestBroker::coordinating().await;
    // Broker 2 leads the last partition. Its listener accepts connections but never responds.
    let unresponsive = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let metadata = image("t", &[Some(1), Some(1), Some(2)]);
    let metadata = with_topic(&metadata, OFFSETS_TOPIC, 2, 3);
    let address = unresponsive.local_addr().unwrap().to_string();
    let metadata = with_address(&metadata, BrokerId(2), &address);
    broker.set_image(metadata).await;
    broker.produce_values(0, 0..5).await;
    broker.produce_values(1, 0..4).await;
    for (group, offsets) in [("near", [(0, 2), (1, 3)]), ("far", [(0, 1), (2, 7)])] {
        let data = offsets.map(|(partition, next)| {
            json!({ "topic_name": "t", "partition_id": partition, "next_offset": next })
        });
        let path = format!(
            "/v3/clusters/{}/consumer-groups/{group}/offsets",
            cluster_id()
        );
        let set = broker.send(Method::PUT, &path, json!({ "data": data }));
        assert_eq!(set.await.status, StatusCode::NO_CONTENT);
    }
    broker.create_consumer("a", Value::Null).await;
    let started = std::time::Instant::now();
    let page = broker.get("/metrics").await.text;
    let elapsed = started.elapsed();
    assert!(elapsed < Duration::from_secs(4), "{elapsed:?}");
    for line in [
        r#"kafka_consumergroup_lag{consumergroup="near",topic="t",partition="0"} 3"#,
        r#"kafka_consumergroup_lag{consumergroup="near",topic="t",partition="1"} 1"#,
        r#"kafka_consumergroup_lag_sum{consumergroup="near",topic="t"} 4"#,
        r#"kafka_consumergroup_lag{consumergroup="far",topic="t",partition="0"} 4"#,
        r#"kafka_consumergroup_current_offset{consumergroup="far",topic="t",partition="2"} 7"#,
        r#"kafka_consumergroup_members{consumergroup="far"} 0"#,
        r#"kafka_consumergroup_members{consumergroup="g"} 1"#,
        r#"trimaran_broker_consumer_groups{state="Empty"} 2"#,
        r#"trimaran_broker_consumer_groups{state="Stable"} 1"#,
        "trimaran_broker_consumer_group_rebalances_total 1",
    ] {
        assert!(page.lines().any(|it| it == line), "no {line} in {page}");
    }
    for unknown in [
        r#"kafka_consumergroup_lag{consumergroup="far",topic="t",partition="2"}"#,
        r#"kafka_consumergroup_lag_seconds{consumergroup="far",topic="t",partition="2"}"#,
        r#"kafka_consumergroup_lag_sum{consumergroup="far""#,
    ] {
        assert!(!page.contains(unknown), "{unknown} in {page}");
    }
}

#[tokio::test]
async fn offsets_topic_is_hidden_and_rejects_client_changes() {
    let broker = TestBroker::coordinating().await;
    assert_eq!(broker.get("/topics").await.json(), json!(["t"]));
    let records = json!({ "records": [{ "key": 1, "value": 1 }] }).to_string();
    let rejected = broker
        .post("/topics/__consumer_offsets", JSON, &records)
        .await;
    assert_eq!(
        (rejected.status.as_u16(), rejected.error_code()),
        (400, 40002)
    );
    let topic = format!("/v3/clusters/{}/topics/__consumer_offsets", cluster_id());
    let more = json!({ "partitions_count": 100 });
    let rejected = broker.send(Method::PATCH, &topic, more).await;
    assert_eq!(rejected.json()["kafka_error"], "INVALID_PARTITIONS");
}

#[tokio::test]
async fn consumer_may_subscribe_to_an_internal_topic() {
    let broker = TestBroker::coordinating().await;
    for name in ["v1", "v2"] {
        let body = json!({ "name": name });
        let created = broker.send(Method::POST, "/consumers/g", body).await;
        assert_eq!(created.status, StatusCode::OK, "{created:?}");
    }
    let topic = "__transaction_state";
    let v1_poll = format!("/consumers/g/instances/v1/topics/{topic}?timeout=0");
    let polled = broker.get(&v1_poll).await;
    assert_eq!((polled.status, polled.json()), (StatusCode::OK, json!([])));
    let subscription = |name| format!("/consumers/g/instances/{name}/subscription");
    let topics = json!({ "topics": [topic] });
    broker
        .send(Method::POST, &subscription("v2"), topics.clone())
        .await;
    for name in ["v1", "v2"] {
        assert_eq!(broker.get(&subscription(name)).await.json(), topics);
    }
}
