//! Tests the elections left over when a controller fails in the middle of a split decision.

use trimaran_types::BrokerId;

use super::*;
use crate::decide::test_cluster::TestCluster;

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
    let first = elect_with_budget(&cluster.image, budget());
    assert_eq!(
        (first.records.len(), first.response),
        (2, FollowUp::DecideAgain)
    );
    cluster.commit(first);
    let second = elect_with_budget(&cluster.image, budget());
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
