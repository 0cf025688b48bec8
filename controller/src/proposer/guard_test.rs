//! Tests batching, failure and restart of the proposer on a single-node Raft group.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use trimaran_api::controller::{BootstrapRequest, BootstrapVoter};
use trimaran_config::Settings;
use trimaran_metadata::record::NoOp;
use trimaran_metadata::{MetadataEntry, MetadataRecord, MetadataVersion};
use trimaran_types::{ClusterId, ControllerId, MetadataOffset, Timestamp};

use super::{Confirm, ProposeError, Proposer};
use crate::bootstrap::BootstrapState;
use crate::config::ControllerConfig;
use crate::decide::Decision;
use crate::directory::MetadataDirectory;
use crate::node::Node;
use crate::running::{RunningNode, open_store};
use crate::sync_times::SyncTimes;
use crate::type_config::{EntryOutcome, LogData};

pub(super) async fn start(data_dir: &std::path::Path) -> RunningNode {
    start_at(data_dir, MetadataVersion::V1).await
}

/// Starts a single controller at metadata version `level`.
pub(super) async fn start_at(data_dir: &std::path::Path, level: MetadataVersion) -> RunningNode {
    let text = format!(
        "node.id = 1\nmetadata.log.dir = '{}'\ncontroller.quorum.voters = '1@127.0.0.1:1'\n",
        data_dir.display()
    );
    let config = ControllerConfig::from_settings(Settings::parse(&text, &[]).unwrap()).unwrap();
    let directory = MetadataDirectory::open(data_dir, ControllerId(1), None).unwrap();
    let bootstrap = Arc::new(BootstrapState::new(&config, directory));
    let voter = BootstrapVoter {
        controller_id: ControllerId(1),
        address: "127.0.0.1:1".to_owned(),
        directory_id: bootstrap.status().directory_id,
    };
    let cluster_id = ClusterId::from_uuid(uuid::Uuid::from_u128(1));
    bootstrap
        .adopt(BootstrapRequest {
            cluster_id,
            voters: vec![voter],
            metadata_version: level,
        })
        .await
        .unwrap();
    let http = trimaran_api::client::http_client(Duration::from_secs(1)).unwrap();
    let store = open_store(Arc::clone(&bootstrap), SyncTimes::default())
        .await
        .unwrap();
    let running = RunningNode::start(
        config,
        &bootstrap,
        store,
        bootstrap.status(),
        http,
        SyncTimes::default(),
    )
    .await
    .unwrap();
    wait_until_active(&running.node()).await;
    running
}

pub(super) async fn wait_until_active(node: &Node) -> u64 {
    let mut term = node.proposer().watch_active_term();
    let activation = tokio::time::timeout(Duration::from_secs(10), term.wait_for(Option::is_some));
    activation.await.unwrap().unwrap().unwrap()
}

/// Proposes `count` records and returns the offset of the first.
pub(super) async fn propose(
    proposer: &Proposer,
    count: usize,
) -> Result<MetadataOffset, ProposeError> {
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
    let running = start(data_dir.path()).await;
    let node = running.node();
    let proposals = (0..300).map(|_| propose(node.proposer(), 2));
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
    let image = node.published().image();
    assert_eq!(image.position.next_offset, MetadataOffset(600));
    assert!(
        image.position.index < 300,
        "packed into {} entries",
        image.position.index
    );
    // With no records and no pending changes, a quorum check confirms the proposal.
    assert_eq!(propose(node.proposer(), 0).await, Ok(MetadataOffset(600)));
    running.stop(true).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn guard_rejects_stale_entries_and_the_proposer_restarts() {
    let data_dir = tempfile::tempdir().unwrap();
    let running = start(data_dir.path()).await;
    let node = running.node();
    let term = wait_until_active(&node).await;
    assert_eq!(propose(node.proposer(), 1).await, Ok(MetadataOffset(0)));

    // Write an entry that bypasses the proposer and takes the offset of the proposer's next entry.
    let write_directly = |term, offset| {
        let entry = MetadataEntry {
            term,
            base_offset: MetadataOffset(offset),
            timestamp: Timestamp(1),
            records: vec![NoOp {}.into()],
        };
        node.raft().client_write(LogData::new(entry).unwrap())
    };
    assert_eq!(
        write_directly(term, 1).await.unwrap().data,
        EntryOutcome::Applied
    );
    let results = join_all((0..3).map(|_| propose(node.proposer(), 1))).await;
    assert_eq!(
        results[0],
        Err(ProposeError::NotController),
        "the change must be reported as not applied"
    );
    wait_until_active(&node).await;
    assert_eq!(
        propose(node.proposer(), 1)
            .await
            .map(|offset| offset.0 >= 2),
        Ok(true)
    );

    // An entry with the wrong term or base offset is rejected, and advances only the log index.
    let before = node.published().image();
    for (term, offset) in [(term + 1, before.position.next_offset.0), (term, 0)] {
        let outcome = write_directly(term, offset).await.unwrap().data;
        assert!(
            matches!(outcome, EntryOutcome::Rejected { .. }),
            "{outcome}"
        );
    }
    let after = node.published().image();
    assert_eq!(after.position.next_offset, before.position.next_offset);
    assert_eq!(after.position.index, before.position.index + 2);
    running.stop(true).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn unwritable_change_does_not_affect_later_changes() {
    let data_dir = tempfile::tempdir().unwrap();
    let running = start(data_dir.path()).await;
    let node = running.node();
    let too_many = trimaran_types::limits::METADATA_ENTRY_RECORDS_MAX + 1;
    let result = propose(node.proposer(), too_many).await;
    assert!(
        matches!(result, Err(ProposeError::Unwritable(_))),
        "{result:?}"
    );
    wait_until_active(&node).await;
    assert_eq!(propose(node.proposer(), 1).await, Ok(MetadataOffset(0)));
    running.stop(true).await.unwrap();
    assert_eq!(
        propose(node.proposer(), 1).await,
        Err(ProposeError::NotController)
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn new_cluster_log_starts_with_metadata_version_record() {
    let data_dir = tempfile::tempdir().unwrap();
    let running = start_at(data_dir.path(), MetadataVersion::LATEST).await;
    let node = running.node();
    let first = propose(node.proposer(), 1).await.unwrap();
    assert_eq!(first, MetadataOffset(1));
    let level = node.published().image().metadata_version();
    assert_eq!(level, MetadataVersion::LATEST);
    running.stop(true).await.unwrap();
}
