//! Tests when a follower reports its log start offset.

use std::sync::Arc;

use tokio::sync::oneshot;
use trimaran_types::{LeaderEpoch, Offset};

use super::super::*;
use super::fixture::{Fixture, PEER, assignment, batch, gated_fixture};

/// Makes the replica a follower and replicates one record to it.
async fn start_follower(fixture: &Fixture) {
    let follower_assignment = assignment(AssignedRole::Follower { leader: PEER }, &[PEER], 1, 1);
    assert!(fixture.handle.assign(follower_assignment).await);
    let replicated = batch(&["a"]).stamped(Offset(0), LeaderEpoch(1));
    let next = send_response(fixture, replicated.into_bytes(), 0).await;
    assert_eq!(next.await.unwrap().position.unwrap().log_start, Offset(0));
}

/// Delivers a fetch response with the leader's log start offset, and returns the receiver for the
/// owner's reply.
async fn send_response(
    fixture: &Fixture,
    records: bytes::Bytes,
    log_start: i64,
) -> oneshot::Receiver<NextFetch> {
    let position = fixture.position().await;
    let mut result = fixture.result(0, records);
    result.log_start = Offset(log_start);
    let (reply, next) = oneshot::channel();
    let fetched = Fetched {
        position,
        result,
        reply,
    };
    assert!(fixture.handle.send(Event::Fetched(Box::new(fetched))).await);
    next
}

#[tokio::test]
async fn follower_reports_log_start_only_after_persisting_it() {
    let (fixture, disk) = gated_fixture();
    start_follower(&fixture).await;
    disk.close();
    let mut next = send_response(&fixture, bytes::Bytes::new(), 1).await;
    // The local log start offset rises immediately.
    fixture
        .wait_for_status(|status| status.log_start == Offset(1))
        .await;
    assert!(
        next.try_recv().is_err(),
        "the new log start offset is not persisted yet"
    );
    disk.open();
    let reported = next.await.unwrap().position.unwrap();
    assert_eq!(reported.log_start, Offset(1));
    let checkpoint = fixture.temp_dir.path().join("log-start-offset-checkpoint");
    let text = std::fs::read_to_string(checkpoint).unwrap();
    assert!(text.contains("flights 0 1\n"), "{text}");
}

#[tokio::test]
async fn fetching_continues_while_the_log_start_is_written() {
    let (fixture, disk) = gated_fixture();
    let mut follower_assignment =
        assignment(AssignedRole::Follower { leader: PEER }, &[PEER], 1, 1);
    // The gate blocks every sync, so these records must not need one.
    Arc::make_mut(&mut follower_assignment.settings)
        .log
        .flush_messages = u64::MAX;
    assert!(fixture.handle.assign(follower_assignment).await);
    let replicated = |offset| batch(&["a"]).stamped(Offset(offset), LeaderEpoch(1));
    let next = send_response(&fixture, replicated(0).into_bytes(), 0).await;
    assert_eq!(next.await.unwrap().position.unwrap().log_start, Offset(0));
    disk.close();
    let next = send_response(&fixture, replicated(1).into_bytes(), 1).await;
    let position = next.await.unwrap().position.unwrap();
    assert_eq!(position.fetch_offset, Offset(2));
    assert_eq!(
        position.log_start,
        Offset(0),
        "the new log start offset is not persisted yet"
    );
    assert_eq!(fixture.handle.status().log_start, Offset(1));
    disk.open();
    let next = send_response(&fixture, bytes::Bytes::new(), 1).await;
    assert_eq!(next.await.unwrap().position.unwrap().log_start, Offset(1));
}

#[tokio::test(start_paused = true)]
async fn failed_log_start_write_is_not_reported_and_does_not_block() {
    let (fixture, disk) = gated_fixture();
    start_follower(&fixture).await;
    disk.set_full(true);
    for _ in 0..2 {
        let next = send_response(&fixture, bytes::Bytes::new(), 1).await;
        let next = next.await.unwrap();
        assert_eq!(next.position.unwrap().log_start, Offset(0));
        assert_eq!(fixture.handle.status().log_start, Offset(1));
    }
    disk.set_full(false);
    tokio::time::advance(std::time::Duration::from_secs(6)).await;
    let next = send_response(&fixture, bytes::Bytes::new(), 1).await;
    assert_eq!(next.await.unwrap().position.unwrap().log_start, Offset(1));
}

#[tokio::test]
async fn former_leader_persists_log_start_before_fetching() {
    let (fixture, disk) = gated_fixture();
    start_follower(&fixture).await;
    let leader_assignment = assignment(AssignedRole::Leader, &[super::fixture::LOCAL], 2, 1);
    assert!(fixture.handle.assign(leader_assignment).await);
    fixture
        .wait_for_status(|status| {
            status.role == PartitionRole::Leader && status.high_watermark == Offset(1)
        })
        .await;
    let long_timeout = std::time::Duration::from_secs(20);
    assert_eq!(
        fixture
            .handle
            .delete_records(Offset(1), long_timeout)
            .await
            .unwrap(),
        Offset(1)
    );
    disk.close();
    let follower_assignment = assignment(AssignedRole::Follower { leader: PEER }, &[PEER], 3, 1);
    assert!(fixture.handle.assign(follower_assignment).await);
    let (reply, mut next) = oneshot::channel();
    assert!(fixture.handle.send(Event::GetFetchPosition(reply)).await);
    fixture
        .wait_for_status(|status| status.role == PartitionRole::Follower)
        .await;
    assert!(next.try_recv().is_err());
    disk.open();
    assert_eq!(next.await.unwrap().position.unwrap().log_start, Offset(1));
}
