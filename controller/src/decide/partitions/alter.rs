//! [`alter_partitions`]: handles ISR change requests from leaders (Kafka's AlterPartition, KIP-497).
//!
//! The checks run in Kafka's order. That order is part of the contract, because leaders act on the
//! error code. A request implies that the leader has finished any recovery. It carries no recovery
//! state, so it cannot violate Kafka's rule on that state.
//!
//! In addition to Kafka's checks, a broker whose session has expired may not join an ISR. Such a
//! broker may be cut off from the controllers only and continue to replicate. If fencing it takes
//! several entries, its replicas would otherwise rejoin their ISRs before the last entry.

use std::collections::BTreeSet;

use trimaran_api::controller::{
    AlterPartitionsRequest, AlterPartitionsResponse, IsrMember, PartitionAlteration,
    PartitionAlterationResult,
};
use trimaran_metadata::record::PartitionChange;
use trimaran_metadata::{
    ChangeReason, MetadataImage, MetadataRecord, PartitionRef, PartitionState,
};
use trimaran_types::{BrokerId, KafkaError, LeaderEpoch, PartitionEpoch};

use super::change_builder::ChangeBuilder;
use crate::decide::brokers::registration_with_epoch;
use crate::decide::budget::RecordBudget;
use crate::decide::{Decision, DecisionError};

/// Validates each change independently and returns one result per change, in request order.
///
/// Changes that do not fit into one entry get a retriable error. `unresponsive` holds the brokers
/// whose session has expired.
///
/// # Errors
/// Fails if the sender is not registered with the epoch in the request; it must then register
/// again.
pub(crate) fn alter_partitions(
    view: &MetadataImage,
    unresponsive: &BTreeSet<BrokerId>,
    request: &AlterPartitionsRequest,
) -> Result<Decision<AlterPartitionsResponse>, DecisionError> {
    alter_with_budget(view, unresponsive, request, RecordBudget::half_entry())
}

fn alter_with_budget(
    view: &MetadataImage,
    unresponsive: &BTreeSet<BrokerId>,
    request: &AlterPartitionsRequest,
    mut budget: RecordBudget,
) -> Result<Decision<AlterPartitionsResponse>, DecisionError> {
    registration_with_epoch(view, request.broker_id, request.broker_epoch)?;
    // Apply each change to the view, in case the request lists a partition twice.
    let mut view = view.clone();
    let mut records = Vec::new();
    let mut partitions = Vec::with_capacity(request.partitions.len());
    for alteration in &request.partitions {
        let validated = validate_alteration(&view, unresponsive, request.broker_id, alteration);
        let record = match validated {
            Ok(change) => MetadataRecord::from(change),
            Err(error) => {
                partitions.push(alteration_result(&view, alteration, Some(error)));
                continue;
            }
        };
        if !budget.try_reserve(&record) {
            partitions.push(alteration_result(
                &view,
                alteration,
                Some(KafkaError::RequestTimedOut),
            ));
            continue;
        }
        let Ok(updated_view) = view.replay_pending(std::slice::from_ref(&record)) else {
            partitions.push(alteration_result(
                &view,
                alteration,
                Some(KafkaError::UnknownServerError),
            ));
            continue;
        };
        view = updated_view;
        records.push(record);
        let error = new_leader_error(&view, request.broker_id, alteration);
        partitions.push(alteration_result(&view, alteration, error));
    }
    Ok(Decision {
        records,
        response: AlterPartitionsResponse { partitions },
    })
}

/// Validates one alteration and returns its partition change.
///
/// If the ISR is unchanged, only the partition epoch is bumped. A leader requests this after an
/// earlier request got no response, so that the earlier request can no longer take effect.
fn validate_alteration(
    view: &MetadataImage,
    unresponsive: &BTreeSet<BrokerId>,
    sender: BrokerId,
    alteration: &PartitionAlteration,
) -> Result<PartitionChange, KafkaError> {
    let topic = view
        .topics
        .get(alteration.partition.topic_id)
        .ok_or(KafkaError::UnknownTopicId)?;
    let partition = alteration.partition.partition;
    let state = topic
        .partition(partition)
        .ok_or(KafkaError::UnknownTopicOrPartition)?;
    check_epochs_and_sender(state, sender, alteration)?;
    check_members(state, sender, &alteration.new_isr)?;
    for member in &alteration.new_isr {
        check_eligible(view, member)?;
        if unresponsive.contains(&member.broker_id) && !state.isr.contains(&member.broker_id) {
            return Err(KafkaError::IneligibleReplica);
        }
    }
    let isr: Vec<BrokerId> = alteration
        .new_isr
        .iter()
        .map(|member| member.broker_id)
        .collect();
    let (reason, reason_broker) = isr_change_reason(state, &isr);
    let partition_ref = PartitionRef {
        topic,
        partition,
        state,
    };
    let change = ChangeBuilder::new(view, partition_ref, reason, reason_broker)
        .with_isr(isr)
        .requested_by_leader()
        .build();
    Ok(change.unwrap_or_else(|| PartitionChange {
        reason_broker: Some(sender),
        ..PartitionChange::new(topic.topic_id, partition, ChangeReason::IsrConfirmed)
    }))
}

fn check_epochs_and_sender(
    state: &PartitionState,
    sender: BrokerId,
    alteration: &PartitionAlteration,
) -> Result<(), KafkaError> {
    if alteration.leader_epoch > state.leader_epoch
        || alteration.partition_epoch > state.partition_epoch
    {
        // The sender has newer metadata than this controller, so this controller is stale.
        return Err(KafkaError::NotController);
    }
    if alteration.leader_epoch < state.leader_epoch {
        return Err(KafkaError::FencedLeaderEpoch);
    }
    if state.leader != Some(sender) {
        return Err(KafkaError::InvalidRequest);
    }
    if alteration.partition_epoch < state.partition_epoch {
        return Err(KafkaError::InvalidUpdateVersion);
    }
    Ok(())
}

fn check_members(
    state: &PartitionState,
    sender: BrokerId,
    members: &[IsrMember],
) -> Result<(), KafkaError> {
    let is_first_occurrence = |index: usize, id: BrokerId| {
        members
            .iter()
            .take(index)
            .all(|earlier| earlier.broker_id != id)
    };
    let all_replicas = members.len() <= state.replicas.len()
        && members.iter().enumerate().all(|(index, member)| {
            state.replicas.contains(&member.broker_id)
                && is_first_occurrence(index, member.broker_id)
        });
    let has_leader = members.iter().any(|member| member.broker_id == sender);
    if all_replicas && has_leader {
        Ok(())
    } else {
        Err(KafkaError::InvalidRequest)
    }
}

/// Checks that `member` may be in the ISR. Its broker epoch comes from the follower's own fetch.
/// The check prevents a leader with stale state from admitting a broker that restarted with an
/// empty disk (KIP-903) or is fenced (KIP-841).
fn check_eligible(view: &MetadataImage, member: &IsrMember) -> Result<(), KafkaError> {
    let eligible = view.brokers.get(member.broker_id).is_some_and(|broker| {
        broker.is_active()
            && !broker.directories.is_empty()
            && member
                .broker_epoch
                .is_none_or(|epoch| epoch == broker.broker_epoch)
    });
    if eligible {
        Ok(())
    } else {
        Err(KafkaError::IneligibleReplica)
    }
}

fn isr_change_reason(state: &PartitionState, isr: &[BrokerId]) -> (ChangeReason, Option<BrokerId>) {
    let added = isr.iter().find(|member| !state.isr.contains(member));
    let removed = state.isr.iter().find(|member| !isr.contains(member));
    match (added, removed) {
        (Some(added), _) => (ChangeReason::IsrExpanded, Some(*added)),
        (None, Some(removed)) => (ChangeReason::IsrShrunkByLag, Some(*removed)),
        (None, None) => (ChangeReason::LeaderRecovered, state.leader),
    }
}

/// Returns `NewLeaderElected` if the sender is no longer the leader after the change.
fn new_leader_error(
    view: &MetadataImage,
    sender: BrokerId,
    alteration: &PartitionAlteration,
) -> Option<KafkaError> {
    let leader = view.partition(alteration.partition)?.leader;
    (leader != Some(sender)).then_some(KafkaError::NewLeaderElected)
}

/// Returns the partition's state in `view`, so that the leader can proceed before the change
/// reaches it through the metadata log.
///
/// For an unknown partition, returns no leader, an empty ISR and the sender's own epochs.
fn alteration_result(
    view: &MetadataImage,
    alteration: &PartitionAlteration,
    error: Option<KafkaError>,
) -> PartitionAlterationResult {
    let state = view.partition(alteration.partition);
    let epochs = state.map_or(
        (alteration.leader_epoch, alteration.partition_epoch),
        |state| -> (LeaderEpoch, PartitionEpoch) { (state.leader_epoch, state.partition_epoch) },
    );
    PartitionAlterationResult {
        partition: alteration.partition,
        error,
        leader: state.and_then(|state| state.leader),
        leader_epoch: epochs.0,
        isr: state.map_or_else(Vec::new, |state| state.isr.clone()),
        partition_epoch: epochs.1,
    }
}

#[cfg(test)]
mod alter_test;
