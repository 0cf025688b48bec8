//! Tests of parsing the bodies that REST clients send to change topics and settings. No controller
//! is running, so every valid request fails with 50302 and changes nothing.

use axum::body::Body;
use axum::http::{Method, Request};
use serde_json::json;
use trimaran_test_broker::{TestBroker, cluster_id};

use crate::test_client::HttpClient;

const PARSED_OK: u64 = 50302;

async fn error_code_of(broker: &TestBroker, method: Method, subpath: &str, body: &str) -> u64 {
    let path = format!("/v3/clusters/{}{subpath}", cluster_id());
    let request = Request::builder()
        .method(method)
        .uri(path)
        .header("content-type", "application/json")
        .body(Body::from(body.to_owned()))
        .unwrap();
    broker.request(request).await.error_code()
}

#[tokio::test]
async fn create_topic_accepts_nulls_and_coerces_scalar_types() {
    let broker = TestBroker::impatient().await;
    let name = r#""topic_name":"new""#;
    for (body, expected) in [
        (r#"{NAME,"configs":null,"validate_only":null}"#, PARSED_OK),
        (
            r#"{NAME,"partitions_count":null,"replication_factor":"1"}"#,
            PARSED_OK,
        ),
        (r#"{NAME,"replicas_assignments":{}}"#, PARSED_OK),
        (r#"{NAME,"validate_only":"false"}"#, PARSED_OK),
        (
            r#"{NAME,"configs":[{"name":"retention.ms","value":1000}]}"#,
            PARSED_OK,
        ),
        (
            r#"{NAME,"configs":[{"name":"preallocate","value":true}]}"#,
            PARSED_OK,
        ),
        (
            r#"{NAME,"configs":[{"name":"retention.ms","value":null}]}"#,
            PARSED_OK,
        ),
        (
            r#"{NAME,"configs":[{"name":"retention.ms","valeu":"1"}]}"#,
            422,
        ),
        (
            r#"{NAME,"configs":[{"name":"retention.ms","value":[1]}]}"#,
            400,
        ),
        (r#"{NAME,"validate_only":"perhaps"}"#, 400),
        ("", 42206),
        ("null", 42206),
    ] {
        let body = body.replace("NAME", name);
        let code = error_code_of(&broker, Method::POST, "/topics", &body).await;
        assert_eq!(code, expected, "{body}");
    }
}

#[tokio::test]
async fn topic_broker_and_cluster_config_changes_are_parsed_alike() {
    let broker = TestBroker::impatient().await;
    for resource in ["/topics/t/configs", "/brokers/2/configs", "/broker-configs"] {
        for (body, expected) in [
            (
                r#"{"data":[{"name":"a","value":1,"operation":null}]}"#,
                PARSED_OK,
            ),
            (
                r#"{"data":[{"name":"a","value":true}],"validate_only":null}"#,
                PARSED_OK,
            ),
            (r#"{"data":[{"name":"a","operation":"DELETE"}]}"#, PARSED_OK),
            (r#"{"data":[{"name":"a"}]}"#, 40002),
            (r#"{"data":[{"name":"a","vaule":"1"}]}"#, 422),
            (r#"{"data":null}"#, 400),
            ("", 42206),
        ] {
            let code =
                error_code_of(&broker, Method::POST, &format!("{resource}:alter"), body).await;
            assert_eq!(code, expected, "{resource} {body}");
        }
        let config_path = format!("{resource}/a");
        for (body, expected) in [
            (r#"{"value":7}"#, PARSED_OK),
            (r#"{"value":false}"#, PARSED_OK),
            (r#"{"value":null}"#, 400),
            (r#"{"value":"7","more":1}"#, 422),
        ] {
            let code = error_code_of(&broker, Method::PUT, &config_path, body).await;
            assert_eq!(code, expected, "{config_path} {body}");
        }
        assert_eq!(
            error_code_of(&broker, Method::DELETE, &config_path, "").await,
            PARSED_OK
        );
    }
}

#[tokio::test]
async fn partitions_count_may_be_a_number_or_a_string() {
    let broker = TestBroker::impatient().await;
    for (subpath, body, expected) in [
        ("/topics/t", r#"{"partitions_count":6}"#, PARSED_OK),
        ("/topics/t", r#"{"partitions_count":"6"}"#, PARSED_OK),
        ("/topics/t", r#"{"partitions_count":null}"#, 400),
        ("/topics/t", "{}", 400),
        ("/topics/t", "", 42206),
        ("/topics/a b", r#"{"partitions_count":6}"#, 40002),
    ] {
        let subpath = subpath.replace(' ', "%20");
        let code = error_code_of(&broker, Method::PATCH, &subpath, body).await;
        assert_eq!(code, expected, "{subpath} {body}");
    }
}

#[tokio::test]
async fn multi_topic_alter_reports_failures_per_topic() {
    let broker = TestBroker::impatient().await;
    let path = format!("/v3/clusters/{}/topics/-/configs:alter", cluster_id());
    let change = r#"[{"name":"retention.ms","value":1}]"#;
    let body = format!(
        r#"{{"data":[{{"topic_name":"t","configs":{change}}},{{"topic_name":"a b","configs":{change}}}]}}"#
    );
    let response = broker.post(&path, "application/json", &body).await;
    assert_eq!(response.status, 207, "{response:?}");
    let failures = &response.json()["failures"];
    assert_eq!(
        (&failures[0]["topic_name"], &failures[0]["error_code"]),
        (&json!("t"), &json!(50302))
    );
    assert_eq!(
        (&failures[1]["topic_name"], &failures[1]["error_code"]),
        (&json!("a b"), &json!(40002))
    );
    let empty = broker
        .post(&path, "application/json", r#"{"data":[]}"#)
        .await;
    assert_eq!(empty.status, 204);
}

#[tokio::test]
async fn wildcard_paths_list_the_configs_of_all_topics_and_brokers() {
    let broker = TestBroker::serving().await;
    let get = async |subpath: &str| {
        let path = format!("/v3/clusters/{}{subpath}", cluster_id());
        broker.get(&path).await.json()
    };
    let all = get("/topics/-/configs").await;
    assert_eq!(all["kind"], "KafkaTopicConfigList");
    assert_eq!(all["data"], get("/topics/t/configs").await["data"]);
    let all = get("/brokers/-/configs").await;
    assert_eq!(all["kind"], "KafkaBrokerConfigList");
    let broker_two_config = get("/brokers/2/configs/log.retention.ms").await;
    assert_eq!(broker_two_config["is_read_only"], false);
    // This broker reports its own static settings. The other brokers are not running and cannot be
    // queried.
    let static_config = get("/brokers/1/configs/node.id").await;
    assert_eq!(static_config["source"], "STATIC_BROKER_CONFIG");
    assert_eq!(
        (&static_config["value"], &static_config["is_read_only"]),
        (&json!("1"), &json!(true))
    );
    let all = all["data"].as_array().unwrap();
    assert!(
        all.contains(&broker_two_config) && all.contains(&static_config),
        "{all:?}"
    );
}

#[tokio::test]
async fn partition_offset_returns_the_earliest_and_latest_offsets() {
    let broker = TestBroker::serving().await;
    let records = r#"{"records":[{"value":"AAAA"},{"value":"AAAA"}]}"#;
    let produced = broker
        .post("/topics/t/partitions/1", "application/json", records)
        .await;
    assert_eq!(produced.status, 200, "{produced:?}");
    let base = format!("/v3/clusters/{}/topics/t/partitions", cluster_id());
    for query in ["", "?offset_type=earliest_and_latest"] {
        let body = broker.get(&format!("{base}/1/offset{query}")).await.json();
        assert_eq!(body["kind"], "KafkaPartitionWithOffsets");
        let offsets = (&body["earliest_offset"], &body["latest_offset"]);
        assert_eq!(offsets, (&json!(0), &json!(2)));
    }
    for (path, code) in [("1/offset?offset_type=latest", 400), ("9/offset", 40402)] {
        let rejected = broker.get(&format!("{base}/{path}")).await;
        assert_eq!(rejected.error_code(), code, "{path}");
    }
}
