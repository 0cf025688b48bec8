//! Tests leadership transfer, adding and removing voters, `metadata.version` downgrades and
//! historical snapshots.

use serde_json::{Value, json};
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use trimaran_controller::Controller;

use super::support::{
    Cluster, addresses, broker_addresses, config, eventually, http, listeners, registration,
    send_request,
};

fn voter_ids(quorum: &Value) -> Vec<u64> {
    let voters = quorum["voters"].as_array().unwrap();
    voters.iter().map(|id| id.as_u64().unwrap()).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn leadership_transfers_to_the_requested_controller() {
    let cluster = Cluster::start(3, "").await;
    let leader = cluster.leader().await;
    let other = cluster.follower().await;
    let to = json!({ "to": other + 1 });
    // Any controller accepts the request.
    let (status, changed) = cluster.post(other, "/v1/quorum/transfer", &to).await;
    assert_eq!(status, 200, "{changed}");
    assert_eq!(cluster.leader().await, other);
    let (status, changed) = cluster.post(leader, "/v1/quorum/transfer", &to).await;
    assert_eq!(status, 200, "the target is already the leader: {changed}");
    let unknown_target = json!({ "to": 9 });
    let (status, rejection) = cluster
        .post(leader, "/v1/quorum/transfer", &unknown_target)
        .await;
    assert_eq!(status, 400, "{rejection}");
}

#[tokio::test(flavor = "multi_thread")]
async fn transfer_to_voters_that_are_slow_to_connect_is_retriable() {
    let mut cluster = Cluster::start_with_stable_leader("").await;
    let leader = cluster.leader().await;
    // Further connections to a listener with a full backlog get no response.
    let mut full_listeners = Vec::new();
    for follower in (0..3).filter(|index| *index != leader) {
        cluster.kill(follower).await;
        let address = cluster.addresses[follower];
        let listen = || async {
            let socket = TcpSocket::new_v4().unwrap();
            socket.set_reuseaddr(true).unwrap();
            socket.bind(address).and_then(|()| socket.listen(0)).ok()
        };
        let listener = eventually("the port is free", listen).await;
        full_listeners.push((listener, tokio::spawn(TcpStream::connect(address))));
    }
    for (path, request) in [
        ("/v1/quorum/transfer", json!({})),
        ("/v1/quorum/remove", json!({ "controller_id": leader + 1 })),
    ] {
        let (_, error) = cluster.post(leader, path, &request).await;
        assert_eq!(error["kafka_error"], "REQUEST_TIMED_OUT", "{path}: {error}");
        assert_eq!(error["retriable"], true, "{path}: {error}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn controller_with_lost_disk_rejoins_as_a_new_voter() {
    let mut cluster = Cluster::start(3, "").await;
    let victim = cluster.follower().await;
    let id = victim + 1;
    cluster.stop(victim).await;
    std::fs::remove_dir_all(cluster.directory(victim)).unwrap();
    let leader = cluster.leader().await;
    let address = cluster.addresses[victim].to_string();
    let add = json!({ "controller_id": id, "address": address });
    let remove = json!({ "controller_id": id });
    let (status, changed) = cluster.post(leader, "/v1/quorum/remove", &remove).await;
    assert_eq!(status, 200, "{changed}");
    assert_eq!(voter_ids(&changed).len(), 2);
    assert!(!voter_ids(&changed).contains(&(id as u64)));

    // The controller would fail to start if it had not been removed first.
    cluster.restart(victim).await;
    let is_waiting = || async {
        let (status, ready) = cluster.get(victim, "/readyz").await;
        let readiness = ready.to_string();
        (status == 503 && readiness.contains("trimaran quorum add")).then_some(())
    };
    eventually("the controller waits to be added", is_waiting).await;
    let (status, changed) = cluster.post(leader, "/v1/quorum/add", &add).await;
    assert_eq!(status, 200, "{changed}");
    assert_eq!(voter_ids(&changed), [1, 2, 3]);
    cluster.join(leader, 1, broker_addresses(1).await[0]).await;
    let (status, response) = cluster.create_topic(leader, "after").await;
    assert_eq!(status, 200, "{response}");
    let has_topic = || async {
        let topics = cluster.applied_topics(victim).await;
        topics.contains(&"after".to_owned()).then_some(())
    };
    eventually("the new voter has the log", has_topic).await;

    // The new voter counts towards the majority, so the quorum survives the loss of another voter.
    let third = (0..3)
        .find(|index| ![leader, victim].contains(index))
        .unwrap();
    cluster.kill(third).await;
    let (status, response) = cluster.create_topic(leader, "with-its-vote").await;
    assert_eq!(status, 200, "{response}");
    let remove = json!({ "controller_id": victim + 1 });
    let (status, rejection) = cluster.post(leader, "/v1/quorum/remove", &remove).await;
    assert_eq!(
        status, 400,
        "only one of the two remaining voters is reachable: {rejection}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn interrupted_removal_is_completed_without_another_request() {
    let mut cluster = Cluster::start(3, "").await;
    // The removal must start while the silent follower still counts as reachable.
    let removed = loop {
        let (leader, silent) = (cluster.leader().await, cluster.follower().await);
        let removed = 3 - leader - silent;
        cluster.kill(silent).await;
        let bind = || async { TcpListener::bind(cluster.addresses[silent]).await.ok() };
        let unresponsive = eventually("the port is free", bind).await;
        let remove = json!({ "controller_id": removed + 1 });
        let (status, response) = cluster.post(leader, "/v1/quorum/remove", &remove).await;
        assert_ne!(status, 200, "{response}");
        drop(unresponsive);
        cluster.restart(silent).await;
        if response
            .to_string()
            .contains("still waiting for a majority")
        {
            break removed;
        }
    };
    let is_removed = || async {
        let (_, quorum) = cluster.get((removed + 1) % 3, "/v1/quorum").await;
        let voters = quorum["voters"].as_array()?;
        let is_member = voters.iter().any(|it| it["controller_id"] == removed + 1);
        (voters.len() == 2 && !is_member).then_some(())
    };
    eventually("the controller has left the quorum", is_removed).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_fourth_controller_joins_and_the_leader_can_leave() {
    let cluster = Cluster::start_with_stable_leader("").await;
    let fourth = listeners(1).await;
    let mut all = cluster.addresses.clone();
    all.extend(addresses(&fourth));
    let data_dir = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    let listener = fourth.into_iter().next().unwrap();
    let joining = config(3, &all, data_dir.path(), "");
    let joined = Controller::start_on(joining, listener).await.unwrap();
    let leader = cluster.leader().await;
    let add = json!({ "controller_id": 4, "address": all[3].to_string() });
    let added = eventually("the new controller is added", || async {
        let (status, changed) = cluster.post(leader, "/v1/quorum/add", &add).await;
        (status == 200).then_some(changed)
    });
    assert_eq!(voter_ids(&added.await), [1, 2, 3, 4]);
    let wrong = json!({ "controller_id": 5, "address": all[3].to_string() });
    let (status, rejection) = cluster.post(leader, "/v1/quorum/add", &wrong).await;
    assert!(
        status == 400 && rejection.to_string().contains("is controller 4"),
        "{rejection}"
    );

    let follower = (0..3).find(|index| *index != leader).unwrap();
    let remove = json!({ "controller_id": leader + 1 });
    // The removal is rejected until the voters have acknowledged a heartbeat in the new membership.
    let (status, changed) = eventually("the other voters are reachable", || async {
        let (status, body) = cluster.post(follower, "/v1/quorum/remove", &remove).await;
        (!body.to_string().contains("too few for a majority")).then_some((status, body))
    })
    .await;
    assert_eq!(status, 200, "{changed}");
    assert!(
        !voter_ids(&changed).contains(&(leader as u64 + 1)),
        "{changed}"
    );
    let url = format!("http://{}/v1/quorum", all[3]);
    let new_leader = eventually("another controller is the leader", || async {
        let (_, quorum) = send_request(http().get(&url)).await;
        quorum["leader_id"].as_u64()
    });
    assert_ne!(new_leader.await, leader as u64 + 1);
    joined.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn no_quorum_error_lists_the_current_voters_instead_of_the_configured_ones() {
    let mut cluster = Cluster::start(2, "").await;
    let leader = cluster.leader().await;
    let removed = cluster.follower().await;
    let listener = listeners(1).await.remove(0);
    let mut all = cluster.addresses.clone();
    all.push(listener.local_addr().unwrap());
    let joining = config(2, &all, &cluster.directory(2), "");
    let joined = Controller::start_on(joining, listener).await.unwrap();
    let add = json!({ "controller_id": 3, "address": all[2].to_string() });
    eventually("the new controller is added", || async {
        (cluster.post(leader, "/v1/quorum/add", &add).await.0 == 200).then_some(())
    })
    .await;
    let remove = json!({ "controller_id": removed + 1 });
    // The removal is rejected until the new voter has acknowledged a heartbeat.
    eventually("the old controller is removed", || async {
        (cluster.post(leader, "/v1/quorum/remove", &remove).await.0 == 200).then_some(())
    })
    .await;
    cluster.kill(removed).await;
    joined.stop_immediately().await.unwrap();

    eventually("the leader has lost its quorum", || async {
        (cluster.get(leader, "/readyz").await.0 == 503).then_some(())
    })
    .await;
    let (status, body) = cluster.create_topic(leader, "never").await;
    assert_eq!(status, 503, "{body}");
    assert_eq!(
        body["details"],
        json!({ "reachable": [leader + 1], "unreachable": [3] })
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn concurrent_membership_changes_are_each_atomic() {
    let cluster = Cluster::start(5, "").await;
    let leader = cluster.leader().await;
    let others: Vec<usize> = (0..5).filter(|index| *index != leader).collect();
    let remove = |index: usize| json!({ "controller_id": index + 1 });
    let (one, other) = (remove(others[0]), remove(others[1]));
    let responses = tokio::join!(
        cluster.post(leader, "/v1/quorum/remove", &one),
        cluster.post(leader, "/v1/quorum/remove", &other),
    );
    let (_, quorum) = cluster.get(leader, "/v1/quorum").await;
    let voters = quorum["voters"].as_array().unwrap();
    let is_voter = |index: usize| {
        voters
            .iter()
            .any(|voter| voter["controller_id"] == index + 1)
    };
    for ((status, response), index) in [(&responses.0, others[0]), (&responses.1, others[1])] {
        match status {
            200 => assert!(!is_voter(index), "{quorum}"),
            _ => assert!(
                is_voter(index) && response.to_string().contains("cannot change now"),
                "{response} {quorum}"
            ),
        }
    }
    assert!(
        responses.0.0 == 200 || responses.1.0 == 200,
        "{responses:?}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn downgrade_removes_records_that_the_first_release_cannot_read() {
    let cluster = Cluster::start(3, "").await;
    let leader = cluster.leader().await;
    let address = broker_addresses(1).await[0];
    let mut broker = registration(1, address);
    broker["kafka_address"] = json!("127.0.0.1:9092");
    let (status, registered) = cluster.post(leader, "/v1/brokers", &broker).await;
    assert_eq!(status, 200, "{registered}");
    let (_, brokers) = cluster.get(leader, "/v1/brokers").await;
    assert_eq!(brokers["brokers"][0]["kafka_address"], "127.0.0.1:9092");
    let downgrade = json!({ "metadata_version": 1 });
    let (status, rejection) = cluster.post(leader, "/v1/features", &downgrade).await;
    assert_eq!(status, 409, "{rejection}");
    let downgrade = json!({ "metadata_version": 1, "allow_downgrade": true });
    let (status, changed) = cluster.post(leader, "/v1/features", &downgrade).await;
    assert_eq!(
        (status, &changed["from"], &changed["to"]),
        (200, &json!(12), &json!(1))
    );
    for index in 0..3 {
        let clean = || async {
            let (_, page) = cluster.get(index, "/v1/metadata/log?from=0").await;
            let (_, snapshot) = cluster.get(index, "/v1/metadata/snapshot").await;
            let text = snapshot.to_string();
            let is_old = text.contains("RegisterBroker") && !text.contains("kafka_address");
            (page["snapshot"].is_object() && is_old).then_some(())
        };
        eventually("a snapshot has replaced the log", clean).await;
    }
    // A registration in the format of the first release is accepted again.
    let old = registration(2, address);
    let mut old: Value = old;
    old.as_object_mut().unwrap().remove("metadata_version_max");
    let (status, registered) = cluster.post(leader, "/v1/brokers", &old).await;
    assert_eq!(status, 200, "{registered}");
}

#[tokio::test(flavor = "multi_thread")]
async fn snapshot_at_an_earlier_index_shows_historical_metadata() {
    let cluster = Cluster::start(1, "").await;
    cluster.join(0, 1, broker_addresses(1).await[0]).await;
    let (_, before) = cluster.get(0, "/v1/metadata/get/position/index").await;
    let (status, _) = cluster.create_topic(0, "later").await;
    assert_eq!(status, 200);
    let (status, old) = cluster
        .get(0, &format!("/v1/metadata/snapshot?at={before}"))
        .await;
    assert_eq!(status, 200, "{old}");
    assert_eq!(old["snapshot"]["position"]["index"], before);
    assert!(!old.to_string().contains("later"));
    let (_, now) = cluster.get(0, "/v1/metadata/snapshot").await;
    assert!(now.to_string().contains("later"));
    let (status, rejection) = cluster.get(0, "/v1/metadata/snapshot?at=999999").await;
    assert!(
        status == 404 && rejection.to_string().contains("does not exist yet"),
        "{rejection}"
    );
}

/// The other controllers' files keep the old address.
#[tokio::test(flavor = "multi_thread")]
async fn controller_moves_or_is_replaced_at_a_new_address() {
    for keeps_disk in [true, false] {
        let mut cluster = Cluster::start_with_stable_leader("").await;
        let (leader, moved) = (cluster.leader().await, cluster.follower().await);
        cluster.stop(moved).await;
        // The old port stays taken, so that no other test's controller responds there.
        let bind = || async { TcpListener::bind(cluster.addresses[moved]).await.ok() };
        let _old = eventually("the port is free", bind).await;
        cluster.addresses[moved] = addresses(&listeners(1).await)[0];
        let (id, address) = (moved + 1, cluster.addresses[moved].to_string());
        if !keeps_disk {
            std::fs::remove_dir_all(cluster.directory(moved)).unwrap();
            let remove = json!({ "controller_id": id });
            assert_eq!(
                cluster.post(leader, "/v1/quorum/remove", &remove).await.0,
                200
            );
        }
        cluster.restart(moved).await;
        let add = json!({ "controller_id": id, "address": address });
        let is_added = || async {
            (cluster.post(leader, "/v1/quorum/add", &add).await.0 == 200).then_some(())
        };
        eventually("the controller is added", is_added).await;

        // Only the leader knows the lag, which a standby reports on request.
        let is_current = || async {
            let (_, quorum) = cluster
                .get(3 - leader - moved, "/v1/quorum?view=active")
                .await;
            let voter = &quorum["voters"][moved];
            (voter["address"] == address.as_str() && voter["lag"] == 0).then_some(())
        };
        eventually("the controller replicates at its new address", is_current).await;
    }
}

/// The log and the other controller's file have the old address, and no majority can record the new one.
#[tokio::test(flavor = "multi_thread")]
async fn moved_controller_completes_a_majority_as_leader_or_follower() {
    for does_moved_lead in [true, false] {
        let mut cluster = Cluster::start(3, "").await;
        let (lost, moved) = (cluster.leader().await, cluster.follower().await);
        let other = 3 - lost - moved;
        let (current, outdated) = match does_moved_lead {
            true => (moved, other),
            false => (other, moved),
        };
        cluster.stop(outdated).await;
        let leader = cluster.leader().await;
        cluster.join(leader, 1, broker_addresses(1).await[0]).await;
        cluster.kill(lost).await;
        cluster.kill(current).await;
        cluster.restart(other).await;
        let bind = || async { TcpListener::bind(cluster.addresses[moved]).await.ok() };
        let _old = eventually("the port is free", bind).await;
        cluster.addresses[moved] = addresses(&listeners(1).await)[0];
        cluster.restart(moved).await;

        // The follower forwards the request to the leader, at first to the old address.
        let request = registration(2, broker_addresses(1).await[0]);
        let is_registered = || async {
            let post = cluster.http.post(cluster.url(outdated, "/v1/brokers"));
            let post = post
                .json(&request)
                .header(trimaran_api::headers::TIMEOUT_MS, 1_000);
            (send_request(cluster.with_cluster_id(post)).await.0 == 200).then_some(())
        };
        eventually("the quorum commits a change", is_registered).await;

        if cluster.leader().await == other {
            let (id, address) = (moved + 1, cluster.addresses[moved].to_string());
            let advice = format!("trimaran quorum add {id}@{address}");
            let is_advised = async |expected: bool| {
                let (_, quorum) = cluster.get(other, "/v1/quorum").await;
                (quorum["problems"].to_string().contains(&advice) == expected).then_some(())
            };
            eventually("the move is reported", || is_advised(true)).await;
            let add = json!({ "controller_id": id, "address": address });
            assert_eq!(cluster.post(other, "/v1/quorum/add", &add).await.0, 200);
            eventually("the move is recorded", || is_advised(false)).await;
        }
    }
}
