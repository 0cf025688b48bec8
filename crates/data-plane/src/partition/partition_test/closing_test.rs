//! Tests events that reach a closing or idle owner.

use futures_util::future::join_all;
use trimaran_types::KafkaError;
use trimaran_types::replica::RequiredAcks;

use super::fixture::{LOCAL, code_and_outcome, fixture};
use crate::partition::CloseMode;

#[tokio::test]
async fn appends_queued_after_close_are_rejected_unwritten() {
    let fixture = fixture();
    fixture.lead(&[LOCAL], 0, 1).await;
    // Queue more appends than the owner handles in one batch.
    let late = (0..300).map(|_| fixture.append(&["late"], RequiredAcks::All));
    let (closed, results) = tokio::join!(fixture.handle.close(CloseMode::Discard), join_all(late));
    closed.unwrap();
    let error = results.last().unwrap().as_ref().unwrap_err();
    let expected = (
        Some(KafkaError::NotLeaderOrFollower),
        Some("nothing-written"),
    );
    assert_eq!(code_and_outcome(error), expected);
}

#[tokio::test]
async fn idle_replica_has_no_task_but_accepts_appends() {
    let fixture = fixture();
    fixture.lead(&[LOCAL], 0, 1).await;
    let runtime = tokio::runtime::Handle::current().metrics();
    for offset in 0..3 {
        while runtime.num_alive_tasks() > 0 {
            tokio::task::yield_now().await;
        }
        let appended = fixture.append(&["a"], RequiredAcks::All).await.unwrap();
        assert_eq!(appended.map(|base| base.0), Some(offset));
    }
    drop(fixture.handle);
    assert!(fixture.context.health.check().is_ok());
}
