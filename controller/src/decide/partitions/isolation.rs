//! Moves leadership away from a broker that reaches the controllers but not the other replicas (ADR 0031).
//!
//! Replica A *outranks* replica B if the replicas confirmed to reach A (including A) satisfy the
//! minimum ISR and outnumber those that could possibly reach B (including B). The relation has no
//! cycles, so leadership cannot flap while connectivity is unchanged. Dead followers confirm
//! nothing, and neither do brokers that are all cut off from each other.
//!
//! There are two steps, both decided on a heartbeat of the isolated broker:
//! 1. A replica that outranks the isolated leader replaces it. The old leader stays in the ISR,
//!    because it may serve offsets under its lease until it learns of the election (ADR 0015).
//! 2. Once the old leader has replayed the election, it leaves the ISR, so that writes need not wait
//!    for the lag time.

use std::collections::BTreeMap;
use std::sync::Arc;

use trimaran_api::controller::HeartbeatRequest;
use trimaran_metadata::record::PartitionChange;
use trimaran_metadata::{ChangeReason, MetadataImage, PartitionRef, PartitionState};
use trimaran_types::heartbeat::PeerReachability;
use trimaran_types::{BrokerEpoch, BrokerId};

use super::broker_changes::collect_within_budget;
use super::change_builder::ChangeBuilder;
use super::election::is_usable;
use super::free_space::FullReplicas;
use crate::decide::budget::RecordBudget;

/// The reachability that each broker reported in its last heartbeat. Cheap to clone.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Connectivity(BTreeMap<BrokerId, Arc<PeerReachability>>);

impl Connectivity {
    /// Replaces the report of `broker`.
    pub(crate) fn report(&mut self, broker: BrokerId, peers: &PeerReachability) {
        if peers.is_empty() {
            self.0.remove(&broker);
        } else {
            self.0.insert(broker, Arc::new(peers.clone()));
        }
    }

    /// Returns the pairs of brokers whose first reports that it cannot reach the second.
    pub(crate) fn broken_links(&self, view: &MetadataImage) -> Vec<(BrokerId, BrokerId)> {
        let reports = self.0.iter();
        reports
            .flat_map(|(from, report)| report.unreachable.iter().map(|(to, _)| (*from, *to)))
            .filter(|(from, to)| self.cannot_reach(view, *from, *to))
            .collect()
    }

    /// Whether an active replica of the partition reports that it cannot reach `broker`.
    pub(super) fn is_unreachable_for_a_replica(
        &self,
        view: &MetadataImage,
        state: &PartitionState,
        broker: BrokerId,
    ) -> bool {
        active_replicas(view, state).any(|replica| self.cannot_reach(view, replica, broker))
    }

    fn cannot_reach(&self, view: &MetadataImage, from: BrokerId, to: BrokerId) -> bool {
        let report = self.0.get(&from);
        report.is_some_and(|report| is_listed(view, &report.unreachable, to))
    }

    fn can_reach(&self, view: &MetadataImage, from: BrokerId, to: BrokerId) -> bool {
        let report = self.0.get(&from);
        report.is_some_and(|report| is_listed(view, &report.reachable, to))
    }

    /// Returns whether the replicas confirmed to reach `replica` satisfy the minimum ISR and
    /// outnumber the largest ISR that `other` could have.
    fn outranks(
        &self,
        view: &MetadataImage,
        partition: PartitionRef<'_>,
        replica: BrokerId,
        other: BrokerId,
    ) -> bool {
        let confirmed = active_replicas(view, partition.state)
            .filter(|from| *from == replica || self.can_reach(view, *from, replica))
            .count();
        confirmed > self.possible_isr_size(view, partition.state, other)
            && confirmed >= view.min_insync_replicas(&partition.topic.name, partition.state)
    }

    /// The size of the largest ISR that `leader` could have: itself and the replicas that may be able to reach it.
    fn possible_isr_size(
        &self,
        view: &MetadataImage,
        state: &PartitionState,
        leader: BrokerId,
    ) -> usize {
        active_replicas(view, state)
            .filter(|from| *from == leader || !self.cannot_reach(view, *from, leader))
            .count()
    }
}

/// A report about an earlier registration says nothing about the current process.
fn is_listed(view: &MetadataImage, list: &[(BrokerId, BrokerEpoch)], broker: BrokerId) -> bool {
    let registration = view.brokers.get(broker);
    registration.is_some_and(|it| list.contains(&(broker, it.broker_epoch)))
}

fn active_replicas(view: &MetadataImage, state: &PartitionState) -> impl Iterator<Item = BrokerId> {
    let replicas = state.replicas.iter().copied();
    replicas.filter(|replica| view.brokers.is_active(*replica))
}

/// The changes for partitions in which the sender of the heartbeat is isolated, as many as fit into `budget`. The
/// caller repeats the decision until it returns none.
pub(in crate::decide) fn changes_for_isolation(
    view: &MetadataImage,
    request: &HeartbeatRequest,
    connectivity: &Connectivity,
    full_replicas: &FullReplicas,
    budget: &mut RecordBudget,
) -> Vec<PartitionChange> {
    let broker = request.broker_id;
    let mut reporters = connectivity.0.keys();
    if !reporters
        .any(|from| view.brokers.is_active(*from) && connectivity.cannot_reach(view, *from, broker))
    {
        return Vec::new();
    }
    let changes = view.partitions_in_sync_on(broker).filter_map(|partition| {
        if partition.state.leader == Some(broker) {
            replace_leader(view, partition, connectivity, full_replicas)
        } else {
            remove_follower(view, partition, connectivity, request)
        }
    });
    collect_within_budget(changes, budget).0
}

/// Step 1: elects a replica that outranks the isolated leader. If the leader has already shrunk the
/// ISR below the minimum, an eligible leader replica takes over. The high watermark has not moved
/// since that replica left the ISR, so it has every acknowledged record (P-ACKED).
fn replace_leader(
    view: &MetadataImage,
    partition: PartitionRef<'_>,
    connectivity: &Connectivity,
    full_replicas: &FullReplicas,
) -> Option<PartitionChange> {
    let (state, leader) = (partition.state, partition.state.leader?);
    let min_isr = view.min_insync_replicas(&partition.topic.name, state);
    let can_form_isr = connectivity.possible_isr_size(view, state, leader) >= min_isr;
    let mut electable = state.isr.iter().chain(&state.eligible_leader_replicas);
    let successor = *electable.find(|replica| {
        is_usable(&view.brokers, state, **replica)
            // A leader that can still acknowledge writes does not yield to one of its own followers.
            && (!can_form_isr || connectivity.cannot_reach(view, **replica, leader))
            && !full_replicas.contains(**replica, partition.id())
            && connectivity.outranks(view, partition, **replica, leader)
    })?;
    let mut isr = state.isr.clone();
    if !isr.contains(&successor) {
        isr.push(successor);
    }
    ChangeBuilder::new(view, partition, ChangeReason::Elected, Some(leader))
        .with_isr(isr)
        .with_leader(successor)
        .build()
}

/// Step 2: removes an isolated follower from the ISR. A follower that can still fetch stays, since
/// its leader would only add it again.
fn remove_follower(
    view: &MetadataImage,
    partition: PartitionRef<'_>,
    connectivity: &Connectivity,
    request: &HeartbeatRequest,
) -> Option<PartitionChange> {
    let (state, follower) = (partition.state, request.broker_id);
    let leader = state.leader?;
    let knows_leader = request.metadata_end > state.last_change.origin.offset;
    let is_isolated = connectivity.cannot_reach(view, follower, leader)
        && connectivity.outranks(view, partition, leader, follower);
    if !(knows_leader && is_isolated) {
        return None;
    }
    let isr = state.isr.iter().copied().filter(|it| *it != follower);
    ChangeBuilder::new(
        view,
        partition,
        ChangeReason::IsrShrunkByLag,
        Some(follower),
    )
    .with_isr(isr.collect())
    .build()
}

#[cfg(test)]
mod isolation_test;
