//! Tests of the HTTP conventions that REST proxy clients rely on for every resource.

use axum::body::Body;
use axum::http::Request;
use serde_json::{Value, json};
use trimaran_test_broker::{TestBroker, cluster_id};

use super::test_client::TestResponse;
use crate::test_client::HttpClient;

const V2: &str = "application/vnd.kafka.v2+json";
const JSON: &str = "application/vnd.kafka.json.v2+json";

async fn get_with_header(broker: &TestBroker, path: &str, header: (&str, &str)) -> TestResponse {
    let request = Request::get(path).header(header.0, header.1);
    broker.request(request.body(Body::empty()).unwrap()).await
}

async fn post(
    broker: &TestBroker,
    path: &str,
    content_type: &str,
    body: impl Into<Body>,
) -> TestResponse {
    let request = Request::post(path).header("content-type", content_type);
    broker.request(request.body(body.into()).unwrap()).await
}

#[tokio::test]
async fn error_responses_use_the_media_type_of_their_api() {
    let broker = TestBroker::serving().await;
    for path in [
        "/topics/nowhere",
        "/topics/t/partitions/9",
        "/topics/t/partitions/0/records",
    ] {
        let response = broker.get(path).await;
        assert!(response.status.is_client_error());
        assert_eq!(response.headers["content-type"], V2, "{path}");
    }
    let wrong_type = broker.post("/topics/t", "text/html", "{}").await;
    let request = Request::delete("/topics/t").body(Body::empty()).unwrap();
    let wrong_method = broker.request(request).await;
    assert_eq!(
        (wrong_type.status.as_u16(), wrong_method.status.as_u16()),
        (415, 405)
    );
    for response in [wrong_type, wrong_method] {
        assert_eq!(response.headers["content-type"], V2);
    }
    let topics = format!("/v3/clusters/{}/topics", cluster_id());
    for (response, status) in [
        (broker.get("/v3/clusters/nobody").await, 404),
        (broker.post(&topics, "text/xml", "{}").await, 415),
    ] {
        assert_eq!(response.status, status);
        assert_eq!(response.headers["content-type"], "application/json");
    }
}

#[tokio::test]
async fn unsupported_accept_is_rejected_before_the_handler_runs() {
    let broker = TestBroker::serving().await;
    let topic = format!("/v3/clusters/{}/topics/t", cluster_id());
    for path in [
        "/topics",
        "/brokers",
        "/topics/t/partitions/0/offsets",
        &topic,
        "/kafka/v3/clusters",
    ] {
        for accept in [
            "text/html",
            "application/xml, image/*",
            "application/json;q=0",
        ] {
            let response = get_with_header(&broker, path, ("accept", accept)).await;
            assert_eq!(
                (response.status.as_u16(), response.error_code()),
                (406, 406),
                "{path} {accept}"
            );
        }
        for accept in ["", "*/*", "application/json", V2, "text/html, */*;q=0.1"] {
            let response = get_with_header(&broker, path, ("accept", accept)).await;
            assert_eq!(response.status, 200, "{path} {accept}");
        }
    }
    let request = Request::post("/topics/t/partitions/0")
        .header("content-type", JSON)
        .header("accept", "text/html")
        .body(Body::from(r#"{"records":[{"value":1}]}"#));
    assert_eq!(broker.request(request.unwrap()).await.status, 406);
    let offsets = broker.get("/topics/t/partitions/0/offsets").await.json();
    assert_eq!(offsets["end_offset"], 0);
}

#[tokio::test]
async fn invalid_path_parameters_get_rest_proxy_error_codes() {
    let broker = TestBroker::serving().await;
    let v3 = format!("/v3/clusters/{}", cluster_id());
    for (path, status, code) in [
        ("/topics/a%20b".to_owned(), 400, 40002),
        ("/topics/a%20b/partitions/0/offsets".to_owned(), 400, 40002),
        (format!("{v3}/topics/a%20b"), 400, 40002),
        (format!("{v3}/topics/a%20b/configs"), 400, 40002),
        ("/topics/t/partitions/-1".to_owned(), 404, 40402),
        (
            "/topics/t/partitions/-1/records?offset=0".to_owned(),
            404,
            40402,
        ),
        (format!("{v3}/topics/t/partitions/-1"), 404, 40402),
        (format!("{v3}/topics/t/partitions/x"), 404, 404),
        (format!("{v3}/topics/t/partitions/0/replicas/99"), 404, 404),
        ("/v1/metadata/get/a/%2e%2e/b".to_owned(), 404, 404),
        (format!("{v3}/topics/t/configs/no.such"), 404, 404),
    ] {
        let response = broker.get(&path).await;
        let actual = (response.status.as_u16(), response.error_code());
        assert_eq!(actual, (status, code), "{path}: {}", response.text);
    }
    let empty = broker.post("/topics/t", JSON, " ").await;
    assert_eq!((empty.status.as_u16(), empty.error_code()), (422, 422));
    assert!(empty.text.contains("empty"), "{}", empty.text);
}

#[tokio::test]
async fn bodies_in_common_encodings_produce_the_same_records() {
    let text = "{\r\n \"records\": [{\"value\": \"M\u{fc}ller\", \"partition\": 0}]\r\n}\r\n";
    let utf16 = |bytes: fn(u16) -> [u8; 2]| -> Vec<u8> {
        let with_bom = std::iter::once(0xfeff).chain(text.encode_utf16());
        with_bom.flat_map(bytes).collect()
    };
    let latin1 = text.chars().map(|letter| u8::try_from(letter).unwrap());
    let broker = TestBroker::serving().await;
    let bodies = [
        (JSON.to_owned(), text.as_bytes().to_vec()),
        (JSON.to_owned(), format!("\u{feff}{text}").into_bytes()),
        (JSON.to_owned(), utf16(u16::to_le_bytes)),
        (format!("{JSON}; charset=utf-16"), utf16(u16::to_be_bytes)),
        (format!("{JSON}; charset=ISO-8859-1"), latin1.collect()),
    ];
    for (content_type, body) in &bodies {
        let response = post(&broker, "/topics/t", content_type, body.clone()).await;
        assert_eq!(response.status, 200, "{content_type}: {}", response.text);
    }
    let read = get_with_header(
        &broker,
        "/topics/t/partitions/0/records?offset=0&timeout=0",
        ("accept", JSON),
    );
    let read = read.await.json();
    let values: Vec<&Value> = read
        .as_array()
        .unwrap()
        .iter()
        .map(|record| &record["value"])
        .collect();
    assert_eq!(values, [&json!("M\u{fc}ller"); 5]);

    let records = format!("/v3/clusters/{}/topics/t/records", cluster_id());
    let record = b"{\"partition_id\":1,\"value\":{\"type\":\"STRING\",\"data\":\"M\xfcller\"}}";
    let content_type = "application/json; charset=latin1";
    let receipt = post(&broker, &records, content_type, record.to_vec())
        .await
        .json();
    assert_eq!(receipt["value"]["size"], "M\u{fc}ller".len());

    for path in [
        "/topics/t",
        &records,
        &format!("/v3/clusters/{}/topics", cluster_id()),
    ] {
        let content_type = if path == "/topics/t" {
            JSON
        } else {
            "application/json"
        };
        let response = post(
            &broker,
            path,
            &format!("{content_type}; charset=utf-32"),
            "{}",
        )
        .await;
        assert_eq!(response.error_code(), 400, "{path}");
        assert!(response.text.contains("utf-32"), "{}", response.text);
    }
}

#[tokio::test]
async fn links_use_the_host_that_the_client_requested() {
    let broker = TestBroker::serving().await;
    let path = format!("/v3/clusters/{}/topics/t", cluster_id());
    let response = get_with_header(&broker, &path, ("host", "kafka.example:18082"))
        .await
        .json();
    let topic_url = format!("http://kafka.example:18082{path}");
    assert_eq!(response["metadata"]["self"], topic_url);
    assert_eq!(
        response["partitions"]["related"],
        format!("{topic_url}/partitions")
    );
    let request = Request::get(&path)
        .header("host", "127.0.0.1:8082")
        .header("x-forwarded-host", "kafka.example")
        .header("x-forwarded-proto", "https");
    let response = broker
        .request(request.body(Body::empty()).unwrap())
        .await
        .json();
    assert_eq!(
        response["metadata"]["self"],
        format!("https://kafka.example{path}")
    );
}

#[tokio::test]
async fn fields_without_a_value_are_serialised_as_null() {
    let broker = TestBroker::serving().await;
    let v3 = format!("/v3/clusters/{}", cluster_id());
    for (path, field) in [
        ("", "controller"),
        ("/brokers/1", "rack"),
        ("/topics/t/partitions/2", "leader"),
        ("/topics/t/configs/flush.ms", "value"),
    ] {
        let response = broker.get(&format!("{v3}{path}")).await.json();
        assert_eq!(
            response.get(field),
            Some(&Value::Null),
            "{path}: {response}"
        );
    }
}

#[tokio::test]
async fn metrics_format_follows_the_accept_header() {
    let broker = TestBroker::serving().await;
    let plain = broker.get("/metrics").await;
    assert_eq!(
        plain.headers["content-type"],
        "text/plain; version=0.0.4; charset=utf-8"
    );
    assert!(
        plain
            .text
            .contains("# TYPE trimaran_broker_produced_records_total counter")
    );
    assert!(!plain.text.contains("# EOF"));
    let accept = (
        "accept",
        "application/openmetrics-text;version=1.0.0,text/plain;q=0.5",
    );
    let open_metrics = get_with_header(&broker, "/metrics", accept).await;
    let content_type = open_metrics.headers["content-type"].to_str().unwrap();
    assert!(
        content_type.starts_with("application/openmetrics-text"),
        "{content_type}"
    );
    assert!(open_metrics.text.ends_with("# EOF\n"));
}

#[tokio::test]
async fn v1_client_reads_messages_by_offset_and_count() {
    let broker = TestBroker::serving().await;
    let content_type = "application/vnd.kafka.binary.v1+json";
    for value in ["AA==", "AQ==", "Ag=="] {
        let body = format!(r#"{{"records":[{{"value":"{value}","key":null}}]}}"#);
        let response = broker
            .post("/topics/t/partitions/0", content_type, &body)
            .await;
        assert_eq!(response.status, 200, "{}", response.text);
    }
    let message = |offset: usize| {
        let value = ["AA==", "AQ==", "Ag=="][offset];
        json!({"key": null, "value": value, "partition": 0, "offset": offset})
    };
    let messages = "/topics/t/partitions/0/messages";
    let accept =
        "application/vnd.kafka.v1+json, application/vnd.kafka+json; q=0.9, application/json; q=0.8";
    for (query, expected) in [
        ("offset=0", json!([message(0)])),
        ("offset=1&count=5", json!([message(1), message(2)])),
        ("offset=0&count=2", json!([message(0), message(1)])),
        ("offset=3&count=2", json!([])),
    ] {
        let response =
            get_with_header(&broker, &format!("{messages}?{query}"), ("accept", accept)).await;
        assert_eq!(response.json(), expected, "{query}");
        assert_eq!(response.headers["content-type"], content_type);
    }
    for query in ["", "?offset=x", "?offset=0&count=0", "?offset=9"] {
        let response = broker.get(&format!("{messages}{query}")).await;
        assert_eq!(response.error_code(), 40002, "{query}");
    }
}
