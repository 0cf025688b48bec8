//! Tests how the controllers behave after losing their quorum.

use serde_json::json;

use crate::support::{Cluster, broker_addresses, eventually};

#[tokio::test(flavor = "multi_thread")]
async fn no_quorum_error_lists_reachable_controllers() {
    let mut cluster = Cluster::start(3, "controller.request.timeout.ms = 1000").await;
    let leader = cluster.leader().await;
    let followers: Vec<usize> = (0..3).filter(|index| *index != leader).collect();
    cluster.kill(leader).await;
    cluster.kill(followers[0]).await;
    let survivor = followers[1];
    eventually("the surviving controller has no leader", || async {
        (cluster.get(survivor, "/readyz").await.0 == 503).then_some(())
    })
    .await;
    let (status, body) = cluster.create_topic(survivor, "never").await;
    assert_eq!(status, 503, "{body}");
    assert_eq!(body["kafka_error"], json!("NOT_CONTROLLER"));
    assert_eq!(body["retriable"], json!(true));
    assert_eq!(body["details"]["reachable"], json!([survivor + 1]));
    assert_eq!(body["details"]["unreachable"].as_array().unwrap().len(), 2);
    // The controller still serves reads from its applied state.
    assert_eq!(cluster.get(survivor, "/v1/topics").await.0, 200);
    assert_eq!(
        cluster.get(survivor, "/v1/metadata/get/brokers").await.0,
        200
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn isolated_leader_commits_nothing_and_rejects_brokers() {
    let mut cluster = Cluster::start(3, "controller.request.timeout.ms = 1000").await;
    let leader = cluster.leader().await;
    let broker_addresses = broker_addresses(2).await;
    let epoch = cluster.join(leader, 2, broker_addresses[0]).await;
    let brokers_before = cluster.get(leader, "/v1/metadata/get/brokers").await.1;
    for index in (0..3).filter(|index| *index != leader) {
        cluster.kill(index).await;
    }
    let registration = crate::support::registration(1, broker_addresses[1]);
    let (status, body) = cluster.post(leader, "/v1/brokers", &registration).await;
    assert!(status >= 500, "{status} {body}");
    assert_eq!(body["retriable"], json!(true), "{body}");
    let applied = cluster.get(leader, "/v1/metadata/get/brokers").await.1;
    assert_eq!(
        applied, brokers_before,
        "uncommitted changes must not be visible"
    );

    // The leader detects that it has lost its quorum, and rejects heartbeats and sessions.
    eventually("the isolated controller reports no leader", || async {
        let (status, quorum) = cluster.get(leader, "/v1/quorum").await;
        (status == 200 && quorum["leader_id"].is_null()).then_some(())
    })
    .await;
    let session = format!("/v1/brokers/2/session?broker_epoch={epoch}");
    for (status, body) in [
        cluster.heartbeat(leader, 2, epoch).await,
        cluster.get(leader, &session).await,
    ] {
        assert_eq!(
            (status, &body["kafka_error"], &body["retriable"]),
            (503, &json!("NOT_CONTROLLER"), &json!(true)),
            "{body}"
        );
    }
}
