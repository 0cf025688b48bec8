//! Tests that the scrub finds corruption in live replicas, without false positives.

use std::os::unix::fs::FileExt as _;
use std::sync::Arc;
use std::time::Duration;

use trimaran_types::{BrokerId, TopicIdPartition};

use super::pair::{ONE, Pair, TWO, read_all};
use crate::config::LogScrubConfig;
use crate::log_scrub::LogScrub;
use crate::partition::PartitionRole;
use crate::replicas::CorruptionOutcome;

const NAME: &str = "flights-0";

/// Runs rounds in quick succession, practically unthrottled.
const FAST: LogScrubConfig = LogScrubConfig {
    bytes_per_second_max: 1 << 30,
    interval: Duration::from_millis(100),
};

fn scrub(pair: &Pair, broker: BrokerId) -> Arc<LogScrub> {
    let replicas = Arc::clone(&pair.broker(broker).replicas);
    LogScrub::start(replicas, FAST, Duration::ZERO, 7).unwrap()
}

/// Creates a partition led by broker 1, with sealed segments on each of `replicas`.
async fn with_sealed_segments(
    pair: &Pair,
    replicas: &[BrokerId],
    isr: &[BrokerId],
) -> (TopicIdPartition, Vec<String>) {
    let id = pair.create("flights", replicas, isr).await;
    pair.set_config(id, "segment.bytes", "1024");
    pair.set_config(id, "min.insync.replicas", "1");
    let mut texts = Vec::new();
    let has_sealed_segments = |broker: &BrokerId| {
        let handle = pair.broker(*broker).replicas.get(id).unwrap();
        handle.reader().sealed_segments().len() > 2
    };
    while !replicas.iter().all(has_sealed_segments) {
        let text = format!("{}-{}", texts.len(), "x".repeat(200));
        pair.append(ONE, id, &text).await.unwrap();
        texts.push(text);
    }
    (id, texts)
}

/// Flips a bit of the first record in the first segment, in place, under a running broker.
fn flip_bit(pair: &Pair, broker: BrokerId) {
    let path = pair.log_dir(broker, NAME).join("00000000000000000000.log");
    let mut options = std::fs::OpenOptions::new();
    let file = options.read(true).write(true).open(path).unwrap();
    let mut byte = [0];
    file.read_exact_at(&mut byte, 70).unwrap();
    file.write_all_at(&[byte[0] ^ 1], 70).unwrap();
}

async fn until(what: &str, condition: impl Fn() -> bool) {
    let reached = async {
        while !condition() {
            tokio::time::sleep(Duration::from_millis(2)).await;
        }
    };
    let in_time = tokio::time::timeout(Duration::from_secs(20), reached).await;
    assert!(in_time.is_ok(), "timed out waiting for {what}");
}

async fn wait_for_rounds(scrub: &LogScrub) {
    let before = scrub.stats().logs();
    until("more rounds", || scrub.stats().logs() > before + 3).await;
}

/// Checks that a running scrub takes a corrupt replica out of service exactly once, and that the
/// replica is quarantined, replicated again and rejoins the ISR.
async fn check_detection_and_repair(broker: BrokerId) {
    let mut pair = Pair::start().await;
    let (id, texts) = with_sealed_segments(&pair, &[ONE, TWO], &[ONE, TWO]).await;
    pair.forward_reports(broker);
    let scrub = scrub(&pair, broker);
    wait_for_rounds(&scrub).await;
    assert_eq!(scrub.stats().damaged_logs(), 0);
    flip_bit(&pair, broker);
    until("damage", || scrub.stats().damaged_logs() > 0).await;
    let other = if broker == ONE { TWO } else { ONE };
    pair.until(other, id, |status| status.role == PartitionRole::Leader)
        .await;
    pair.until_isr(id, &[other, broker]).await;
    wait_for_rounds(&scrub).await;
    let replicas = &pair.broker(broker).replicas;
    assert_eq!(read_all(&replicas.get(id).unwrap()), texts);
    assert_eq!(scrub.stats().damaged_logs(), 1, "once");
    assert_eq!(
        (
            replicas.dirs().damaged_logs_kept(),
            replicas.recreated_replicas()
        ),
        (1, 1)
    );
    assert!(replicas.out_of_service().is_empty());
    scrub.stop();
}

#[tokio::test]
async fn flipped_bit_in_a_follower_is_detected_and_repaired() {
    check_detection_and_repair(TWO).await;
}

#[tokio::test]
async fn flipped_bit_in_a_leader_is_detected_and_repaired() {
    check_detection_and_repair(ONE).await;
}

#[tokio::test]
async fn corrupt_last_in_sync_replica_serves_until_another_catches_up() {
    let mut pair = Pair::start().await;
    let (id, texts) = with_sealed_segments(&pair, &[ONE, TWO], &[ONE, TWO]).await;
    pair.forward_reports(ONE);
    pair.crash(TWO).await;
    pair.shrink_isr(id, &[ONE]);
    pair.append(ONE, id, "alone").await.unwrap();
    flip_bit(&pair, ONE);
    let scrub = scrub(&pair, ONE);
    until("damage", || scrub.stats().damaged_logs() > 0).await;
    let last_in_sync_count = || {
        let observations = scrub.stats().observations();
        let observation = observations
            .iter()
            .find(|entry| entry.0.ends_with("last_in_sync"));
        observation.map(|entry| entry.2)
    };
    until("the replica to be counted as last in sync", || {
        last_in_sync_count() == Some(1)
    })
    .await;
    pair.append(ONE, id, "more").await.unwrap();
    until("the replica to still count as last in sync", || {
        last_in_sync_count() == Some(1)
    })
    .await;
    let handle = pair.broker(ONE).replicas.get(id).unwrap();
    assert_eq!(handle.status().role, PartitionRole::Leader);
    assert_eq!(scrub.stats().damaged_logs(), 1, "reported once");
    // Add broker 2 back to the ISR in the metadata.
    pair.shrink_isr(id, &[ONE, TWO]);
    until("the replica to be taken out of service", || {
        last_in_sync_count() == Some(0)
    })
    .await;
    // The replica is offline only briefly, before it is quarantined and recreated.
    let replicas = Arc::clone(&pair.broker(ONE).replicas);
    until("the replica to be recreated", || {
        replicas.recreated_replicas() == 1
    })
    .await;
    assert_eq!(pair.dirs_ending_in(ONE, "-damaged").len(), 1);
    assert!(texts.len() > 3);
    scrub.stop();
}

#[tokio::test]
async fn corruption_report_from_a_stale_handle_is_ignored() {
    let mut pair = Pair::start().await;
    let (id, texts) = with_sealed_segments(&pair, &[ONE, TWO], &[ONE, TWO]).await;
    pair.forward_reports(TWO);
    let replicas = Arc::clone(&pair.broker(TWO).replicas);
    let stale = replicas.get(id).unwrap();
    assert!(
        replicas
            .set_damaged(id, trimaran_types::heartbeat::DamageCause::Corrupt)
            .await
    );
    pair.until(TWO, id, |status| status.role == PartitionRole::Follower)
        .await;
    pair.until_isr(id, &[ONE, TWO]).await;
    // The stale handle would now read its successor's files.
    assert_eq!(
        replicas.report_suspect(&stale),
        CorruptionOutcome::AlreadyOffline
    );
    let current = replicas.get(id).unwrap();
    assert!(!stale.is_same(&current));
    pair.append(ONE, id, "more").await.unwrap();
    let status = current.status();
    assert_eq!(status.role, PartitionRole::Follower);
    assert_eq!(read_all(&current).len(), texts.len() + 1);
    assert_eq!(replicas.recreated_replicas(), 1);
    // A report from the current handle takes the replica out of service.
    assert_eq!(
        replicas.report_suspect(&current),
        CorruptionOutcome::TakenOffline
    );
    until("the replica to be taken out of service", || {
        replicas
            .get(id)
            .is_none_or(|handle| !handle.is_same(&current))
    })
    .await;
}

#[tokio::test]
async fn slow_scrub_stops_promptly_and_disabled_scrub_reads_nothing() {
    let pair = Pair::start().await;
    with_sealed_segments(&pair, &[ONE], &[ONE]).await;
    let replicas = Arc::clone(&pair.broker(ONE).replicas);
    let slow = LogScrubConfig {
        interval: Duration::from_secs(365 * 24 * 3600),
        ..FAST
    };
    let scrub = LogScrub::start(Arc::clone(&replicas), slow, Duration::ZERO, 1).unwrap();
    until("the first read", || scrub.stats().bytes() > 0).await;
    scrub.stop();
    let off = LogScrubConfig {
        bytes_per_second_max: 0,
        ..FAST
    };
    flip_bit(&pair, ONE);
    let scrub = LogScrub::start(replicas, off, Duration::ZERO, 1).unwrap();
    scrub.stop();
    assert_eq!(
        (scrub.stats().bytes(), scrub.stats().damaged_logs()),
        (0, 0)
    );
}
