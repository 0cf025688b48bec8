//! [`elect_preferred`]: preferred leader election (Kafka's `auto.leader.rebalance.enable`).
//!
//! A returning broker never displaces a leader, so leaderships accumulate on the brokers that fail
//! least. Running this election periodically rebalances them.

use std::collections::BTreeSet;

use trimaran_metadata::record::PartitionChange;
use trimaran_metadata::{ChangeReason, MetadataImage, MetadataRecord, PartitionRef};
use trimaran_types::TopicIdPartition;

use super::change_builder::ChangeBuilder;
use super::free_space::FullReplicas;
use super::isolation::Connectivity;
use crate::decide::{Decision, FollowUp};

/// The maximum number of leaderships that one decision moves, as in Kafka. Each move briefly stalls
/// producers.
const ELECTIONS_MAX: usize = 1_000;

/// Returns each partition's leadership to its first replica, if that replica is in sync, has free
/// space and is reachable from the other replicas. `only` restricts the election to the given
/// partitions.
pub fn elect_preferred(
    view: &MetadataImage,
    full_replicas: &FullReplicas,
    connectivity: &Connectivity,
    only: Option<&BTreeSet<TopicIdPartition>>,
) -> Decision<FollowUp> {
    let mut changes = view
        .partitions()
        .filter(|partition| only.is_none_or(|only| only.contains(&partition.id())))
        .filter_map(|partition| {
            preferred_leader_change(view, partition, full_replicas, connectivity)
        });
    let records: Vec<MetadataRecord> = changes
        .by_ref()
        .take(ELECTIONS_MAX)
        .map(MetadataRecord::from)
        .collect();
    let response = match changes.next() {
        Some(_) => FollowUp::DecideAgain,
        None => FollowUp::Nothing,
    };
    Decision { records, response }
}

fn preferred_leader_change(
    view: &MetadataImage,
    partition: PartitionRef<'_>,
    full_replicas: &FullReplicas,
    connectivity: &Connectivity,
) -> Option<PartitionChange> {
    let state = partition.state;
    let preferred = *state.replicas.first()?;
    let is_led_by_another = state.leader.is_some_and(|leader| leader != preferred);
    if !is_led_by_another
        || !state.isr.contains(&preferred)
        || full_replicas.contains(preferred, partition.id())
    {
        return None;
    }
    if connectivity.is_unreachable_for_a_replica(view, state, preferred) {
        return None;
    }
    let change = ChangeBuilder::new(view, partition, ChangeReason::Elected, Some(preferred))
        .with_leader(preferred)
        .build()?;
    (change.leader == Some(Some(preferred))).then_some(change)
}

#[cfg(test)]
mod tests {
    use trimaran_types::BrokerId;

    use super::*;
    use crate::decide::test_cluster::TestCluster;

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
                None,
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
            Some(&other),
        );
        assert_eq!(decision.records, [], "only another partition was requested");
        assert_eq!(balance(&mut cluster), 1);
        assert_eq!(cluster.state("t", 0).leader, Some(BrokerId(1)));
        assert_eq!(balance(&mut cluster), 0);
    }
}
