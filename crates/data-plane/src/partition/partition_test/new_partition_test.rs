//! Tests a new partition whose follower is still being created.

use futures_util::FutureExt as _;
use trimaran_types::replica::RequiredAcks;
use trimaran_types::{KafkaError, LeaderEpoch, Offset, PartitionEpoch};

use super::fixture::{
    Fixture, LOCAL, LONG, PEER, SHORT_TIMEOUT, assignment, batch, code_and_outcome, fixture,
};
use crate::partition::AssignedRole;

async fn created() -> Fixture {
    let fixture = fixture();
    let mut created = assignment(AssignedRole::Leader, &[LOCAL, PEER], 0, 2);
    created.is_new = true;
    assert!(fixture.handle.assign(created).await);
    fixture
        .wait_for_status(|status| status.leader_epoch == Some(LeaderEpoch(0)))
        .await;
    fixture
}

#[tokio::test]
async fn appends_wait_for_the_other_replicas_and_keep_their_order() {
    let fixture = created().await;
    let texts = ["a", "b", "c"];
    let appends = texts.map(|text| {
        let appended = fixture
            .handle
            .append(vec![batch(&[text])], RequiredAcks::All, LONG);
        async { appended.await.unwrap().base_offset.unwrap() }
    });
    let mut appends = Box::pin(futures_util::future::join_all(appends));
    assert!(appends.as_mut().now_or_never().is_none());
    let others = fixture.append(&["x"], RequiredAcks::Leader).await;
    assert_eq!(others.unwrap(), Some(Offset(0)), "acks=1 is not delayed");
    assert_eq!(fixture.handle.status().log_end, Offset(1));
    let follow = async {
        fixture.peer_fetches(0, 0, 0).await;
        fixture
            .wait_for_status(|status| status.log_end == Offset(4))
            .await;
        fixture.peer_fetches(4, 4, 0).await;
    };
    let (offsets, ()) = tokio::join!(appends, follow);
    assert_eq!(offsets, [Offset(1), Offset(2), Offset(3)]);
    fixture
        .wait_for_status(|status| status.flushed_end == Offset(4))
        .await;
    fixture.peer_fetches(4, 4, 0).await;
    assert_eq!(fixture.read(1, 0).await.unwrap(), texts);
}

#[tokio::test]
async fn append_times_out_unwritten_if_a_replica_is_not_created() {
    let fixture = created().await;
    let batches = vec![batch(&["a"])];
    let appended = fixture
        .handle
        .append(batches, RequiredAcks::All, SHORT_TIMEOUT);
    let error = appended.await.unwrap_err();
    let nothing_written = (Some(KafkaError::NotEnoughReplicas), Some("nothing-written"));
    assert_eq!(code_and_outcome(&error), nothing_written);
    assert_eq!(fixture.handle.status().log_end, Offset(0));
}

#[tokio::test]
async fn appends_do_not_wait_for_a_replica_on_an_inactive_broker() {
    let fixture = created().await;
    let mut held = Box::pin(fixture.append(&["a"], RequiredAcks::All));
    assert!(held.as_mut().now_or_never().is_none());
    let mut alone = assignment(AssignedRole::Leader, &[LOCAL], 0, 2);
    alone.state.partition_epoch = PartitionEpoch(1);
    alone.peers.get_mut(&PEER).unwrap().active = false;
    assert!(fixture.handle.assign(alone).await);
    for result in [held.await, fixture.append(&["b"], RequiredAcks::All).await] {
        let error = result.unwrap_err();
        let nothing_written = (Some(KafkaError::NotEnoughReplicas), Some("nothing-written"));
        assert_eq!(code_and_outcome(&error), nothing_written);
        let message = error.to_string();
        assert!(message.contains("min.insync.replicas"), "{message}");
    }
}

#[tokio::test]
async fn delayed_appends_are_rejected_unwritten_on_leader_change() {
    let fixture = created().await;
    let held = fixture.append(&["a"], RequiredAcks::All);
    let follow = async {
        let follower = AssignedRole::Follower { leader: PEER };
        let follow = assignment(follower, &[LOCAL, PEER], 1, 2);
        assert!(fixture.handle.assign(follow).await);
    };
    let (result, ()) = tokio::join!(held, follow);
    let not_leading = Some(KafkaError::NotLeaderOrFollower);
    assert_eq!(
        code_and_outcome(&result.unwrap_err()),
        (not_leading, Some("nothing-written"))
    );
}
