//! Computes the partition changes for a broker that enters or leaves service.
//!
//! Each broker state change scans every partition, which takes milliseconds for 100,000 partitions.

use trimaran_metadata::record::PartitionChange;
use trimaran_metadata::{ChangeReason, MetadataImage, MetadataVersion, PartitionRef};
use trimaran_types::{BrokerId, MetadataOffset, TopicIdPartition};

use super::change_builder::{ChangeBuilder, rebase_change};
use super::election::has_assigned_directory;
use crate::decide::budget::RecordBudget;

/// The data that a departing broker may have lost.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::decide) enum RestartLoss {
    /// The broker was only disconnected, or shut down cleanly.
    Nothing,
    /// The broker crashed and may have lost unsynced records.
    Unsynced,
}

/// Returns the changes for the partitions that `broker` can no longer serve, and whether all of
/// them fit into `budget`. `after` is `before` with the broker's new state.
///
/// The broker leaves every ISR unless it is active and still has the replica's directory. A replica
/// whose directory is missing counts as lost, regardless of `loss`.
pub(in crate::decide) fn departure_changes(
    before: &MetadataImage,
    after: &MetadataImage,
    broker: BrokerId,
    loss: RestartLoss,
    reason: ChangeReason,
    budget: &mut RecordBudget,
) -> (Vec<PartitionChange>, bool) {
    let hosted = after.partitions_hosted_on(broker);
    let departures =
        hosted.filter_map(|partition| departure_change(after, partition, broker, loss, reason));
    let (mut changes, is_complete) = collect_within_budget(departures, budget);
    if !is_complete {
        return (changes, false);
    }
    let (new_epochs, is_complete) = lost_position_changes(before, after, broker, budget);
    changes.extend(new_epochs);
    (changes, is_complete)
}

/// Returns a new leader epoch for each partition in which `broker` is not electable and may have
/// lost its log with a directory, and whether all of them fit into `budget`.
///
/// The broker keeps its epoch, so only a new leader epoch fences a request to add it to the ISR, and
/// makes the leader discard the lost log's position.
fn lost_position_changes(
    before: &MetadataImage,
    after: &MetadataImage,
    broker: BrokerId,
    budget: &mut RecordBudget,
) -> (Vec<PartitionChange>, bool) {
    let (Some(old), Some(new)) = (before.brokers.get(broker), after.brokers.get(broker)) else {
        return (Vec::new(), true);
    };
    if old.incarnation_id != new.incarnation_id || old.directories == new.directories {
        return (Vec::new(), true);
    }
    let reason = ChangeReason::DirectoryFailed;
    let needs_new_epoch = |partition: &PartitionRef<'_>| {
        let state = partition.state;
        // A decision that takes several entries must not repeat its earlier changes.
        let is_fenced = state.last_change.reason == reason
            && state.last_change.broker == Some(broker)
            && state.last_change.origin.offset > old.last_change.origin.offset;
        !is_fenced
            && !state.isr.contains(&broker)
            && !state.eligible_leader_replicas.contains(&broker)
            && !has_assigned_directory(&after.brokers, state, broker)
    };
    let affected = after.partitions_hosted_on(broker).filter(needs_new_epoch);
    let changes = affected.filter_map(|partition| {
        ChangeBuilder::new(after, partition, reason, Some(broker))
            .with_new_epoch()
            .build()
    });
    collect_within_budget(changes, budget)
}

/// Returns the departure changes for the partitions that `broker` leads or, if `only` is given, for
/// just those partitions regardless of their leader. Stops when `budget` is exhausted.
pub(in crate::decide) fn urgent_departure_changes(
    view: &MetadataImage,
    broker: BrokerId,
    reason: ChangeReason,
    only: Option<&[TopicIdPartition]>,
    budget: &mut RecordBudget,
) -> Vec<PartitionChange> {
    let change =
        |partition| departure_change(view, partition, broker, RestartLoss::Nothing, reason);
    let (changes, _) = match only {
        None => collect_within_budget(view.partitions_led_by(broker).filter_map(change), budget),
        Some(ids) => {
            let selected = ids.iter().filter_map(|id| view.partition_ref(*id));
            collect_within_budget(selected.filter_map(change), budget)
        }
    };
    changes
}

/// Returns the change that a broker's departure causes in one of its partitions, if any.
fn departure_change(
    view: &MetadataImage,
    partition: PartitionRef<'_>,
    broker: BrokerId,
    loss: RestartLoss,
    reason: ChangeReason,
) -> Option<PartitionChange> {
    let state = partition.state;
    if !state.isr.contains(&broker) && !state.eligible_leader_replicas.contains(&broker) {
        return None;
    }
    let directory_is_missing = !has_assigned_directory(&view.brokers, state, broker);
    let is_lost = directory_is_missing
        || match loss {
            RestartLoss::Nothing => false,
            RestartLoss::Unsynced => !view.acks_survive_crash(&partition.topic.name),
        };
    let reason = match reason {
        ChangeReason::BrokerFenced | ChangeReason::ReplicaUncleanRestart
            if directory_is_missing =>
        {
            ChangeReason::DiskReplaced
        }
        other => other,
    };
    let builder = ChangeBuilder::new(view, partition, reason, Some(broker));
    if directory_is_missing && reason == ChangeReason::DirectoryFailed {
        // The broker keeps its epoch, so the leader would readmit it with the lost log's position.
        builder.with_lost(broker).with_new_epoch().build()
    } else if is_lost {
        builder.with_lost(broker).build()
    } else {
        let change = builder.build();
        change.or_else(|| restart_change(view, partition, broker, reason))
    }
}

/// Returns the change that records the unclean restart of a replica that stays eligible.
fn restart_change(
    view: &MetadataImage,
    partition: PartitionRef<'_>,
    broker: BrokerId,
    reason: ChangeReason,
) -> Option<PartitionChange> {
    let state = partition.state;
    let is_unrecorded = reason == ChangeReason::ReplicaUncleanRestart
        && view.metadata_version() >= MetadataVersion::V12
        && state.replicas.len() > 1
        && !state.history.restarted.contains(&broker);
    is_unrecorded.then(|| PartitionChange {
        reason_broker: Some(broker),
        ..PartitionChange::new(partition.topic.topic_id, partition.partition, reason)
    })
}

/// Returns the elections that unfencing `broker` makes possible, and whether all of them fit into
/// `budget`.
///
/// Only leaderless partitions are affected: a returning broker never displaces a leader.
pub(in crate::decide) fn unfence_changes(
    view: &MetadataImage,
    broker: BrokerId,
    budget: &mut RecordBudget,
) -> (Vec<PartitionChange>, bool) {
    let leaderless = |partition: &PartitionRef<'_>| {
        partition.state.leader.is_none() && partition.state.replicas.contains(&broker)
    };
    let changes = view
        .partitions()
        .filter(leaderless)
        .filter_map(|partition| {
            ChangeBuilder::new(view, partition, ChangeReason::BrokerUnfenced, Some(broker)).build()
        });
    collect_within_budget(changes, budget)
}

/// Returns the change that applies to a restored partition what happened to its brokers since the
/// metadata offset of its deletion, and elects its leader.
pub(in crate::decide) fn restoration_change(
    view: &MetadataImage,
    partition: PartitionRef<'_>,
    deleted_at: MetadataOffset,
) -> PartitionChange {
    let (old, id) = (partition.state, partition.id());
    // A broker that has restarted may have crashed before it synced the log.
    let has_restarted = |broker: BrokerId| {
        view.brokers
            .get(broker)
            .is_none_or(|it| it.broker_epoch.0 >= deleted_at.0)
    };
    let has_directory = |broker: &BrokerId| has_assigned_directory(&view.brokers, old, *broker);
    let members = old.isr.iter().chain(&old.eligible_leader_replicas);
    let mut holders = members.copied().filter(has_directory);
    // The alternative, an unclean election, would cut every log to the winner's. After a clean one, they are compared.
    let needs_comparison = view.metadata_version() >= MetadataVersion::V11
        && holders.clone().count() > 1
        && holders.all(has_restarted);
    let trusts_restarted = needs_comparison || view.acks_survive_crash(&partition.topic.name);
    let is_complete =
        |broker: &BrokerId| has_directory(broker) && (trusts_restarted || !has_restarted(*broker));
    let mut state = old.clone();
    state.isr.retain(is_complete);
    state.eligible_leader_replicas.retain(is_complete);
    // As in a live topic, a restarted replica rejoins only after a comparison, because its disk may be outdated.
    let mut isr = state.isr.clone();
    isr.retain(|member| !has_restarted(*member));
    let change = ChangeBuilder::new(
        view,
        PartitionRef {
            state: &state,
            ..partition
        },
        ChangeReason::Elected,
        None,
    )
    // A parked log was closed with its high watermark, so it keeps every record that this leader lacks.
    .after_comparison(None)
    .with_isr(isr)
    .build();
    rebase_change(
        old,
        state,
        change.unwrap_or_else(|| {
            PartitionChange::new(id.topic_id, id.partition, ChangeReason::Elected)
        }),
    )
}

pub(super) fn collect_within_budget(
    changes: impl Iterator<Item = PartitionChange>,
    budget: &mut RecordBudget,
) -> (Vec<PartitionChange>, bool) {
    let mut collected = Vec::new();
    for change in changes {
        if !budget.try_reserve_change(&change) {
            return (collected, false);
        }
        collected.push(change);
    }
    (collected, true)
}

#[cfg(test)]
mod broker_changes_test;
