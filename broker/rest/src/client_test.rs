//! Tests of the client listener with in-memory partitions.

use axum::body::Body;
use axum::http::Request;
use serde_json::{Value, json};
use trimaran_api::ApiError;
use trimaran_broker_rest_common::HttpError;
use trimaran_test_broker::{TestBroker, cluster_id};
use trimaran_test_replicas::partition;
use trimaran_types::KafkaError;

use crate::test_client::HttpClient;

const JSON: &str = "application/vnd.kafka.json.v2+json";

fn records_path(partition_path: &str) -> String {
    format!("{partition_path}/records?offset=0&timeout=0&max_bytes=100000")
}

#[tokio::test]
async fn produced_records_can_be_read_in_every_format() {
    let broker = TestBroker::serving().await;
    let body = r#"{"records":[{"key":"k","value":{"a": 1.0},"partition":1,"timestamp":5},
        {"value":null,"partition":1}]}"#;
    let response = broker.post("/topics/t", JSON, body).await;
    assert_eq!(response.status, 200, "{response:?}");
    assert_eq!(
        response.json(),
        json!({"offsets":[
            {"partition":1,"offset":0,"error_code":null,"error":null},
            {"partition":1,"offset":1,"error_code":null,"error":null}],
            "key_schema_id":null,"value_schema_id":null})
    );
    assert_eq!(
        response.headers["content-type"],
        "application/vnd.kafka.v2+json"
    );
    let request = Request::get(records_path("/topics/t/partitions/1"))
        .header("accept", JSON)
        .body(Body::empty())
        .unwrap();
    let read = broker.request(request).await;
    assert!(read.text.starts_with(
        r#"[{"topic":"t","key":"k","value":{"a": 1.0},"partition":1,"offset":0,"timestamp":5}"#
    ));
    assert_eq!(read.headers["content-type"], JSON);
    let read = broker
        .get(&records_path("/topics/t/partitions/1"))
        .await
        .json();
    assert_eq!(read[0]["key"], "Imsi");
    assert_eq!(read[1]["value"], Value::Null);
    let offsets = broker.get("/topics/t/partitions/1/offsets").await.json();
    assert_eq!(offsets, json!({"beginning_offset":0,"end_offset":2}));
    let tail = broker
        .get("/topics/t/partitions/1/records?offset=latest&timeout=0")
        .await;
    assert_eq!(tail.text, "[]");
}

#[tokio::test(start_paused = true)]
async fn rejected_produce_reports_nothing_written() {
    let broker = TestBroker::serving().await;
    let body = r#"{"records":[{"value":1}]}"#;
    // Partition 2 has no leader.
    let response = broker.post("/topics/t/partitions/2", JSON, body).await;
    assert_eq!(
        (response.status.as_u16(), response.error_code()),
        (503, 50302)
    );
    assert_eq!(response.json()["kafka_error"], "LEADER_NOT_AVAILABLE");
    assert_eq!(response.json()["details"]["outcome"], "nothing-written");
    assert_eq!(response.headers["retry-after"], "1");
    broker
        .partitions
        .require_more_replicas(partition(1, 0))
        .await;
    let response = broker.post("/topics/t/partitions/0", JSON, body).await;
    assert_eq!(
        (response.status.as_u16(), response.error_code()),
        (503, 50302)
    );
    // One partition accepts its record, so the request partially succeeds.
    let body = r#"{"records":[{"value":1,"partition":0},{"value":1,"partition":1}]}"#;
    let response = broker.post("/topics/t", JSON, body).await;
    assert_eq!(response.status, 200);
    let entries = &response.json()["offsets"];
    assert_eq!(entries[0]["error_code"], 50003);
    assert_eq!(entries[0]["outcome"], "nothing-written");
    assert_eq!(entries[1]["offset"], 0);
}

#[tokio::test(start_paused = true)]
async fn unknown_outcome_is_reported_per_record() {
    let broker = TestBroker::serving().await;
    broker.partitions.add_silent_follower(partition(1, 0)).await;
    let body = r#"{"records":[{"value":1},{"value":2}]}"#;
    let response = broker.post("/topics/t/partitions/0", JSON, body).await;
    assert_eq!(response.status, 200);
    for entry in response.json()["offsets"].as_array().unwrap() {
        assert_eq!(entry["error_code"], 50003);
        assert_eq!(entry["outcome"], "unknown");
        assert!(
            entry["error"]
                .as_str()
                .unwrap()
                .contains("may have been written")
        );
    }
    let depose = async {
        while broker.partitions.stored(partition(1, 0)).len() < 2 {
            tokio::task::yield_now().await;
        }
        broker.partitions.depose(partition(1, 0)).await;
    };
    let (response, ()) = tokio::join!(broker.post("/topics/t/partitions/0", JSON, body), depose);
    assert_eq!(response.json()["offsets"][0]["outcome"], "unknown");
}

#[tokio::test]
async fn metadata_responses_use_the_standard_rest_proxy_formats() {
    let broker = TestBroker::serving().await;
    assert_eq!(broker.get("/").await.json(), json!({}));
    assert_eq!(broker.get("/topics/").await.json(), json!(["t"]));
    assert_eq!(
        broker.get("/brokers").await.json(),
        json!({"brokers":[1,2,3]})
    );
    let topic = broker.get("/topics/t").await.json();
    assert_eq!(topic["name"], "t");
    assert_eq!(topic["configs"]["cleanup.policy"], "delete");
    assert_eq!(
        topic["partitions"][0],
        json!({"partition":0,"leader":1,"replicas":[
            {"broker":1,"leader":true,"in_sync":true},
            {"broker":2,"leader":false,"in_sync":true},
            {"broker":3,"leader":false,"in_sync":true}]})
    );
    let partition = broker.get("/topics/t/partitions/2").await.json();
    assert_eq!(partition["leader"], -1);
    let partitions = broker.get("/topics/t/partitions").await.json();
    assert_eq!(partitions.as_array().unwrap().len(), 3);
    for base in ["/v3", "/kafka/v3"] {
        let clusters = broker.get(&format!("{base}/clusters")).await.json();
        assert_eq!(clusters["kind"], "KafkaClusterList");
        assert_eq!(clusters["metadata"]["next"], Value::Null);
        assert_eq!(clusters["data"][0]["cluster_id"], cluster_id().to_string());
    }
    let path = format!("/v3/clusters/{}/topics/t", cluster_id());
    let topic = broker.get(&path).await.json();
    assert_eq!(topic["partitions_count"], 3);
    assert_eq!(topic["replication_factor"], 3);
    assert_eq!(
        topic["metadata"]["self"],
        format!("http://127.0.0.1:8082{path}")
    );
    let path = format!("/v3/clusters/{}/brokers/2", cluster_id());
    assert_eq!(broker.get(&path).await.json()["port"], 2);
}

#[tokio::test]
async fn v3_topic_links_resolve() {
    let broker = TestBroker::serving().await;
    let base = format!("/v3/clusters/{}/topics/t", cluster_id());
    let url = |path: &str| format!("http://127.0.0.1:8082{base}{path}");
    let partitions = broker.get(&format!("{base}/partitions")).await.json();
    assert_eq!(partitions["kind"], "KafkaPartitionList");
    assert_eq!(
        partitions["metadata"],
        json!({"self": url("/partitions"), "next": null})
    );
    assert_eq!(partitions["data"].as_array().unwrap().len(), 3);
    let partition = broker.get(&format!("{base}/partitions/1")).await.json();
    assert_eq!(partitions["data"][1], partition);
    let crn = format!("crn:///kafka={}/topic=t/partition=1", cluster_id());
    assert_eq!(
        partition,
        json!({"kind": "KafkaPartition",
            "metadata": {"self": url("/partitions/1"), "resource_name": crn},
            "cluster_id": cluster_id(), "topic_name": "t", "partition_id": 1,
            "leader": {"related": url("/partitions/1/replicas/1")},
            "replicas": {"related": url("/partitions/1/replicas")},
            "reassignment": {"related": url("/partitions/1/reassignment")}})
    );
    let leaderless = broker.get(&format!("{base}/partitions/2")).await.json();
    assert_eq!(leaderless.get("leader"), Some(&Value::Null));
    let replicas = broker.get(&format!("{base}/partitions/1/replicas")).await;
    assert_eq!(replicas.json()["kind"], "KafkaReplicaList");
    let replica = broker
        .get(&format!("{base}/partitions/1/replicas/1"))
        .await
        .json();
    assert_eq!(replicas.json()["data"][0], replica);
    assert_eq!(
        (&replica["is_leader"], &replica["is_in_sync"]),
        (&json!(true), &json!(true))
    );
    let config = broker
        .get(&format!("{base}/configs/retention.ms"))
        .await
        .json();
    let crn = format!("crn:///kafka={}/topic=t/config=retention.ms", cluster_id());
    assert_eq!(
        config,
        json!({"kind": "KafkaTopicConfig",
            "metadata": {"self": url("/configs/retention.ms"), "resource_name": crn},
            "cluster_id": cluster_id(), "topic_name": "t", "name": "retention.ms",
            "value": "604800000", "is_default": true, "is_read_only": false,
            "is_sensitive": false, "source": "DEFAULT_CONFIG",
            "synonyms": [{"name": "log.retention.ms", "value": "604800000",
                "source": "DEFAULT_CONFIG"}]})
    );
    let configs = broker.get(&format!("{base}/configs")).await.json();
    assert_eq!(configs["kind"], "KafkaTopicConfigList");
    assert!(
        configs["data"].as_array().unwrap().contains(&config),
        "{configs}"
    );
}

/// Starts a fake controller that responds to every request with `error`, and returns its address.
async fn spawn_failing_controller(error: ApiError) -> String {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let handler = move || std::future::ready(HttpError(error.clone()));
    let app = axum::Router::new().fallback(handler);
    tokio::spawn(async move { axum::serve(listener, app).await.unwrap() });
    address
}

#[tokio::test]
async fn unknown_topic_is_retriable_until_the_controllers_confirm_it() {
    let broker = TestBroker::serving().await;
    let response = broker.get("/topics/nowhere").await;
    assert_eq!(
        (response.status.as_u16(), response.error_code()),
        (404, 40403)
    );
    assert_eq!(response.json()["retriable"], true);
    let error = ApiError::kafka(KafkaError::UnknownTopicOrPartition, "no such topic");
    let broker = TestBroker::serving_with_controller(spawn_failing_controller(error).await).await;
    let response = broker.get("/topics/nowhere").await;
    assert_eq!(
        (response.status.as_u16(), response.error_code()),
        (404, 40403)
    );
    assert_eq!(response.json()["retriable"], false);
}

#[tokio::test]
async fn only_health_checks_are_served_before_the_broker_is_ready() {
    let broker = TestBroker::starting().await;
    assert_eq!(broker.get("/healthz").await.status, 200);
    let ready = broker.get("/readyz").await;
    assert_eq!(ready.status, 503);
    assert_eq!(ready.json()["ready"], false);
    assert_eq!(broker.get("/readyz?probe=stop").await.status, 200);
    let response = broker.get("/topics").await;
    assert_eq!(response.error_code(), 50302);
    assert_eq!(response.json()["details"]["outcome"], "nothing-written");
    let broker = TestBroker::serving().await;
    assert_eq!(
        broker.get("/readyz").await.json(),
        json!({"ready":true,"reasons":[],"warnings":[],"replicas_out_of_service":[],"replicas_out_of_service_reasons":[],"replicas_out_of_space":[],"stray_logs":0,"replicas_lacking_room":[],"stray_logs_kept":0,"log_dirs":[]})
    );
    broker.get("/topics").await;
    let metrics = broker.get("/metrics").await.text;
    assert!(
        metrics.contains(r#"route="/topics",status="200""#),
        "{metrics}"
    );
}

#[tokio::test]
async fn waiting_produce_succeeds_once_a_leader_is_elected() {
    let broker = TestBroker::serving().await;
    let newer = trimaran_test_replicas::image("t", &[Some(1), Some(1), Some(1)]);
    let body = r#"{"records":[{"value":1}]}"#;
    let produce = broker.post("/topics/t/partitions/2", JSON, body);
    let elect = async {
        tokio::task::yield_now().await;
        broker.set_image(newer).await;
    };
    let (response, ()) = tokio::join!(produce, elect);
    assert_eq!(response.status, 200, "{response:?}");
}

#[tokio::test]
async fn inter_node_listener_checks_cluster_id_and_target_node() {
    let broker = TestBroker::serving().await;
    let topic_id = partition(1, 0).topic_id;
    let build_request = |cluster: Option<String>, target: &str| {
        let mut request = Request::get(format!("/v1/partitions/{topic_id}/0/offsets"))
            .header("trimaran-target-node", target);
        if let Some(cluster) = cluster {
            request = request.header("trimaran-cluster-id", cluster);
        }
        request.body(Body::empty()).unwrap()
    };
    let own_cluster_id = Some(cluster_id().to_string());
    let response = broker
        .request_as_node(build_request(own_cluster_id.clone(), "broker-2"))
        .await;
    assert_eq!(response.error_code(), 409);
    let response = broker
        .request_as_node(build_request(None, "broker-1"))
        .await;
    assert_eq!(response.error_code(), 409);
    let response = broker
        .request_as_node(build_request(Some("other".to_owned()), "broker-1"))
        .await;
    assert_eq!(response.json()["kafka_error"], "INCONSISTENT_CLUSTER_ID");
    let request = build_request(own_cluster_id, "broker-1");
    let response = tower::ServiceExt::oneshot(broker.inter_node_routes(), request)
        .await
        .unwrap();
    assert_eq!(response.status(), 200);
    let clients = broker.get("/v1/cluster").await.json();
    assert_eq!(clients["node"], "broker-1");
}

#[tokio::test]
async fn client_request_on_the_inter_node_port_names_the_client_listener() {
    let broker = TestBroker::serving().await;
    for path in ["/topics", "/v3/clusters"] {
        let request = axum::http::Request::get(path);
        let request = request.body(axum::body::Body::empty()).unwrap();
        let response = broker.request_as_node(request).await;
        assert_eq!(response.status, 404);
        assert!(
            response.text.contains("listeners.client"),
            "{}",
            response.text
        );
    }
}

#[tokio::test(start_paused = true)]
async fn long_poll_continues_after_a_leader_change() {
    let broker = TestBroker::serving().await;
    let path = "/topics/t/partitions/0";
    let written = broker
        .post(path, JSON, r#"{"records":[{"value":1}]}"#)
        .await;
    assert_eq!(written.status, 200, "{written:?}");
    let partition_id = partition(1, 0);
    broker.partitions.set_leading(partition_id, false).await;
    let become_leader = async {
        tokio::time::sleep(std::time::Duration::from_secs(20)).await;
        broker.partitions.set_leading(partition_id, true).await;
    };
    let poll = format!("{path}/records?offset=0&timeout=60000");
    let (read, ()) = tokio::join!(broker.get(&poll), become_leader);
    assert_eq!(read.status, 200, "{read:?}");
    assert_eq!(read.json()[0]["offset"], 0);
}
