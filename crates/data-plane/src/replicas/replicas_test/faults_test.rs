//! Tests that system errors and hangs affect only the replicas concerned, and only while they last.

use std::sync::Arc;
use std::time::Duration;

use tokio::task::JoinHandle;
use trimaran_sim_disk::RuledDisk;
use trimaran_types::heartbeat::DamageCause;
use trimaran_types::replica::{
    FetchPartition, FetchPartitionResult, IncrementalFetchRequest, Isolation, ReadQuery,
};
use trimaran_types::{LeaderEpoch, Offset, TopicIdPartition, TopicPartition};

use super::super::FollowerSession;
use super::super::checkpoints::IdleLogs;
use super::bad_disk::{BadDisk, EIO, EMFILE, ENOSPC};
use super::pair::{ONE, Pair, TWO, directory, read_all};
use crate::partition::{LocalReplicaStatus, PartitionRole};

const NAME: &str = "flights-0";
const LOG: &str = "flights-0/00000000000000000000.log";
const LONG: Duration = Duration::from_secs(20);
/// A timeout shorter than the maximum follower lag time.
const SHORT: Duration = Duration::from_secs(5);

/// Creates a topic with three records, the first deleted. Brokers use `disk` from their next start.
async fn start_with_records(disk: &BadDisk) -> (Pair, TopicIdPartition) {
    let mut pair = Pair::start().await;
    let id = pair.create("flights", &[ONE, TWO], &[ONE, TWO]).await;
    for text in ["a", "b", "c"] {
        pair.append(ONE, id, text).await.unwrap();
    }
    let replicas = Arc::clone(&pair.broker(ONE).replicas);
    replicas.delete_records(id, Offset(1), LONG).await.unwrap();
    pair.disk = Arc::new(RuledDisk::new(disk.clone()));
    (pair, id)
}

fn has_failed(pair: &Pair) -> bool {
    let dirs = pair.broker(ONE).replicas.dirs();
    dirs.iter().any(crate::replicas::DataDir::has_failed)
}

#[tokio::test]
async fn log_hit_by_emfile_at_startup_opens_intact_later() {
    let disk = BadDisk::default();
    let (mut pair, id) = start_with_records(&disk).await;
    pair.set_isr(id, TWO, &[TWO, ONE]);
    for failing_path in [LOG, NAME] {
        assert!(pair.stop(ONE).await);
        disk.fail_opens(failing_path, EMFILE);
        let report = pair.restart(ONE).await;
        assert_eq!((report.opened, report.out_of_service), (0, 1));
        assert!(!has_failed(&pair));
        pair.until_out_of_service(ONE, &[NAME]).await;
        let replicas = Arc::clone(&pair.broker(ONE).replicas);
        assert!(replicas.dir_statuses()[0].lacks_space());
        assert_eq!(replicas.damaged_replicas(), 0);
        drop(replicas);
        // The log was not recovered, so the shutdown is not clean.
        assert!(!pair.stop(ONE).await);
        pair.restart(ONE).await;
        disk.repair();
        pair.until_out_of_service(ONE, &[]).await;
        let handle = pair.broker(ONE).replicas.get(id).unwrap();
        let status = handle.status();
        assert_eq!(
            (status.log_start, status.log_end),
            (Offset(1), Offset(3)),
            "deleted records must stay deleted"
        );
        let read = handle.reader().read(Offset(1), Offset(3), 1 << 20);
        assert!(!read.unwrap().is_empty());
        assert_eq!(pair.dirs_ending_in(ONE, "-damaged").len(), 0);
    }
}

#[tokio::test]
async fn hung_follower_sync_does_not_block_other_partitions() {
    let disk = BadDisk::default();
    let mut pair = Pair::start().await;
    assert!(pair.stop(TWO).await);
    pair.disk = Arc::new(RuledDisk::new(disk.clone()));
    pair.restart(TWO).await;
    let slow = pair.create("slow", &[ONE, TWO], &[ONE, TWO]).await;
    let quick = pair.create("quick", &[ONE, TWO], &[ONE, TWO]).await;
    for id in [slow, quick] {
        pair.append(ONE, id, "a").await.unwrap();
    }
    let segment = pair.log_dir(TWO, "slow-0").join("00000000000000000000.log");
    disk.hang_syncs(&segment);
    let others = async {
        for text in ["b", "c", "d"] {
            // The follower has appended the record and is blocked in its sync.
            pair.until(TWO, slow, |status| status.log_end == Offset(2))
                .await;
            let appended = pair.append(ONE, quick, text);
            let in_time = tokio::time::timeout(SHORT, appended).await;
            in_time
                .expect("the hung partition must not block this append")
                .unwrap();
        }
        let handle = pair.broker(TWO).replicas.get(slow).unwrap();
        assert_eq!(handle.status().flushed_end, Offset(1));
        disk.repair();
    };
    let (appended, ()) = tokio::join!(pair.append(ONE, slow, "b"), others);
    assert_eq!(appended.unwrap().base_offset, Some(Offset(1)));
}

#[tokio::test]
async fn slow_read_for_a_follower_does_not_block_other_partitions() {
    let disk = BadDisk::default();
    let mut pair = Pair::start().await;
    let old = pair.create("old", &[ONE, TWO], &[ONE]).await;
    let new = pair.create("new", &[ONE], &[ONE]).await;
    for id in [old, new] {
        pair.set_config(id, "min.insync.replicas", "1");
    }
    pair.crash(TWO).await;
    pair.set_isr(old, ONE, &[ONE]);
    for text in ["a", "b"] {
        pair.append(ONE, old, text).await.unwrap();
    }
    // Restart the leader, so that the records are no longer cached.
    pair.disk = Arc::new(RuledDisk::new(disk.clone()));
    assert!(pair.stop(ONE).await);
    pair.restart(ONE).await;
    let leads = |status: &LocalReplicaStatus| status.role == PartitionRole::Leader;
    pair.until(ONE, old, leads).await;
    disk.hang_reads(&pair.log_dir(ONE, "old-0").join("00000000000000000000.log"));
    pair.restart(TWO).await;
    let others = async {
        while !disk.is_read_blocked() {
            tokio::time::sleep(Duration::from_millis(2)).await;
        }
        pair.append(ONE, new, "c").await.unwrap();
        // This append needs an acknowledgement from the follower whose read is blocked.
        let both = pair.create("both", &[ONE, TWO], &[ONE, TWO]).await;
        pair.append(ONE, both, "d").await.unwrap();
    };
    let in_time = tokio::time::timeout(SHORT, others).await;
    in_time.expect("the hung read must not block other partitions");
    disk.repair();
    pair.until(TWO, old, |status| status.log_end == Offset(2))
        .await;
    let follower = pair.broker(TWO).replicas.get(old).unwrap();
    assert_eq!(read_all(&follower), ["a", "b"]);
}

#[tokio::test]
async fn unreadable_file_fails_its_replica_but_not_the_directory() {
    let disk = BadDisk::default();
    let (mut pair, id) = start_with_records(&disk).await;
    let other = pair.create("other", &[ONE], &[ONE]).await;
    pair.set_config(other, "min.insync.replicas", "1");
    pair.append(ONE, other, "x").await.unwrap();
    pair.crash(ONE).await;
    disk.fail_reads(LOG, EIO);
    let report = pair.restart(ONE).await;
    assert_eq!((report.opened, report.out_of_service), (1, 1));
    assert!(!has_failed(&pair));
    pair.until_out_of_service(ONE, &[NAME]).await;
    pair.until(ONE, other, |status| status.role == PartitionRole::Leader)
        .await;
    pair.append(ONE, other, "y").await.unwrap();
    // The replica is reported and replicated again.
    disk.repair();
    pair.forward_reports(ONE);
    pair.until_isr(id, &[TWO, ONE]).await;
    assert_eq!(pair.dirs_ending_in(ONE, "-damaged").len(), 1);
}

#[tokio::test]
async fn read_error_rebuilds_the_replica() {
    let disk = BadDisk::default();
    let (mut pair, id) = start_with_records(&disk).await;
    assert!(pair.stop(ONE).await);
    pair.restart(ONE).await;
    pair.until(ONE, id, |status| status.role == PartitionRole::Leader)
        .await;
    disk.fail_reads(LOG, EIO);
    let replicas = Arc::clone(&pair.broker(ONE).replicas);
    let query = ReadQuery {
        offset: Offset(1),
        bytes_max: 1 << 20,
        bytes_min: 0,
        wait_ms: 0,
        isolation: Isolation::ReadUncommitted,
    };
    assert!(replicas.read(id, &query).await.is_err());
    pair.until_out_of_service(ONE, &[NAME]).await;
    disk.repair();
    drop(replicas);
    pair.forward_reports(ONE);
    pair.until_isr(id, &[TWO, ONE]).await;
    assert!(!has_failed(&pair));
}

#[tokio::test]
async fn log_lost_with_its_checkpoint_stays_lost_across_restarts() {
    let mut pair = Pair::start().await;
    let id = pair.create("flights", &[ONE, TWO], &[ONE, TWO]).await;
    let intact = pair.create("kept", &[ONE, TWO], &[ONE, TWO]).await;
    pair.append(ONE, id, "a").await.unwrap();
    pair.append(ONE, intact, "b").await.unwrap();
    pair.crash(ONE).await;
    pair.delete_log_dir(ONE, NAME);
    let checkpoint_file = pair.log_dir(ONE, "recovery-point-offset-checkpoint");
    std::fs::remove_file(checkpoint_file).unwrap();
    for _ in 0..3 {
        // The loss is not reported to the controllers yet.
        let report = pair.restart(ONE).await;
        assert_eq!((report.opened, report.out_of_service), (1, 1));
        assert!(pair.broker(ONE).replicas.get(id).is_none());
        pair.crash(ONE).await;
    }
    let report = pair.restart(ONE).await;
    assert_eq!((report.opened, report.out_of_service), (1, 1));
    pair.forward_reports(ONE);
    pair.until_isr(id, &[TWO, ONE]).await;
    // The recreated log opens normally.
    pair.crash(ONE).await;
    assert_eq!(pair.restart(ONE).await.opened, 2);
}

#[tokio::test]
async fn hung_directory_does_not_block_checkpoints_in_others() {
    let disk = BadDisk::default();
    let mut pair = Pair::start_with_dirs(1).await;
    pair.disk = Arc::new(RuledDisk::new(disk.clone()));
    assert!(pair.stop(ONE).await);
    pair.restart(ONE).await;
    let first = pair.create_in("first", 0).await;
    let second = pair.create_in("second", 1).await;
    disk.hang_syncs(&pair.dir_path(ONE, 0).join("logs/flushed-ends"));
    let replicas = Arc::clone(&pair.broker(ONE).replicas);
    let syncing = tokio::spawn(Arc::clone(&replicas).sync_flushed_ends());
    let is_dirty = |number: usize| {
        let dirs = replicas.dirs();
        let dir = dirs.get(directory(ONE, number)).unwrap().dir();
        dir.flushed_ends_are_dirty()
    };
    for _ in 0..2 {
        pair.append(ONE, first, "a").await.unwrap();
        pair.append(ONE, second, "b").await.unwrap();
        let synced = async {
            while is_dirty(1) {
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
        };
        tokio::time::timeout(LONG, synced).await.expect("synced");
    }
    disk.repair();
    syncing.abort();
}

#[tokio::test]
async fn hung_directory_does_not_block_log_creation_in_others() {
    let disk = BadDisk::default();
    let mut pair = Pair::start_with_dirs(1).await;
    assert!(pair.stop(TWO).await);
    pair.disk = Arc::new(RuledDisk::new(disk.clone()));
    pair.restart(TWO).await;
    let hanging = pair.create_in("hanging", 0).await;
    let mut id = pair.create_in("again", 1).await;
    let checkpoint_file = "logs/recovery-point-offset-checkpoint.tmp";
    disk.hang_syncs(&pair.dir_path(TWO, 0).join(checkpoint_file));
    pair.delete(hanging);
    let new = pair.create_without_waiting_in("new", 0);
    for _ in 0..3 {
        pair.delete(id);
        id = pair.create_in("again", 1).await;
    }
    assert!(pair.broker(TWO).replicas.get(new).is_none());
    disk.repair();
    pair.until(TWO, new, |status| status.role == PartitionRole::Follower)
        .await;
}

#[tokio::test]
async fn reassigned_replica_opens_only_after_its_old_log_is_deleted() {
    let disk = BadDisk::default();
    let mut pair = Pair::start_with_dirs(1).await;
    assert!(pair.stop(TWO).await);
    pair.disk = Arc::new(RuledDisk::new(disk.clone()));
    pair.restart(TWO).await;
    let id = pair.create_in("flights", 0).await;
    let checkpoint_file = "logs/recovery-point-offset-checkpoint.tmp";
    disk.hang_syncs(&pair.dir_path(TWO, 0).join(checkpoint_file));
    for (number, replicas) in [&[ONE][..], &[ONE, TWO], &[ONE], &[ONE, TWO]]
        .into_iter()
        .enumerate()
    {
        pair.reassign(id, replicas);
        // A broker that has this later topic has also applied the reassignment.
        pair.create_in(&format!("later-{number}"), 1).await;
    }
    assert!(pair.broker(TWO).replicas.get(id).is_none());
    disk.repair();
    pair.until(TWO, id, |status| status.role == PartitionRole::Follower)
        .await;
    // Deletions in a directory run in order, so this one completes after all earlier ones.
    let last = pair.create_in("last", 0).await;
    pair.delete(last);
    pair.create_in("last", 0).await;
    assert!(pair.log_dir(TWO, NAME).is_dir());
}

#[tokio::test]
async fn follower_with_a_hung_sync_fetches_new_partitions() {
    let disk = BadDisk::default();
    let mut pair = Pair::start().await;
    assert!(pair.stop(TWO).await);
    pair.disk = Arc::new(RuledDisk::new(disk.clone()));
    pair.restart(TWO).await;
    let slow = pair.create("slow", &[ONE, TWO], &[ONE, TWO]).await;
    let segment = pair.log_dir(TWO, "slow-0").join("00000000000000000000.log");
    disk.hang_syncs(&segment);
    let others = async {
        pair.until(TWO, slow, |status| status.log_end == Offset(1))
            .await;
        let new = pair.create("new", &[ONE, TWO], &[ONE, TWO]).await;
        let appended = tokio::time::timeout(SHORT, pair.append(ONE, new, "b")).await;
        appended
            .expect("the hung partition must not block this append")
            .unwrap();
        disk.repair();
    };
    let (appended, ()) = tokio::join!(pair.append(ONE, slow, "a"), others);
    appended.unwrap();
}

/// Starts a checkpoint on broker 1 that blocks the owner until the disk is repaired.
async fn hang_checkpoint(
    pair: &Pair,
    disk: &BadDisk,
    id: TopicIdPartition,
    name: &str,
) -> JoinHandle<()> {
    disk.hang_syncs(&pair.log_dir(ONE, name).join("leader-epoch-checkpoint.tmp"));
    let replicas = Arc::clone(&pair.broker(ONE).replicas);
    let task_replicas = Arc::clone(&replicas);
    let checkpoint = tokio::spawn(async move {
        let mut idle_logs = IdleLogs::default();
        let pending = task_replicas.advance_recovery_points(directory(ONE, 0), &mut idle_logs);
        pending.await;
    });
    let probe_timeout = Duration::from_millis(100);
    let probe = || replicas.end_of_epoch(id, LeaderEpoch(0));
    while tokio::time::timeout(probe_timeout, probe()).await.is_ok() {}
    checkpoint
}

/// Both partitions share one fetch stream while one owner is blocked.
#[tokio::test]
async fn hung_leader_checkpoint_does_not_block_other_partitions() {
    let (leader_disk, follower_disk) = (BadDisk::default(), BadDisk::default());
    let mut pair = Pair::start().await;
    for (id, disk) in [(ONE, &leader_disk), (TWO, &follower_disk)] {
        assert!(pair.stop(id).await);
        pair.disk = Arc::new(RuledDisk::new(disk.clone()));
        pair.restart(id).await;
    }
    let slow = pair.create("slow", &[ONE, TWO], &[ONE, TWO]).await;
    let quick = pair.create("quick", &[ONE, TWO], &[ONE, TWO]).await;
    for id in [slow, quick] {
        pair.append(ONE, id, "a").await.unwrap();
    }
    let segment = pair.log_dir(TWO, "slow-0").join("00000000000000000000.log");
    follower_disk.hang_syncs(&segment);
    let others = async {
        pair.until(TWO, slow, |status| status.log_end == Offset(2))
            .await;
        let checkpoint = hang_checkpoint(&pair, &leader_disk, slow, "slow-0").await;
        // The follower now sends a new position to the blocked owner.
        follower_disk.repair();
        for text in ["b", "c", "d"] {
            let appended = pair.append(ONE, quick, text);
            let in_time = tokio::time::timeout(SHORT, appended).await;
            in_time
                .expect("the hung partition must not block this append")
                .unwrap();
        }
        leader_disk.repair();
        checkpoint.await.unwrap();
    };
    let (appended, ()) = tokio::join!(pair.append(ONE, slow, "b"), others);
    assert_eq!(appended.unwrap().base_offset, Some(Offset(1)));
}

/// The owner's reply to the fetch is late and empty, and a record is appended afterwards.
#[tokio::test]
async fn follower_gets_records_appended_after_an_overdue_reply() {
    let disk = BadDisk::default();
    let mut pair = Pair::start().await;
    assert!(pair.stop(ONE).await);
    pair.disk = Arc::new(RuledDisk::new(disk.clone()));
    pair.restart(ONE).await;
    let id = pair.create("flights", &[ONE, TWO], &[ONE, TWO]).await;
    pair.append(ONE, id, "a").await.unwrap();
    pair.broker(TWO).fetchers.stop();

    let replicas = Arc::clone(&pair.broker(ONE).replicas);
    let checkpoint = hang_checkpoint(&pair, &disk, id, NAME).await;
    let mut session = FollowerSession::default();
    let mut request = IncrementalFetchRequest {
        replica_id: TWO,
        broker_epoch: pair.image().brokers.get(TWO).unwrap().broker_epoch,
        wait_ms: 0,
        bytes_max: 1 << 20,
        first_partition: None,
        changed: vec![FetchPartition {
            partition: id,
            current_leader_epoch: LeaderEpoch(0),
            fetch_offset: Offset(1),
            // Use a different value than broker 2's last fetch, because an identical fetch would
            // bypass the owner.
            flushed_end: Offset(0),
            last_fetched_epoch: Some(LeaderEpoch(0)),
            log_start: Offset(0),
        }],
        removed: Vec::new(),
        serves_consumers: false,
    };
    let pending = replicas.follower_fetch(&mut session, request.clone());
    let has_records = |result: &FetchPartitionResult| !result.records.is_empty();
    assert!(!pending.await.partitions.iter().any(has_records));
    disk.repair();
    checkpoint.await.unwrap();

    request.changed.clear();
    request.wait_ms = 1_000;
    let follow = async {
        pair.until(ONE, id, |status| status.flushed_end == Offset(2))
            .await;
        let response = replicas.follower_fetch(&mut session, request).await;
        assert!(response.partitions.iter().any(has_records), "{response:?}");
    };
    tokio::select! {
        appended = pair.append(ONE, id, "b") => panic!("acknowledged without the follower: {appended:?}"),
        () = follow => {}
    }
}

/// Each failed attempt leaves a directory, which must not be quarantined.
#[tokio::test]
async fn corrupt_log_is_quarantined_once_despite_failed_recreation() {
    let disk = BadDisk::default();
    let (mut pair, id) = start_with_records(&disk).await;
    assert!(pair.stop(ONE).await);
    pair.restart(ONE).await;
    pair.until(ONE, id, |status| status.leader_epoch.is_some())
        .await;
    let replicas = Arc::clone(&pair.broker(ONE).replicas);
    assert!(replicas.set_damaged(id, DamageCause::Corrupt).await);
    disk.fail_opens(LOG, ENOSPC);
    pair.forward_reports(ONE);
    let is_open_failure = |reason: &String| reason.contains("cannot open the log");
    while !replicas
        .out_of_service_reasons()
        .iter()
        .any(is_open_failure)
    {
        tokio::time::sleep(Duration::from_millis(2)).await;
    }
    let image = pair.image();
    let name = TopicPartition {
        topic: image.topics.get(id.topic_id).unwrap().name.clone(),
        partition: id.partition,
    };
    for _ in 0..3 {
        let state = image.partition(id).unwrap();
        let opened = replicas.ensure_open(&image, name.clone(), id, state).await;
        assert!(opened.is_none());
    }
    assert_eq!(pair.dirs_ending_in(ONE, "-damaged").len(), 1);
    disk.repair();
    pair.until_isr(id, &[TWO, ONE]).await;
}

#[tokio::test]
async fn deletion_removes_the_directory_of_a_failed_creation() {
    let disk = BadDisk::default();
    let (mut pair, _) = start_with_records(&disk).await;
    assert!(pair.stop(ONE).await);
    pair.restart(ONE).await;
    disk.fail_opens("orders-0/partition.metadata.tmp", ENOSPC);
    let id = pair.create_without_waiting("orders", &[ONE]);
    pair.until_out_of_service(ONE, &["orders-0"]).await;
    let directory = pair.log_dir(ONE, "orders-0");
    assert!(directory.exists());
    pair.delete(id);
    let removed = async {
        while directory.exists() {
            tokio::time::sleep(Duration::from_millis(2)).await;
        }
    };
    tokio::time::timeout(LONG, removed).await.unwrap();
}
