//! Moves leadership from replicas whose disk is full to another ISR member.
//!
//! A leader with a full disk rejects every append, but its log is intact. It therefore stays in the
//! ISR as a follower, and drops out through lag if it cannot append as a follower either. The new
//! leader must be an ISR member with free space. If there is none, the leader stays, so that
//! leadership does not rotate among full disks.
//!
//! The set of full replicas is soft state. Every heartbeat reports it again, so a new active
//! controller has it after one heartbeat from each broker. Failover elections ignore it; if they
//! elect a full replica, that leader is replaced at its next heartbeat.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use trimaran_api::controller::{HeartbeatRequest, REPLICAS_REPORTED_MAX};
use trimaran_metadata::record::PartitionChange;
use trimaran_metadata::{ChangeReason, MetadataImage, PartitionRef};
use trimaran_types::{BrokerId, DirectoryId, TopicIdPartition};

use super::broker_changes::collect_within_budget;
use super::change_builder::ChangeBuilder;
use crate::decide::budget::RecordBudget;

/// The replicas that are out of disk space, as last reported by their brokers. Cheap to clone.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct FullReplicas(BTreeMap<BrokerId, Arc<BTreeSet<TopicIdPartition>>>);

impl FullReplicas {
    /// Replaces the broker's previous report. Only the first [`REPLICAS_REPORTED_MAX`] partitions
    /// are stored.
    pub(crate) fn update(&mut self, broker: BrokerId, partitions: &[TopicIdPartition]) {
        if partitions.is_empty() {
            self.0.remove(&broker);
            return;
        }
        let reported = partitions.iter().take(REPLICAS_REPORTED_MAX).copied();
        self.0.insert(broker, Arc::new(reported.collect()));
    }

    /// Discards the reports of all brokers.
    pub(crate) fn clear(&mut self) {
        self.0.clear();
    }

    /// Returns whether every log directory of the broker has a replica that is out of space.
    pub(in crate::decide) fn is_full(&self, view: &MetadataImage, broker: BrokerId) -> bool {
        let (Some(reported), Some(registered)) = (self.0.get(&broker), view.brokers.get(broker))
        else {
            return false;
        };
        let directory_of = |id: &TopicIdPartition| view.partition(*id)?.directory_of(broker);
        let full: BTreeSet<DirectoryId> = reported.iter().filter_map(directory_of).collect();
        registered
            .directories
            .iter()
            .all(|directory| full.contains(directory))
    }

    /// Returns whether the replica is out of space. A report of maximum length may be truncated, so
    /// all of that broker's replicas then count as full.
    pub(super) fn contains(&self, broker: BrokerId, partition: TopicIdPartition) -> bool {
        self.0.get(&broker).is_some_and(|reported| {
            reported.len() >= REPLICAS_REPORTED_MAX || reported.contains(&partition)
        })
    }
}

/// Returns the changes that move leadership of the broker's full replicas to ISR members with free
/// space, up to `budget`. The caller repeats the call until it returns no changes.
pub(in crate::decide) fn full_disk_changes(
    view: &MetadataImage,
    request: &HeartbeatRequest,
    full_replicas: &FullReplicas,
    budget: &mut RecordBudget,
) -> Vec<PartitionChange> {
    let broker = request.broker_id;
    let reported = request.replicas_lacking_space.iter();
    let reported: BTreeSet<_> = reported.take(REPLICAS_REPORTED_MAX).copied().collect();
    let changes = reported.into_iter().filter_map(|id| {
        let topic = view.topics.get(id.topic_id)?;
        let partition = id.partition;
        let state = topic.partition(partition)?;
        let partition_ref = PartitionRef {
            topic,
            partition,
            state,
        };
        (state.leader == Some(broker)).then_some(())?;
        let has_space = |replica| !full_replicas.contains(replica, id);
        move_leadership(view, partition_ref, broker, has_space)
    });
    collect_within_budget(changes, budget).0
}

/// Moves the leadership of `broker` to the first other ISR member that is suitable.
pub(super) fn move_leadership(
    view: &MetadataImage,
    partition_ref: PartitionRef<'_>,
    broker: BrokerId,
    is_suitable: impl Fn(BrokerId) -> bool,
) -> Option<PartitionChange> {
    let state = partition_ref.state;
    let is_candidate = |replica: &&BrokerId| {
        **replica != broker && state.isr.contains(replica) && is_suitable(**replica)
    };
    state
        .replicas
        .iter()
        .filter(is_candidate)
        .find_map(|replica| {
            let change =
                ChangeBuilder::new(view, partition_ref, ChangeReason::Elected, Some(broker))
                    .with_leader(*replica)
                    .build()?;
            (change.leader == Some(Some(*replica))).then_some(change)
        })
}

#[cfg(test)]
mod free_space_test;
