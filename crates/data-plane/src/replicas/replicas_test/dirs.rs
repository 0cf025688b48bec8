//! Tests brokers with several log directories: a failed directory, a lost directory and a duplicate
//! replica.

use std::collections::BTreeSet;
use std::io;
use std::time::Duration;

use tokio::sync::watch;
use trimaran_metadata::ChangeReason;
use trimaran_metadata::record::PartitionChange;
use trimaran_types::{KafkaError, Offset};

use super::pair::{ONE, Pair, TWO, directory, read_all};
use crate::partition::PartitionRole;
use crate::replicas::{DataDirStatus, OpenAllError, Replicas};

const LONG: Duration = Duration::from_secs(20);

#[tokio::test]
async fn failed_directory_takes_only_its_own_replicas_offline() {
    let pair = Pair::start_with_dirs(1).await;
    let first = pair.create_in("first", 0).await;
    let second = pair.create_in("second", 1).await;
    pair.append(ONE, first, "a").await.unwrap();
    pair.append(ONE, second, "b").await.unwrap();
    assert!(pair.dir_path(ONE, 1).join("logs/second-0").exists());
    let replicas = &pair.broker(ONE).replicas;
    let mut failed = replicas.failed_dirs();
    let bad = replicas.dirs().get(directory(ONE, 1)).unwrap().dir();
    let error = io::Error::from_raw_os_error(5);
    bad.context().health.fail("sync", bad.logs_dir(), &error);
    let reported = failed.wait_for(|failed| *failed == [directory(ONE, 1)]);
    drop(tokio::time::timeout(LONG, reported).await.unwrap().unwrap());
    let has_changed = replicas.failed_dirs().has_changed();
    assert!(
        has_changed.unwrap(),
        "a later subscriber also sees the failure"
    );
    pair.until_out_of_service(ONE, &["second-0"]).await;
    let error = pair.append(ONE, second, "c").await.unwrap_err();
    assert_eq!(error.kafka_error(), KafkaError::KafkaStorageError);
    // The other directory keeps working, including its checkpoints.
    pair.append(ONE, first, "c").await.unwrap();
    assert!(!replicas.dirs().have_all_failed());
    let statuses = replicas.dir_statuses();
    let summary: Vec<_> = statuses
        .iter()
        .map(|dir| (dir.failure.is_some(), dir.replicas))
        .collect();
    assert_eq!(summary, [(false, 1), (true, 1)]);
    // Simulate the controllers moving leadership to the remaining replica.
    pair.set_isr(second, TWO, &[TWO]);
    pair.set_config(second, "min.insync.replicas", "1");
    pair.until(TWO, second, |status| status.role == PartitionRole::Leader)
        .await;
    let appended = pair.append(TWO, second, "d").await.unwrap();
    assert_eq!(appended.base_offset, Some(Offset(1)));
}

#[tokio::test]
async fn unopened_replica_is_listed_until_its_topic_is_deleted() {
    let pair = Pair::start_with_dirs(1).await;
    let replicas = &pair.broker(ONE).replicas;
    let bad = replicas.dirs().get(directory(ONE, 1)).unwrap().dir();
    let error = io::Error::from_raw_os_error(5);
    bad.context().health.fail("sync", bad.logs_dir(), &error);
    let id = pair.create_without_waiting_in("later", 1);
    pair.until_out_of_service(ONE, &["later-0"]).await;
    let reasons = replicas.out_of_service_reasons();
    assert!(reasons[0].starts_with("later-0: "), "{reasons:?}");
    assert!(reasons[0].contains("out of service"), "{reasons:?}");
    let unopened: Vec<usize> = replicas.dir_statuses().iter().map(|d| d.unopened).collect();
    assert_eq!(unopened, [0, 1]);
    pair.delete(id);
    pair.until_out_of_service(ONE, &[]).await;
}

#[test]
fn full_directory_reports_a_warning() {
    let mut dir = DataDirStatus {
        path: "/data".into(),
        replicas: 7,
        ..DataDirStatus::default()
    };
    assert_eq!((dir.state(), dir.warning()), ("ok", None));
    dir.lacking_space = 3;
    assert_eq!(dir.state(), "lacks-room");
    let warning = dir.warning().unwrap();
    assert!(warning.contains("3 of 7 replicas"), "{warning}");
    dir.failure = Some("broken".to_owned());
    assert_eq!((dir.state(), dir.warning()), ("failed", None));
}

#[tokio::test]
async fn the_replicas_of_a_lost_directory_are_fetched_into_another() {
    let mut pair = Pair::start_with_dirs(1).await;
    let id = pair.create_in("second", 1).await;
    pair.append(ONE, id, "a").await.unwrap();
    pair.set_isr(id, TWO, &[TWO]);
    pair.until(TWO, id, |status| status.role == PartitionRole::Leader)
        .await;
    assert!(pair.stop(ONE).await);
    // Simulate the controllers' response to a registration that omits the directory.
    pair.set_isr(id, TWO, &[TWO]);
    pair.extra_dirs = 0;
    let report = pair.restart(ONE).await;
    assert_eq!((report.opened, report.out_of_service), (0, 0));
    pair.until(ONE, id, |status| status.log_end == Offset(1))
        .await;
    pair.until_isr(id, &[TWO, ONE]).await;
    let replica = pair.broker(ONE).replicas.get(id).unwrap();
    assert_eq!(replica.directory_id(), directory(ONE, 0));
    assert_eq!(read_all(&replica), ["a"]);
    // The directory returns with its old copy, and the metadata still assigns the replica to it.
    assert!(pair.stop(ONE).await);
    pair.extra_dirs = 1;
    let replicas = Replicas::new(pair.context(ONE), pair.data_dirs(ONE));
    let open_error = replicas
        .open_all(
            &pair.image(),
            &BTreeSet::new(),
            8,
            &watch::Sender::default(),
        )
        .await
        .unwrap_err();
    let OpenAllError::DuplicateLog {
        partition,
        first,
        second,
    } = &open_error
    else {
        panic!("{open_error}");
    };
    assert_eq!(partition.to_string(), "second-0");
    assert!(first.starts_with(pair.dir_path(ONE, 0)), "{open_error}");
    assert!(second.starts_with(pair.dir_path(ONE, 1)), "{open_error}");
}

#[tokio::test]
async fn log_in_the_wrong_directory_is_set_aside_as_a_stray() {
    let mut pair = Pair::start_with_dirs(1).await;
    let id = pair.create_in("second", 1).await;
    pair.append(ONE, id, "a").await.unwrap();
    assert!(pair.stop(ONE).await);
    pair.set_isr(id, TWO, &[TWO]);
    let (from, to) = (
        pair.dir_path(ONE, 1).join("logs/second-0"),
        pair.dir_path(ONE, 0).join("logs/second-0"),
    );
    std::fs::rename(from, to).unwrap();
    let report = pair.restart(ONE).await;
    assert_eq!((report.opened, report.strays), (0, 1));
    assert_eq!(pair.stray_directories(ONE), 1);
}

#[tokio::test]
async fn only_log_of_a_leaderless_partition_is_served_from_any_directory() {
    let mut pair = Pair::start_with_dirs(1).await;
    let id = pair.create_in("second", 1).await;
    pair.append(ONE, id, "a").await.unwrap();
    assert!(pair.stop(ONE).await);
    let leaderless = PartitionChange {
        leader: Some(None),
        isr: Some(Vec::new()),
        directories: Some(vec![directory(ONE, 0), directory(TWO, 1)]),
        eligible_leader_replicas: Some(vec![TWO]),
        ..PartitionChange::new(id.topic_id, id.partition, ChangeReason::Elected)
    };
    pair.quorum.change(&[leaderless.into()]);
    let report = pair.restart(ONE).await;
    assert_eq!((report.opened, report.strays), (1, 0));
}
