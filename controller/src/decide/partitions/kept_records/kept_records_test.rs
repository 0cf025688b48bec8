//! Tests the decisions about kept records, and the replica history that they leave.

use trimaran_metadata::record::{RemotePartition, RemoteState};
use trimaran_metadata::{MetadataRecord, MetadataVersion, Snapshot};

use super::*;
use crate::decide::test_cluster::{TestCluster, expect_error, ids, leader_and_isr};

/// Returns a cluster in which broker 1 leads `t-0` alone.
fn cluster() -> TestCluster {
    let mut cluster = TestCluster::with_brokers(3);
    cluster.create_topic("t", &[&[1, 2, 3]], &[]);
    cluster.set_isr("t", 0, &[1]);
    cluster
}

/// Returns the reports of brokers 1 to 3, from their log ends and the offsets of their kept records.
fn reports(cluster: &TestCluster, logs: [(i64, Option<i64>); 3]) -> ReportedLogs {
    let partition = cluster.partition_id("t", 0);
    let ends = (1..).zip(logs).map(|(broker, (log_end, kept_from))| {
        let end = ReplicaEnd {
            last_epoch: Some(LeaderEpoch::FIRST),
            log_end: Offset(log_end),
            high_watermark: Some(Offset(log_end)),
            kept_from: kept_from.map(Offset),
            ..ReplicaEnd::empty(partition)
        };
        ((partition, BrokerId(broker)), end)
    });
    ReportedLogs {
        partition,
        leader_epoch: Some(cluster.state("t", 0).leader_epoch),
        ends: ends.collect(),
        missing_markers: BTreeMap::new(),
    }
}

fn commit(cluster: &mut TestCluster, record: impl Into<MetadataRecord>) {
    cluster.commit(Decision {
        records: vec![record.into()],
        response: (),
    });
}

#[test]
fn recovery_elects_the_longest_kept_log_and_justifies_no_truncation() {
    let mut cluster = cluster();
    let logs = reports(&cluster, [(50, None), (8, Some(5)), (9, Some(5))]);
    cluster.commit(recover_kept_records(&cluster.image, &logs).unwrap());
    let state = cluster.state("t", 0);
    assert_eq!(leader_and_isr(state), (Some(3), vec![3]));
    assert_eq!(state.eligible_leader_replicas, []);
    assert_eq!(state.history.unclean_epoch, None);
    // The reports describe the previous leader.
    assert!(discard_kept_records(&cluster.image, &logs).is_err());
}

#[test]
fn recovery_from_a_leader_that_could_commit_lasts_until_it_rejoins() {
    let mut cluster = cluster();
    cluster.set_isr("t", 0, &[1, 2]);
    let logs = reports(&cluster, [(7, None), (7, None), (9, Some(5))]);
    cluster.commit(recover_kept_records(&cluster.image, &logs).unwrap());
    cluster.set_isr("t", 0, &[3, 2]);
    assert!(cluster.state("t", 0).history.is_recovering);
    cluster.set_isr("t", 0, &[3, 2, 1]);
    let state = cluster.state("t", 0);
    assert!(!state.history.is_recovering);
    assert_eq!(state.history.recovery_epoch, Some(state.leader_epoch));
}

#[test]
fn discarding_justifies_truncations_until_every_replica_has_rejoined() {
    let mut cluster = cluster();
    let logs = reports(&cluster, [(5, None), (8, Some(5)), (5, None)]);
    let election = cluster.commit(discard_kept_records(&cluster.image, &logs).unwrap());
    assert_eq!(election.possible_loss.unwrap().held_by, ids(&[2]));
    cluster.set_isr("t", 0, &[1, 3]);
    let state = cluster.state("t", 0);
    assert_eq!(state.history.unclean_epoch, Some(state.leader_epoch));
    let snapshot = Snapshot::from_image(&cluster.image).encode().unwrap();
    let restored = Snapshot::decode(&snapshot).unwrap().image().unwrap();
    assert_eq!(restored, cluster.image);

    cluster.set_isr("t", 0, &[1, 3, 2]);
    let history = &cluster.state("t", 0).history;
    assert_eq!(history.unclean_epoch, None);
    assert_eq!(history.joined, ids(&[3, 2]));
}

#[test]
fn nothing_is_elected_without_kept_records() {
    let cluster = cluster();
    let logs = reports(&cluster, [(5, None), (8, None), (5, None)]);
    for decide in [recover_kept_records, discard_kept_records] {
        let rejection = expect_error(decide(&cluster.image, &logs));
        assert_eq!(rejection.error, KafkaError::ElectionNotNeeded);
    }
}

#[test]
fn recovery_is_rejected_if_the_bucket_may_have_other_records() {
    let mut cluster = cluster();
    let manifest = RemotePartition {
        partition: cluster.partition_id("t", 0),
        state: Some(RemoteState::Uploaded),
    };
    commit(&mut cluster, manifest);
    for (leader_end, is_accepted) in [(5, true), (6, false)] {
        let logs = reports(&cluster, [(leader_end, None), (8, Some(5)), (5, None)]);
        assert_eq!(
            recover_kept_records(&cluster.image, &logs).is_ok(),
            is_accepted
        );
    }
}

#[test]
fn downgrade_clears_the_history_and_upgrade_distrusts_only_incomplete_isrs() {
    let mut cluster = cluster();
    cluster.create_topic("complete", &[&[1, 2, 3]], &[]);
    cluster.set_isr("t", 0, &[1, 2]);
    commit(&mut cluster, MetadataVersion::V10.record());
    assert!(cluster.state("t", 0).history.is_empty());

    commit(&mut cluster, MetadataVersion::V11.record());
    let state = cluster.state("t", 0);
    assert_eq!(state.history.unclean_epoch, Some(state.leader_epoch));
    assert!(cluster.state("complete", 0).history.is_empty());
}

#[test]
fn return_of_the_last_leader_justifies_truncations_only_if_it_did_not_sync() {
    for (flush_messages, is_evidence) in [("1", false), ("1000", true)] {
        let mut cluster = TestCluster::with_brokers(3);
        cluster.create_topic(
            "t",
            &[&[1, 2, 3]],
            &[
                ("flush.messages", flush_messages),
                ("min.insync.replicas", "1"),
            ],
        );
        cluster.set_isr("t", 0, &[1]);
        let id = cluster.partition_id("t", 0);
        let reason = ChangeReason::ElectedLastKnown;
        let mut election = PartitionChange::new(id.topic_id, id.partition, reason);
        election.leader = Some(Some(BrokerId(2)));
        election.isr = Some(ids(&[2]));
        election.eligible_leader_replicas = Some(Vec::new());
        commit(&mut cluster, election);
        let history = &cluster.state("t", 0).history;
        assert_eq!(history.unclean_epoch.is_some(), is_evidence);
        assert!(!history.is_recovering);
    }
}

#[test]
fn unclean_election_justifies_nothing_once_the_absent_replica_is_removed() {
    let mut cluster = cluster();
    let logs = reports(&cluster, [(5, None), (8, Some(5)), (5, None)]);
    cluster.commit(discard_kept_records(&cluster.image, &logs).unwrap());
    cluster.set_isr("t", 0, &[1, 2]);
    let id = cluster.partition_id("t", 0);
    let mut removal = PartitionChange::new(id.topic_id, id.partition, ChangeReason::Reassigned);
    removal.replicas = Some(ids(&[1, 2]));
    removal.directories = Some(cluster.state("t", 0).directories[..2].to_vec());
    commit(&mut cluster, removal);
    assert_eq!(cluster.state("t", 0).history.unclean_epoch, None);
}

#[test]
fn discarding_waits_for_a_silent_replica_and_spares_a_stopped_one() {
    let mut cluster = cluster();
    let logs = reports(&cluster, [(7, None), (8, Some(5)), (5, None)]);
    cluster.commit(recover_kept_records(&cluster.image, &logs).unwrap());
    let mut logs = reports(&cluster, [(7, Some(5)), (8, None), (5, None)]);
    logs.ends.retain(|(_, broker), _| *broker != BrokerId(3));
    assert!(discard_kept_records(&cluster.image, &logs).is_err());
    cluster.fence(3);
    cluster.commit(discard_kept_records(&cluster.image, &logs).unwrap());
    assert_eq!(cluster.state("t", 0).history.exempt, ids(&[2, 3]));
    cluster.set_isr("t", 0, &[2, 1]);
    assert_eq!(cluster.state("t", 0).history.exempt, ids(&[1, 2, 3]));
}

fn report_kept_records(cluster: &mut TestCluster, broker: u32, leader_epoch: LeaderEpoch) {
    let mut request = cluster.heartbeat_request(broker);
    request.holding_replicas = vec![(cluster.partition_id("t", 0), leader_epoch)];
    cluster.heartbeat(&request);
}

#[test]
fn holder_is_recorded_only_for_the_current_leader_and_leaves_the_isr() {
    let mut cluster = cluster();
    cluster.set_isr("t", 0, &[1, 2, 3]);
    let epoch = cluster.state("t", 0).leader_epoch;
    report_kept_records(&mut cluster, 2, LeaderEpoch(epoch.0 + 1));
    assert_eq!(cluster.state("t", 0).history.holders(), []);
    report_kept_records(&mut cluster, 2, epoch);
    let state = cluster.state("t", 0);
    assert_eq!(leader_and_isr(state), (Some(1), vec![1, 3]));
    assert_eq!(state.history.holders(), ids(&[2]));

    // Another leader with the same log still lacks the records.
    cluster.fence(1);
    assert_eq!(cluster.state("t", 0).history.holders(), ids(&[2]));
    commit(&mut cluster, MetadataVersion::V11.record());
    assert_eq!(cluster.state("t", 0).history.holders(), []);
}

#[test]
fn records_of_a_stopped_holder_can_be_discarded_but_not_recovered() {
    let mut cluster = cluster();
    let epoch = cluster.state("t", 0).leader_epoch;
    report_kept_records(&mut cluster, 2, epoch);
    cluster.fence(2);
    let logs = reports(&cluster, [(5, None), (8, Some(5)), (5, None)]);
    assert!(recover_kept_records(&cluster.image, &logs).is_err());
    let election = cluster.commit(discard_kept_records(&cluster.image, &logs).unwrap());
    assert_eq!(election.possible_loss.unwrap().held_by, ids(&[2]));
    assert_eq!(cluster.state("t", 0).history.holders(), []);
}

#[test]
fn holder_that_rejoins_an_unchanged_leader_has_lost_its_records_and_stays_recorded() {
    let mut cluster = cluster();
    let epoch = cluster.state("t", 0).leader_epoch;
    report_kept_records(&mut cluster, 2, epoch);
    cluster.set_isr("t", 0, &[1, 2]);
    // Not even its election shows that the records are back.
    cluster.fence(1);
    let state = cluster.state("t", 0);
    assert_eq!(state.leader, Some(BrokerId(2)));
    assert_eq!(state.history.holders(), ids(&[2]));
    assert_eq!(state.history.former_holders(), ids(&[2]));

    let logs = reports(&cluster, [(5, None), (5, None), (5, None)]);
    assert!(recover_kept_records(&cluster.image, &logs).is_err());
    let election = cluster.commit(discard_kept_records(&cluster.image, &logs).unwrap());
    assert_eq!(election.possible_loss.unwrap().held_by, []);
    let history = &cluster.state("t", 0).history;
    assert!(history.holders().is_empty() && history.former_holders().is_empty());
}
