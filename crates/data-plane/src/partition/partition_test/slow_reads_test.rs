//! Tests uncached reads from a slow disk, on a single-threaded runtime.

use std::sync::Arc;

use tokio::time::timeout;
use trimaran_types::{KafkaError, Offset};

use super::super::*;
use super::fixture::{Fixture, LOCAL, PEER, SHORT_TIMEOUT, assignment, gated_fixture};
use super::gate::Gate;

/// Creates a leader with two uncached records and blocked reads.
async fn cold() -> (Fixture, Gate) {
    let (fixture, gate) = gated_fixture();
    let mut leader = assignment(AssignedRole::Leader, &[LOCAL], 0, 1);
    Arc::make_mut(&mut leader.settings).log.tail_bytes_max = 0;
    assert!(fixture.handle.assign(leader).await);
    fixture
        .wait_for_status(|status| status.role == PartitionRole::Leader)
        .await;
    fixture.append_one("a").await;
    fixture.append_one("b").await;
    assert_eq!(fixture.read(0, 0).await.unwrap(), ["a", "b"]);
    gate.close_for_reads();
    (fixture, gate)
}

#[tokio::test]
async fn slow_read_does_not_block_appends() {
    let (fixture, gate) = cold().await;
    let reading = fixture.read(0, 0);
    tokio::pin!(reading);
    assert!(timeout(SHORT_TIMEOUT, &mut reading).await.is_err());
    fixture.append_one("c").await;
    gate.open();
    assert_eq!(reading.await.unwrap(), ["a", "b"]);
    assert_eq!(fixture.read(1, 0).await.unwrap(), ["b", "c"]);
}

#[tokio::test]
async fn read_that_finishes_after_leader_change_is_rejected() {
    let (fixture, gate) = cold().await;
    let reading = fixture.read(0, 0);
    tokio::pin!(reading);
    assert!(timeout(SHORT_TIMEOUT, &mut reading).await.is_err());
    let follower = assignment(AssignedRole::Follower { leader: PEER }, &[PEER], 1, 1);
    assert!(fixture.handle.assign(follower).await);
    fixture
        .wait_for_status(|status| status.role == PartitionRole::Follower)
        .await;
    gate.open();
    let error = reading.await.unwrap_err();
    assert_eq!(error.kafka_error(), KafkaError::NotLeaderOrFollower);
}

#[tokio::test]
async fn slow_retention_check_does_not_block_the_runtime() {
    let (fixture, gate) = gated_fixture();
    let mut small = assignment(AssignedRole::Leader, &[LOCAL], 0, 1);
    Arc::make_mut(&mut small.settings).log.segment_bytes = 1024;
    assert!(fixture.handle.assign(small).await);
    fixture
        .wait_for_status(|status| status.role == PartitionRole::Leader)
        .await;
    for _ in 0..3 {
        fixture.append_one(&"x".repeat(600)).await;
    }
    gate.close_for_reads();
    let retention = fixture.handle.retain();
    tokio::pin!(retention);
    assert!(timeout(SHORT_TIMEOUT, &mut retention).await.is_err());
    gate.open();
    let log_start = retention.await.map(|retained| retained.log_start);
    assert_eq!(log_start, Some(Offset(3)), "all records expired");
}
