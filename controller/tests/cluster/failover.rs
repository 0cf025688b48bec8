//! Changes survive the loss of controllers.

use serde_json::json;

use crate::support::{Cluster, broker_addresses, eventually};

#[tokio::test(flavor = "multi_thread")]
async fn no_quorum_error_lists_reachable_controllers() {
    let mut cluster = Cluster::start(3, "controller.request.timeout.ms = 1000").await;
    let leader = cluster.leader().await;
    let rest: Vec<usize> = (0..3).filter(|index| *index != leader).collect();
    cluster.kill(leader).await;
    cluster.kill(rest[0]).await;
    let last = rest[1];
    eventually("it has lost its leader", || async {
        (cluster.get(last, "/readyz").await.0 == 503).then_some(())
    })
    .await;
    let (status, body) = cluster.create_topic(last, "never").await;
    assert_eq!(status, 503, "{body}");
    assert_eq!(body["kafka_error"], json!("NOT_CONTROLLER"));
    assert_eq!(body["retriable"], json!(true));
    assert_eq!(body["details"]["reachable"], json!([last + 1]));
    assert_eq!(body["details"]["unreachable"].as_array().unwrap().len(), 2);
    // What it knows it still tells.
    assert_eq!(cluster.get(last, "/v1/topics").await.0, 200);
    assert_eq!(cluster.get(last, "/v1/metadata/get/brokers").await.0, 200);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_cut_off_from_the_others_confirms_nothing() {
    let mut cluster = Cluster::start(3, "controller.request.timeout.ms = 1000").await;
    let leader = cluster.leader().await;
    let broker_addresses = broker_addresses(2).await;
    let epoch = cluster.join(leader, 2, broker_addresses[0]).await;
    let known = cluster.get(leader, "/v1/metadata/get/brokers").await.1;
    for index in (0..3).filter(|index| *index != leader) {
        cluster.kill(index).await;
    }
    let registration = crate::support::registration(1, broker_addresses[1]);
    let (status, body) = cluster.post(leader, "/v1/brokers", &registration).await;
    assert!(status >= 500, "{status} {body}");
    assert_eq!(body["retriable"], json!(true), "{body}");
    let applied = cluster.get(leader, "/v1/metadata/get/brokers").await.1;
    assert_eq!(applied, known, "nothing unconfirmed is visible");

    // It notices, and sends its brokers away.
    eventually("it leads in vain", || async {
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
