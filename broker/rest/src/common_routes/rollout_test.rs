//! Tests which states of a broker block a rolling update, and what the probe reveals.

use trimaran_broker_ops::readiness::isolation::{IsolationCause, NetworkIsolation};
use trimaran_broker_ops::readiness::rollout::{Blocker, Cause, find_blockers, find_relapse};
use trimaran_broker_ops::readiness::{DataDirStatus, Phase, Readiness};
use trimaran_metadata::record::{Partition, RegisterBroker};
use trimaran_metadata::{MetadataImage, MetadataRecord, Snapshot};
use trimaran_security::acl::{Operation, Resource};
use trimaran_test_broker::TestBroker;
use trimaran_test_replicas::{image, uuid};
use trimaran_types::{BrokerEpoch, BrokerId, DirectoryId};

use crate::test_client::HttpClient;

const BROKER: BrokerId = BrokerId(3);
const EPOCH: BrokerEpoch = BrokerEpoch(0);
const PROBE: &str = "/readyz?probe=rollout";

/// Returns an image in which [`BROKER`] follows 12 partitions and is in sync, after both edits.
fn edited(broker: fn(&mut RegisterBroker), partition: fn(&mut Partition)) -> MetadataImage {
    let mut snapshot = Snapshot::from_image(&image("orders", &[Some(1); 12]));
    for record in &mut snapshot.records {
        match record {
            MetadataRecord::RegisterBroker(record) if record.broker_id == BROKER => broker(record),
            MetadataRecord::Partition(record) => partition(record),
            _ => {}
        }
    }
    snapshot.image().unwrap()
}

fn blockers(image: &MetadataImage) -> Vec<Blocker> {
    find_blockers(BROKER, EPOCH, image, &Readiness::default().report())
}

fn causes(blockers: &[Blocker]) -> Vec<Cause> {
    blockers.iter().map(|blocker| blocker.cause).collect()
}

fn leave_isr(partition: &mut Partition) {
    partition.isr.retain(|id| *id != BROKER);
}

fn lose_leader(partition: &mut Partition) {
    partition.leader = None;
    partition.isr.clear();
}

fn wipe_disk(broker: &mut RegisterBroker) {
    broker.directories = vec![DirectoryId::from_uuid(uuid(999))];
}

#[test]
fn partitions_block_unless_they_are_in_sync_or_being_added() {
    let being_added = |partition: &mut Partition| {
        leave_isr(partition);
        partition.adding_replicas = vec![BROKER];
    };
    let table: [(_, &[Cause]); 7] = [
        (edited(|_| {}, |_| {}), &[]),
        (image("empty", &[]), &[]),
        (edited(|_| {}, being_added), &[]),
        (edited(|_| {}, leave_isr), &[Cause::ReplicaBehind]),
        (edited(wipe_disk, leave_isr), &[Cause::ReplicaBehind]),
        (edited(|_| {}, lose_leader), &[Cause::NoLeader]),
        (edited(wipe_disk, lose_leader), &[Cause::ReplicaLost]),
    ];
    for (row, (image, expected)) in table.iter().enumerate() {
        assert_eq!(causes(&blockers(image)), *expected, "row {row}");
    }
    // A new replica that waits for space is out of service.
    let mut report = Readiness::default().report();
    report.out_of_service.names = vec!["orders-0".to_owned()];
    let image = edited(|_| {}, being_added);
    assert_eq!(find_blockers(BROKER, EPOCH, &image, &report), []);
}

#[test]
fn leaving_an_isr_blocks_only_while_another_broker_is_in_sync() {
    let relapse = |edit| causes(&find_relapse(BROKER, &edited(|_| {}, edit)));
    assert_eq!(relapse(|_| {}), []);
    assert_eq!(relapse(lose_leader), []);
    assert_eq!(relapse(leave_isr), [Cause::ReplicaBehind]);
    let keep_only_rotating_leader: fn(&mut Partition) = |partition| {
        let leader = BrokerId(partition.partition.0 % 3 + 1);
        partition.leader = Some(leader);
        partition.isr = vec![leader];
    };
    assert_eq!(relapse(keep_only_rotating_leader), []);
}

#[test]
fn isr_of_a_previous_registration_does_not_count() {
    let (image, report) = (edited(|_| {}, |_| {}), Readiness::default().report());
    let blockers = find_blockers(BROKER, BrokerEpoch(40), &image, &report);
    assert_eq!(causes(&blockers), [Cause::StaleMetadata]);
}

#[test]
fn storage_failures_block_a_broker_that_is_in_sync() {
    let mut report = Readiness::default().report();
    report.out_of_service.names = vec!["orders-4".to_owned()];
    report.log_dirs = vec![DataDirStatus {
        path: "/data/2".into(),
        failure: Some("I/O error".to_owned()),
        ..DataDirStatus::default()
    }];
    let blockers = find_blockers(BROKER, EPOCH, &edited(|_| {}, |_| {}), &report);
    let expected = [Cause::OfflineDirectory, Cause::ReplicaOutOfService];
    assert_eq!(causes(&blockers), expected);
    assert!(blockers[0].reason(true).ends_with("(/data/2)"));
    assert!(blockers[1].reason(true).ends_with("(orders-4)"));
}

#[tokio::test]
async fn probe_names_partitions_only_with_describe_on_the_cluster() {
    let broker = TestBroker::enforcing().await;
    let behind = blockers(&edited(|_| {}, leave_isr));
    broker.app.readiness.set_rollout_blockers(behind);
    let response = broker.get(PROBE).await;
    assert_eq!(response.status, 503);
    assert!(response.text.contains("not in sync"), "{response:?}");
    assert!(!response.text.contains("orders"), "{response:?}");

    broker.allow("ANONYMOUS", Operation::Describe, Resource::CLUSTER);
    let response = broker.get(PROBE).await;
    assert!(
        response.text.contains("orders-8, orders-9 and 2 more)"),
        "{response:?}"
    );
}

#[tokio::test]
async fn last_running_broker_passes_the_probe() {
    let broker = TestBroker::serving().await;
    let readiness = &broker.app.readiness;
    readiness.set_rollout_blockers(Vec::new());
    for (quorum_may_exist, status) in [(true, 503), (false, 200)] {
        readiness.set_isolation(Some(NetworkIsolation {
            cause: IsolationCause::NoOtherNode,
            quorum_may_exist,
            releases_clients: false,
        }));
        assert_eq!(broker.get(PROBE).await.status, status);
    }
}

#[tokio::test]
async fn probe_fails_while_the_broker_is_fenced_or_stopping() {
    let broker = TestBroker::serving().await;
    let readiness = &broker.app.readiness;
    assert_eq!(broker.get(PROBE).await.status, 503);
    readiness.set_rollout_blockers(Vec::new());
    readiness.set_fenced(true);
    assert_eq!(broker.get("/readyz").await.status, 503);
    assert_eq!(broker.get(PROBE).await.status, 503);
    readiness.set_fenced(false);
    assert_eq!(broker.get(PROBE).await.status, 200);
    readiness.set_phase(Phase::Stopping);
    assert_eq!(broker.get(PROBE).await.status, 503);
}
