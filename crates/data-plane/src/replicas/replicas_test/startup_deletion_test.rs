//! Tests that start-up deletes a log only if its removal was committed (P-TOMBSTONE), and handles
//! corrupt topic ids.

use std::collections::BTreeSet;

use trimaran_types::TopicIdPartition;

use super::pair::{ONE, Pair, TWO, read_all};
use crate::partition::PartitionRole;

/// Creates the topics `bad` (with the record "a") and `good`, then stops broker 1 cleanly.
async fn stopped_with_two_logs() -> (Pair, TopicIdPartition) {
    let mut pair = Pair::start().await;
    let bad = pair.create("bad", &[ONE, TWO], &[ONE, TWO]).await;
    let good = pair.create("good", &[ONE, TWO], &[ONE, TWO]).await;
    pair.append(ONE, bad, "a").await.unwrap();
    pair.append(ONE, good, "b").await.unwrap();
    assert!(pair.stop(ONE).await);
    (pair, bad)
}

/// Makes broker 2 the only ISR member, and checks that broker 1 rejoins with all records.
async fn assert_rejoins_with_all_records(pair: &Pair, bad: TopicIdPartition) {
    pair.set_isr(bad, TWO, &[TWO]);
    pair.until_isr(bad, &[TWO, ONE]).await;
    let records = read_all(&pair.broker(ONE).replicas.get(bad).unwrap());
    assert_eq!(records, ["a"]);
}

async fn until_removed(pair: &Pair) {
    pair.broker(ONE).replicas.remove_deleted();
    while !pair.dirs_ending_in(ONE, "-delete").is_empty() {
        tokio::task::yield_now().await;
    }
}

#[tokio::test]
async fn topic_deleted_during_downtime_is_removed_at_startup() {
    let mut pair = Pair::start().await;
    let surviving = pair.create("kept", &[ONE, TWO], &[ONE, TWO]).await;
    let deleted = pair.create("gone", &[ONE, TWO], &[ONE, TWO]).await;
    pair.append(ONE, deleted, "b").await.unwrap();
    pair.append(ONE, surviving, "a").await.unwrap();
    pair.removed = BTreeSet::from([deleted.topic_id]);
    pair.crash(ONE).await;
    pair.delete(deleted);
    let recreated = pair.create_without_waiting("gone", &[ONE, TWO]);
    let report = pair.restart(ONE).await;
    assert_eq!((report.opened, report.ended, report.strays), (1, 1, 0));
    assert_eq!(pair.stray_directories(ONE), 0);
    until_removed(&pair).await;
    pair.until(ONE, recreated, |status| {
        status.role == PartitionRole::Leader
    })
    .await;
    pair.append(ONE, recreated, "c").await.unwrap();
    let records = read_all(&pair.broker(ONE).replicas.get(recreated).unwrap());
    assert_eq!(records, ["c"]);
}

#[tokio::test]
async fn log_without_a_replayed_removal_is_kept_as_a_stray() {
    let mut pair = Pair::start().await;
    let removed = pair.create("removed", &[ONE, TWO], &[ONE, TWO]).await;
    let unknown = pair.create("unknown", &[ONE, TWO], &[ONE, TWO]).await;
    pair.append(ONE, removed, "a").await.unwrap();
    pair.append(ONE, unknown, "b").await.unwrap();
    assert!(pair.stop(ONE).await);
    pair.delete(removed);
    pair.delete(unknown);
    pair.removed = BTreeSet::from([removed.topic_id]);
    let report = pair.restart(ONE).await;
    assert_eq!((report.opened, report.ended, report.strays), (0, 1, 1));
    assert_eq!(pair.broker(ONE).replicas.dirs().strays_kept(), 1);
    assert_eq!(pair.stray_directories(ONE), 1);
    until_removed(&pair).await;
}

#[tokio::test]
async fn topic_in_the_image_is_never_deleted() {
    let mut pair = Pair::start().await;
    let id = pair.create("flights", &[ONE, TWO], &[ONE, TWO]).await;
    pair.append(ONE, id, "a").await.unwrap();
    assert!(pair.stop(ONE).await);
    // The replayed removal was rejected by its guard.
    pair.removed = BTreeSet::from([id.topic_id]);
    let report = pair.restart(ONE).await;
    assert_eq!((report.opened, report.ended, report.strays), (1, 0, 0));
    let records = read_all(&pair.broker(ONE).replicas.get(id).unwrap());
    assert_eq!(records, ["a"]);
}

#[tokio::test]
async fn corrupt_topic_id_takes_only_its_replica_offline() {
    let damages: [&[u8]; 3] = [
        b"version: 0\ntopic_id: \xff\n",
        b"nonsense",
        // A valid id of another topic, which a single flipped bit can produce.
        b"version: 0\ntopic_id: AAAAAAAAAAAAAAAAAAAAAg\n",
    ];
    for damage in damages {
        let (mut pair, bad) = stopped_with_two_logs().await;
        let metadata_file = pair.log_dir(ONE, "bad-0").join("partition.metadata");
        std::fs::write(metadata_file, damage).unwrap();
        let report = pair.restart(ONE).await;
        assert_eq!(
            (report.opened, report.out_of_service, report.strays),
            (1, 1, 0),
            "{damage:?}"
        );
        pair.until_out_of_service(ONE, &["bad-0"]).await;
        assert!(pair.broker(ONE).replicas.failed_dirs().borrow().is_empty());
        // It may have the only copy of some records, so it is not replaced.
        assert!(pair.broker(ONE).replicas.get(bad).is_none());
        assert_rejoins_with_all_records(&pair, bad).await;
        assert_eq!(pair.dirs_ending_in(ONE, "-damaged").len(), 1);
    }
}

#[tokio::test]
async fn file_at_a_log_path_takes_only_its_replica_offline() {
    let (mut pair, bad) = stopped_with_two_logs().await;
    pair.delete_log_dir(ONE, "bad-0");
    std::fs::write(pair.log_dir(ONE, "bad-0"), b"?").unwrap();
    let report = pair.restart(ONE).await;
    assert_eq!((report.opened, report.out_of_service), (1, 1));
    pair.until_out_of_service(ONE, &["bad-0"]).await;
    assert_rejoins_with_all_records(&pair, bad).await;
}
