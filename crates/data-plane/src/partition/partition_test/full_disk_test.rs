//! Tests a replica whose disk is full.

use std::time::Duration;

use tokio::sync::oneshot;
use trimaran_types::replica::RequiredAcks;
use trimaran_types::{LeaderEpoch, Offset};

use super::super::dir_shared::REJECTION_PERIOD_MS;
use super::super::*;
use super::fixture::{LOCAL, PEER, assignment, batch, gated_fixture};

/// Advances time until the full-disk gate reopens.
async fn skip_rejection_period() {
    tokio::time::pause();
    tokio::time::advance(Duration::from_millis(REJECTION_PERIOD_MS)).await;
    tokio::time::resume();
}

#[tokio::test]
async fn retried_appends_do_not_each_write_to_a_full_disk() {
    let (fixture, disk) = gated_fixture();
    fixture.lead(&[LOCAL], 0, 1).await;
    let text = "x".repeat(1_000);
    fixture.append(&["a"], RequiredAcks::Leader).await.unwrap();
    disk.set_full(true);
    tokio::time::pause();
    for _ in 0..20 {
        let result = fixture.append(&[&text], RequiredAcks::Leader).await;
        assert!(matches!(result, Err(PartitionError::NoSpace { .. })));
    }
    assert_eq!(disk.failed_writes(), 1);
    disk.set_full(false);
    // A much smaller append may fit although the large one did not.
    let appended = fixture.append(&["b"], RequiredAcks::Leader).await;
    assert_eq!(appended.unwrap(), Some(Offset(1)));
    let result = fixture.append(&[&text], RequiredAcks::Leader).await;
    assert!(matches!(result, Err(PartitionError::NoSpace { .. })));
    tokio::time::advance(Duration::from_millis(REJECTION_PERIOD_MS)).await;
    let appended = fixture.append(&[&text], RequiredAcks::Leader).await;
    assert_eq!(appended.unwrap(), Some(Offset(2)));
}

#[tokio::test]
async fn leader_reports_no_space_until_an_append_succeeds() {
    let (fixture, disk) = gated_fixture();
    let leads = assignment(AssignedRole::Leader, &[LOCAL], 0, 1);
    assert!(fixture.handle.assign(leads).await);
    fixture
        .wait_for_status(|status| status.role == PartitionRole::Leader)
        .await;
    fixture.append(&["a"], RequiredAcks::Leader).await.unwrap();
    assert!(!fixture.handle.status().lacks_space);
    disk.set_full(true);
    let result = fixture.append(&["b"], RequiredAcks::Leader).await;
    assert!(matches!(result, Err(PartitionError::NoSpace { .. })));
    let status = fixture.handle.status();
    assert_eq!(
        (status.role, status.lacks_space),
        (PartitionRole::Leader, true)
    );
    disk.set_full(false);
    skip_rejection_period().await;
    let appended = fixture.append(&["c"], RequiredAcks::Leader).await;
    assert_eq!(appended.unwrap(), Some(Offset(1)));
    assert!(!fixture.handle.status().lacks_space);
}

#[tokio::test]
async fn follower_reports_no_space_and_resumes_when_space_is_freed() {
    let (fixture, disk) = gated_fixture();
    let follows = assignment(AssignedRole::Follower { leader: PEER }, &[PEER], 1, 1);
    assert!(fixture.handle.assign(follows).await);
    for is_full in [true, false] {
        disk.set_full(is_full);
        skip_rejection_period().await;
        let position = fixture.position().await;
        let copied = batch(&["a"]).stamped(Offset(0), LeaderEpoch(1));
        let result = fixture.result(0, copied.into_bytes());
        let (reply, next) = oneshot::channel();
        let fetched = Fetched {
            position,
            result,
            reply,
        };
        assert!(fixture.handle.send(Event::Fetched(Box::new(fetched))).await);
        assert_eq!(next.await.unwrap().pause, is_full);
        let status = fixture.handle.status();
        assert_eq!(status.role, PartitionRole::Follower);
        assert_eq!(status.lacks_space, is_full);
        assert_eq!(status.log_end, Offset(i64::from(!is_full)));
    }
}

#[tokio::test]
async fn no_space_flag_survives_role_change_until_space_is_available() {
    let (fixture, disk) = gated_fixture();
    let leads = assignment(AssignedRole::Leader, &[LOCAL], 0, 1);
    assert!(fixture.handle.assign(leads).await);
    fixture
        .wait_for_status(|status| status.role == PartitionRole::Leader)
        .await;
    disk.set_full(true);
    let result = fixture.append(&["a"], RequiredAcks::Leader).await;
    assert!(matches!(result, Err(PartitionError::NoSpace { .. })));
    let follows = assignment(AssignedRole::Follower { leader: PEER }, &[PEER], 1, 1);
    assert!(fixture.handle.assign(follows).await);
    let status = fixture
        .wait_for_status(|status| status.role == PartitionRole::Follower)
        .await;
    assert!(status.lacks_space, "nothing was appended since");
    assert!(fixture.handle.send(Event::SpaceAvailable).await);
    let status = fixture.wait_for_status(|status| !status.lacks_space).await;
    assert_eq!(status.role, PartitionRole::Follower);
}
