//! Tests behaviour during a slow sync.

use std::sync::Arc;

use bytes::Bytes;
use tokio::sync::oneshot;
use tokio::time::timeout;
use trimaran_commit_log::UnsyncedLimits;
use trimaran_types::replica::RequiredAcks;
use trimaran_types::{LeaderEpoch, Offset};

use super::super::*;
use super::fixture::{
    Fixture, LOCAL, PEER, SHORT_TIMEOUT, assignment, batch, gated_fixture, gated_fixture_with,
};
use super::gate::Gate;

#[tokio::test]
async fn close_waits_for_the_flush_in_flight() {
    for mode in [CloseMode::Discard, CloseMode::Clean] {
        let (fixture, gate) = gated_fixture();
        // Use small segments, because the flush after a segment roll syncs the directory by its
        // path.
        let mut small = assignment(AssignedRole::Leader, &[LOCAL], 0, 1);
        Arc::make_mut(&mut small.settings).log.segment_bytes = 1024;
        assert!(fixture.handle.assign(small).await);
        fixture
            .wait_for_status(|status| status.role == PartitionRole::Leader)
            .await;
        gate.close();
        let text = "x".repeat(600);
        for _ in 0..4 {
            let appended = fixture.append(&[text.as_str()], RequiredAcks::Leader).await;
            appended.unwrap();
        }
        let handle = fixture.handle.clone();
        let closing = handle.close(mode);
        tokio::pin!(closing);
        assert!(
            timeout(SHORT_TIMEOUT, &mut closing).await.is_err(),
            "{mode:?}"
        );
        gate.open();
        assert_eq!(closing.await, Ok(()), "{mode:?}");
        let dir = fixture.temp_dir.path();
        std::fs::rename(dir.join("flights-0"), dir.join("flights-0.1-delete")).unwrap();
        assert!(fixture.context.health.failure().is_none());
    }
}

#[tokio::test]
async fn fetch_position_is_returned_only_after_the_sync() {
    let (fixture, gate) = gated_fixture();
    let role = AssignedRole::Follower { leader: PEER };
    assert!(fixture.handle.assign(assignment(role, &[PEER], 1, 1)).await);
    let initial_position = fixture.position().await;
    gate.close();
    let replicated = batch(&["a"])
        .stamped(Offset(0), LeaderEpoch(1))
        .into_bytes();
    let result = fixture.result(0, replicated);
    let (reply, _lost) = oneshot::channel();
    let fetched = Fetched {
        position: initial_position,
        result,
        reply,
    };
    assert!(fixture.handle.send(Event::Fetched(Box::new(fetched))).await);
    // Another fetcher takes over.
    let position = fixture.position();
    tokio::pin!(position);
    assert!(timeout(SHORT_TIMEOUT, &mut position).await.is_err());
    gate.open();
    let position = position.await;
    assert_eq!(
        (position.fetch_offset, position.flushed_end),
        (Offset(1), Offset(1))
    );
    // With no sync pending, the owner replies immediately.
    let next = fixture.fetched(position, fixture.result(1, Bytes::new()));
    assert_eq!(next.await.position.unwrap().flushed_end, Offset(1));
}

#[tokio::test]
async fn checkpoint_notifies_its_caller_on_completion() {
    let (fixture, gate) = gated_fixture();
    fixture.lead(&[LOCAL], 0, 1).await;
    fixture.append_one("a").await;
    let (done, ended) = oneshot::channel();
    assert!(fixture.handle.send(Event::Checkpoint(done)).await);
    assert!(
        ended.await.is_err(),
        "the sender is dropped when the checkpoint completes"
    );
    gate.close();
    let appended = fixture.append(&["b"], RequiredAcks::Leader).await;
    appended.unwrap();
    // The checkpoint must wait for the flush in flight.
    let (done, mut ended) = oneshot::channel();
    assert!(fixture.handle.send(Event::Checkpoint(done)).await);
    assert!(timeout(SHORT_TIMEOUT, &mut ended).await.is_err());
    gate.open();
    assert!(ended.await.is_err());
}

/// Creates a replica that acknowledges without syncing, with a tiny unsynced limit and blocked
/// syncs.
async fn in_memory(role: AssignedRole) -> (Fixture, Gate) {
    let limits = UnsyncedLimits {
        bytes_max: 1,
        ..UnsyncedLimits::default()
    };
    let (fixture, gate) = gated_fixture_with(limits);
    let mut in_memory = assignment(role, &[LOCAL], 1, 1);
    Arc::make_mut(&mut in_memory.settings).log.flush_messages = u64::MAX;
    assert!(fixture.handle.assign(in_memory).await);
    gate.close();
    (fixture, gate)
}

#[tokio::test]
async fn appends_wait_while_the_unsynced_limit_is_exceeded() {
    let (fixture, gate) = in_memory(AssignedRole::Leader).await;
    fixture
        .wait_for_status(|status| status.role == PartitionRole::Leader)
        .await;
    for acks in [RequiredAcks::Leader, RequiredAcks::All] {
        gate.close();
        let end = fixture.handle.status().log_end;
        let first = fixture.append(&["a"], RequiredAcks::Leader).await;
        assert_eq!(first.unwrap(), Some(end));
        let waiting = fixture.append(&["b"], acks);
        tokio::pin!(waiting);
        assert!(
            timeout(SHORT_TIMEOUT, &mut waiting).await.is_err(),
            "{acks:?}"
        );
        assert_eq!(fixture.handle.status().log_end, end.next());
        gate.open();
        assert_eq!(waiting.await.unwrap(), Some(end.next()));
        fixture
            .wait_for_status(|status| status.flushed_end == status.log_end)
            .await;
    }
}

#[tokio::test]
async fn follower_resumes_fetching_after_the_flush() {
    let (fixture, gate) = in_memory(AssignedRole::Follower { leader: PEER }).await;
    let initial_position = fixture.position().await;
    let replicated = batch(&["a"])
        .stamped(Offset(0), LeaderEpoch(1))
        .into_bytes();
    let next = fixture.fetched(initial_position, fixture.result(0, replicated));
    tokio::pin!(next);
    assert!(timeout(SHORT_TIMEOUT, &mut next).await.is_err());
    gate.open();
    assert_eq!(next.await.position.unwrap().fetch_offset, Offset(1));
}
