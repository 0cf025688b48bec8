//! Replaces leaders that are slow or silent although their sessions are valid (ADR 0050).
//!
//! A slow leader asks for that itself, and stays in the ISR until its successor removes it. A silent leader
//! leaves the ISR at once, which is safe because its lease has expired (ADR 0015). Neither is replaced unless the
//! others can form an ISR without it.

use std::collections::{BTreeMap, BTreeSet};

use trimaran_api::controller::HeartbeatRequest;
use trimaran_metadata::record::PartitionChange;
use trimaran_metadata::{ChangeReason, MetadataImage, PartitionRef};
use trimaran_types::BrokerId;

use super::FullReplicas;
use super::broker_changes::collect_within_budget;
use super::change_builder::ChangeBuilder;
use super::free_space::move_leadership;
use crate::decide::budget::RecordBudget;

/// The brokers whose heartbeats are overdue and whose leases have expired, each with the followers that
/// hear nothing from it either.
pub(crate) type SilentBrokers = BTreeMap<BrokerId, BTreeSet<BrokerId>>;

/// Returns as many changes as fit into `budget`. The caller repeats the decision until there are none.
pub(in crate::decide) fn straggler_changes(
    view: &MetadataImage,
    request: &HeartbeatRequest,
    silent: &SilentBrokers,
    full_replicas: &FullReplicas,
    budget: &mut RecordBudget,
) -> Vec<PartitionChange> {
    let sender = request.broker_id;
    let has_spare_member = |it: &PartitionRef<'_>| {
        it.state.isr.len() > view.min_insync_replicas(&it.topic.name, it.state)
    };
    let slow: BTreeSet<_> = request.stragglers.slow.iter().copied().collect();
    let of_slow = slow.into_iter().filter_map(|(id, epoch)| {
        let partition = view.partition_ref(id).filter(has_spare_member)?;
        let is_current =
            partition.state.leader == Some(sender) && partition.state.leader_epoch == epoch;
        is_current.then(|| move_leadership(view, partition, sender, full_replicas))?
    });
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
    collect_within_budget(of_silent.chain(of_slow), budget).0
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
    fn slow_leader_hands_over_its_current_epoch_and_stays_in_the_isr() {
        for (min_isr, epoch, leader) in [("2", 0, 2), ("2", 1, 1), ("3", 0, 1)] {
            let mut cluster = test_cluster(min_isr);
            let mut request = cluster.heartbeat_request(1);
            request.stragglers.slow = vec![
                (
                    cluster.partition_id("t", 0),
                    trimaran_types::LeaderEpoch(epoch)
                );
                2
            ];
            cluster.heartbeat(&request);
            assert_eq!(
                leader_and_isr(cluster.state("t", 0)),
                (Some(leader), vec![1, 2, 3])
            );
        }
    }
}
