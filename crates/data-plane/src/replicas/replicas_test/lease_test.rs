//! Tests offset queries under a lease (ADR 0015, 0016). The controllers never confirm leadership
//! here.

use std::sync::Arc;

use trimaran_metadata::record::PartitionChange;
use trimaran_metadata::{ChangeReason, MetadataRecord};
use trimaran_types::heartbeat::DamageCause;
use trimaran_types::{BrokerId, KafkaError, LeaderEpoch, Offset, TopicIdPartition};

use super::pair::{ONE, Pair, TWO};
use crate::partition::{PartitionError, PartitionRole};

async fn written() -> (Pair, TopicIdPartition) {
    let pair = Pair::start().await;
    let id = pair.create("flights", &[ONE, TWO], &[ONE, TWO]).await;
    for text in ["a", "b"] {
        pair.append(ONE, id, text).await.unwrap();
    }
    (pair, id)
}

async fn end(pair: &Pair, at: BrokerId, id: TopicIdPartition) -> Result<Offset, KafkaError> {
    let offsets = pair.broker(at).replicas.offsets(id).await;
    let error = |failure: PartitionError| failure.kafka_error();
    offsets.map(|offsets| offsets.high_watermark).map_err(error)
}

const NOT_LEADING: Result<Offset, KafkaError> = Err(KafkaError::NotLeaderOrFollower);

#[tokio::test]
async fn offsets_require_leadership_and_a_lease() {
    let (pair, id) = written().await;
    assert_eq!(
        end(&pair, ONE, id).await,
        Err(KafkaError::OffsetNotAvailable)
    );
    pair.give_lease();
    assert_eq!(end(&pair, ONE, id).await, Ok(Offset(2)));
    assert_eq!(end(&pair, TWO, id).await, NOT_LEADING);
    pair.elect(id, TWO);
    pair.until(ONE, id, |status| status.role == PartitionRole::Follower)
        .await;
    assert_eq!(end(&pair, ONE, id).await, NOT_LEADING);
}

/// Completing the reassignment removes the leader from the ISR, and other replicas may commit
/// records before the leader learns of its removal.
#[tokio::test]
async fn a_leader_that_is_being_moved_away_relies_on_no_lease() {
    let (pair, id) = written().await;
    pair.give_lease();
    assert_eq!(end(&pair, ONE, id).await, Ok(Offset(2)));
    let reason = ChangeReason::Reassigned;
    let mut moved = PartitionChange::new(id.topic_id, id.partition, reason);
    moved.removing_replicas = Some(vec![ONE]);
    pair.quorum
        .change(&[MetadataRecord::PartitionChange(moved)]);
    assert_eq!(
        end(&pair, ONE, id).await,
        Err(KafkaError::OffsetNotAvailable)
    );
}

/// Despite its lease, the replica must stop serving, because another may be elected as soon as the
/// corruption is reported.
#[tokio::test]
async fn corrupt_leader_stops_serving_offsets_before_it_is_reported() {
    let (pair, id) = written().await;
    pair.give_lease();
    let replicas = Arc::clone(&pair.broker(ONE).replicas);
    let kept = replicas.get(id).unwrap();
    let mut reports = replicas.reports();
    let taking_out = Arc::clone(&replicas);
    let taken_out =
        tokio::spawn(async move { taking_out.set_damaged(id, DamageCause::Corrupt).await });
    let reported = reports.wait_for(|report| !report.damaged.is_empty());
    drop(reported.await.unwrap());
    // A handle obtained earlier fails too.
    assert!(kept.offsets().is_err());
    assert_eq!(end(&pair, ONE, id).await, NOT_LEADING);
    assert_eq!(pair.image().partition(id).unwrap().leader, Some(ONE));
    assert!(taken_out.await.unwrap());
}

#[tokio::test]
async fn recreated_empty_log_never_reports_a_lower_end() {
    let (mut pair, id) = written().await;
    pair.give_lease();
    pair.forward_reports(ONE);
    let replicas = Arc::clone(&pair.broker(ONE).replicas);
    assert!(replicas.set_damaged(id, DamageCause::Corrupt).await);
    // The reported end offset must never go back.
    while pair.image().partition(id).unwrap().isr != [TWO, ONE] {
        assert_eq!(end(&pair, ONE, id).await, NOT_LEADING);
        tokio::task::yield_now().await;
    }
    pair.elect(id, ONE);
    let epoch = pair.image().partition(id).unwrap().leader_epoch;
    assert!(epoch > LeaderEpoch(1));
    pair.until(ONE, id, |status| {
        status.leader_epoch == Some(epoch) && status.role == PartitionRole::Leader
    })
    .await;
    loop {
        match end(&pair, ONE, id).await {
            // The new leader does not know yet which earlier records are committed.
            Err(error) => assert_eq!(error, KafkaError::OffsetNotAvailable),
            Ok(end) => break assert_eq!(end, Offset(2)),
        }
        tokio::task::yield_now().await;
    }
}

/// A corrupt follower causes a new leader epoch, and does not otherwise affect the leader.
#[tokio::test]
async fn leader_keeps_serving_offsets_when_a_follower_is_corrupt() {
    let (mut pair, id) = written().await;
    pair.set_config(id, "min.insync.replicas", "1");
    pair.give_lease();
    pair.forward_reports(TWO);
    let replicas = Arc::clone(&pair.broker(TWO).replicas);
    assert!(replicas.set_damaged(id, DamageCause::Corrupt).await);
    pair.until(ONE, id, |status| {
        status.leader_epoch == Some(LeaderEpoch(1))
    })
    .await;
    assert_eq!(end(&pair, ONE, id).await, Ok(Offset(2)));
    assert_eq!(end(&pair, TWO, id).await, NOT_LEADING);
}
