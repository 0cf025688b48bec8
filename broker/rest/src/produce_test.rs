//! Tests of what a produce request stores, with in-memory partitions.

use axum::body::Body;
use axum::http::Request;
use futures_util::StreamExt as _;
use serde_json::{Value, json};
use trimaran_api::headers::IDEMPOTENCY_KEY;
use trimaran_test_broker::{TestBroker, cluster_id};
use trimaran_test_replicas::partition;

use crate::test_client::HttpClient;

const JSON: &str = "application/vnd.kafka.json.v2+json";

async fn end_offsets(broker: &TestBroker) -> Vec<Value> {
    let mut ends = Vec::new();
    for partition in 0..2 {
        let path = format!("/topics/t/partitions/{partition}/offsets");
        ends.push(broker.get(&path).await.json()["end_offset"].clone());
    }
    ends
}

#[tokio::test(start_paused = true)]
async fn equivalent_json_keys_map_to_the_same_partition() {
    let broker = TestBroker::serving().await;
    let mut successes = 0;
    for (first_key, second_key) in [
        (r#""Müller""#, r#""M\u00fcller""#),
        (r#""Jürgen""#, r#""J\u00FCrgen""#),
        (r#""😀""#, r#""\ud83d\ude00""#),
        (r#"{"id":1}"#, r#"{"id": 1}"#),
        (r#"{"id":2}"#, "{\n  \"id\": 2\n}"),
        (r#"{"id":[3,4.5]}"#, r#"{"\u0069d":[3, 4.50]}"#),
    ] {
        let mut results = Vec::new();
        for key in [first_key, second_key] {
            let body = format!(r#"{{"records":[{{"key":{key},"value":1}}]}}"#);
            let response = broker.post("/topics/t", JSON, &body).await;
            // One of the three partitions has no leader.
            results.push((
                response.status,
                response.json()["offsets"][0]["partition"].clone(),
            ));
        }
        assert_eq!(results[0], results[1], "{first_key} {second_key}");
        successes += usize::from(results[0].0 == 200);
    }
    assert!(successes > 0);
}

#[tokio::test]
async fn body_with_an_unknown_field_writes_nothing() {
    let broker = TestBroker::serving().await;
    let v3 = format!("/v3/clusters/{}/topics/t/records:batch", cluster_id());
    for (path, content_type, body) in [
        (
            "/topics/t/partitions/0",
            JSON,
            r#"{"records":[{"key":"k","value":1},{"key":"k","Value":1}]}"#,
        ),
        (
            "/topics/t/partitions/0",
            JSON,
            r#"{"records":[{"key":"k","value":1}],"Value":1}"#,
        ),
        (
            &v3,
            "application/json",
            r#"{"entries":[{"id":"1","partition_id":0},{"id":"2","partition_id":0,"Value":1}]}"#,
        ),
    ] {
        let response = broker.post(path, content_type, body).await;
        assert_eq!(
            (response.status.as_u16(), response.error_code()),
            (422, 422),
            "{body}"
        );
        assert!(
            response.text.contains("Unrecognized field: Value"),
            "{response:?}"
        );
    }
    assert_eq!(end_offsets(&broker).await, [json!(0), json!(0)]);
}

#[tokio::test(start_paused = true)]
async fn batch_response_reports_each_entry_by_id() {
    let broker = TestBroker::serving().await;
    let body = r#"{"entries":[
        {"id":"a","partition_id":1,"key":{"type":"JSON","data":{"id": 1}},
            "value":{"type":"STRING","data":"x"},"timestamp":"2023-11-01T10:00:00.5+02:00"},
        {"id":"b","partition_id":1,"value":{"type":"BINARY","data":"!!"}},
        {"id":"c","partition_id":2,"value":{"type":"JSON","data":1}},
        {"id":"d","partition_id":-1,"value":{"type":"JSON","data":1}},
        {"id":"e","partition_id":1}]}"#;
    for base in ["", "/kafka"] {
        let path = format!("{base}/v3/clusters/{}/topics/t/records:batch", cluster_id());
        let response = broker.post(&path, "application/json", body).await;
        assert_eq!(response.status, 207, "{response:?}");
        let results = response.json();
        let offset = u64::from(!base.is_empty()) * 2;
        assert_eq!(
            results["successes"][0],
            json!({"id":"a","cluster_id":cluster_id(),"topic_name":"t","partition_id":1,
                "offset":offset,"timestamp":"2023-11-01T08:00:00.500Z",
                "key":{"type":"JSON","size":8},"value":{"type":"STRING","size":1}})
        );
        assert_eq!(results["successes"][1]["id"], "e");
        assert_eq!(results["successes"][1]["offset"], offset + 1);
        let failures: Vec<_> = results["failures"]
            .as_array()
            .unwrap()
            .iter()
            .map(|failure| (&failure["id"], &failure["error_code"]))
            .collect();
        assert_eq!(
            failures,
            [
                (&json!("b"), &json!(400)),
                (&json!("c"), &json!(50003)),
                (&json!("d"), &json!(40402)),
            ]
        );
        assert!(results["failures"][0]["message"].is_string());
    }
}

#[tokio::test]
async fn same_idempotency_key_is_stored_once() {
    let v3 = format!("/v3/clusters/{}/topics/t/records", cluster_id());
    let record = r#"{"partition_id":1,"value":{"type":"STRING","data":"x"}}"#;
    let entry = r#"{"entries":[{"id":"1","partition_id":1}]}"#;
    for (path, content_type, body, status) in [
        (
            "/topics/t/partitions/1",
            JSON,
            r#"{"records":[{"value":1}]}"#,
            200,
        ),
        (&v3, "application/json", record, 200),
        (&format!("{v3}:batch"), "application/json", entry, 207),
    ] {
        let broker = TestBroker::serving().await;
        let send = |key: &'static str| {
            let request = Request::post(path)
                .header("content-type", content_type)
                .header(IDEMPOTENCY_KEY, key)
                .body(Body::from(body.to_owned()))
                .unwrap();
            broker.request(request)
        };
        for key in ["a", "\"a\"", "b"] {
            let response = send(key).await;
            assert_eq!(response.status, status, "{response:?}");
        }
        let stored = broker.partitions.stored(partition(1, 1));
        let producers: Vec<_> = stored.iter().map(|it| it.header().producer).collect();
        assert!(
            matches!(producers[..], [Some(a), Some(b)] if a != b),
            "{producers:?}"
        );
        assert_eq!(send("").await.error_code(), 400);
    }
}

#[tokio::test(start_paused = true)]
async fn slow_upload_does_not_consume_the_produce_timeout() {
    let broker = TestBroker::serving().await;
    let v3 = format!("/v3/clusters/{}/topics/t/records:batch", cluster_id());
    for (path, content_type, chunks) in [
        (
            "/topics/t/partitions/0",
            JSON,
            [r#"{"records":["#, r#"{"value":1}]}"#],
        ),
        (
            &v3,
            "application/json",
            [r#"{"entries":["#, r#"{"id":"1","partition_id":0}]}"#],
        ),
    ] {
        let slow_body = futures_util::stream::iter(chunks).then(|chunk| async move {
            tokio::time::sleep(std::time::Duration::from_secs(20)).await;
            Ok::<_, std::convert::Infallible>(chunk)
        });
        let request = Request::post(path).header("content-type", content_type);
        let request = request.body(Body::from_stream(slow_body)).unwrap();
        let response = broker.request(request).await;
        assert!(response.text.contains(r#""offset":"#), "{response:?}");
    }
}
