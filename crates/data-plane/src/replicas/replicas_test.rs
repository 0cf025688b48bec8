//! Tests two brokers' replicas and fetchers in one process, with direct calls as the network and
//! simulated controllers.

mod admission_test;
mod bad_disk;
mod by_time_test;
mod cleaner_test;
mod damage_test;
mod delete_records;
mod dirs;
mod evidence_test;
mod faults_test;
mod fetch_epochs_test;
mod lease_test;
mod links;
mod new_partitions_test;
mod pair;
mod panic_test;
mod quorum;
mod read_delegation_test;
mod scrub_test;
mod startup_deletion_test;
mod streams_test;

use std::time::{Duration, Instant};

use pair::{LAG_BYTES_MAX, ONE, Pair, TWO, batch, read_all};
use trimaran_types::heartbeat::DamageCause;
use trimaran_types::replica::{
    FetchPartition, Isolation, ReadQuery, ReplicaFetchRequest, ReplicaFetchResponse, RequiredAcks,
};
use trimaran_types::{KafkaError, LeaderEpoch, Offset, TopicIdPartition};

use super::{FollowerSession, Replicas};
use crate::partition::PartitionRole;

const LONG: Duration = Duration::from_secs(20);

impl Replicas {
    /// Serves one fetch in a new session.
    async fn fetch_once(&self, request: ReplicaFetchRequest) -> ReplicaFetchResponse {
        let mut follower = FollowerSession::default();
        let incremental = follower.to_incremental(request);
        self.follower_fetch(&mut follower, incremental).await
    }

    /// Marks a replica as corrupt, and returns whether it was in service.
    async fn set_damaged(&self, partition: TopicIdPartition, cause: DamageCause) -> bool {
        match self.get(partition) {
            Some(handle) => self.take_out_of_service(&handle, cause).await,
            None => false,
        }
    }
}

#[tokio::test]
async fn records_reach_the_follower_before_they_are_acknowledged() {
    let pair = Pair::start().await;
    let id = pair.create("flights", &[ONE, TWO], &[ONE, TWO]).await;
    for number in 0..20_i64 {
        let appended = pair
            .append(ONE, id, &format!("record {number}"))
            .await
            .unwrap();
        assert_eq!(appended.base_offset, Some(Offset(number)));
        // The acknowledgement implies that the follower has synced the record.
        let status = pair.broker(TWO).replicas.get(id).unwrap().status();
        assert!(status.flushed_end > Offset(number), "{status:?}");
        assert_eq!(status.role, PartitionRole::Follower);
    }
    let leader = pair.broker(ONE).replicas.get(id).unwrap();
    let follower = pair.broker(TWO).replicas.get(id).unwrap();
    assert_eq!(read_all(&leader), read_all(&follower));
    // Without more records, the follower learns the high watermark when the long poll ends.
    pair.until(TWO, id, |status| status.high_watermark == Offset(20))
        .await;
    let query = ReadQuery {
        offset: Offset(0),
        bytes_max: 1 << 20,
        bytes_min: 1,
        wait_ms: 0,
        isolation: Isolation::ReadUncommitted,
    };
    let error = pair
        .broker(TWO)
        .replicas
        .read(id, &query)
        .await
        .unwrap_err();
    assert_eq!(error.kafka_error(), KafkaError::NotLeaderOrFollower);
    assert_eq!(pair.broker(ONE).replicas.waiting_append_bytes(), 0);
}

#[tokio::test]
async fn a_replica_that_has_caught_up_joins_the_isr() {
    let pair = Pair::start().await;
    // min.insync.replicas is 2: nothing can be acknowledged before broker 2 has joined.
    let id = pair.create("flights", &[ONE, TWO], &[ONE]).await;
    pair.until_isr(id, &[ONE, TWO]).await;
    pair.append(ONE, id, "a").await.unwrap();
}

#[tokio::test]
async fn replicas_stay_identical_across_leader_changes() {
    let pair = Pair::start().await;
    let id = pair.create("flights", &[ONE, TWO], &[ONE, TWO]).await;
    let mut expected = Vec::new();
    for round in 0..6_i32 {
        let leader = if round % 2 == 0 { ONE } else { TWO };
        pair.elect(id, leader);
        pair.until(leader, id, |status| {
            status.role == PartitionRole::Leader
                && status.leader_epoch == Some(LeaderEpoch(round + 1))
        })
        .await;
        for number in 0..5 {
            let text = format!("round {round} record {number}");
            pair.append(leader, id, &text).await.unwrap();
            expected.push(text);
        }
    }
    let one = read_all(&pair.broker(ONE).replicas.get(id).unwrap());
    let two = read_all(&pair.broker(TWO).replicas.get(id).unwrap());
    assert_eq!(one, expected);
    assert_eq!(one, two);
}

#[tokio::test]
async fn unreplicated_records_of_a_deposed_leader_are_truncated() {
    let pair = Pair::start().await;
    let id = pair.create("flights", &[ONE, TWO], &[ONE, TWO]).await;
    pair.append(ONE, id, "kept").await.unwrap();
    // Broker 2 stops fetching from broker 1 and is then elected.
    pair.broker(TWO).fetchers.unfollow(id);
    let unreplicated =
        pair.broker(ONE)
            .replicas
            .append(id, vec![batch("lost")], RequiredAcks::Leader, LONG);
    assert_eq!(unreplicated.await.unwrap().base_offset, Some(Offset(1)));
    pair.elect(id, TWO);
    pair.until(TWO, id, |status| status.role == PartitionRole::Leader)
        .await;
    let appended = pair.append(TWO, id, "instead").await.unwrap();
    assert_eq!(appended.base_offset, Some(Offset(1)));
    let one = pair.broker(ONE).replicas.get(id).unwrap();
    assert_eq!(read_all(&one), ["kept", "instead"]);
}

#[tokio::test]
async fn dead_follower_delays_acks_until_the_isr_shrinks() {
    let pair = Pair::start_with(Duration::from_millis(300)).await;
    let id = pair.create("flights", &[ONE, TWO], &[ONE, TWO]).await;
    pair.set_config(id, "min.insync.replicas", "1");
    pair.append(ONE, id, "a").await.unwrap();
    pair.broker(TWO).fetchers.stop();
    // The append is acknowledged only after the lag time has passed and the ISR shrink is
    // committed.
    let appended = pair.append(ONE, id, "b").await.unwrap();
    assert_eq!(appended.base_offset, Some(Offset(1)));
    pair.until_isr(id, &[ONE]).await;
}

#[tokio::test]
async fn follower_with_unflushed_records_gets_an_empty_result() {
    let pair = Pair::start().await;
    let id = pair.create("flights", &[ONE, TWO], &[ONE, TWO]).await;
    pair.append(ONE, id, "a").await.unwrap();
    pair.broker(TWO).fetchers.unfollow(id);
    let leader = &pair.broker(ONE).replicas;
    let broker_epoch = pair.image().brokers.get(TWO).unwrap().broker_epoch;
    let fetch = |flushed_end| FetchPartition {
        partition: id,
        current_leader_epoch: LeaderEpoch(0),
        fetch_offset: Offset(1),
        flushed_end,
        last_fetched_epoch: Some(LeaderEpoch(0)),
        log_start: Offset(0),
    };
    for (flushed_end, expected_results) in [(Offset(0), 1), (Offset(1), 0)] {
        let request = ReplicaFetchRequest {
            replica_id: TWO,
            broker_epoch,
            wait_ms: 0,
            bytes_max: 1 << 20,
            partitions: vec![fetch(flushed_end)],
        };
        leader.fetch_once(request.clone()).await;
        let repeated = leader.fetch_once(request).await;
        assert_eq!(
            repeated.partitions.len(),
            expected_results,
            "{flushed_end}: {repeated:?}"
        );
    }
}

#[tokio::test]
async fn dead_follower_throttles_appends_only_for_the_lag_time() {
    let lag_time_max = Duration::from_millis(300);
    let pair = Pair::start_with(lag_time_max).await;
    let id = pair.create("flights", &[ONE, TWO], &[ONE, TWO]).await;
    pair.set_config(id, "min.insync.replicas", "1");
    // The follower is caught up at this append, so its lag time starts no earlier.
    let started = Instant::now();
    pair.append(ONE, id, "a").await.unwrap();
    pair.broker(TWO).fetchers.stop();
    // Append three times the lag limit with `acks=1`.
    let text = "x".repeat(usize::try_from(LAG_BYTES_MAX / 4).unwrap());
    for number in 1..=12 {
        let replicas = &pair.broker(ONE).replicas;
        let appended = replicas.append(id, vec![batch(&text)], RequiredAcks::Leader, LONG);
        assert_eq!(appended.await.unwrap().base_offset, Some(Offset(number)));
        let status = replicas.get(id).unwrap().status();
        let is_in_isr = pair.image().partition(id).unwrap().isr.contains(&TWO);
        // The lag time may expire just before the controllers respond.
        let is_timeout_over = started.elapsed() >= lag_time_max - Duration::from_millis(1);
        assert!(
            !is_in_isr || status.log_end <= Offset(6) || is_timeout_over,
            "{status:?}"
        );
    }
    pair.until_isr(id, &[ONE]).await;
}

#[tokio::test]
async fn deleted_topic_can_be_recreated_with_the_same_name() {
    let pair = Pair::start().await;
    let first = pair.create("flights", &[ONE, TWO], &[ONE, TWO]).await;
    pair.append(ONE, first, "old").await.unwrap();
    pair.delete(first);
    let second = pair.create("flights", &[ONE, TWO], &[ONE, TWO]).await;
    let appended = pair.append(ONE, second, "new").await.unwrap();
    assert_eq!(appended.base_offset, Some(Offset(0)));
    assert!(pair.broker(ONE).replicas.get(first).is_none());
    let error = pair.append(ONE, first, "late").await.unwrap_err();
    assert_eq!(error.kafka_error(), KafkaError::NotLeaderOrFollower);
}

#[tokio::test]
async fn restart_reopens_logs_and_sets_strays_aside() {
    let mut pair = Pair::start().await;
    let surviving = pair.create("flights", &[ONE, TWO], &[ONE, TWO]).await;
    let deleted = pair.create("gone", &[ONE, TWO], &[ONE, TWO]).await;
    pair.append(ONE, surviving, "a").await.unwrap();
    pair.append(ONE, deleted, "b").await.unwrap();
    assert!(pair.stop(ONE).await, "marked as cleanly shut down");
    // While broker 1 is down, a topic is deleted and recreated with the same name.
    pair.delete(deleted);
    let recreated = pair.create_without_waiting("gone", &[ONE, TWO]);
    pair.elect(surviving, TWO);
    pair.elect(surviving, ONE);
    let report = pair.restart(ONE).await;
    assert_eq!((report.opened, report.strays, report.torn), (1, 1, 0));
    assert_eq!(pair.stray_directories(ONE), 1);
    pair.until(ONE, surviving, |status| {
        status.role == PartitionRole::Leader
    })
    .await;
    assert_eq!(
        read_all(&pair.broker(ONE).replicas.get(surviving).unwrap()),
        ["a"]
    );
    let appended = pair.append(ONE, recreated, "c").await.unwrap();
    assert_eq!(appended.base_offset, Some(Offset(0)));
}

#[tokio::test]
async fn acknowledged_records_survive_a_crash() {
    let mut pair = Pair::start().await;
    let id = pair.create("flights", &[ONE, TWO], &[ONE, TWO]).await;
    for number in 0..10 {
        pair.append(ONE, id, &format!("record {number}"))
            .await
            .unwrap();
    }
    pair.crash(ONE).await;
    let report = pair.restart(ONE).await;
    assert_eq!((report.opened, report.strays), (1, 0));
    pair.until(ONE, id, |status| status.high_watermark == Offset(10))
        .await;
    assert_eq!(
        read_all(&pair.broker(ONE).replicas.get(id).unwrap()).len(),
        10
    );
}

#[tokio::test]
async fn idle_follower_sends_one_fetch_per_long_poll() {
    let pair = Pair::start().await;
    let first = pair.create("flights", &[ONE, TWO], &[ONE, TWO]).await;
    pair.append(ONE, first, "a").await.unwrap();
    let before = pair.fetches();
    tokio::time::sleep(Duration::from_millis(1_200)).await;
    // Broker 2 fetches every 500 ms, and once more for the last high watermark.
    let idle = pair.fetches() - before;
    assert!(idle <= 5, "{idle} fetches in 1.2 s");
}

#[tokio::test]
async fn idle_period_longer_than_the_lag_time_keeps_the_isr() {
    let pair = Pair::start_with(Duration::from_millis(1_500)).await;
    let id = pair.create("flights", &[ONE, TWO], &[ONE, TWO]).await;
    pair.append(ONE, id, "a").await.unwrap();
    let before = pair.partition_epoch(id);
    tokio::time::sleep(Duration::from_millis(2_500)).await;
    pair.append(ONE, id, "b").await.unwrap();
    tokio::time::sleep(Duration::from_millis(100)).await;
    assert_eq!(pair.partition_epoch(id), before, "the isr was changed");
}

#[tokio::test]
async fn lost_log_is_not_recreated_while_it_is_in_the_isr() {
    let mut pair = Pair::start().await;
    let id = pair.create("flights", &[ONE, TWO], &[ONE, TWO]).await;
    pair.append(ONE, id, "a").await.unwrap();
    assert!(pair.stop(ONE).await);
    pair.delete_log_dir(ONE, "flights-0");
    pair.restart(ONE).await;
    pair.until_out_of_service(ONE, &["flights-0"]).await;
    assert!(!pair.log_dir(ONE, "flights-0").exists());
    assert!(pair.broker(ONE).replicas.get(id).is_none());
    // Broker 2 has all records, so the lost replica may be recreated.
    pair.set_isr(id, TWO, &[TWO]);
    pair.until_isr(id, &[TWO, ONE]).await;
    pair.until_out_of_service(ONE, &[]).await;
    assert_eq!(read_all(&pair.broker(ONE).replicas.get(id).unwrap()), ["a"]);
    // The lost log's recovery point was removed too, so the new log reopens after a crash.
    pair.crash(ONE).await;
    assert_eq!(pair.restart(ONE).await.opened, 1);
}

#[tokio::test]
async fn topic_with_a_lost_log_can_be_deleted_and_recreated() {
    let mut pair = Pair::start().await;
    let first = pair.create("flights", &[ONE, TWO], &[ONE, TWO]).await;
    pair.append(ONE, first, "a").await.unwrap();
    assert!(pair.stop(ONE).await);
    pair.delete_log_dir(ONE, "flights-0");
    pair.restart(ONE).await;
    pair.until_out_of_service(ONE, &["flights-0"]).await;
    pair.delete(first);
    pair.until_out_of_service(ONE, &[]).await;
    let second = pair.create("flights", &[ONE, TWO], &[ONE, TWO]).await;
    let appended = pair.append(ONE, second, "b").await.unwrap();
    assert_eq!(appended.base_offset, Some(Offset(0)));
    assert!(pair.stop(ONE).await);
}
