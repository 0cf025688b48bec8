//! Tests of one broker serving the clients of several REST proxies.

use axum::body::Body;
use axum::http::{Method, Request};
use serde_json::{Value, json};
use trimaran_test_broker::TestBroker;
use trimaran_test_replicas::partition;

use super::test_client::TestResponse;
use super::{RestCompat, compat};
use crate::consumers_test::ConsumerClient;
use crate::test_client::HttpClient;

const PROXIES: [&str; 4] = ["confluent", "redpanda", "karapace", "strimzi"];
const JSON: &str = "application/vnd.kafka.json.v2+json";

pub(super) trait ProxyClient: HttpClient {
    async fn send_as_proxy(
        &self,
        proxy: &str,
        method: Method,
        path: &str,
        body: Value,
    ) -> TestResponse {
        let request = Request::builder()
            .method(method)
            .uri(path)
            .header("content-type", JSON)
            .header("Kafka-Rest-Compat", proxy)
            .body(Body::from(body.to_string()));
        self.request(request.unwrap()).await
    }
}

impl ProxyClient for TestBroker {}

#[tokio::test]
async fn commit_semantics_follow_the_selected_proxy() {
    let broker = TestBroker::coordinating().await;
    broker.produce_values(0, 0..5).await;
    for (proxy, status, next_offset) in [
        ("confluent", 200, 3),
        ("redpanda", 204, 2),
        ("karapace", 204, 3),
        ("strimzi", 204, 2),
    ] {
        let consumer = broker.create_consumer(proxy, Value::Null).await;
        let offset = json!({ "topic": "t", "partition": 0, "offset": 2 });
        let path = format!("{consumer}/offsets");
        let body = json!({ "offsets": [offset] });
        let committed = broker.send_as_proxy(proxy, Method::POST, &path, body).await;
        assert_eq!(committed.status.as_u16(), status, "{proxy}: {committed:?}");
        let response = broker.get(&path).await.json();
        assert_eq!(
            response["offsets"][0]["offset"], next_offset,
            "{proxy}: {response}"
        );
        let commit_all = broker
            .send_as_proxy(proxy, Method::POST, &path, json!({}))
            .await;
        assert_eq!(
            commit_all.status.as_u16(),
            status,
            "{proxy}: {commit_all:?}"
        );
        broker.send(Method::DELETE, &consumer, Value::Null).await;
    }
}

#[tokio::test]
async fn default_offset_reset_follows_the_selected_proxy() {
    let broker = TestBroker::coordinating().await;
    broker.produce_values(0, 0..2).await;
    for (proxy, count) in PROXIES.into_iter().zip([0, 2, 2, 0]) {
        let group = format!("/consumers/of-{proxy}");
        let body = json!({ "name": "a", "format": "json" });
        let created = broker
            .send_as_proxy(proxy, Method::POST, &group, body)
            .await;
        assert_eq!(created.status, 200, "{created:?}");
        let consumer = format!("{group}/instances/a");
        let topics = json!({ "topics": ["t"] });
        let path = format!("{consumer}/subscription");
        broker.send(Method::POST, &path, topics).await;
        assert_eq!(broker.poll_values(&consumer).await.len(), count, "{proxy}");
    }
}

#[tokio::test]
async fn strimzi_subscription_response_includes_assigned_partitions() {
    let broker = TestBroker::coordinating().await;
    let consumer = broker.create_consumer("a", Value::Null).await;
    let path = format!("{consumer}/subscription");
    for proxy in PROXIES {
        let response = broker
            .send_as_proxy(proxy, Method::GET, &path, Value::Null)
            .await;
        let expected = match proxy {
            "strimzi" => json!({ "topics": ["t"], "partitions": [{ "t": [0, 1, 2] }] }),
            _ => json!({ "topics": ["t"] }),
        };
        assert_eq!(response.json(), expected, "{proxy}");
    }
}

#[tokio::test]
async fn error_status_and_code_follow_the_selected_proxy() {
    let broker = TestBroker::coordinating().await;
    broker
        .partitions
        .require_more_replicas(partition(1, 1))
        .await;
    let records = json!({ "records": [
        { "value": 1, "partition": 0 }, { "value": 1, "partition": 1 },
    ] });
    for (proxy, status) in PROXIES.into_iter().zip([200, 200, 422, 200]) {
        let path = "/topics/t";
        let response = broker.send_as_proxy(proxy, Method::POST, path, records.clone());
        let response = response.await;
        assert_eq!(response.status.as_u16(), status, "{proxy}: {response:?}");
        let offsets = &response.json()["offsets"];
        assert!(offsets[0]["offset"].is_u64() && offsets[1]["error"].is_string());
    }
    for (proxy, code) in PROXIES.into_iter().zip([40403, 40403, 40403, 404]) {
        for path in ["/topics/none", "/consumers/g/instances/none/records"] {
            let response = broker
                .send_as_proxy(proxy, Method::GET, path, Value::Null)
                .await;
            let status_and_code = (response.status.as_u16(), response.error_code());
            assert_eq!(status_and_code, (404, code), "{proxy}: {response:?}");
            assert_eq!(
                response.headers["content-type"],
                "application/vnd.kafka.v2+json"
            );
        }
    }
    let unknown = broker
        .send_as_proxy("kafka", Method::POST, "/topics/t", records)
        .await;
    assert_eq!(
        (unknown.status.as_u16(), unknown.error_code()),
        (400, 40002)
    );
}

#[tokio::test]
async fn broker_default_applies_to_requests_without_a_compat_header() {
    let broker = TestBroker::serving().await;
    let router = trimaran_broker_rest_common::authentication::anonymous_routes(
        broker.client_routes().router,
    );
    let strimzi = compat::with_default_compat(router, RestCompat::Strimzi);
    for (proxy, code) in [(None, 404), (Some("confluent"), 40403)] {
        let mut request = Request::get("/topics/none");
        if let Some(proxy) = proxy {
            request = request.header("kafka-rest-compat", proxy);
        }
        let request = request.body(Body::empty()).unwrap();
        let response = TestBroker::request_via(strimzi.clone(), request).await;
        assert_eq!(response.error_code(), code, "{response:?}");
    }
}
