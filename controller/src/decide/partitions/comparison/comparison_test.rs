//! Tests the elections that compare the replicas' logs.

use trimaran_metadata::MetadataVersion;
use trimaran_types::Offset;
use trimaran_types::heartbeat::{DamageCause, DamagedReplica};

use super::*;
use crate::decide::test_cluster::{TestCluster, ids};

/// A log as its leader epochs with their start offsets, and its end.
type Log<'a> = (&'a [(i32, i64)], i64);

const SHORT: Log<'_> = (&[(0, 0)], 10);
const LONG: Log<'_> = (&[(0, 0)], 100);

/// Returns a cluster whose three brokers have failed in turn, so that brokers 2 and 3 are eligible.
fn after_power_cut(level: MetadataVersion, settings: &[(&str, &str)]) -> TestCluster {
    let mut cluster = TestCluster::at_level(level, 3);
    cluster.create_topic("t", &[&[1, 2, 3]], settings);
    (1..=3).for_each(|broker| cluster.fence(broker));
    cluster
}

/// Restarts a broker after a crash, without running the comparisons.
fn restart(cluster: &mut TestCluster, broker: u32) {
    let request = cluster.register_request(broker);
    cluster.register(&request);
    cluster.heartbeat(&cluster.heartbeat_request(broker));
}

fn reported(cluster: &TestCluster, logs: &[(u32, Log<'_>)], is_overdue: bool) -> ComparedLogs {
    let partition = cluster.partition_id("t", 0);
    let end = |(broker, (epochs, log_end)): &(u32, Log<'_>)| {
        let epochs = epochs
            .iter()
            .map(|(epoch, start)| (LeaderEpoch(*epoch), Offset(*start)));
        let end = ReplicaEnd {
            last_epoch: epochs.clone().next_back().map(|(epoch, _)| epoch),
            log_end: Offset(*log_end),
            epochs: epochs.collect(),
            ..ReplicaEnd::empty(partition)
        };
        ((partition, BrokerId(*broker)), end)
    };
    ComparedLogs {
        image: Arc::new(cluster.image.clone()),
        partitions: vec![(partition, is_overdue)],
        ends: logs.iter().map(end).collect(),
    }
}

fn elect(cluster: &mut TestCluster, logs: &ComparedLogs) -> Option<u32> {
    cluster.commit(elect_by_comparison(&cluster.image, logs));
    cluster.state("t", 0).leader.map(|leader| leader.0)
}

#[test]
fn best_log_wins_and_the_election_stays_clean() {
    let later_epoch: Log<'_> = (&[(0, 0), (2, 50)], 60);
    let other_branch: Log<'_> = (&[(0, 0), (1, 5)], 200);
    let empty: Log<'_> = (&[], 0);
    for (case, logs, leader) in [
        ("equal logs", [LONG, LONG, LONG], 2),
        ("one outdated disk", [LONG, SHORT, LONG], 3),
        (
            "the epoch counts before the end",
            [SHORT, LONG, later_epoch],
            3,
        ),
        ("every eligible disk is outdated", [LONG, SHORT, SHORT], 1),
        ("every eligible disk is empty", [SHORT, empty, empty], 1),
        (
            "a continuation in a later epoch",
            [later_epoch, SHORT, SHORT],
            1,
        ),
        (
            "a later epoch that lacks committed records",
            [other_branch, SHORT, SHORT],
            2,
        ),
    ] {
        let mut cluster = after_power_cut(MetadataVersion::V12, &[]);
        (1..=3).for_each(|broker| restart(&mut cluster, broker));
        assert_eq!(cluster.state("t", 0).leader, None, "{case}");
        let logs: Vec<_> = (1..).zip(logs).collect();
        let logs = reported(&cluster, &logs, false);
        assert_eq!(elect(&mut cluster, &logs), Some(leader), "{case}");
        let state = cluster.state("t", 0);
        assert_eq!(
            state.history.empty_isr_epoch,
            Some(state.leader_epoch),
            "{case}"
        );
        assert_eq!(state.history.unclean_epoch, None, "{case}");
        assert!(!state.history.is_recovering, "{case}");
    }
}

#[test]
fn log_with_records_that_the_eligible_replicas_have_deleted_does_not_win() {
    let mut cluster = after_power_cut(MetadataVersion::V12, &[]);
    (1..=3).for_each(|broker| restart(&mut cluster, broker));
    let mut logs = reported(&cluster, &[(1, LONG), (2, SHORT), (3, SHORT)], false);
    for ((_, broker), end) in &mut logs.ends {
        end.log_start = Some(Offset(if broker.0 == 1 { 0 } else { 5 }));
    }
    assert_eq!(elect(&mut cluster, &logs), Some(2));
}

#[test]
fn election_waits_longer_for_a_starting_broker_than_for_an_absent_one() {
    let mut cluster = after_power_cut(MetadataVersion::V12, &[]);
    restart(&mut cluster, 3);
    let (id, mut comparisons) = (cluster.partition_id("t", 0), Comparisons::default());
    for (now, is_starting, is_due) in [
        (0, false, false),
        (ABSENT_WAIT_MS - 1, false, false),
        (ABSENT_WAIT_MS, false, true),
        (STARTING_WAIT_MS - 1, true, false),
        (STARTING_WAIT_MS, true, true),
    ] {
        let due = comparisons.due(&cluster.image, |_| is_starting, MonotonicTime(now));
        assert_eq!(due, Vec::from_iter(is_due.then_some((id, true))), "{now}");
    }
    (1..=2).for_each(|broker| restart(&mut cluster, broker));
    let due = Comparisons::default().due(&cluster.image, |_| true, MonotonicTime(0));
    assert_eq!(due, [(id, false)]);
}

#[test]
fn silent_replica_is_not_taken_for_empty() {
    let mut cluster = after_power_cut(MetadataVersion::V12, &[]);
    (1..=3).for_each(|broker| restart(&mut cluster, broker));
    let logs = reported(&cluster, &[(1, SHORT), (3, SHORT)], false);
    assert_eq!(elect(&mut cluster, &logs), None);
    let overdue = reported(&cluster, &[(1, SHORT), (3, SHORT)], true);
    assert_eq!(elect(&mut cluster, &overdue), Some(3));
}

#[test]
fn report_from_before_a_restart_elects_no_replica() {
    let mut cluster = after_power_cut(MetadataVersion::V12, &[]);
    (1..=3).for_each(|broker| restart(&mut cluster, broker));
    let logs = reported(&cluster, &[(1, LONG), (2, SHORT), (3, SHORT)], true);
    cluster.fence(1);
    restart(&mut cluster, 1);
    assert_eq!(elect(&mut cluster, &logs), None);
}

#[test]
fn replica_that_has_not_crashed_leads_at_once() {
    let mut cluster = after_power_cut(MetadataVersion::V12, &[]);
    restart(&mut cluster, 2);
    cluster.heartbeat(&cluster.heartbeat_request(3));
    assert_eq!(cluster.state("t", 0).leader, Some(BrokerId(3)));
}

#[test]
fn clean_restart_does_not_vouch_for_a_disk_that_has_crashed_before() {
    let mut cluster = after_power_cut(MetadataVersion::V12, &[]);
    restart(&mut cluster, 3);
    cluster.fence(3);
    let mut request = cluster.register_request(3);
    request.previous_broker_epoch = Some(cluster.epoch(3));
    cluster.register(&request);
    cluster.heartbeat(&cluster.heartbeat_request(3));
    assert_eq!(cluster.state("t", 0).leader, None);
}

#[test]
fn earlier_metadata_version_elects_without_a_comparison() {
    let mut cluster = after_power_cut(MetadataVersion::V11, &[]);
    restart(&mut cluster, 3);
    assert_eq!(cluster.state("t", 0).leader, Some(BrokerId(3)));
}

#[test]
fn downgrade_removes_the_marks_and_the_waiting_election_still_ends() {
    let mut cluster = after_power_cut(MetadataVersion::V12, &[]);
    restart(&mut cluster, 3);
    cluster.commit(Decision {
        records: vec![MetadataVersion::V11.record().into()],
        response: (),
    });
    assert!(!cluster.state("t", 0).history.needs_version_12());
    cluster.elect_after_waiting();
    assert_eq!(cluster.state("t", 0).leader, Some(BrokerId(3)));
}

#[test]
fn longest_log_replaces_a_last_leader_that_has_lost_unsynced_records() {
    let mut cluster = after_power_cut(MetadataVersion::V12, &[("flush.messages", "1000")]);
    (1..=3).for_each(|broker| restart(&mut cluster, broker));
    let logs = reported(&cluster, &[(1, SHORT), (2, LONG), (3, SHORT)], false);
    assert_eq!(elect(&mut cluster, &logs), Some(2));
    let reason = cluster.state("t", 0).last_change.reason;
    assert_eq!(reason, ChangeReason::ElectedLastKnown);
}

#[test]
fn automatic_unclean_election_chooses_the_longest_log() {
    let settings = [
        ("unclean.leader.election.enable", "true"),
        ("min.insync.replicas", "1"),
    ];
    let mut cluster = after_power_cut(MetadataVersion::V12, &settings);
    (1..=2).for_each(|broker| restart(&mut cluster, broker));
    let logs = reported(&cluster, &[(1, SHORT), (2, LONG)], true);
    assert_eq!(elect(&mut cluster, &logs), Some(2));
    let reason = cluster.state("t", 0).last_change.reason;
    assert_eq!(reason, ChangeReason::ElectedUncleanly);
}

#[test]
fn last_leader_without_its_oldest_segments_gives_way_only_to_a_log_that_continues_it() {
    for (others, leader) in [(LONG, Some(1)), (SHORT, None)] {
        let mut cluster = after_power_cut(MetadataVersion::V12, &[("min.insync.replicas", "1")]);
        (1..=3).for_each(|broker| restart(&mut cluster, broker));
        let partition = cluster.partition_id("t", 0);
        let mut request = cluster.heartbeat_request(3);
        request.damaged_replicas = vec![DamagedReplica {
            partition,
            cause: DamageCause::Corrupt,
            served_up_to: None,
        }];
        cluster.heartbeat(&request);
        let due = Comparisons::default().due(&cluster.image, |_| true, MonotonicTime(0));
        assert_eq!(due, [(partition, false)]);
        let mut logs = reported(&cluster, &[(1, others), (2, others), (3, LONG)], true);
        logs.ends
            .get_mut(&(partition, BrokerId(3)))
            .unwrap()
            .lacks_start = true;
        assert_eq!(elect(&mut cluster, &logs), leader);
        let isr = ids(&Vec::from_iter(leader));
        assert_eq!(cluster.state("t", 0).isr, isr);
    }
}
