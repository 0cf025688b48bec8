//! [`reassign`]: starts and cancels partition reassignments (KIP-455).
//!
//! The new replicas are added alongside the old ones. They fetch and join the ISR like any
//! follower. The first change after which all target replicas are in sync removes the others
//! (`change_builder`). Until then the old in-sync replicas count as before, so a broker failure
//! affects clients no more than it would without a reassignment.
//!
//! A new target replaces a running reassignment. The original replicas remain those from before
//! both reassignments. Replicas that were being added and are not in the new target are removed
//! immediately, as on cancellation.

use std::collections::BTreeSet;

use trimaran_api::controller::{
    ReassignRequest, ReassignResponse, ReassignedPartition, Reassignment,
};
use trimaran_api::limits::Limit;
use trimaran_metadata::placement::check_broker;
use trimaran_metadata::record::PartitionChange;
use trimaran_metadata::{
    ChangeReason, MetadataImage, MetadataRecord, MetadataVersion, PartitionRef, PartitionState,
};
use trimaran_types::limits::REPLICATION_FACTOR_MAX;
use trimaran_types::{BrokerId, KafkaError, PartitionEpoch, PartitionIndex, TopicName};

use super::FullReplicas;
use super::change_builder::{ChangeBuilder, rebase_change, without_replicas};
use crate::decide::budget::RecordBudget;
use crate::decide::topics::DirectoryLoad;
use crate::decide::{Decision, DecisionError};

/// Starts all requested reassignments, or none. `full_replicas` identifies the brokers without free
/// space.
///
/// # Errors
/// Fails if any reassignment is invalid or was planned for a different cluster state.
pub(crate) fn reassign(
    view: &MetadataImage,
    full_replicas: &FullReplicas,
    request: &ReassignRequest,
) -> Result<Decision<ReassignResponse>, DecisionError> {
    check_metadata_version(view)?;
    if let Some(planned_for) = &request.planned_for {
        check_planned_brokers(view, planned_for)?;
    }
    let mut load = DirectoryLoad::new(view);
    let mut budget = RecordBudget::full_entry();
    let mut records = Vec::with_capacity(request.reassignments.len());
    let mut partitions = Vec::with_capacity(request.reassignments.len());
    let mut seen_partitions = BTreeSet::new();
    for reassignment in &request.reassignments {
        let partition_ref = find_partition(view, &reassignment.topic, reassignment.partition)?;
        let name = format!("{}-{}", reassignment.topic, reassignment.partition);
        if !seen_partitions.insert((&reassignment.topic, reassignment.partition)) {
            let message = format!("partition {name} is listed twice");
            return Err(DecisionError::new(KafkaError::InvalidRequest, message));
        }
        let change = reassignment_change(
            view,
            full_replicas,
            partition_ref,
            reassignment,
            &name,
            &mut load,
        )?;
        let epoch_increment = i32::from(change.is_some() && !request.validate_only);
        partitions.push(ReassignedPartition {
            partition: partition_ref.id(),
            partition_epoch: PartitionEpoch(
                partition_ref
                    .state
                    .partition_epoch
                    .0
                    .saturating_add(epoch_increment),
            ),
        });
        let Some(change) = change else { continue };
        let record = MetadataRecord::from(change);
        if !budget.try_reserve(&record) {
            let count = request.reassignments.len();
            let message = format!(
                "{count} partitions are too many for one request; move them in smaller batches"
            );
            return Err(DecisionError::over_limit(Limit::MetadataChange, message));
        }
        records.push(record);
    }
    if request.validate_only {
        records.clear();
    }
    let response = ReassignResponse { partitions };
    Ok(Decision { records, response })
}

/// Requires `metadata.version` 2. Controllers of the first release never complete a reassignment,
/// and its brokers count in-sync replicas differently during one.
fn check_metadata_version(view: &MetadataImage) -> Result<(), DecisionError> {
    let level = view.metadata_version();
    if level >= MetadataVersion::V2 {
        return Ok(());
    }
    let message = format!(
        "moving partitions needs metadata.version 2, and the cluster is at {level}; upgrade all \
         nodes, then run: trimaran features upgrade"
    );
    Err(DecisionError::new(KafkaError::UnsupportedVersion, message))
}

/// Checks that the active brokers are still those over which the plan distributed the partitions.
fn check_planned_brokers(
    view: &MetadataImage,
    planned_for: &[BrokerId],
) -> Result<(), DecisionError> {
    let active = view.brokers.iter().filter(|broker| broker.is_active());
    let active: BTreeSet<BrokerId> = active.map(|broker| broker.broker_id).collect();
    if active == planned_for.iter().copied().collect() {
        return Ok(());
    }
    let active: Vec<BrokerId> = active.into_iter().collect();
    Err(stale_plan_error(format!(
        "the plan assumes active brokers {}, but now there are {}",
        format_broker_ids(planned_for),
        format_broker_ids(&active)
    )))
}

fn stale_plan_error(cause: String) -> DecisionError {
    let message = format!("{cause}; make a new plan");
    DecisionError::new(KafkaError::InvalidUpdateVersion, message)
}

fn find_partition<'a>(
    view: &'a MetadataImage,
    name: &TopicName,
    partition: PartitionIndex,
) -> Result<PartitionRef<'a>, DecisionError> {
    let missing = |message| DecisionError::new(KafkaError::UnknownTopicOrPartition, message);
    let topic = view.topics.by_name(name);
    let topic = topic.ok_or_else(|| missing(format!("topic '{name}' does not exist")))?;
    let state = topic.partition(partition).ok_or_else(|| {
        let count = topic.partition_count();
        missing(format!(
            "topic '{name}' has {count} partitions and no partition {partition}"
        ))
    })?;
    Ok(PartitionRef {
        topic,
        partition,
        state,
    })
}

/// Validates one reassignment and returns its change, or `None` if it is already in progress or
/// complete.
fn reassignment_change(
    view: &MetadataImage,
    full_replicas: &FullReplicas,
    partition_ref: PartitionRef<'_>,
    reassignment: &Reassignment,
    name: &str,
    load: &mut DirectoryLoad<'_>,
) -> Result<Option<PartitionChange>, DecisionError> {
    let state = partition_ref.state;
    if let Some(from) = &reassignment.from
        && *from != state.replicas
    {
        return Err(stale_plan_error(format!(
            "the plan assumes that {name} is on brokers {}, but now it is on {}",
            format_broker_ids(from),
            format_broker_ids(&state.replicas)
        )));
    }
    let Some(target) = &reassignment.to else {
        return cancel_reassignment(view, partition_ref, name).map(Some);
    };
    if state.is_reassigning() {
        if state.target_replicas().eq(target.iter().copied()) {
            return Ok(None);
        }
        if reassignment.from.is_some() {
            // A plan must not override a reassignment that started after the plan was made.
            let target: Vec<BrokerId> = state.target_replicas().collect();
            let message = format!(
                "{name} is being reassigned to brokers {} already; wait until that is done, or cancel it first",
                format_broker_ids(&target)
            );
            return Err(DecisionError::new(
                KafkaError::ReassignmentInProgress,
                message,
            ));
        }
    } else if *target == state.replicas {
        return Ok(None);
    }
    check_target(view, partition_ref, name, target)?;
    for broker in target
        .iter()
        .filter(|replica| !state.replicas.contains(replica))
    {
        check_receiver(view, full_replicas, *broker, name)?;
    }
    start_reassignment(view, partition_ref, name, target, load).map(Some)
}

fn check_target(
    view: &MetadataImage,
    partition_ref: PartitionRef<'_>,
    name: &str,
    target: &[BrokerId],
) -> Result<(), DecisionError> {
    let reject = |message| {
        Err(DecisionError::new(
            KafkaError::InvalidReplicaAssignment,
            message,
        ))
    };
    let state = partition_ref.state;
    if target.is_empty() || target.len() > usize::from(REPLICATION_FACTOR_MAX) {
        let count = target.len();
        return reject(format!(
            "{name} would have {count} replicas, expected 1 to {REPLICATION_FACTOR_MAX}"
        ));
    }
    for (index, broker) in target.iter().enumerate() {
        if target.iter().take(index).any(|earlier| earlier == broker) {
            return reject(format!("broker {broker} is listed twice for {name}"));
        }
        if view.brokers.get(*broker).is_none() {
            return reject(format!("broker {broker} does not exist"));
        }
    }
    let minimum = view.min_insync_replicas(&partition_ref.topic.name, state);
    if target.len() < minimum {
        let count = target.len();
        return reject(format!(
            "{name} would have {count} replicas, and its min.insync.replicas is {minimum}"
        ));
    }
    if state.leader.is_none() {
        let message = format!("{name} has no leader, so new replicas cannot replicate it");
        return Err(DecisionError::new(KafkaError::LeaderNotAvailable, message));
    }
    Ok(())
}

/// Checks that `broker` can host a new replica of the partition. As in Kafka, it need not be running.
/// The broker itself checks the size of the replica, which waits there until it fits.
fn check_receiver(
    view: &MetadataImage,
    full_replicas: &FullReplicas,
    broker: BrokerId,
    name: &str,
) -> Result<(), DecisionError> {
    let cause = if let Err(obstacle) = check_broker(view, broker) {
        obstacle.to_string()
    } else if full_replicas.is_full(view, broker) {
        "has no free space on its disks".to_owned()
    } else {
        return Ok(());
    };
    let message = format!("{name} cannot move to broker {broker}, which {cause}");
    Err(DecisionError::new(
        KafkaError::InvalidReplicaAssignment,
        message,
    ))
}

fn start_reassignment(
    view: &MetadataImage,
    partition_ref: PartitionRef<'_>,
    name: &str,
    target: &[BrokerId],
    load: &mut DirectoryLoad<'_>,
) -> Result<PartitionChange, DecisionError> {
    let (current_state, adding) = (partition_ref.state, &partition_ref.state.adding_replicas);
    let dropped = adding
        .iter()
        .filter(|replica| !target.contains(replica))
        .copied();
    let dropped: Vec<BrokerId> = dropped.collect();
    check_removable(view, partition_ref, name, &dropped)?;
    let original = current_state
        .replicas
        .iter()
        .filter(|replica| !adding.contains(replica));
    let original: Vec<BrokerId> = original.copied().collect();
    let to_remove = original
        .iter()
        .filter(|replica| !target.contains(replica))
        .copied();
    let removing_replicas: Vec<BrokerId> = to_remove.collect();
    let to_add = target
        .iter()
        .filter(|replica| !original.contains(replica))
        .copied();
    let adding_replicas: Vec<BrokerId> = to_add.collect();
    let replicas: Vec<BrokerId> = target.iter().chain(&removing_replicas).copied().collect();
    let directory = |broker: &BrokerId| {
        let assigned = current_state.directory_of(*broker);
        assigned.or_else(|| load.assign_least_loaded(*broker))
    };
    let directories: Option<Vec<_>> = replicas.iter().map(directory).collect();
    let directories = directories.ok_or_else(|| {
        let message = "internal error: a broker without a log directory passed validation";
        DecisionError::new(KafkaError::UnknownServerError, message)
    })?;
    let reassigning_state = PartitionState {
        replicas,
        directories,
        adding_replicas,
        removing_replicas,
        ..without_replicas(current_state, &dropped)
    };
    let reason = ChangeReason::Reassigned;
    let reassigning = PartitionRef {
        state: &reassigning_state,
        ..partition_ref
    };
    let mut builder = ChangeBuilder::new(view, reassigning, reason, None);
    if !dropped.is_empty() {
        builder = builder.with_new_epoch();
    }
    // If nothing needs to be replicated, this change also completes the reassignment.
    let change = builder.build();
    let change = change.unwrap_or_else(|| {
        PartitionChange::new(
            partition_ref.topic.topic_id,
            partition_ref.partition,
            reason,
        )
    });
    Ok(rebase_change(current_state, reassigning_state, change))
}

/// Cancels a reassignment: retains the original replicas and removes those being added.
fn cancel_reassignment(
    view: &MetadataImage,
    partition_ref: PartitionRef<'_>,
    name: &str,
) -> Result<PartitionChange, DecisionError> {
    let state = partition_ref.state;
    if !state.is_reassigning() {
        let message = format!("{name} is not being moved");
        return Err(DecisionError::new(
            KafkaError::NoReassignmentInProgress,
            message,
        ));
    }
    let adding = &state.adding_replicas;
    check_removable(view, partition_ref, name, adding)?;
    let builder = ChangeBuilder::new(view, partition_ref, ChangeReason::Reassigned, None);
    Ok(builder.build_without(adding))
}

/// Checks that the new replicas in `leaving` can be removed without losing availability or records.
fn check_removable(
    view: &MetadataImage,
    partition_ref: PartitionRef<'_>,
    name: &str,
    leaving: &[BrokerId],
) -> Result<(), DecisionError> {
    let state = partition_ref.state;
    let remaining_isr = state
        .isr
        .iter()
        .filter(|replica| !leaving.contains(replica))
        .count();
    let minimum = view.min_insync_replicas(&partition_ref.topic.name, state);
    if remaining_isr < minimum && remaining_isr < state.isr.len() {
        let message = format!(
            "without the new replicas, {name} would have {remaining_isr} in-sync replicas, but \
             its min.insync.replicas is {minimum}; start the brokers of its original replicas \
             first"
        );
        return Err(DecisionError::new(KafkaError::NotEnoughReplicas, message));
    }
    let complete = complete_replicas(state);
    if !complete.is_empty() && complete.iter().all(|replica| leaving.contains(replica)) {
        let message = format!(
            "only new replicas of {name} have all acknowledged records; start broker {} first",
            format_broker_ids(complete)
        );
        return Err(DecisionError::new(KafkaError::NotEnoughReplicas, message));
    }
    Ok(())
}

/// Returns the replicas known to hold every acknowledged record: the ISR, else the eligible leader
/// replicas, else the last known leader.
fn complete_replicas(state: &PartitionState) -> &[BrokerId] {
    let lists = [&state.isr, &state.eligible_leader_replicas];
    let first = lists.into_iter().find(|list| !list.is_empty());
    first.unwrap_or(&state.last_known_eligible)
}

fn format_broker_ids(brokers: &[BrokerId]) -> String {
    let texts: Vec<String> = brokers.iter().map(ToString::to_string).collect();
    texts.join(",")
}

#[cfg(test)]
mod reassign_test;
