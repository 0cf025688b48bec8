//! Tests that a lagging follower throttles producers that do not wait for the ISR.

use futures_util::FutureExt as _;
use trimaran_types::replica::RequiredAcks;
use trimaran_types::{KafkaError, Offset};

use super::fixture::{
    Fixture, LAG_BYTES_MAX, LOCAL, LONG, PEER, SHORT_TIMEOUT, assignment, batch, code_and_outcome,
    fixture,
};
use crate::partition::{AssignedRole, PartitionError};

/// Returns a value that exceeds the lag limit.
fn large_value() -> String {
    "x".repeat(usize::try_from(LAG_BYTES_MAX).unwrap())
}

/// Creates a leader whose follower lags by one large record.
async fn leader_with_lagging_follower() -> Fixture {
    let fixture = fixture();
    fixture.lead(&[LOCAL, PEER], 0, 1).await;
    fixture.peer_fetches(0, 0, 0).await;
    let first = fixture
        .append(&[&large_value()], RequiredAcks::Leader)
        .await;
    assert_eq!(first.unwrap(), Some(Offset(0)));
    fixture
}

fn throttled(error: &PartitionError) -> bool {
    let throttled = Some(KafkaError::ThrottlingQuotaExceeded);
    code_and_outcome(error) == (throttled, Some("nothing-written"))
}

#[tokio::test]
async fn throttled_appends_resume_in_order_when_the_follower_catches_up() {
    let fixture = leader_with_lagging_follower().await;
    let texts: Vec<String> = (0..5).map(|number| number.to_string()).collect();
    let appends = texts.iter().map(|text| async {
        let batches = vec![batch(&[text])];
        let appended = fixture.handle.append(batches, RequiredAcks::Leader, LONG);
        appended.await.unwrap().base_offset.unwrap()
    });
    let mut appends = Box::pin(futures_util::future::join_all(appends));
    // Once the fetch below completes, the owner has seen the appends.
    assert!(appends.as_mut().now_or_never().is_none());
    let reply = fixture.peer_fetches(0, 0, 0).await;
    assert_eq!(reply.high_watermark, Offset(0));
    assert_eq!(
        fixture.handle.status().log_end,
        Offset(1),
        "nothing is written"
    );
    fixture.peer_fetches(1, 1, 0).await;
    let offsets = appends.await;
    assert_eq!(offsets, (1..=5).map(Offset).collect::<Vec<_>>());
    fixture
        .wait_for_status(|status| status.flushed_end == Offset(6))
        .await;
    fixture.peer_fetches(6, 6, 0).await;
    let read = fixture.read(1, 0).await.unwrap();
    assert_eq!(read, texts);
}

#[tokio::test]
async fn acks_all_appends_are_not_throttled() {
    let fixture = leader_with_lagging_follower().await;
    let throttled_append = fixture.append(&["held"], RequiredAcks::Leader);
    let mut throttled_append = Box::pin(throttled_append);
    assert!(throttled_append.as_mut().now_or_never().is_none());
    let acks_all_append = fixture.append(&["waits"], RequiredAcks::All);
    let follow = async {
        fixture
            .wait_for_status(|status| status.log_end == Offset(2))
            .await;
        fixture.peer_fetches(2, 2, 0).await;
    };
    let (acks_all_result, ()) = tokio::join!(acks_all_append, follow);
    assert_eq!(acks_all_result.unwrap(), Some(Offset(1)));
    assert_eq!(throttled_append.await.unwrap(), Some(Offset(2)));
}

#[tokio::test]
async fn throttled_append_times_out_with_nothing_written() {
    let fixture = leader_with_lagging_follower().await;
    let throttled_append =
        fixture
            .handle
            .append(vec![batch(&["a"])], RequiredAcks::Leader, SHORT_TIMEOUT);
    let error = throttled_append.await.unwrap_err();
    assert!(throttled(&error), "{error:?}");
    assert_eq!(fixture.handle.status().log_end, Offset(1));
}

#[tokio::test]
async fn throttle_ends_when_the_follower_leaves_the_isr() {
    let fixture = leader_with_lagging_follower().await;
    let throttled_append = fixture.append(&["a"], RequiredAcks::Leader);
    let leave = async {
        fixture.peer_fetches(0, 0, 0).await;
        let mut leader_only_isr = assignment(AssignedRole::Leader, &[LOCAL], 0, 1);
        leader_only_isr.state.partition_epoch = leader_only_isr.state.partition_epoch.next();
        assert!(fixture.handle.assign(leader_only_isr).await);
    };
    let (appended, ()) = tokio::join!(throttled_append, leave);
    assert_eq!(appended.unwrap(), Some(Offset(1)));
}

#[tokio::test]
async fn throttled_appends_are_rejected_unwritten_on_leader_change() {
    let fixture = leader_with_lagging_follower().await;
    let throttled_append = fixture.append(&["a"], RequiredAcks::Leader);
    let follow = async {
        fixture.peer_fetches(0, 0, 0).await;
        let follower = AssignedRole::Follower { leader: PEER };
        let follow = assignment(follower, &[LOCAL, PEER], 1, 1);
        assert!(fixture.handle.assign(follow).await);
    };
    let (appended, ()) = tokio::join!(throttled_append, follow);
    let not_leading = Some(trimaran_types::KafkaError::NotLeaderOrFollower);
    let error = appended.unwrap_err();
    assert_eq!(
        code_and_outcome(&error),
        (not_leading, Some("nothing-written"))
    );
    assert_eq!(fixture.handle.status().log_end, Offset(1));
}
