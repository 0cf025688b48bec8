//! Tests the elections for leaderless partitions, preferred replicas and unclean leaders.

use trimaran_types::{DirectoryId, LeaderEpoch, Offset, Timestamp};

use super::*;
use crate::decide::test_cluster::{TestCluster, id, ids};

#[test]
fn leaderless_partitions_are_elected_in_batches() {
    let mut cluster = TestCluster::with_brokers(2);
    cluster.create_topic("t", &[&[1], &[1], &[1], &[2]], &[]);
    cluster.fence(1);
    // Unfence the broker with an entry that omits the elections.
    let mut change = crate::decide::brokers::heartbeat(
        &cluster.image,
        &cluster.heartbeat_request(1),
        crate::decide::brokers::HeartbeatContext::default(),
    )
    .unwrap();
    change.records.truncate(1);
    cluster.commit(change);
    let budget = || RecordBudget::with_record_limit(2);
    let first = elect_leaderless_with_budget(&cluster.image, budget());
    assert_eq!(
        (first.records.len(), first.response),
        (2, FollowUp::DecideAgain)
    );
    cluster.commit(first);
    let second = elect_leaderless_with_budget(&cluster.image, budget());
    assert_eq!(
        (second.records.len(), second.response),
        (1, FollowUp::Nothing)
    );
    cluster.commit(second);
    for partition in 0..3 {
        assert_eq!(cluster.state("t", partition).leader, Some(BrokerId(1)));
    }
    assert_eq!(elect_leaderless(&cluster.image).records, vec![]);
}

#[test]
fn preferred_replica_is_elected_when_in_sync_with_free_space() {
    let mut cluster = TestCluster::with_brokers(3);
    cluster.create_topic("t", &[&[1, 2, 3], &[2, 3, 1]], &[]);
    cluster.fence(1);
    cluster.unfence(1);
    let balance = |cluster: &mut TestCluster| {
        let decision = elect_preferred(
            &cluster.image,
            &cluster.full_replicas,
            &cluster.connectivity,
            |_| true,
        );
        let count = decision.records.len();
        assert_eq!(cluster.commit(decision), FollowUp::Nothing);
        count
    };
    assert_eq!(balance(&mut cluster), 0, "not in sync yet");
    cluster.set_isr("t", 0, &[1, 2, 3]);
    let partition = cluster.partition_id("t", 0);
    cluster.full_replicas.update(BrokerId(1), &[partition]);
    assert_eq!(balance(&mut cluster), 0, "no free space");
    cluster.full_replicas.update(BrokerId(1), &[]);
    let other = BTreeSet::from([cluster.partition_id("t", 1)]);
    let decision = elect_preferred(
        &cluster.image,
        &cluster.full_replicas,
        &cluster.connectivity,
        |it| other.contains(&it.id()),
    );
    assert_eq!(decision.records, [], "only another partition was requested");
    assert_eq!(balance(&mut cluster), 1);
    assert_eq!(cluster.state("t", 0).leader, Some(BrokerId(1)));
    assert_eq!(balance(&mut cluster), 0);
}

/// Returns a cluster in which broker 1, the only ISR member, is fenced, and brokers 2 and 3 are
/// active but out of sync.
fn leaderless_cluster() -> TestCluster {
    let mut cluster = TestCluster::with_brokers(3);
    cluster.create_topic("t", &[&[1, 2, 3]], &[("min.insync.replicas", "1")]);
    cluster.set_isr("t", 0, &[1]);
    cluster.fence(1);
    assert_eq!(cluster.state("t", 0).leader, None);
    cluster
}

fn ends(cluster: &TestCluster, reported: &[(u32, i32, i64)]) -> ReplicaEnds {
    let partition = cluster.partition_id("t", 0);
    let end = |(broker, epoch, end): &(u32, i32, i64)| {
        let end = ReplicaEnd {
            high_watermark: None,
            last_epoch: Some(LeaderEpoch(*epoch)),
            log_end: Offset(*end),
            last_timestamp: Some(Timestamp(*end * 10)),
            ..ReplicaEnd::empty(partition)
        };
        ((partition, BrokerId(*broker)), end)
    };
    reported.iter().map(end).collect()
}

#[test]
fn elects_replica_with_latest_record_and_reports_possible_loss() {
    // A later epoch wins over a longer log, because the longer log's tail has diverged from the
    // acknowledged history.
    for (reported, expected, from) in [
        (&[(2, 0, 7), (3, 0, 9)][..], 3, Some(9)),
        (&[(2, 1, 7), (3, 0, 9)], 2, Some(7)),
        (&[(2, 0, 9), (3, 0, 9)], 2, Some(9)),
        (&[], 2, None),
    ] {
        let mut cluster = leaderless_cluster();
        let ends = ends(&cluster, reported);
        let dry_run = elect_unclean(&cluster.image, None, &ends, true);
        assert_eq!(dry_run.records, []);
        let decision = elect_unclean(&cluster.image, None, &ends, false);
        assert_eq!(dry_run.response.elected, decision.response.elected);
        let elections = cluster.commit(decision);
        assert_eq!(elections.follow_up, FollowUp::Nothing);
        let [elected] = &elections.elected[..] else {
            panic!("one partition: {elections:?}");
        };
        let state = cluster.state("t", 0);
        assert_eq!(
            (state.leader, elected.leader),
            (Some(BrokerId(expected)), state.leader)
        );
        assert_eq!(state.last_change.reason, ChangeReason::ElectedUncleanly);
        let loss = elected.possible_loss.as_ref().unwrap();
        assert_eq!(loss.from_offset, from.map(Offset));
        assert_eq!(loss.since, from.map(|from| Timestamp(from * 10)));
        assert_eq!(loss.held_by, ids(&[1]));
        let repeated = elect_unclean(&cluster.image, None, &ends, false);
        assert!(repeated.records.is_empty() && repeated.response.elected.is_empty());
    }
}

#[test]
fn reported_log_is_elected_although_its_directory_was_lost_or_replaced() {
    for directory in [DirectoryId::LOST, id(77)] {
        for (reported, expected) in [
            (&[(2, 0, 7), (3, 0, 9)][..], 3),
            (&[(2, 0, 9), (3, 0, 9)], 2),
            // Broker 2 has not responded, and may have more than broker 3 has copied.
            (&[(3, 0, 9)], 2),
        ] {
            let mut cluster = leaderless_cluster();
            let (partition, mut directories) = (
                cluster.partition_id("t", 0),
                cluster.state("t", 0).directories.clone(),
            );
            directories[2] = directory;
            let change = PartitionChange {
                directories: Some(directories),
                ..PartitionChange::new(
                    partition.topic_id,
                    partition.partition,
                    ChangeReason::ReplicaDamaged,
                )
            };
            cluster.commit(Decision {
                records: vec![change.into()],
                response: (),
            });
            let decision = elect_unclean(&cluster.image, None, &ends(&cluster, reported), false);
            cluster.commit(decision);
            assert_eq!(
                cluster.state("t", 0).leader,
                Some(BrokerId(expected)),
                "{reported:?}"
            );
        }
    }
}

#[test]
fn partition_without_active_replicas_stays_leaderless() {
    let mut cluster = leaderless_cluster();
    cluster.create_topic("u", &[&[2]], &[]);
    cluster.fence(2);
    cluster.fence(3);
    let before = cluster.image.clone();
    let only = BTreeSet::from([cluster.partition_id("t", 0)]);
    let ends = ends(&cluster, &[(3, 0, 9)]);
    let decision = elect_unclean(&cluster.image, Some(&only), &ends, false);
    let [elected] = &cluster.commit(decision).elected[..] else {
        panic!("only one partition was requested");
    };
    assert_eq!((elected.leader, &elected.possible_loss), (None, &None));
    assert_eq!(cluster.image.topics, before.topics);
}

#[test]
fn split_election_reports_each_partition_once() {
    let mut cluster = TestCluster::with_brokers(3);
    let (electable, unelectable): (&[u32], &[u32]) = (&[1, 2], &[1, 3]);
    let settings = [("min.insync.replicas", "1")];
    cluster.create_topic(
        "t",
        &[electable, unelectable, electable, unelectable, electable],
        &settings,
    );
    for partition in 0..5 {
        cluster.set_isr("t", partition, &[1]);
    }
    cluster.fence(3);
    cluster.fence(1);
    let (ends, mut reported) = (ReplicaEnds::new(), Vec::new());
    loop {
        let budget = RecordBudget::with_record_limit(1);
        let decision = elect_unclean_with_budget(&cluster.image, None, &ends, false, budget);
        let elections = cluster.commit(decision);
        reported.extend(elections.elected);
        if elections.follow_up == FollowUp::Nothing {
            break;
        }
    }
    let mut outcomes: Vec<_> = reported
        .iter()
        .map(|election| (election.partition.partition.0, election.leader.is_some()))
        .collect();
    outcomes.sort_unstable();
    assert_eq!(
        outcomes,
        [(0, true), (1, false), (2, true), (3, false), (4, true)]
    );
}

#[test]
fn only_an_operator_elects_a_replica_that_a_move_is_adding() {
    let mut cluster = TestCluster::with_brokers(2);
    cluster.create_topic(
        "t",
        &[&[1, 2]],
        &[("unclean.leader.election.enable", "true")],
    );
    let id = cluster.partition_id("t", 0);
    let moving = PartitionChange {
        isr: Some(vec![BrokerId(1)]),
        adding_replicas: Some(vec![BrokerId(2)]),
        removing_replicas: Some(vec![BrokerId(1)]),
        ..PartitionChange::new(id.topic_id, id.partition, ChangeReason::Reassigned)
    };
    cluster.commit(Decision {
        records: vec![moving.into()],
        response: (),
    });
    cluster.fence(1);
    assert_eq!(cluster.state("t", 0).leader, None);
    let requested = elect_unclean(&cluster.image, None, &ReplicaEnds::new(), true);
    assert_eq!(requested.response.elected[0].leader, Some(BrokerId(2)));
}

#[test]
fn uncommitted_tail_of_an_earlier_leader_counts_as_possibly_lost() {
    let mut end = ends(&leaderless_cluster(), &[(2, 3, 110)])
        .into_values()
        .next()
        .unwrap();
    end.high_watermark = Some(Offset(10));
    assert_eq!(first_possibly_lost(&end, LeaderEpoch(4)), Offset(110));
    assert_eq!(first_possibly_lost(&end, LeaderEpoch(5)), Offset(10));
}

#[test]
fn automatic_unclean_election_passes_over_a_replica_that_was_never_in_sync() {
    for (has_joined, expected) in [(false, None), (true, Some(BrokerId(2)))] {
        let mut cluster = TestCluster::with_brokers(2);
        cluster.fence(2);
        let settings = [
            ("unclean.leader.election.enable", "true"),
            ("min.insync.replicas", "1"),
        ];
        cluster.create_topic("t", &[&[1, 2]], &settings);
        cluster.unfence(2);
        if has_joined {
            cluster.set_isr("t", 0, &[1, 2]);
            cluster.set_isr("t", 0, &[1]);
        }
        cluster.fence(1);
        cluster.elect_after_waiting();
        assert_eq!(cluster.state("t", 0).leader, expected);
    }
}
