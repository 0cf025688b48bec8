//! Tests batching, failure, restart and the phases of the proposer on a single-node Raft group.

use std::path::Path;

use futures_util::future::join_all;
use tokio_util::task::TaskTracker;
use trimaran_api::controller::BootstrapVoter;
use trimaran_api::rpc::Connector;
use trimaran_config::Settings;
use trimaran_metadata::record::NoOp;
use trimaran_raft_store::StoreOptions;
use trimaran_types::{ClusterId, DirectoryId, Timestamp};
use uuid::Uuid;

use super::*;
use crate::config::ControllerConfig;
use crate::decide::Decision;
use crate::raft::{Identity, RaftNode, Store, initialize_membership};

/// A single-node Raft group with its proposer.
struct TestNode {
    raft: Arc<RaftNode>,
    proposer: Proposer,
    store: Store,
    tasks: TaskTracker,
}

impl TestNode {
    /// Starts a node whose log begins at metadata version `level`, and waits until it is active.
    async fn start(data_dir: &Path, level: MetadataVersion) -> Self {
        let text = format!(
            "node.id = 1\nmetadata.log.dir = '{}'\ncontroller.quorum.voters = '1@127.0.0.1:1'\n",
            data_dir.display()
        );
        let config = ControllerConfig::from_settings(Settings::parse(&text, &[]).unwrap()).unwrap();
        let identity = Identity {
            incarnation: trimaran_types::IncarnationId::from_uuid(uuid::Uuid::from_u128(1)),
            cluster_id: ClusterId::from_uuid(Uuid::from_u128(1)),
            controller_id: config.node_id,
            directory_id: DirectoryId::from_uuid(Uuid::from_u128(2)),
        };
        let store = Store::open(&data_dir.join("raft"), StoreOptions::default()).unwrap();
        let connector = Connector::new(config.election_timeout);
        let stop = CancellationToken::new();
        let starting = RaftNode::start(&config, identity, true, &store, connector, stop.clone());
        let (raft, publish_leadership) = starting.await.unwrap();
        let (task, proposer) = ProposerTask::new(
            raft.handle().clone(),
            Arc::clone(raft.published()),
            raft.clock().clone(),
            raft.watch_leadership(),
            config.request_timeout,
        );
        let tasks = TaskTracker::new();
        tasks.spawn(publish_leadership);
        tasks.spawn(task.with_initial_version(level).run(stop));
        let voter = BootstrapVoter {
            controller_id: identity.controller_id,
            address: config.own_address().to_owned(),
            directory_id: identity.directory_id,
        };
        initialize_membership(&raft, &[voter]).await.unwrap();
        let node = Self {
            raft,
            proposer,
            store,
            tasks,
        };
        node.wait_until_active().await;
        node
    }

    /// Returns the term in which the proposer is active.
    async fn wait_until_active(&self) -> u64 {
        let mut term = self.proposer.watch_active_term();
        let activation =
            tokio::time::timeout(Duration::from_secs(10), term.wait_for(Option::is_some));
        activation.await.unwrap().unwrap().unwrap()
    }

    async fn stop(self) {
        self.raft.stopping().cancel();
        self.raft.handle().shutdown().await.unwrap();
        self.tasks.close();
        self.tasks.wait().await;
        self.store.close().await.unwrap();
    }
}

/// Proposes `count` records and returns the offset of the first.
async fn propose(proposer: &Proposer, count: usize) -> Result<MetadataOffset, ProposeError> {
    let proposal = proposer.propose(Confirm::Quorum, move |view| {
        let records: Vec<MetadataRecord> = vec![NoOp {}.into(); count];
        Ok(Decision {
            records,
            response: view.position.next_offset,
        })
    });
    proposal.await
}

#[tokio::test(flavor = "multi_thread")]
async fn changes_in_flight_build_on_each_other() {
    let data_dir = tempfile::tempdir().unwrap();
    let node = TestNode::start(data_dir.path(), MetadataVersion::V1).await;
    let proposals = (0..300).map(|_| propose(&node.proposer, 2));
    let mut offsets: Vec<u64> = join_all(proposals)
        .await
        .into_iter()
        .map(|offset| offset.unwrap().0)
        .collect();
    offsets.sort_unstable();
    assert_eq!(
        offsets,
        (0..300).map(|number| number * 2).collect::<Vec<_>>()
    );
    let image = node.raft.published().image();
    assert_eq!(image.position.next_offset, MetadataOffset(600));
    assert!(
        image.position.index < 300,
        "packed into {} entries",
        image.position.index
    );
    // With no records and no pending changes, a quorum check confirms the proposal.
    assert_eq!(propose(&node.proposer, 0).await, Ok(MetadataOffset(600)));
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn guard_rejects_stale_entries_and_the_proposer_restarts() {
    let data_dir = tempfile::tempdir().unwrap();
    let node = TestNode::start(data_dir.path(), MetadataVersion::V1).await;
    let term = node.wait_until_active().await;
    assert_eq!(propose(&node.proposer, 1).await, Ok(MetadataOffset(0)));

    // Write an entry that bypasses the proposer and takes the offset of the proposer's next entry.
    let write_directly = |term, offset| {
        let entry = MetadataEntry {
            term,
            base_offset: MetadataOffset(offset),
            timestamp: Timestamp(1),
            records: vec![NoOp {}.into()],
        };
        node.raft
            .handle()
            .client_write(LogData::new(entry).unwrap())
    };
    assert_eq!(
        write_directly(term, 1).await.unwrap().data,
        EntryOutcome::Applied
    );
    let results = join_all((0..3).map(|_| propose(&node.proposer, 1))).await;
    assert_eq!(
        results[0],
        Err(ProposeError::NotController),
        "the change must be reported as not applied"
    );
    node.wait_until_active().await;
    assert_eq!(
        propose(&node.proposer, 1).await.map(|offset| offset.0 >= 2),
        Ok(true)
    );

    // An entry with the wrong term or base offset is rejected, and advances only the log index.
    let before = node.raft.published().image();
    for (term, offset) in [(term + 1, before.position.next_offset.0), (term, 0)] {
        let outcome = write_directly(term, offset).await.unwrap().data;
        assert!(
            matches!(outcome, EntryOutcome::Rejected { .. }),
            "{outcome}"
        );
    }
    let after = node.raft.published().image();
    assert_eq!(after.position.next_offset, before.position.next_offset);
    assert_eq!(after.position.index, before.position.index + 2);
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn unwritable_change_does_not_affect_later_changes() {
    let data_dir = tempfile::tempdir().unwrap();
    let node = TestNode::start(data_dir.path(), MetadataVersion::V1).await;
    let too_many = trimaran_types::limits::METADATA_ENTRY_RECORDS_MAX + 1;
    let result = propose(&node.proposer, too_many).await;
    assert!(
        matches!(result, Err(ProposeError::Unwritable(_))),
        "{result:?}"
    );
    node.wait_until_active().await;
    assert_eq!(propose(&node.proposer, 1).await, Ok(MetadataOffset(0)));
    let proposer = node.proposer.clone();
    node.stop().await;
    assert_eq!(
        propose(&proposer, 1).await,
        Err(ProposeError::NotController)
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn new_cluster_log_starts_with_metadata_version_record() {
    let data_dir = tempfile::tempdir().unwrap();
    let node = TestNode::start(data_dir.path(), MetadataVersion::LATEST).await;
    let first = propose(&node.proposer, 1).await.unwrap();
    assert_eq!(first, MetadataOffset(1));
    let level = node.raft.published().image().metadata_version();
    assert_eq!(level, MetadataVersion::LATEST);
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn reactivation_waits_for_abandoned_in_flight_entries() {
    let data_dir = tempfile::tempdir().unwrap();
    let node = TestNode::start(data_dir.path(), MetadataVersion::V1).await;
    node.wait_until_active().await;
    let as_leader = node.raft.leadership();
    let (leadership, leadership_rx) = watch::channel(as_leader);
    let (mut task, proposer) = ProposerTask::new(
        node.raft.handle().clone(),
        Arc::clone(node.raft.published()),
        node.raft.clock().clone(),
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
    node.stop().await;
}
