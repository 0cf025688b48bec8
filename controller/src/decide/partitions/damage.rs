//! Handles a broker's reports that a replica's log is corrupt, missing or restored, or keeps records.
//!
//! One decision removes a damaged replica from the ISR and the eligible leader replicas, runs any
//! election and marks the replica as lost (KIP-858). The mark is in the metadata log, so no later
//! controller elects the replica, even one that never received the report. The mark is cleared when
//! the replica rejoins the ISR. If no other replica is electable, the partition stays leaderless
//! and records its last leader.
//!
//! The leader's fetch position for the replica describes the discarded log, and must not admit the
//! empty replacement log into the ISR. If the replica has fetched under its broker's current
//! registration, the leader epoch is therefore bumped, which resets that position.

use std::collections::{BTreeMap, BTreeSet};

use trimaran_api::controller::{HeartbeatRequest, REPLICAS_REPORTED_MAX};
use trimaran_metadata::record::PartitionChange;
use trimaran_metadata::{ChangeReason, MetadataImage, MetadataVersion, PartitionRef};
use trimaran_types::limits::{LOST_RANGES_MAX, SALVAGES_REPORTED_MAX};
use trimaran_types::offset_ranges::{covers, merged};
use trimaran_types::{BrokerId, DirectoryId, LeaderEpoch, TopicIdPartition};

use super::broker_changes::collect_within_budget;
use super::change_builder::ChangeBuilder;
use super::election::is_marked_lost;
use super::kept_records::record_holder;
use crate::decide::budget::RecordBudget;

/// Returns the changes that the replica reports in one heartbeat require, up to `budget`. The
/// caller repeats the call until it returns no changes. Ignores reports that are already applied
/// and partitions that the broker does not host.
///
/// Only the first [`REPLICAS_REPORTED_MAX`] items of each list are considered.
pub(in crate::decide) fn replica_report_changes(
    view: &MetadataImage,
    request: &HeartbeatRequest,
    budget: &mut RecordBudget,
) -> Vec<PartitionChange> {
    let broker = request.broker_id;
    let damaged: BTreeMap<TopicIdPartition, Option<LeaderEpoch>> = request
        .damaged_replicas
        .iter()
        .take(REPLICAS_REPORTED_MAX)
        .map(|replica| (replica.partition, replica.served_up_to))
        .collect();
    let restored: BTreeSet<TopicIdPartition> = request
        .restored_replicas
        .iter()
        .take(REPLICAS_REPORTED_MAX)
        .filter(|partition| !damaged.contains_key(partition))
        .copied()
        .collect();
    let hosted = |partition: &TopicIdPartition| find_hosted_partition(view, *partition, broker);
    let lost_changes = damaged.iter().filter_map(|(partition, served_up_to)| {
        mark_replica_lost(view, hosted(partition)?, broker, *served_up_to)
    });
    let restored_changes = restored
        .iter()
        .filter_map(hosted)
        .filter_map(|partition_ref| restore_replica(view, partition_ref, broker));
    let holding = request.holding_replicas.iter().take(REPLICAS_REPORTED_MAX);
    let holding: BTreeMap<TopicIdPartition, LeaderEpoch> = holding
        .filter(|(partition, _)| !damaged.contains_key(partition) && !restored.contains(partition))
        .copied()
        .collect();
    let holder_changes = holding
        .iter()
        .filter_map(|(partition, epoch)| record_holder(view, hosted(partition)?, broker, *epoch));
    let changes = lost_changes.chain(restored_changes).chain(holder_changes);
    // The lost offsets come first, so that they are known before the salvaged replica leads.
    let mut salvages = salvage_changes(view, request);
    let mut others = Vec::new();
    for change in changes {
        let is_same = |it: &&mut PartitionChange| {
            (it.topic_id, it.partition) == (change.topic_id, change.partition)
        };
        match salvages.iter_mut().find(is_same) {
            Some(salvage) => {
                let lost_offsets = std::mem::take(&mut salvage.lost_offsets);
                *salvage = PartitionChange {
                    lost_offsets,
                    ..change
                };
            }
            None => others.push(change),
        }
    }
    collect_within_budget(salvages.into_iter().chain(others), budget).0
}

/// Returns the changes that record the offsets which salvages have lost, unless the metadata has them (ADR 0073).
fn salvage_changes(view: &MetadataImage, request: &HeartbeatRequest) -> Vec<PartitionChange> {
    if view.metadata_version() < MetadataVersion::V12 {
        return Vec::new();
    }
    let reported = request.salvaged_replicas.iter().take(SALVAGES_REPORTED_MAX);
    let reported: BTreeMap<_, _> = reported
        .map(|it| (it.partition, &it.lost_offsets))
        .collect();
    let changes = reported.into_iter().filter_map(|(id, lost)| {
        let state = find_hosted_partition(view, id, request.broker_id)?.state;
        let new = lost
            .iter()
            .filter(|it| !covers(&state.history.lost_offsets, it));
        let lost_offsets = merged(new.cloned(), LOST_RANGES_MAX);
        (!lost_offsets.is_empty()).then(|| PartitionChange {
            lost_offsets,
            reason_broker: Some(request.broker_id),
            ..PartitionChange::new(id.topic_id, id.partition, ChangeReason::Salvaged)
        })
    });
    changes.collect()
}

fn find_hosted_partition(
    view: &MetadataImage,
    id: TopicIdPartition,
    broker: BrokerId,
) -> Option<PartitionRef<'_>> {
    let topic = view.topics.get(id.topic_id)?;
    let partition = id.partition;
    let state = topic.partition(partition)?;
    state.replicas.contains(&broker).then_some(PartitionRef {
        topic,
        partition,
        state,
    })
}

fn mark_replica_lost(
    view: &MetadataImage,
    partition_ref: PartitionRef<'_>,
    broker: BrokerId,
    served_up_to: Option<LeaderEpoch>,
) -> Option<PartitionChange> {
    let state = partition_ref.state;
    let leader_has_stale_position = served_up_to.is_some_and(|epoch| epoch >= state.leader_epoch);
    let is_already_applied = !leader_has_stale_position
        && is_marked_lost(state, broker)
        && !state.isr.contains(&broker)
        && !state.eligible_leader_replicas.contains(&broker);
    if is_already_applied {
        return None;
    }
    let builder = ChangeBuilder::new(
        view,
        partition_ref,
        ChangeReason::ReplicaDamaged,
        Some(broker),
    )
    .with_damaged(broker);
    if leader_has_stale_position {
        builder.with_new_epoch().build()
    } else {
        builder.build()
    }
}

/// Clears the lost mark, but only for the last leader of a leaderless partition. Any other replica
/// catches up by fetching.
fn restore_replica(
    view: &MetadataImage,
    partition_ref: PartitionRef<'_>,
    broker: BrokerId,
) -> Option<PartitionChange> {
    let state = partition_ref.state;
    let is_awaited = state.leader.is_none() && state.last_known_eligible.contains(&broker);
    if !is_awaited || !is_marked_lost(state, broker) {
        return None;
    }
    let directory = view.brokers.get(broker)?.directories.first().copied()?;
    let mut restored_state = state.clone();
    for (replica, recorded) in restored_state
        .replicas
        .iter()
        .zip(&mut restored_state.directories)
    {
        if *replica == broker && *recorded == DirectoryId::LOST {
            *recorded = directory;
        }
    }
    let reason = ChangeReason::ReplicaRestored;
    let changed = PartitionRef {
        state: &restored_state,
        ..partition_ref
    };
    let change = ChangeBuilder::new(view, changed, reason, Some(broker)).build();
    let mut change = change.unwrap_or_else(|| PartitionChange {
        reason_broker: Some(broker),
        ..PartitionChange::new(
            partition_ref.topic.topic_id,
            partition_ref.partition,
            reason,
        )
    });
    change.directories = Some(restored_state.directories);
    Some(change)
}

#[cfg(test)]
mod damage_test;
