//! Tests quorum bootstrap and the rejection of replaced directories.

use serde_json::json;
use trimaran_api::headers;
use trimaran_controller::Controller;

use crate::support::{Cluster, addresses, config, eventually, http, listeners, send_request};

#[tokio::test(flavor = "multi_thread")]
async fn three_empty_directories_become_one_cluster() {
    let cluster = Cluster::start(3, "").await;
    let mut ids = Vec::new();
    for index in 0..3 {
        let (status, body) = cluster.get(index, "/v1/cluster").await;
        assert_eq!(status, 200);
        assert_eq!(body["node"], json!(format!("controller-{}", index + 1)));
        ids.push(body["cluster_id"].as_str().unwrap().to_owned());
        assert_eq!(cluster.get(index, "/healthz").await.0, 200);
        eventually("the controller reports all three voters", || async {
            let (_, quorum) = cluster.get(index, "/v1/quorum").await;
            (quorum["voters"].as_array()?.len() == 3).then_some(())
        })
        .await;
    }
    assert!(ids.iter().all(|id| *id == ids[0]), "{ids:?}");
    let leader = cluster.leader().await;
    let (_, quorum) = cluster.get(leader, "/v1/quorum").await;
    let lag = |voter: &serde_json::Value| voter["lag"].as_u64();
    eventually("the leader reports no lag for any voter", || async {
        let (_, quorum) = cluster.get(leader, "/v1/quorum").await;
        quorum["voters"]
            .as_array()?
            .iter()
            .all(|voter| lag(voter) == Some(0))
            .then_some(())
    })
    .await;
    assert_eq!(quorum["observed_by"], json!(leader + 1));
    let metrics = cluster
        .http
        .get(format!("http://{}/metrics", cluster.addresses[leader]));
    let text = metrics.send().await.unwrap().text().await.unwrap();
    assert!(text.contains("trimaran_controller_active 1"), "{text}");
}

#[tokio::test(flavor = "multi_thread")]
async fn single_voter_bootstraps_but_one_of_two_voters_waits() {
    let cluster = Cluster::start(1, "cluster.id = 'AAAAAAAAAAAAAAAAAAAABQ'").await;
    let (_, body) = cluster.get(0, "/v1/cluster").await;
    assert_eq!(body["cluster_id"], json!("AAAAAAAAAAAAAAAAAAAABQ"));

    let listeners = listeners(2).await;
    let addresses = addresses(&listeners);
    let data_dir = tempfile::tempdir().unwrap();
    let lone = config(0, &addresses, data_dir.path(), "");
    let listener = listeners.into_iter().next().unwrap();
    let lone = Controller::start_on(lone, listener).await.unwrap();
    let expected = format!(
        "it is waiting for controllers 2 at {} to respond",
        addresses[1]
    );
    eventually(
        "the readiness response names the missing controller",
        || async {
            let url = format!("http://{}/readyz", addresses[0]);
            let (status, body) = send_request(http().get(url)).await;
            (status == 503 && body.to_string().contains(&expected)).then_some(())
        },
    )
    .await;
    let (status, body) =
        send_request(http().get(format!("http://{}/v1/quorum", addresses[0]))).await;
    assert_eq!(
        (status, body["retriable"].as_bool()),
        (503, Some(true)),
        "{body}"
    );
    lone.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn replaced_disk_is_rejected() {
    let mut cluster = Cluster::start(3, "").await;
    let victim = cluster.follower().await;
    cluster.stop(victim).await;
    std::fs::remove_dir_all(cluster.directory(victim)).unwrap();
    cluster.restart(victim).await;
    let error = cluster.controllers[victim]
        .as_mut()
        .unwrap()
        .wait_for_exit()
        .await
        .unwrap_err();
    assert_eq!(error.exit_status(), 2);
    let expected = format!("the disk of controller {} was replaced", victim + 1);
    assert!(error.to_string().contains(&expected), "{error}");
    cluster.controllers[victim] = None;

    // A directory that keeps its identity but has lost its log is rejected too.
    let other = (0..3).find(|index| *index != victim).unwrap();
    cluster.kill(other).await;
    std::fs::remove_dir_all(cluster.directory(other).join("raft")).unwrap();
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let error = Controller::start_on(cluster.config(other), listener)
        .await
        .err()
        .unwrap();
    assert!(
        error.to_string().contains("has lost its metadata log"),
        "{error}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn only_a_sole_voter_tells_callers_to_keep_its_address() {
    for voters in [1, 2] {
        let cluster = Cluster::start(voters, "").await;
        let url = cluster.url(cluster.leader().await, "/v1/cluster");
        let received = eventually("a response names the active controller", || async {
            let received = cluster.http.get(&url).send().await.ok()?.headers().clone();
            let has_leader = received.contains_key(headers::CONTROLLER_LEADER);
            has_leader.then_some(received)
        })
        .await;
        assert_eq!(received.contains_key(headers::SOLE_VOTER), voters == 1);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn sole_voter_reports_its_features_without_using_its_voter_address() {
    // The voter address is a socket that never responds.
    let mut listeners = listeners(2).await;
    let addresses = addresses(&listeners);
    let data_dir = tempfile::tempdir().unwrap();
    let config = config(0, &addresses[..1], data_dir.path(), "");
    let listener = listeners.pop().unwrap();
    let controller = Controller::start_on(config, listener).await.unwrap();
    let url = format!("http://{}/v1/features", addresses[1]);
    let features = eventually("the controller is active", || async {
        let (status, body) = send_request(http().get(&url)).await;
        (status == 200).then_some(body)
    })
    .await;
    assert_eq!(features["nodes"][0]["version"], env!("CARGO_PKG_VERSION"));
    controller.stop().await.unwrap();
}
