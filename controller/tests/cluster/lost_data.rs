//! Tests that a controller that lost synced data does not vote, and that one that detects a
//! diverged log stops.

use std::fs;
use std::path::Path;
use std::time::Duration;

use serde_json::json;
use trimaran_controller::Fatal;

use crate::support::{Cluster, broker_addresses};

/// A long session timeout, because the broker that hosts the test topics sends only one heartbeat.
const LONG_SESSION_TIMEOUT: &str = "broker.session.timeout.ms = 60000";

fn copy_directory(from: &Path, to: &Path) {
    fs::create_dir_all(to).unwrap();
    for item in fs::read_dir(from).unwrap() {
        let item = item.unwrap();
        let target = to.join(item.file_name());
        if item.file_type().unwrap().is_dir() {
            copy_directory(&item.path(), &target);
        } else {
            fs::copy(item.path(), target).unwrap();
        }
    }
}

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
    // close its store. Here it shares the test process, so retry until the store's lock is
    // released.
    let mut exit_result = Ok(());
    for _ in 0..500 {
        cluster.controllers[old_leader] = None;
        cluster.restart(old_leader).await;
        exit_result = cluster.controllers[old_leader]
            .as_mut()
            .unwrap()
            .wait_for_exit()
            .await;
        if !format!("{exit_result:?}").contains("lock hold by current process") {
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
