//! Replaces leaders that are slow or silent although their sessions are valid (ADR 0050).
//!
//! A leader with a bypassed disk stays in the ISR until its successor removes it. A silent leader leaves the
//! ISR at once, which is safe because its lease has expired (ADR 0015). It is replaced only if the others
//! can form an ISR without it.

use std::collections::{BTreeMap, BTreeSet};

use trimaran_api::controller::HeartbeatRequest;
use trimaran_metadata::record::PartitionChange;
use trimaran_metadata::{ChangeReason, MetadataImage, PartitionRef};
use trimaran_types::{BrokerId, DirectoryId};

use super::broker_changes::collect_within_budget;
use super::change_builder::ChangeBuilder;
use super::free_space::move_leadership;
use super::{Connectivity, FullReplicas};
use crate::decide::budget::RecordBudget;

/// The brokers whose heartbeats are overdue and whose leases have expired, each with the followers that
/// hear nothing from it either.
pub(crate) type SilentBrokers = BTreeMap<BrokerId, BTreeSet<BrokerId>>;

/// Moves the sender's leaderships off its bypassed directories, as far as `budget` allows.
pub(in crate::decide) fn bypassed_disk_changes(
    view: &MetadataImage,
    request: &HeartbeatRequest,
    bypassed: &BTreeMap<DirectoryId, u32>,
    connectivity: &Connectivity,
    full_replicas: &FullReplicas,
    budget: &mut RecordBudget,
) -> Vec<PartitionChange> {
    if !request
        .disks
        .iter()
        .any(|(id, _)| bypassed.contains_key(id))
    {
        return Vec::new();
    }
    let sender = request.broker_id;
    let changes = view.partitions_led_by(sender).filter_map(|partition| {
        let is_bypassed = |replica| {
            let directory = partition.state.directory_of(replica);
            directory.is_some_and(|id| bypassed.contains_key(&id))
        };
        // A full or isolated successor would hand the leadership back.
        let is_suitable = |replica| {
            !is_bypassed(replica)
                && !full_replicas.contains(replica, partition.id())
                && !connectivity.is_unreachable_for_a_replica(view, partition.state, replica)
        };
        is_bypassed(sender).then(|| move_leadership(view, partition, sender, is_suitable))?
    });
    collect_within_budget(changes, budget).0
}

/// Returns as many changes as fit into `budget`. The caller repeats the decision until there are none.
pub(in crate::decide) fn silent_leader_changes(
    view: &MetadataImage,
    sender: BrokerId,
    silent: &SilentBrokers,
    budget: &mut RecordBudget,
) -> Vec<PartitionChange> {
    let has_spare_member = |partition: &PartitionRef<'_>| {
        partition.state.isr.len() > view.min_insync_replicas(&partition.topic.name, partition.state)
    };
    let of_silent = silent
        .iter()
        .filter(|(leader, _)| **leader != sender)
        .flat_map(|(&leader, witnesses)| {
            view.partitions_led_by(leader)
                .filter(has_spare_member)
                .filter_map(move |partition| {
                    let others: Vec<_> = partition
                        .state
                        .isr
                        .iter()
                        .copied()
                        .filter(|id| *id != leader)
                        .collect();
                    let all_agree = others.iter().all(|id| witnesses.contains(id));
                    let builder =
                        ChangeBuilder::new(view, partition, ChangeReason::Elected, Some(leader));
                    all_agree.then(|| builder.with_isr(others).build())?
                })
        });
    collect_within_budget(of_silent, budget).0
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::decide::brokers::{HeartbeatContext, heartbeat};
    use crate::decide::test_cluster::{TestCluster, ids, leader_and_isr};

    fn test_cluster(min_isr: &str) -> TestCluster {
        let mut cluster = TestCluster::with_brokers(3);
        cluster.create_topic("t", &[&[1, 2, 3]], &[("min.insync.replicas", min_isr)]);
        cluster
    }

    #[test]
    fn silent_leader_is_replaced_if_all_followers_agree_and_suffice() {
        for (min_isr, witnesses, expected) in [
            ("2", &[2, 3][..], (Some(2), vec![2, 3])),
            ("2", &[2], (Some(1), vec![1, 2, 3])),
            ("3", &[2, 3], (Some(1), vec![1, 2, 3])),
        ] {
            let mut cluster = test_cluster(min_isr);
            let context = HeartbeatContext {
                silent_brokers: [(BrokerId(1), BTreeSet::from_iter(ids(witnesses)))].into(),
                ..HeartbeatContext::default()
            };
            cluster
                .commit(heartbeat(&cluster.image, &cluster.heartbeat_request(2), context).unwrap());
            assert_eq!(leader_and_isr(cluster.state("t", 0)), expected);
        }
    }

    #[test]
    fn leader_with_a_bypassed_disk_hands_over_to_a_sound_one_and_stays_in_the_isr() {
        for (sick, leader) in [(&[1][..], 2), (&[1, 2], 3), (&[1, 2, 3], 1), (&[2], 1)] {
            let mut cluster = test_cluster("2");
            let directory_of = |broker| cluster.state("t", 0).directory_of(broker).unwrap();
            let mut context = HeartbeatContext::default();
            context.disks.bypassed = ids(sick)
                .into_iter()
                .map(|broker| (directory_of(broker), 1))
                .collect();
            let mut request = cluster.heartbeat_request(1);
            request.disks = vec![(directory_of(BrokerId(1)), Default::default())];
            cluster.commit(heartbeat(&cluster.image, &request, context).unwrap());
            assert_eq!(
                leader_and_isr(cluster.state("t", 0)),
                (Some(leader), vec![1, 2, 3])
            );
        }
    }
}
