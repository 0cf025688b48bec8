//! Tests that corrupt or missing logs are reported, quarantined and replicated again, and are never
//! served, deleted or silently emptied (P-CORRUPT).

use std::time::Duration;

use trimaran_metadata::record::PartitionChange;
use trimaran_metadata::{ChangeReason, MetadataRecord};
use trimaran_types::heartbeat::DamageCause;
use trimaran_types::replica::{Isolation, ReadQuery};
use trimaran_types::{BrokerId, DirectoryId, KafkaError, LeaderEpoch, Offset, TopicIdPartition};

use super::pair::{ONE, Pair, TWO, read_all};
use super::quorum::directory;
use crate::partition::PartitionRole;
use crate::replicas::damage::DAMAGED_LOGS_MAX;

const NAME: &str = "flights-0";

/// Creates a partition led by broker 1 with three records.
async fn create_filled_partition(pair: &Pair, replicas: &[BrokerId]) -> TopicIdPartition {
    let id = pair.create("flights", replicas, replicas).await;
    if replicas.len() == 1 {
        pair.set_config(id, "min.insync.replicas", "1");
    }
    for text in ["a", "b", "c"] {
        pair.append(ONE, id, text).await.unwrap();
    }
    id
}

/// Creates a partition long enough that start-up after a clean shutdown does not scan its first
/// record.
async fn create_long_partition(
    pair: &Pair,
    replicas: &[BrokerId],
) -> (TopicIdPartition, Vec<String>) {
    let id = create_filled_partition(pair, replicas).await;
    let mut texts = vec!["a".to_owned(), "b".to_owned(), "c".to_owned()];
    for letter in ["d", "e", "f"] {
        let text = letter.repeat(9_000);
        pair.append(ONE, id, &text).await.unwrap();
        texts.push(text);
    }
    (id, texts)
}

fn records_on(pair: &Pair, broker: BrokerId, id: TopicIdPartition) -> Vec<String> {
    read_all(&pair.broker(broker).replicas.get(id).unwrap())
}

#[tokio::test]
async fn corrupt_leader_steps_down_and_rejoins_with_all_records() {
    let mut pair = Pair::start().await;
    let id = create_filled_partition(&pair, &[ONE, TWO]).await;
    pair.forward_reports(ONE);
    let replicas = std::sync::Arc::clone(&pair.broker(ONE).replicas);
    assert!(replicas.set_damaged(id, DamageCause::Corrupt).await);
    assert!(
        !replicas.set_damaged(id, DamageCause::Corrupt).await,
        "once"
    );
    pair.until_isr(id, &[TWO, ONE]).await;
    pair.until(TWO, id, |status| status.role == PartitionRole::Leader)
        .await;
    pair.append(TWO, id, "d").await.unwrap();
    assert_eq!(records_on(&pair, ONE, id), ["a", "b", "c", "d"]);
    let quarantined = pair.dirs_ending_in(ONE, "-damaged");
    assert!(quarantined.len() == 1 && quarantined[0].join("00000000000000000000.log").exists());
    pair.until_out_of_service(ONE, &[]).await;
    assert_eq!(
        (
            replicas.dirs().damaged_logs_kept(),
            replicas.recreated_replicas()
        ),
        (1, 1)
    );
}

#[tokio::test]
async fn replica_is_recreated_only_after_leaving_the_isr() {
    let mut pair = Pair::start().await;
    let id = create_filled_partition(&pair, &[ONE, TWO]).await;
    let replicas = std::sync::Arc::clone(&pair.broker(TWO).replicas);
    assert!(replicas.set_damaged(id, DamageCause::Failed).await);
    pair.until_out_of_service(TWO, &[NAME]).await;
    let reason = &replicas.out_of_service_reasons()[0];
    assert!(reason.contains("being reported"), "{reason}");
    // An unrelated metadata change must not trigger recreation.
    pair.set_config(id, "retention.ms", "1000");
    let mut reports = replicas.reports();
    let reported = reports.wait_for(|report| !report.damaged.is_empty()).await;
    let reported = reported.unwrap().damaged.clone();
    assert_eq!(reported.len(), 1);
    assert_eq!(
        (reported[0].cause, reported[0].served_up_to),
        (DamageCause::Failed, Some(LeaderEpoch(0)))
    );
    assert!(replicas.get(id).is_none());
    assert!(pair.dirs_ending_in(TWO, "-damaged").is_empty());
    pair.forward_reports(TWO);
    pair.until_out_of_service(TWO, &[]).await;
    pair.until_isr(id, &[ONE, TWO]).await;
    assert_eq!(records_on(&pair, TWO, id), ["a", "b", "c"]);
    assert_eq!(replicas.reports().borrow().damaged, vec![]);
}

#[tokio::test]
async fn replica_is_recreated_only_in_a_new_leader_epoch() {
    let pair = Pair::start().await;
    let id = create_filled_partition(&pair, &[ONE, TWO]).await;
    let replicas = std::sync::Arc::clone(&pair.broker(TWO).replicas);
    assert!(replicas.set_damaged(id, DamageCause::Corrupt).await);
    // The replica leaves the ISR but the leader epoch is unchanged, so the leader would immediately
    // add an empty log back.
    let mut change = PartitionChange::new(id.topic_id, id.partition, ChangeReason::ReplicaDamaged);
    change.isr = Some(vec![ONE]);
    change.directories = Some(vec![directory(ONE), DirectoryId::LOST]);
    pair.quorum
        .change(&[MetadataRecord::PartitionChange(change)]);
    let image = std::sync::Arc::clone(&pair.quorum.image.borrow());
    let topic = image.topics.get(id.topic_id).unwrap().name.clone();
    let name = trimaran_types::TopicPartition {
        topic,
        partition: id.partition,
    };
    let state = image.partition(id).unwrap();
    let early = replicas.ensure_open(&image, name, id, state).await;
    assert!(early.is_none() && pair.dirs_ending_in(TWO, "-damaged").is_empty());
    pair.elect(id, ONE);
    pair.until_isr(id, &[ONE, TWO]).await;
    assert_eq!(records_on(&pair, TWO, id), ["a", "b", "c"]);
}

#[tokio::test]
async fn last_replica_is_preserved_and_leads_again_once_intact() {
    let mut pair = Pair::start().await;
    let id = create_filled_partition(&pair, &[ONE]).await;
    pair.forward_reports(ONE);
    let replicas = std::sync::Arc::clone(&pair.broker(ONE).replicas);
    assert!(replicas.set_damaged(id, DamageCause::Corrupt).await);
    let mut images = pair.quorum.image.subscribe();
    let leaderless = images.wait_for(|image| image.partition(id).unwrap().leader.is_none());
    drop(leaderless.await.unwrap());
    pair.until_out_of_service(ONE, &[NAME]).await;
    let reason = async {
        while !replicas.out_of_service_reasons()[0].contains("kept as it is") {
            tokio::time::sleep(Duration::from_millis(2)).await;
        }
    };
    reason.await;
    assert!(pair.log_dir(ONE, NAME).exists());
    assert!(pair.dirs_ending_in(ONE, "-damaged").is_empty());
    drop((replicas, images));
    assert!(
        !pair.stop(ONE).await,
        "a damaged log is not marked as clean"
    );
    assert_eq!(pair.restart(ONE).await.opened, 1);
    pair.forward_reports(ONE);
    pair.until(ONE, id, |status| status.role == PartitionRole::Leader)
        .await;
    assert_eq!(records_on(&pair, ONE, id), ["a", "b", "c"]);
}

/// Checks that a log that `lose` removes before its first recovery point is detected as lost and
/// replicated again.
async fn check_lost_log_is_rebuilt(lose: impl FnOnce(&Pair)) {
    let mut pair = Pair::start().await;
    let id = create_filled_partition(&pair, &[ONE, TWO]).await;
    pair.crash(ONE).await;
    lose(&pair);
    let report = pair.restart(ONE).await;
    assert_eq!((report.opened, report.out_of_service), (0, 1));
    pair.until_out_of_service(ONE, &[NAME]).await;
    assert!(pair.broker(ONE).replicas.get(id).is_none());
    pair.forward_reports(ONE);
    pair.until_isr(id, &[TWO, ONE]).await;
    assert_eq!(records_on(&pair, ONE, id), ["a", "b", "c"]);
    // The recreated log opens normally after a crash.
    pair.crash(ONE).await;
    assert_eq!(pair.restart(ONE).await.opened, 1);
}

#[tokio::test]
async fn directory_lost_before_the_first_recovery_point_is_detected() {
    check_lost_log_is_rebuilt(|pair| pair.delete_log_dir(ONE, NAME)).await;
}

#[tokio::test]
async fn emptied_partition_directory_is_detected() {
    check_lost_log_is_rebuilt(|pair| {
        let dir = pair.log_dir(ONE, NAME);
        std::fs::remove_dir_all(&dir).unwrap();
        std::fs::create_dir(&dir).unwrap();
    })
    .await;
}

#[tokio::test]
async fn emptied_log_directory_is_detected() {
    check_lost_log_is_rebuilt(|pair| {
        let logs = pair.log_dir(ONE, "");
        std::fs::remove_dir_all(&logs).unwrap();
        std::fs::create_dir(&logs).unwrap();
    })
    .await;
}

#[tokio::test]
async fn log_that_never_existed_is_created_normally() {
    let mut pair = Pair::start().await;
    pair.crash(ONE).await;
    // The broker crashed before it learned of the new partition.
    let id = pair.create_without_waiting("flights", &[ONE, TWO]);
    assert_eq!(pair.restart(ONE).await.out_of_service, 0);
    pair.append(ONE, id, "a").await.unwrap();
    pair.until_out_of_service(ONE, &[]).await;
}

#[tokio::test]
async fn read_that_finds_corruption_fails_and_rebuilds_the_replica() {
    let mut pair = Pair::start().await;
    let (id, texts) = create_long_partition(&pair, &[ONE, TWO]).await;
    assert!(pair.stop(ONE).await);
    pair.damage(ONE, NAME);
    // After a clean shutdown nothing is scanned.
    assert_eq!(pair.restart(ONE).await.opened, 1);
    pair.forward_reports(ONE);
    pair.until(ONE, id, |status| status.role == PartitionRole::Leader)
        .await;
    let query = ReadQuery {
        offset: Offset(0),
        bytes_max: 1 << 20,
        bytes_min: 0,
        wait_ms: 0,
        isolation: Isolation::ReadUncommitted,
    };
    let error = pair
        .broker(ONE)
        .replicas
        .read(id, &query)
        .await
        .unwrap_err();
    assert_eq!(error.kafka_error(), KafkaError::KafkaStorageError);
    pair.until_isr(id, &[TWO, ONE]).await;
    pair.until(TWO, id, |status| status.role == PartitionRole::Leader)
        .await;
    for broker in [ONE, TWO] {
        assert_eq!(records_on(&pair, broker, id), texts);
    }
}

#[tokio::test]
async fn last_in_sync_replica_keeps_serving_intact_records() {
    let mut pair = Pair::start().await;
    let (id, texts) = create_long_partition(&pair, &[ONE]).await;
    assert!(pair.stop(ONE).await);
    pair.damage(ONE, NAME);
    pair.restart(ONE).await;
    pair.forward_reports(ONE);
    pair.until(ONE, id, |status| status.role == PartitionRole::Leader)
        .await;
    let read = |offset| ReadQuery {
        offset: Offset(offset),
        bytes_max: 1 << 20,
        bytes_min: 0,
        wait_ms: 0,
        isolation: Isolation::ReadUncommitted,
    };
    let replicas = std::sync::Arc::clone(&pair.broker(ONE).replicas);
    assert!(replicas.read(id, &read(0)).await.is_err());
    pair.append(ONE, id, "d").await.unwrap();
    assert!(!replicas.read(id, &read(1)).await.unwrap().bytes.is_empty());
    assert_eq!(texts.len(), 6);
    assert_eq!(replicas.out_of_service(), Vec::<String>::new());
}

#[tokio::test]
async fn log_marked_lost_is_fully_verified_after_a_crash() {
    let mut pair = Pair::start().await;
    let (id, texts) = create_long_partition(&pair, &[ONE, TWO]).await;
    assert!(pair.stop(ONE).await);
    pair.restart(ONE).await;
    // Corrupt a record below the recovery point of the clean shutdown, where normal recovery does
    // not scan.
    pair.damage(ONE, NAME);
    let replicas = std::sync::Arc::clone(&pair.broker(ONE).replicas);
    pair.until(ONE, id, |status| status.leader_epoch.is_some())
        .await;
    assert!(replicas.set_damaged(id, DamageCause::Corrupt).await);
    let mut reports = replicas.reports();
    let report = reports.wait_for(|report| !report.damaged.is_empty()).await;
    let report = std::sync::Arc::clone(&report.unwrap());
    drop(replicas);
    pair.crash(ONE).await;
    pair.quorum.apply_report(ONE, &report);
    let opened = pair.restart(ONE).await;
    assert_eq!((opened.opened, opened.refetched), (0, 1));
    pair.until_isr(id, &[TWO, ONE]).await;
    assert_eq!(records_on(&pair, ONE, id), texts);
}

#[tokio::test]
async fn quarantined_logs_are_limited() {
    let mut pair = Pair::start().await;
    let id = create_filled_partition(&pair, &[ONE, TWO]).await;
    for number in 0..DAMAGED_LOGS_MAX {
        let dir = pair.log_dir(TWO, &format!("old-{number}.00-damaged"));
        std::fs::create_dir(dir).unwrap();
    }
    pair.forward_reports(TWO);
    let replicas = std::sync::Arc::clone(&pair.broker(TWO).replicas);
    assert!(replicas.set_damaged(id, DamageCause::Corrupt).await);
    pair.until_isr(id, &[ONE]).await;
    let limit_reported = async {
        let mentions_limit = |reason: &String| reason.contains("damaged logs are kept already");
        while !replicas.out_of_service_reasons().iter().any(mentions_limit) {
            tokio::time::sleep(Duration::from_millis(2)).await;
        }
    };
    let wait_result = tokio::time::timeout(Duration::from_secs(20), limit_reported).await;
    assert!(
        wait_result.is_ok(),
        "{:?}",
        replicas.out_of_service_reasons()
    );
    assert!(
        pair.log_dir(TWO, NAME)
            .join("00000000000000000000.log")
            .exists()
    );
    std::fs::remove_dir(pair.log_dir(TWO, "old-7.00-damaged")).unwrap();
    pair.until_isr(id, &[ONE, TWO]).await;
    assert_eq!(records_on(&pair, TWO, id), ["a", "b", "c"]);
}

/// In an earlier release one bad journal block could mark every log of a directory as distrusted,
/// so the quarantine limit does not apply to such logs.
#[tokio::test]
async fn distrusted_logs_are_exempt_from_the_quarantine_limit() {
    let mut pair = Pair::start().await;
    let id = create_filled_partition(&pair, &[ONE, TWO]).await;
    pair.crash(TWO).await;
    for number in 0..DAMAGED_LOGS_MAX {
        let dir = pair.log_dir(TWO, &format!("old-{number}.00-damaged"));
        std::fs::create_dir(dir).unwrap();
    }
    let distrust = pair.log_dir(TWO, "flush-journal-distrust");
    let with_checksum =
        |text: String| format!("{text}#crc32c {}\n", crc32c::crc32c(text.as_bytes()));
    std::fs::write(&distrust, with_checksum(format!("0\n1\n{NAME}\n"))).unwrap();
    pair.restart(TWO).await;
    pair.until_out_of_service(TWO, &[NAME]).await;
    pair.forward_reports(TWO);
    pair.until_out_of_service(TWO, &[]).await;
    pair.until_isr(id, &[ONE, TWO]).await;
    assert_eq!(records_on(&pair, TWO, id), ["a", "b", "c"]);
    assert_eq!(pair.dirs_ending_in(TWO, "-distrusted").len(), 1);
    let quarantined = pair.broker(TWO).replicas.dirs().damaged_logs_kept();
    assert_eq!(quarantined, DAMAGED_LOGS_MAX as u64);
    assert!(!distrust.exists());
}
