//! Tests broker registration, heartbeats and fencing.

use std::time::{Duration, Instant};

use futures_util::StreamExt;
use serde_json::json;
use tokio::net::TcpListener;

use crate::support::{Cluster, broker_addresses, eventually, registration, send_request};

async fn broker_state(cluster: &Cluster, index: usize, broker: u32) -> Option<(String, String)> {
    let (_, body) = cluster.get(index, "/v1/brokers").await;
    let entry = body["brokers"]
        .as_array()?
        .iter()
        .find(|entry| entry["broker_id"] == broker)?;
    Some((
        entry["state"].as_str()?.to_owned(),
        entry["reason"].as_str()?.to_owned(),
    ))
}

#[tokio::test(flavor = "multi_thread")]
async fn silent_broker_is_fenced_and_unfenced_by_next_heartbeat() {
    let cluster = Cluster::start_with_stable_leader("broker.session.timeout.ms = 3000").await;
    let broker_addresses = broker_addresses(2).await;
    let leader = cluster.leader().await;
    let first = cluster.join(leader, 1, broker_addresses[0]).await;
    let second = cluster.join(leader, 2, broker_addresses[1]).await;
    let body = json!({"name": "t", "partitions": 4, "replication_factor": 2});
    assert_eq!(cluster.post(leader, "/v1/topics", &body).await.0, 200);
    eventually("the silent broker is fenced", || async {
        assert_eq!(cluster.heartbeat(leader, 1, first).await.0, 200);
        let state = broker_state(&cluster, leader, 2).await?;
        (state == ("fenced".to_owned(), "session-timeout".to_owned())).then_some(())
    })
    .await;
    let alive = broker_state(&cluster, leader, 1).await.unwrap();
    assert_eq!(alive.0, "active", "{alive:?}");
    let (_, topic) = cluster.get(leader, "/v1/topics/t").await;
    for partition in topic["partitions"].as_array().unwrap() {
        assert_eq!(partition["leader"], json!(1), "{partition}");
        assert_eq!(partition["isr"], json!([1]), "{partition}");
    }
    // A heartbeat unfences the broker under the same registration.
    let (status, heartbeat_response) = cluster.heartbeat(leader, 2, second).await;
    assert_eq!(
        (status, &heartbeat_response["is_fenced"]),
        (200, &json!(false)),
        "{heartbeat_response}"
    );
    let (status, stale) = cluster.heartbeat(leader, 2, second - 1).await;
    assert_eq!(
        (status, &stale["kafka_error"]),
        (409, &json!("STALE_BROKER_EPOCH")),
        "{stale}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn dead_broker_process_is_fenced_immediately() {
    let cluster = Cluster::start_with_stable_leader("broker.session.timeout.ms = 60000").await;
    let leader = cluster.leader().await;
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let epoch = cluster.join(leader, 7, address).await;
    let path = format!("/v1/brokers/7/session?broker_epoch={epoch}");
    let url = format!("http://{}{path}", cluster.addresses[leader]);

    // A follower rejects the session, so that the broker tries the active controller.
    let follower = cluster.follower().await;
    let (status, body) = cluster.get(follower, &path).await;
    assert_eq!(
        (status, &body["kafka_error"]),
        (503, &json!("NOT_CONTROLLER")),
        "{body}"
    );

    // A broken connection does not fence a broker that is still listening.
    let session = cluster
        .with_cluster_id(crate::support::http().get(&url))
        .send()
        .await
        .unwrap();
    assert_eq!(session.status(), 200);
    let mut lines = session.bytes_stream();
    assert_eq!(lines.next().await.unwrap().unwrap(), "\n");
    drop(lines);
    let probed = tokio::time::timeout(Duration::from_secs(10), listener.accept()).await;
    probed.expect("the controller probes").unwrap();
    assert_eq!(broker_state(&cluster, leader, 7).await.unwrap().0, "active");

    let mut lines = cluster
        .with_cluster_id(crate::support::http().get(&url))
        .send()
        .await
        .unwrap()
        .bytes_stream();
    assert_eq!(lines.next().await.unwrap().unwrap(), "\n");
    drop(listener);
    let started_at = Instant::now();
    drop(lines);
    eventually("the dead broker is fenced", || async {
        let state = broker_state(&cluster, leader, 7).await?;
        (state == ("fenced".to_owned(), "connection-refused".to_owned())).then_some(())
    })
    .await;
    assert!(
        started_at.elapsed() < Duration::from_secs(5),
        "{:?}",
        started_at.elapsed()
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn restarted_broker_registers_before_old_session_expires() {
    let cluster = Cluster::start(1, "broker.session.timeout.ms = 60000").await;
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let epoch = cluster.join(0, 1, address).await;
    let mut new_incarnation = registration(1, address);
    new_incarnation["incarnation_id"] = json!("AAAAAAAAAAAAAAAAAAAACQ");
    let open = || async {
        let path = format!("/v1/brokers/1/session?broker_epoch={epoch}");
        let url = format!("http://{}{path}", cluster.addresses[0]);
        let request = cluster
            .with_cluster_id(crate::support::http().get(url))
            .send();
        let mut lines = request.await.unwrap().bytes_stream();
        assert_eq!(lines.next().await.unwrap().unwrap(), "\n");
        lines
    };
    let lines = open().await;
    let (status, body) = cluster.post(0, "/v1/brokers", &new_incarnation).await;
    assert_eq!(status, 409, "the old incarnation is still alive: {body}");

    // The listener stays open, as that of a restarted process would, so the broker is not fenced.
    drop(lines);
    let registered = eventually("the new incarnation registers", || async {
        let (status, body) = cluster.post(0, "/v1/brokers", &new_incarnation).await;
        (status == 200).then_some(body)
    })
    .await;
    assert!(registered["broker_epoch"].as_u64().unwrap() > epoch);
    let (status, body) = cluster.heartbeat(0, 1, epoch).await;
    assert_eq!(status, 409, "the old epoch must be stale: {body}");
}

#[tokio::test(flavor = "multi_thread")]
async fn broker_that_restarts_with_its_controller_registers_at_the_first_attempt() {
    let mut cluster = Cluster::start(1, "broker.session.timeout.ms = 60000").await;
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let epoch = cluster.join(0, 1, address).await;
    cluster.kill(0).await;
    cluster.restart(0).await;
    eventually("the restarted controller has a session", || async {
        let (_, body) = cluster.get(0, "/v1/brokers").await;
        body["brokers"][0]["last_contact_ms"].as_u64()
    })
    .await;
    let mut new_incarnation = registration(1, address);
    new_incarnation["incarnation_id"] = json!("AAAAAAAAAAAAAAAAAAAACQ");
    let (status, body) = cluster.post(0, "/v1/brokers", &new_incarnation).await;
    assert_eq!(status, 200, "{body}");
    let (status, body) = cluster.heartbeat(0, 1, epoch).await;
    assert_eq!(status, 409, "the old epoch must be stale: {body}");
}

#[tokio::test(flavor = "multi_thread")]
async fn new_active_controller_renews_all_sessions() {
    let mut cluster = Cluster::start(3, "broker.session.timeout.ms = 2500").await;
    let leader = cluster.leader().await;
    let broker_addresses = broker_addresses(1).await;
    let epoch = cluster.join(leader, 1, broker_addresses[0]).await;
    cluster.kill(leader).await;
    let next = cluster.leader().await;
    assert_eq!(broker_state(&cluster, next, 1).await.unwrap().0, "active");
    let (status, heartbeat_response) = cluster.heartbeat(next, 1, epoch).await;
    assert_eq!(
        (status, &heartbeat_response["is_fenced"]),
        (200, &json!(false)),
        "{heartbeat_response}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn duplicate_registration_and_stale_isr_change_are_rejected() {
    let cluster = Cluster::start(1, "broker.session.timeout.ms = 60000").await;
    let broker_addresses = broker_addresses(2).await;
    let epoch = cluster.join(0, 1, broker_addresses[0]).await;
    cluster.join(0, 2, broker_addresses[1]).await;
    let mut new_incarnation = registration(1, broker_addresses[0]);
    new_incarnation["incarnation_id"] = json!("AAAAAAAAAAAAAAAAAAAACQ");
    let (status, body) = cluster.post(0, "/v1/brokers", &new_incarnation).await;
    assert_eq!(status, 409, "{body}");
    assert_eq!(body["kafka_error"], json!("DUPLICATE_BROKER_REGISTRATION"));

    let create = json!({"name": "t", "assignments": {"0": [1, 2]}});
    let (status, topic) = cluster.post(0, "/v1/topics", &create).await;
    assert_eq!(status, 200, "{topic}");
    let partition = &topic["partitions"][0];
    let change = |isr: serde_json::Value, partition_epoch: &serde_json::Value| {
        json!({"broker_id": 1, "broker_epoch": epoch, "partitions": [{
            "partition": {"topic_id": topic["topic_id"], "partition": 0},
            "leader_epoch": partition["leader_epoch"], "partition_epoch": partition_epoch,
            "new_isr": isr,
        }]})
    };
    let shrunk = json!([{"broker_id": 1, "broker_epoch": epoch}]);
    let body = change(shrunk.clone(), &partition["partition_epoch"]);
    let (status, altered) = cluster.post(0, "/v1/partitions/alter", &body).await;
    assert_eq!(status, 200, "{altered}");
    assert_eq!(altered["partitions"][0]["isr"], json!([1]), "{altered}");
    // Repeating the request uses a stale partition epoch.
    let (_, altered) = cluster.post(0, "/v1/partitions/alter", &body).await;
    assert_eq!(
        altered["partitions"][0]["error"],
        json!("INVALID_UPDATE_VERSION"),
        "{altered}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn bad_requests_return_descriptive_errors() {
    let cluster = Cluster::start(1, "").await;
    for (path, body, status, text) in [
        (
            "/v1/topics",
            json!({"partitions": 1}),
            400,
            "missing field `name`",
        ),
        (
            "/v1/topics",
            json!({"name": "a/b"}),
            400,
            "the character '/'",
        ),
        ("/v1/brokers", json!("x"), 400, "the body is not usable"),
        ("/v1/nothing", json!({}), 404, "no such path"),
        ("/v1/quorum", json!({}), 405, "not allowed"),
    ] {
        let (actual_status, response) = cluster.post(0, path, &body).await;
        assert_eq!(actual_status, status, "{path}: {response}");
        assert!(
            response["message"].as_str().unwrap().contains(text),
            "{path}: {response}"
        );
    }
    let huge = vec![b' '; 9 * 1024 * 1024];
    let url = format!("http://{}/v1/topics", cluster.addresses[0]);
    let response = cluster.http.post(url).body(huge).send().await;
    assert!(response.is_err() || response.is_ok_and(|response| response.status() == 413));
}

#[tokio::test(flavor = "multi_thread")]
async fn concurrent_changes_all_succeed() {
    let cluster = Cluster::start_with_stable_leader("broker.session.timeout.ms = 60000").await;
    let broker_addresses = broker_addresses(1).await;
    let index = cluster.follower().await;
    cluster.join(index, 1, broker_addresses[0]).await;
    let creations = (0..200).map(|number| {
        let cluster = &cluster;
        async move {
            let body =
                json!({"name": format!("t{number}"), "partitions": 3, "replication_factor": 1});
            cluster.post(number % 3, "/v1/topics", &body).await
        }
    });
    for (status, body) in futures_util::future::join_all(creations).await {
        assert_eq!(status, 200, "{body}");
    }
    let (_, topics) = cluster.get(index, "/v1/topics").await;
    assert_eq!(topics["topics"].as_array().unwrap().len(), 200);
}

#[tokio::test(flavor = "multi_thread")]
async fn unclean_election_runs_even_if_the_config_request_times_out() {
    let cluster = Cluster::start(1, "broker.session.timeout.ms = 60000").await;
    // From version 12, the election follows a comparison of logs, which no request starts.
    let downgrade = json!({ "metadata_version": 11, "allow_downgrade": true });
    let leader = cluster.leader().await;
    let (status, changed) = cluster.post(leader, "/v1/features", &downgrade).await;
    assert_eq!(status, 200, "{changed}");
    let broker_addresses = broker_addresses(2).await;
    let epoch = cluster.join(0, 1, broker_addresses[0]).await;
    cluster.join(0, 2, broker_addresses[1]).await;
    let create = json!({
        "name": "t", "assignments": {"0": [1, 2]},
        "configs": [{"name": "min.insync.replicas", "value": "1"}],
    });
    let (_, topic) = cluster.post(0, "/v1/topics", &create).await;
    let partition = &topic["partitions"][0];
    let shrink_isr = json!({"broker_id": 1, "broker_epoch": epoch, "partitions": [{
        "partition": {"topic_id": topic["topic_id"], "partition": 0},
        "leader_epoch": partition["leader_epoch"], "partition_epoch": partition["partition_epoch"],
        "new_isr": [{"broker_id": 1, "broker_epoch": epoch}],
    }]});
    let (status, altered) = cluster.post(0, "/v1/partitions/alter", &shrink_isr).await;
    assert_eq!(status, 200, "{altered}");
    let fence_request = json!({
        "broker_id": 1, "broker_epoch": epoch, "metadata_end": 0, "want_fence": true,
        "want_shutdown": false,
    });
    cluster
        .post(0, "/v1/brokers/heartbeat", &fence_request)
        .await;
    let leader = || async {
        let (_, topic) = cluster.get(0, "/v1/topics/t").await;
        topic["partitions"][0]["leader"].clone()
    };
    eventually("the partition has no leader", || async {
        leader().await.is_null().then_some(())
    })
    .await;

    let unclean = json!({"configs": [{"name": "unclean.leader.election.enable", "value": "true"}]});
    eventually("the change is decided", || async {
        let url = format!("http://{}/v1/topics/t/configs", cluster.addresses[0]);
        let request = cluster.http.post(url).json(&unclean);
        // The request times out before the change is flushed.
        let request = request.header("trimaran-timeout-ms", "1");
        let (_, body) = send_request(cluster.with_cluster_id(request)).await;
        (body["kafka_error"] != json!("NOT_CONTROLLER")).then_some(())
    })
    .await;
    eventually("broker 2 is the leader", || async {
        (leader().await == json!(2)).then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn cordoned_broker_is_drained_once_it_has_no_replicas() {
    let cluster = Cluster::start(1, "broker.session.timeout.ms = 60000").await;
    let broker_addresses = broker_addresses(1).await;
    cluster.join(0, 1, broker_addresses[0]).await;
    let create = json!({"name": "t", "partitions": 1, "replication_factor": 1});
    assert_eq!(cluster.post(0, "/v1/topics", &create).await.0, 200);
    let cordon = json!({
        "broker_id": 1, "configs": [{"name": "cordoned.log.dirs", "value": "*"}],
    });
    let (status, body) = cluster.post(0, "/v1/broker-configs", &cordon).await;
    assert_eq!(status, 200, "{body}");
    let drain_state = || async {
        let (_, body) = cluster.get(0, "/v1/brokers").await;
        let broker = &body["brokers"][0];
        (broker["cordoned"].clone(), broker["drained"].clone())
    };
    assert_eq!(drain_state().await, (json!(true), json!(false)));
    let url = format!("http://{}/v1/topics/t", cluster.addresses[0]);
    let (status, body) = send_request(cluster.with_cluster_id(cluster.http.delete(url))).await;
    assert_eq!(status, 200, "{body}");
    assert_eq!(drain_state().await, (json!(true), json!(true)));
}
