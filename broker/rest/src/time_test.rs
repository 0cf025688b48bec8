//! Tests of the `timestamp` query parameter, with in-memory partitions.

use serde_json::{Value, json};
use trimaran_test_broker::TestBroker;

use crate::test_client::HttpClient;

const JSON: &str = "application/vnd.kafka.json.v2+json";
const PARTITION: &str = "/topics/t/partitions/0";

#[tokio::test]
async fn timestamp_selects_the_offset_for_lookups_and_reads() {
    let broker = TestBroker::serving().await;
    let body = r#"{"records":[{"value":1,"timestamp":1700000000000},
        {"value":2,"timestamp":"2023-11-14T22:13:30.000Z"},{"value":3,"timestamp":1700000005000}]}"#;
    let response = broker.post(PARTITION, JSON, body).await;
    assert_eq!(response.status, 200, "{response:?}");
    for (time, offset, timestamp) in [
        ("0", json!(0), json!(1_700_000_000_000_i64)),
        ("1700000000001", json!(1), json!(1_700_000_010_000_i64)),
        (
            "2023-11-14T22:13:30Z",
            json!(1),
            json!(1_700_000_010_000_i64),
        ),
        ("max", json!(1), json!(1_700_000_010_000_i64)),
        (
            "2023-11-15T00:13:30%2B02:00",
            json!(1),
            json!(1_700_000_010_000_i64),
        ),
        // An unescaped plus sign is decoded as a space.
        (
            "2023-11-15T00:13:30.0+02:00",
            json!(1),
            json!(1_700_000_010_000_i64),
        ),
        ("2023-11-14T22:13:30.001Z", Value::Null, Value::Null),
        ("2023-11-14T21:13:30.001-01", Value::Null, Value::Null),
    ] {
        let response = broker
            .get(&format!("{PARTITION}/offsets?timestamp={time}"))
            .await;
        assert_eq!(
            response.json(),
            json!({"beginning_offset":0,"end_offset":3,"offset":offset,"timestamp":timestamp}),
            "{time}"
        );
        let read = format!("{PARTITION}/records?timestamp={time}&timeout=0");
        let read = broker.get(&read).await.json();
        assert_eq!(read[0]["offset"], offset, "{time}");
    }
    let empty = "/topics/t/partitions/1/offsets?timestamp=max";
    assert_eq!(
        broker.get(empty).await.json(),
        json!({"beginning_offset":0,"end_offset":0,"offset":null,"timestamp":null})
    );
    // A parameter without a value is treated as absent, like any other parameter.
    let bounds = broker.get(&format!("{PARTITION}/offsets?timestamp=")).await;
    assert_eq!(bounds.json(), json!({"beginning_offset":0,"end_offset":3}));
}

#[tokio::test]
async fn invalid_timestamp_is_rejected() {
    let broker = TestBroker::serving().await;
    for (query, fragment) in [
        ("records?offset=0&timestamp=5", "'offset' and 'timestamp'"),
        (
            "records?offset=latest&timestamp=max",
            "'offset' and 'timestamp'",
        ),
        ("records?timeout=0", "'timestamp'"),
        ("records?timestamp=-1", "'-1'"),
        ("records?timestamp=2026-11-21T10:00:00%2B1", "+1"),
        ("offsets?timestamp=latest", "'latest'"),
        ("offsets?timestamp=MAX", "'MAX'"),
        ("offsets?timestamp=1.5", "'1.5'"),
        ("offsets?timestamp=253402300800000", "253402300800000"),
        (
            "offsets?timestamp=9223372036854775808",
            "9223372036854775808",
        ),
    ] {
        let response = broker.get(&format!("{PARTITION}/{query}")).await;
        assert_eq!(response.status, 400, "{query}: {response:?}");
        assert_eq!(response.error_code(), 40002, "{query}");
        assert_eq!(response.json()["retriable"], false, "{query}");
        let message = response.json()["message"].to_string();
        assert!(message.contains(fragment), "{query}: {message}");
    }
    let long = format!("{PARTITION}/offsets?timestamp={}", "9".repeat(2_000));
    let rejected = broker.get(&long).await;
    assert_eq!(rejected.error_code(), 40002);
    assert!(rejected.text.len() < 400, "{}", rejected.text);
}
