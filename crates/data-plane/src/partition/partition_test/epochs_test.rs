//! Tests pending appends across leader epoch changes.

use trimaran_replication::leader::FetchDecision;
use trimaran_types::replica::RequiredAcks;
use trimaran_types::{KafkaError, LeaderEpoch, Offset};

use super::fixture::{Fixture, LOCAL, PEER, assignment, code_and_outcome, fixture};
use crate::partition::{AssignedRole, CloseMode, Deposed, PartitionRole, RemoteEvent};

#[tokio::test]
async fn pending_append_survives_reelection_of_the_same_replica() {
    let fixture = fixture();
    fixture.lead(&[LOCAL, PEER], 0, 2).await;
    let append = fixture.append(&["a"], RequiredAcks::All);
    let reelect = async {
        fixture
            .wait_for_status(|status| status.flushed_end == Offset(1))
            .await;
        // In the previous epoch, the peer had every record except this one.
        fixture.peer_fetches(0, 0, 0).await;
        fixture.lead(&[LOCAL, PEER], 2, 2).await;
        let late = fixture.peer_fetches(1, 1, 0).await;
        assert_eq!(
            late.decision,
            FetchDecision::Rejected(KafkaError::FencedLeaderEpoch)
        );
        assert_eq!(fixture.handle.status().high_watermark, Offset(0));
        fixture.peer_fetches(1, 1, 2).await;
    };
    let (appended, ()) = tokio::join!(append, reelect);
    assert_eq!(appended.unwrap(), Some(Offset(0)));
}

impl Fixture {
    async fn lose_the_leader(&self, epoch: i32) {
        let idle = assignment(AssignedRole::Idle, &[LOCAL, PEER], epoch, 2);
        assert!(self.handle.assign(idle).await);
        self.wait_for_status(|status| status.role == PartitionRole::Idle)
            .await;
    }
}

#[tokio::test]
async fn an_append_survives_a_leaderless_period() {
    let fixture = fixture();
    fixture.lead(&[LOCAL, PEER], 0, 2).await;
    let append = fixture.append(&["a"], RequiredAcks::All);
    let lose_and_lead = async {
        fixture
            .wait_for_status(|status| status.flushed_end == Offset(1))
            .await;
        fixture.lose_the_leader(1).await;
        // Without a leader, no fetch can acknowledge an append.
        let rejected = fixture.peer_fetches(1, 1, 0).await;
        assert!(matches!(rejected.decision, FetchDecision::Rejected(_)));
        let error = fixture.append(&["b"], RequiredAcks::All).await.unwrap_err();
        let nothing_written = (
            Some(KafkaError::NotLeaderOrFollower),
            Some("nothing-written"),
        );
        assert_eq!(code_and_outcome(&error), nothing_written);
        fixture.lead(&[LOCAL, PEER], 2, 2).await;
        assert_eq!(fixture.handle.status().high_watermark, Offset(0));
        fixture.peer_fetches(1, 1, 2).await;
    };
    let (appended, ()) = tokio::join!(append, lose_and_lead);
    assert_eq!(appended.unwrap(), Some(Offset(0)));
    assert_eq!(fixture.read(0, 0).await.unwrap(), ["a"]);
}

#[tokio::test]
async fn pending_append_has_unknown_outcome_when_another_replica_leads() {
    let fixture = fixture();
    fixture.lead(&[LOCAL, PEER], 0, 2).await;
    let append = fixture.append(&["a"], RequiredAcks::All);
    let lose_and_follow = async {
        fixture
            .wait_for_status(|status| status.flushed_end == Offset(1))
            .await;
        fixture.lose_the_leader(1).await;
        let follower = AssignedRole::Follower { leader: PEER };
        let follow = assignment(follower, &[LOCAL, PEER], 2, 2);
        assert!(fixture.handle.assign(follow).await);
    };
    let (appended, ()) = tokio::join!(append, lose_and_follow);
    let unknown = (Some(KafkaError::NotLeaderOrFollower), Some("unknown"));
    assert_eq!(code_and_outcome(&appended.unwrap_err()), unknown);
}

#[tokio::test]
async fn closing_an_idle_owner_fails_pending_appends() {
    let fixture = fixture();
    fixture.lead(&[LOCAL, PEER], 0, 2).await;
    let append = fixture.append(&["a"], RequiredAcks::All);
    let lose_and_close = async {
        fixture
            .wait_for_status(|status| status.flushed_end == Offset(1))
            .await;
        fixture.lose_the_leader(1).await;
        fixture.handle.close(CloseMode::Clean).await.unwrap();
    };
    let (appended, ()) = tokio::join!(append, lose_and_close);
    let unknown = (Some(KafkaError::NotLeaderOrFollower), Some("unknown"));
    assert_eq!(code_and_outcome(&appended.unwrap_err()), unknown);
}

/// A rejected hold can make the upload task delete the bucket's records beyond the log.
#[tokio::test]
async fn hold_is_rejected_only_by_a_current_leader_that_has_appended() {
    let fixture = fixture();
    let hold = |epoch| {
        fixture
            .handle
            .notify_owner(RemoteEvent::Hold, LeaderEpoch(epoch))
    };
    fixture.lead(&[LOCAL], 2, 1).await;
    assert_eq!(hold(2).await, Ok(true));
    fixture.lead(&[LOCAL], 3, 1).await;
    assert_eq!(hold(2).await, Err(Deposed));
    fixture.append(&["a"], RequiredAcks::All).await.unwrap();
    assert_eq!(hold(3).await, Ok(false));
}
