//! Tests the phase transitions of the proposer task on a single-node Raft group.

use super::*;
use crate::proposer::guard_test::{propose, start, wait_until_active};

#[tokio::test(flavor = "multi_thread")]
async fn reactivation_waits_for_abandoned_in_flight_entries() {
    let data_dir = tempfile::tempdir().unwrap();
    let running = start(data_dir.path()).await;
    let node = running.node();
    wait_until_active(&node).await;
    let as_leader = node.leadership();
    let (leadership, leadership_rx) = watch::channel(as_leader);
    let (mut task, proposer) = ProposerTask::new(
        node.raft().clone(),
        Arc::clone(node.published()),
        node.clock(),
        leadership_rx,
        Duration::from_secs(10),
    );
    task.follow_leadership();
    let proposed = tokio::spawn(async move { propose(&proposer, 1).await });
    let job = task.jobs.recv().await.unwrap();
    task.on_jobs(job).await;
    assert_eq!(task.in_flight.len(), 1);

    leadership.send_replace(Leadership::default());
    task.follow_leadership();
    assert!(matches!(task.phase, Phase::NotLeader));
    leadership.send_replace(as_leader);
    task.follow_leadership();
    assert!(matches!(task.phase, Phase::Draining { .. }));
    assert_eq!(*task.active_term.borrow(), None);

    let receipt = next_receipt(&mut task.in_flight).await;
    task.on_receipt(receipt);
    assert!(matches!(task.phase, Phase::Active(_)));
    assert!(proposed.await.unwrap().is_ok());
    running.stop(true).await.unwrap();
}
