//! Tests that a controller that lost synced data does not vote, and that one that detects a
//! diverged log stops.

use std::fs;
use std::time::Duration;

use serde_json::json;
use trimaran_controller::{Controller, Fatal};

use crate::support::{
    Cluster, addresses, broker_addresses, config, copy_directory, eventually, http, listeners,
    send_request,
};

/// A long session timeout, because the broker that hosts the test topics sends only one heartbeat.
const LONG_SESSION_TIMEOUT: &str = "broker.session.timeout.ms = 60000";

/// Returns three stopped controllers and their indexes: the leader that has an acknowledged topic,
/// one whose `part` of the directory was restored to before that topic, and one that was down.
async fn restore_old_backup(part: &str) -> (Cluster, [usize; 3]) {
    for _ in 0..10 {
        let mut cluster = Cluster::start(3, LONG_SESSION_TIMEOUT).await;
        if let Some(indexes) = try_restore_old_backup(&mut cluster, part).await {
            return (cluster, indexes);
        }
    }
    panic!("leadership changed during every attempt");
}

/// Returns `None` if leadership changed during the setup. Log ids reveal the loss only under an unchanged
/// leader, because a lost vote can cause the same term to be used twice.
async fn try_restore_old_backup(cluster: &mut Cluster, part: &str) -> Option<[usize; 3]> {
    let old_leader = cluster.leader().await;
    let term = term(cluster, old_leader).await;
    let [restored, down]: [usize; 2] = (0..3)
        .filter(|index| *index != old_leader)
        .collect::<Vec<_>>()
        .try_into()
        .unwrap();
    let address = broker_addresses(1).await[0];
    cluster.join(old_leader, 1, address).await;
    assert_eq!(cluster.create_topic(old_leader, "base").await.0, 200);
    let directory = cluster.directory(restored);
    let backup = directory.with_extension("backup");
    cluster.kill(restored).await;
    copy_directory(&directory.join(part), &backup);
    cluster.restart(restored).await;
    cluster.leader().await;
    cluster.kill(down).await;
    let (status, created) = cluster.create_topic(old_leader, "acknowledged").await;
    assert_eq!(status, 200, "{created}");
    if cluster.leader().await != old_leader || self::term(cluster, old_leader).await != term {
        return None;
    }
    cluster.kill(old_leader).await;
    cluster.kill(restored).await;
    fs::remove_dir_all(directory.join(part)).unwrap();
    copy_directory(&backup, &directory.join(part));
    Some([old_leader, restored, down])
}

async fn term(cluster: &Cluster, index: usize) -> Option<u64> {
    let (_, quorum) = cluster.get(index, "/v1/quorum").await;
    quorum["leader_epoch"].as_u64()
}

#[tokio::test(flavor = "multi_thread")]
async fn controller_that_lost_synced_entries_does_not_start() {
    let (mut cluster, [old_leader, restored, down]) = restore_old_backup("raft").await;
    cluster.restart(restored).await;
    let exit_result = cluster.controllers[restored]
        .as_mut()
        .unwrap()
        .wait_for_exit()
        .await;
    let error = exit_result.unwrap_err();
    assert_eq!(error.exit_status(), 2, "{error}");
    assert!(
        error.to_string().contains("has lost what it had synced"),
        "{error}"
    );
    cluster.controllers[restored] = None;
    // The other two controllers still have all the data.
    cluster.restart(old_leader).await;
    cluster.restart(down).await;
    let active = cluster.leader().await;
    let (status, topic) = cluster.get(active, "/v1/topics/acknowledged").await;
    assert_eq!(status, 200, "{topic}");
}

#[tokio::test(flavor = "multi_thread")]
async fn controller_exits_if_leader_log_contradicts_applied_entries() {
    // One controller's whole directory is restored from an older backup, so that controller cannot
    // detect the loss.
    let (mut cluster, [old_leader, restored, down]) = restore_old_backup("").await;
    cluster.restart(restored).await;
    cluster.restart(down).await;
    let active = cluster.leader().await;
    assert_eq!(cluster.create_topic(active, "after").await.0, 200);
    cluster.restart(old_leader).await;
    let exit_result = cluster.controllers[old_leader]
        .as_mut()
        .unwrap()
        .wait_for_exit()
        .await;
    let error = exit_result.unwrap_err();
    assert!(matches!(error, Fatal::Diverged(_)), "{error}");
    assert_eq!(error.exit_status(), 2);
    let message = error.to_string();
    assert!(
        message.contains("the leader's log contradicts entry"),
        "{message}"
    );
    assert!(message.contains("keep its directory"), "{message}");
    // The controller also exits on the next start. After a fatal error it relies on process exit to
    // close its store. Here it shares the test process, so retry until the store can be
    // opened. Until then, the two instances compete for its lock and for its old log files.
    let mut exit_result = Ok(());
    for _ in 0..500 {
        cluster.controllers[old_leader] = None;
        cluster.restart(old_leader).await;
        exit_result = cluster.controllers[old_leader]
            .as_mut()
            .unwrap()
            .wait_for_exit()
            .await;
        if !matches!(exit_result, Err(Fatal::Open(_))) {
            break;
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    assert!(
        matches!(exit_result, Err(Fatal::Diverged(_))),
        "{exit_result:?}"
    );
    assert_eq!(
        json!(cluster.applied_topics(active).await),
        json!(["after", "base"])
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn controller_from_an_old_backup_catches_up_under_the_same_leader() {
    let mut cluster = Cluster::start_with_stable_leader(LONG_SESSION_TIMEOUT).await;
    let (leader, restored) = (cluster.leader().await, cluster.follower().await);
    cluster.join(leader, 1, broker_addresses(1).await[0]).await;
    let directory = cluster.directory(restored);
    let backup = directory.with_extension("backup");
    cluster.kill(restored).await;
    copy_directory(&directory, &backup);
    cluster.restart(restored).await;
    assert_eq!(cluster.create_topic(leader, "late").await.0, 200);
    for is_restored in [false, true] {
        if is_restored {
            cluster.kill(restored).await;
            fs::remove_dir_all(&directory).unwrap();
            fs::rename(&backup, &directory).unwrap();
            cluster.restart(restored).await;
        }
        let has_topic = || async {
            let (status, topics) = cluster.get(restored, "/v1/metadata/get/topics").await;
            (status == 200 && topics.to_string().contains("late")).then_some(())
        };
        eventually("the controller has the topic", has_topic).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn copy_of_a_running_controller_stops_and_does_not_start_after_its_original_has() {
    let mut cluster = Cluster::start(3, "").await;
    let original = cluster.follower().await;
    let copy = cluster.directory(original).with_extension("copy");
    cluster.stop(original).await;
    copy_directory(&cluster.directory(original), &copy);
    cluster.restart(original).await;
    cluster.leader().await;
    for is_original_running in [true, false] {
        let (config, listener) = (
            config(original, &cluster.addresses, &copy, ""),
            listeners(1).await.remove(0),
        );
        let mut controller = Controller::start_on(config, listener).await.unwrap();
        let exit = tokio::time::timeout(Duration::from_secs(60), controller.wait_for_exit());
        let fatal = exit.await.unwrap().unwrap_err();
        assert!(
            matches!(&fatal, Fatal::Copy(_, path) if *path == copy),
            "{fatal}"
        );
        if is_original_running {
            cluster.stop(original).await;
        }
        // The rejected process ends without closing its store, so the second start needs another directory.
        let again = copy.with_extension("again");
        copy_directory(&copy, &again);
        fs::remove_dir_all(&copy).unwrap();
        fs::rename(again, &copy).unwrap();
    }
}

/// The clone's files have new addresses, but its log has those of the originals.
#[tokio::test(flavor = "multi_thread")]
async fn clone_of_the_quorum_does_not_contact_the_originals() {
    let mut cluster = Cluster::start(3, "").await;
    let leader = cluster.leader().await;
    let clone = cluster.directory(leader).with_extension("clone");
    cluster.kill(leader).await;
    copy_directory(&cluster.directory(leader), &clone);
    let active = cluster.leader().await;

    let mut listeners = listeners(3).await;
    let addresses = addresses(&listeners);
    let listener = listeners.swap_remove(leader);
    drop(listeners);
    let _clone = Controller::start_on(config(leader, &addresses, &clone, ""), listener);
    let _clone = _clone.await.unwrap();
    let url = format!("http://{}/v1/quorum", addresses[leader]);
    // Nothing signals a search that finds nothing, so observe several of them.
    for _ in 0..30 {
        tokio::time::sleep(Duration::from_millis(100)).await;
        let quorum = eventually("the clone has read its voters", || async {
            let (status, quorum) = send_request(http().get(&url)).await;
            (status == 200 && quorum["voters"] != json!([])).then_some(quorum)
        })
        .await;
        let address = &quorum["voters"][active]["address"];
        assert_eq!(address, &json!(addresses[active]), "{quorum}");
    }
}
