//! Tests the diagnosis routes against fake controllers that respond, hang or have no quorum.

use std::sync::Arc;

use axum::routing::get;
use axum::{Json, Router};
use serde_json::{Value, json};
use tokio::net::TcpListener;
use trimaran_api::controller::MetadataSnapshot;
use trimaran_api::{body, paths};
use trimaran_metadata::{MetadataImage, MetadataRecord, Snapshot};
use trimaran_test_broker::{TestBroker, cluster_id};
use trimaran_test_replicas::image;

use crate::test_client::HttpClient;

async fn serve(router: Router) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    tokio::spawn(async move { axum::serve(listener, router).await });
    address
}

fn respond(router: Router, path: &str, body: Value) -> Router {
    router.route(path, get(move || std::future::ready(Json(body.clone()))))
}

/// Returns a controller that reports only the quorum, with itself as the only voter.
fn quorum_only(leader: Option<u32>, index: u64, term: u64) -> Router {
    let id = cluster_id();
    let quorum = json!({
        "cluster_id": id, "observed_by": 1, "leader_id": leader, "leader_epoch": term,
        "high_watermark": index + 1, "applied_index": index, "log_start": 0,
        "voters": [{ "controller_id": 1, "directory_id": id, "address": "c:1", "role": "leader" }],
    });
    respond(Router::new(), paths::QUORUM, quorum)
}

/// Starts a controller whose snapshot has one partition, unlike the test broker's own image, which
/// has three.
async fn controller(
    leader: Option<u32>,
    index: u64,
    term: u64,
    metadata_problem: Option<&str>,
) -> String {
    let brokers = json!({ "brokers": [{
        "broker_id": 1, "broker_epoch": 0, "state": "active", "reason": "caught-up",
        "client_address": "h:1", "inter_node_address": "h:2", "leaders": 0, "replicas": 0,
        "in_sync": 0, "metadata_problem": metadata_problem,
    }] });
    let log = json!({ "cluster_id": cluster_id(), "entries": [], "next": 0, "applied_end": 0 });
    let snapshot = MetadataSnapshot {
        cluster_id: cluster_id(),
        snapshot: Snapshot::from_image(&image("t", &[Some(1)])),
    };
    let snapshot = body::to_msgpack(&snapshot).unwrap();
    let router = respond(quorum_only(leader, index, term), paths::BROKERS, brokers);
    let router = respond(router, paths::METADATA_LOG, log);
    serve(router.route(
        paths::METADATA_SNAPSHOT,
        get(move || std::future::ready(snapshot.clone())),
    ))
    .await
}

/// Returns a broker whose image is at index 5 of term 2.
async fn broker_with(controller: String) -> TestBroker {
    let broker = TestBroker::serving_with_controller(controller).await;
    let mut image = MetadataImage::clone(&broker.images.borrow());
    (image.position.index, image.position.term) = (5, 2);
    broker.images.send_replace(Arc::new(image));
    broker
}

#[tokio::test]
async fn own_image_is_used_only_if_it_is_current() {
    for (index, term, problem, partitions) in [
        (5, 2, None, 3),
        (6, 2, None, 1),
        (4, 3, None, 1),
        (5, 2, Some("another metadata history"), 1),
    ] {
        let broker = broker_with(controller(Some(1), index, term, problem).await).await;
        let health = broker.get(paths::HEALTH).await.json();
        assert_eq!(
            health["partitions"]["all"], partitions,
            "{index} {term} {problem:?}"
        );
        assert_eq!(health["is_partial"], false);
    }
}

#[tokio::test]
async fn health_without_controllers_is_critical_and_partial() {
    let path = format!("{}?process_manager=dev", paths::HEALTH);
    let response = TestBroker::serving().await.get(&path).await;
    let health = response.json();
    assert_eq!(response.status, 200);
    assert_eq!(
        (&health["state"], &health["is_partial"]),
        (&json!("critical"), &json!(true))
    );
    assert_eq!(health["partitions"]["leaderless"], 1);
    assert_eq!(
        health["problems"][0]["try"][0],
        "trimaran dev start controller-N"
    );
}

#[tokio::test]
async fn hung_view_makes_the_diagnosis_partial() {
    let router = quorum_only(Some(1), 5, 2).fallback(std::future::pending::<()>);
    let explanation = broker_with(serve(router).await)
        .await
        .get(paths::EXPLAIN_QUORUM)
        .await
        .json();
    assert_eq!(
        explanation["state"],
        "controller 1 leads, 1 of 1 controllers are reachable"
    );
    assert_eq!(explanation["is_partial"], true);
}

#[tokio::test]
async fn broker_without_a_quorum_gets_the_views_through_another_broker() {
    let isolated = broker_with(controller(None, 5, 2, None).await).await;
    let alone = isolated.get(paths::HEALTH).await.json();
    assert!(
        alone["summary"].as_str().unwrap().ends_with("NO QUORUM"),
        "{alone}"
    );
    assert_eq!(alone["is_partial"], true);

    // Every test broker has the id 1, so the requests for broker 2 are readdressed.
    let peer = broker_with(controller(Some(1), 6, 2, None).await).await;
    let readdress = |mut request: axum::extract::Request| async {
        let target = "broker-1".parse().unwrap();
        request
            .headers_mut()
            .insert(trimaran_api::headers::TARGET_NODE, target);
        request
    };
    let address = serve(
        peer.inter_node_routes()
            .layer(axum::middleware::map_request(readdress)),
    )
    .await;
    let mut snapshot = Snapshot::from_image(&isolated.images.borrow());
    for record in &mut snapshot.records {
        if let MetadataRecord::RegisterBroker(broker) = record
            && broker.broker_id.0 == 2
        {
            broker.inter_node_address.clone_from(&address);
        }
    }
    isolated
        .images
        .send_replace(Arc::new(snapshot.image().unwrap()));
    let relayed = isolated.get(paths::HEALTH).await.json();
    assert_eq!(relayed["is_partial"], false, "{relayed}");
    assert_eq!(relayed["partitions"]["all"], 1);
}

#[tokio::test]
async fn each_subject_is_explained() {
    let broker = broker_with(controller(Some(1), 5, 2, None).await).await;
    for (path, state) in [
        ("brokers/2", "broker 2 is in service"),
        ("topics/t/partitions/2", "t-2 has NO LEADER"),
        (
            "topics/t/partitions/0/reassignment",
            "t-0 is not being moved",
        ),
    ] {
        let explanation = broker.get(&format!("/v1/explain/{path}")).await.json();
        assert!(
            explanation["state"].as_str().unwrap().starts_with(state),
            "{explanation}"
        );
        assert_eq!(explanation["is_partial"], false, "{path}");
    }
}

#[tokio::test]
async fn unknown_subjects_and_invalid_parameters_are_rejected() {
    let broker = broker_with(controller(Some(1), 5, 2, None).await).await;
    for (path, code) in [
        ("/v1/explain/brokers/9", 404),
        ("/v1/explain/topics/x/partitions/0", 40403),
        ("/v1/explain/topics/t/partitions/9/reassignment", 40402),
        ("/v1/health?process_manager=x", 40002),
        ("/v1/groups/g/lag?topic=a%20b", 40002),
        ("/v1/groups/g/lag?partition=4294967296", 40002),
    ] {
        assert_eq!(broker.get(path).await.error_code(), code, "{path}");
    }
}

#[tokio::test]
async fn lag_report_lists_the_entries_of_the_v3_api() {
    let broker = TestBroker::coordinating().await;
    assert_eq!(broker.get("/v1/groups/g/lag").await.status, 404);
    let group = format!("/v3/clusters/{}/consumer-groups/g", cluster_id());
    let offsets = json!({ "data": [
        { "topic_name": "t", "partition_id": 0, "next_offset": 0 },
        { "topic_name": "t", "partition_id": 1, "next_offset": 0 },
    ] });
    let request =
        http::Request::put(format!("{group}/offsets")).header("content-type", "application/json");
    let response = broker
        .request(request.body(offsets.to_string().into()).unwrap())
        .await;
    assert!(response.status.is_success(), "{response:?}");
    let lags = broker.get(&format!("{group}/lags")).await.json();
    let mut report = broker.get("/v1/groups/g/lag").await.json();
    // The group does not use the last partition, but nothing shows that it is empty.
    let unknown = report["lags"].as_array_mut().unwrap().pop().unwrap();
    assert_eq!(
        json!([
            unknown["partition_id"],
            unknown["lag"],
            report["is_incomplete"]
        ]),
        json!([2, null, true])
    );
    assert_eq!(
        (&report["group"], &report["lags"]),
        (&json!("g"), &lags["data"])
    );
    let report = broker
        .get("/v1/groups/g/lag?topic=t&partition=1")
        .await
        .json();
    assert_eq!(report["lags"], json!([lags["data"][1]]));
}
