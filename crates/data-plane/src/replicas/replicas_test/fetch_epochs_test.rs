//! Tests that fetches with a stale leader or broker epoch are rejected and their positions ignored.

use std::sync::Arc;
use std::time::Duration;

use tokio::task::JoinHandle;
use trimaran_replication::leader::{FetchDecision, Outcome};
use trimaran_types::heartbeat::DamageCause;
use trimaran_types::replica::{
    FetchPartition, FetchPartitionResult, ReplicaFetchRequest, RequiredAcks,
};
use trimaran_types::{BrokerEpoch, KafkaError, LeaderEpoch, Offset, TopicIdPartition};

use super::pair::{ONE, Pair, TWO, batch};
use crate::partition::{FetchReply, LocalReplicaStatus, PartitionRole};
use crate::replicas::fetch::checked_result;

const LONG: Duration = Duration::from_secs(20);

/// Creates a partition led by broker 1, and stops broker 2's fetchers.
async fn led_by_one() -> (Pair, TopicIdPartition) {
    let pair = Pair::start().await;
    let id = pair.create("flights", &[ONE, TWO], &[ONE, TWO]).await;
    // A new partition delays appends until every replica has fetched.
    until_parked(&pair, id).await;
    pair.broker(TWO).fetchers.stop();
    (pair, id)
}

async fn until_parked(pair: &Pair, id: TopicIdPartition) {
    let handle = pair.broker(ONE).replicas.get(id).unwrap();
    while !handle.parked_fetches().is_parked(TWO, Offset(0)) {
        tokio::task::yield_now().await;
    }
}

fn follower_broker_epoch(pair: &Pair) -> BrokerEpoch {
    pair.image().brokers.get(TWO).unwrap().broker_epoch
}

/// Sends a fetch from broker 2 to broker 1, in leader epoch `epoch` from offset `end`.
fn spawn_fetch(
    pair: &Pair,
    partition: TopicIdPartition,
    broker_epoch: BrokerEpoch,
    (epoch, end, wait_ms): (i32, i64, u64),
) -> JoinHandle<Vec<FetchPartitionResult>> {
    let request = ReplicaFetchRequest {
        replica_id: TWO,
        broker_epoch,
        wait_ms,
        bytes_max: 1 << 20,
        partitions: vec![FetchPartition {
            partition,
            current_leader_epoch: LeaderEpoch(epoch),
            fetch_offset: Offset(end),
            flushed_end: Offset(end),
            last_fetched_epoch: (end > 0).then_some(LeaderEpoch(epoch)),
            log_start: Offset(0),
        }],
    };
    let leader = Arc::clone(&pair.broker(ONE).replicas);
    tokio::spawn(async move { leader.fetch_once(request).await.partitions })
}

/// Returns the error of the response's only partition.
async fn expect_error(response: JoinHandle<Vec<FetchPartitionResult>>) -> KafkaError {
    match &response.await.unwrap()[..] {
        [result] if result.records.is_empty() => result.error.expect("an error"),
        other => panic!("{other:?}"),
    }
}

fn leads_in(epoch: i32) -> impl Fn(&LocalReplicaStatus) -> bool {
    move |status| {
        status.role == PartitionRole::Leader && status.leader_epoch == Some(LeaderEpoch(epoch))
    }
}

#[tokio::test]
async fn parked_fetch_is_fenced_by_a_new_epoch() {
    let (pair, id) = led_by_one().await;
    let broker_epoch = follower_broker_epoch(&pair);
    let spawn_fetch = |params| spawn_fetch(&pair, id, broker_epoch, params);
    let waiting = spawn_fetch((0, 0, 60_000));
    // The fetch is parked because there is nothing to read.
    until_parked(&pair, id).await;
    pair.elect(id, ONE);
    assert_eq!(expect_error(waiting).await, KafkaError::FencedLeaderEpoch);
    // Later fetches with the old epoch are rejected even when there are records.
    let handle = pair.broker(ONE).replicas.get(id).unwrap();
    let append = pair.append(ONE, id, "a");
    let follow = async {
        pair.until(ONE, id, |status| status.flushed_end == Offset(1))
            .await;
        assert_eq!(
            expect_error(spawn_fetch((0, 0, 0))).await,
            KafkaError::FencedLeaderEpoch
        );
        // A stale position is not recorded.
        assert_eq!(
            expect_error(spawn_fetch((0, 1, 0))).await,
            KafkaError::FencedLeaderEpoch
        );
        assert_eq!(handle.status().high_watermark, Offset(0));
        assert!(!spawn_fetch((1, 0, 0)).await.unwrap()[0].records.is_empty());
        spawn_fetch((1, 1, 0)).await.unwrap();
    };
    let (appended, ()) = tokio::join!(append, follow);
    assert_eq!(appended.unwrap().leader_epoch, LeaderEpoch(1));
}

#[tokio::test]
async fn fetch_with_a_stale_broker_epoch_is_rejected() {
    let (mut pair, id) = led_by_one().await;
    let old = follower_broker_epoch(&pair);
    let waiting = spawn_fetch(&pair, id, old, (0, 0, 60_000));
    until_parked(&pair, id).await;
    pair.crash(TWO).await;
    pair.restart(TWO).await;
    pair.broker(TWO).fetchers.stop();
    assert_eq!(expect_error(waiting).await, KafkaError::StaleBrokerEpoch);
    let late = spawn_fetch(&pair, id, old, (0, 0, 0));
    assert_eq!(expect_error(late).await, KafkaError::StaleBrokerEpoch);
    // The new registration is served.
    let response = spawn_fetch(&pair, id, follower_broker_epoch(&pair), (0, 0, 0))
        .await
        .unwrap();
    assert!(
        response.iter().all(|result| result.error.is_none()),
        "{response:?}"
    );
}

#[tokio::test]
async fn records_read_during_a_leader_change_are_not_sent() {
    let (pair, id) = led_by_one().await;
    let append = pair.append(ONE, id, "a");
    let follow = async {
        pair.until(ONE, id, |status| status.flushed_end == Offset(1))
            .await;
        spawn_fetch(&pair, id, follower_broker_epoch(&pair), (0, 1, 0))
            .await
            .unwrap();
    };
    let (appended, ()) = tokio::join!(append, follow);
    appended.unwrap();
    let handle = pair.broker(ONE).replicas.get(id).unwrap();
    let reply = FetchReply {
        pushes: false,
        is_in_isr: true,
        decision: FetchDecision::Read {
            from: Offset(0),
            before: Offset(1),
        },
        high_watermark: Offset(1),
        log_start: Offset(0),
        purge_count: 0,
    };
    let sent = async |epoch| {
        let (result, _) = checked_result(
            handle.clone(),
            LeaderEpoch(epoch),
            reply,
            Some(1 << 20),
            true,
        )
        .await
        .unwrap();
        (result.error, result.records.is_empty())
    };
    assert_eq!(sent(0).await, (None, false));
    pair.elect(id, ONE);
    pair.until(ONE, id, leads_in(1)).await;
    let rejected = (Some(KafkaError::NotLeaderOrFollower), true);
    assert_eq!(
        sent(0).await,
        rejected,
        "the read belongs to the previous epoch"
    );
    pair.elect(id, TWO);
    pair.until(ONE, id, |status| status.role == PartitionRole::Follower)
        .await;
    assert_eq!(sent(1).await, rejected, "the leader has become a follower");
}

/// Appends carry no leader epoch. A broker accepts them in its current epoch, and only if it is the
/// leader.
#[tokio::test]
async fn only_the_current_leader_accepts_appends() {
    let (pair, id) = led_by_one().await;
    let replicas = &pair.broker(ONE).replicas;
    let append = |acks| async move {
        let appended = replicas.append(id, vec![batch("a")], acks, LONG).await;
        appended.map_err(|error| (error.kafka_error(), error.outcome()))
    };
    // Leadership moves to broker 2 while the append waits for the stopped follower.
    let depose = async {
        pair.until(ONE, id, |status| status.flushed_end == Offset(1))
            .await;
        pair.elect(id, TWO);
    };
    let (first, ()) = tokio::join!(append(RequiredAcks::All), depose);
    let not_leader = KafkaError::NotLeaderOrFollower;
    assert_eq!(first, Err((not_leader, Outcome::Unknown)));
    let nothing_written = Err((not_leader, Outcome::NothingWritten));
    assert_eq!(append(RequiredAcks::Leader).await, nothing_written);
    pair.elect(id, ONE);
    pair.until(ONE, id, leads_in(2)).await;
    let third = append(RequiredAcks::Leader).await.unwrap();
    assert_eq!(third.leader_epoch, LeaderEpoch(2));
    // A replica that is out of service rejects all appends.
    assert!(replicas.set_damaged(id, DamageCause::Corrupt).await);
    assert_eq!(append(RequiredAcks::Leader).await, nothing_written);
}
