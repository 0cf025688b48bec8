//! [`heartbeat`]: applies a broker heartbeat to the broker's state and partitions (KIP-631).
//!
//! The caller records the broker's liveness regardless of this decision, so a late heartbeat still
//! refreshes the session.

use trimaran_api::controller::{DiskVerdict, HeartbeatRequest, HeartbeatResponse};
use trimaran_metadata::record::PartitionChange;
use trimaran_metadata::{
    BrokerRegistration, ChangeReason, FenceReason, MetadataImage, MetadataRecord, PartitionRef,
};
use trimaran_types::{DirectoryId, MetadataOffset, TopicIdPartition};

use super::control_state::{ControlState, TransitionInputs};
use super::directories::directory_records;
use super::registration_with_epoch;
use super::transition::{
    empty_registration_change, enter_service, leave_service, leave_urgent_partitions,
};
use crate::decide::budget::RecordBudget;
use crate::decide::mirrors::reopen_holes;
use crate::decide::partitions::{
    Connectivity, FullReplicas, changes_for_isolation, full_disk_changes, replica_report_changes,
};
use crate::decide::partitions::{SilentBrokers, bypassed_disk_changes, silent_leader_changes};
use crate::decide::{Decision, DecisionError, FollowUp};

/// The session state that a heartbeat decision needs.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct HeartbeatContext {
    /// The lowest `metadata_end` last reported by an active broker, or `None` if there is no active
    /// broker. An active broker that has not reported yet counts as 0.
    pub lowest_active_metadata_end: Option<MetadataOffset>,
    /// The replicas that are out of disk space, according to each broker's last heartbeat.
    pub full_replicas: FullReplicas,
    /// Which brokers cannot reach each other, by the last heartbeat of each broker.
    pub connectivity: Connectivity,
    /// The log directories that are far worse than their peers.
    pub disks: DiskVerdict,
    /// The brokers that neither this controller nor their followers hear from.
    pub silent_brokers: SilentBrokers,
    /// The partitions that clients are writing to; set only when the broker requests shutdown.
    pub written_partitions: Vec<TopicIdPartition>,
}

/// The heartbeat response and the required follow-up.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct HeartbeatOutcome {
    /// The response to the broker. It reports no change of state if `follow_up` is `DecideAgain`.
    pub response: HeartbeatResponse,
    /// The caller's next action. On `DecideAgain` it repeats the heartbeat and uses the later
    /// response, or lets a stopping broker repeat it.
    pub follow_up: FollowUp,
}

/// Decides the broker's next state from its heartbeat.
///
/// # Errors
/// Fails if the broker is not registered with this epoch; it must then register again.
pub(crate) fn heartbeat(
    view: &MetadataImage,
    request: &HeartbeatRequest,
    context: HeartbeatContext,
) -> Result<Decision<HeartbeatOutcome>, DecisionError> {
    let budget = match request.want_shutdown {
        true => RecordBudget::small_batch(),
        false => RecordBudget::half_entry(),
    };
    heartbeat_with_budget(view, request, context, budget)
}

pub(super) fn heartbeat_with_budget(
    view: &MetadataImage,
    request: &HeartbeatRequest,
    context: HeartbeatContext,
    budget: RecordBudget,
) -> Result<Decision<HeartbeatOutcome>, DecisionError> {
    let registration = registration_with_epoch(view, request.broker_id, request.broker_epoch)?;
    let is_caught_up = request.metadata_end.0 > registration.broker_epoch.0;
    let current = ControlState::from_registration(registration);
    let decision = |state: ControlState, (records, follow_up): (Vec<MetadataRecord>, FollowUp)| {
        let response = HeartbeatResponse {
            time: None,
            is_caught_up,
            is_fenced: state.is_fenced(),
            should_shut_down: state == ControlState::ShutdownNow,
            lease: None,
            disks: context.disks.clone(),
        };
        Decision {
            records,
            response: HeartbeatOutcome {
                response,
                follow_up,
            },
        }
    };
    if let Some(online) = remaining_directories(registration, &request.offline_directories) {
        let mut change = empty_registration_change(registration, FenceReason::DirectoryFailed);
        change.directories = Some(online);
        let (records, _) = leave_service(view, change, ChangeReason::DirectoryFailed, budget)?;
        return Ok(decision(current, (records, FollowUp::DecideAgain)));
    }
    let records = report_records(view, registration, request, &context, budget.clone());
    if !records.is_empty() {
        return Ok(decision(current, (records, FollowUp::DecideAgain)));
    }

    let next = current.next_state(transition_inputs(view, registration, request, &context));
    if (current, next) == (ControlState::Unfenced, ControlState::ControlledShutdown) {
        let records = transfer_leaderships(view, registration, context.written_partitions)?;
        if !records.is_empty() {
            return Ok(decision(current, (records, FollowUp::DecideAgain)));
        }
    }
    let work = transition(view, registration, current, next, budget)?;
    // The broker stays in its old state until all its partitions have been moved.
    let reached = if work.1 == FollowUp::DecideAgain {
        current
    } else {
        next
    };
    Ok(decision(reached, work))
}

/// Returns the records for the first of the heartbeat's reports that needs any. They precede a
/// change of the broker's state, so that a damaged replica is never elected.
fn report_records(
    view: &MetadataImage,
    registration: &BrokerRegistration,
    request: &HeartbeatRequest,
    context: &HeartbeatContext,
    mut budget: RecordBudget,
) -> Vec<MetadataRecord> {
    if let Some(record) = reopen_holes(view, request) {
        return vec![record];
    }
    let mut changes = replica_report_changes(view, request, &mut budget);
    if changes.is_empty() {
        changes = handovers(view, request, context, &mut budget);
    }
    if changes.is_empty() {
        return directory_records(view, registration, &request.log_dirs);
    }
    changes.into_iter().map(MetadataRecord::from).collect()
}

/// Returns the changes for leaders that are full, isolated, silent or slow. A decision handles only one
/// of these causes, so that it never changes a partition twice.
fn handovers(
    view: &MetadataImage,
    request: &HeartbeatRequest,
    context: &HeartbeatContext,
    budget: &mut RecordBudget,
) -> Vec<PartitionChange> {
    let (connectivity, lacking) = (&context.connectivity, &context.full_replicas);
    let mut changes = full_disk_changes(view, request, lacking, budget);
    if changes.is_empty() {
        changes = changes_for_isolation(view, request, connectivity, lacking, budget);
    }
    if changes.is_empty() {
        changes = silent_leader_changes(view, request.broker_id, &context.silent_brokers, budget);
    }
    if changes.is_empty() {
        let bypassed = &context.disks.bypassed;
        changes = bypassed_disk_changes(view, request, bypassed, connectivity, lacking, budget);
    }
    changes
}

/// Moves the leaderships of actively written partitions, or else the next of the other leaderships,
/// so that clients do not wait for thousands of ISR changes.
fn transfer_leaderships(
    view: &MetadataImage,
    registration: &BrokerRegistration,
    mut written_partitions: Vec<TopicIdPartition>,
) -> Result<Vec<MetadataRecord>, DecisionError> {
    // Where the broker is a follower, it continues to replicate until it stops.
    let leader = Some(registration.broker_id);
    written_partitions.retain(|id| {
        view.partition(*id)
            .is_some_and(|state| state.leader == leader)
    });
    let mut change = empty_registration_change(registration, FenceReason::ControlledShutdown);
    change.in_controlled_shutdown = Some(true);
    let reason = ChangeReason::ControlledShutdown;
    let only = (!written_partitions.is_empty()).then_some(written_partitions.as_slice());
    leave_urgent_partitions(view, change, reason, only)
}

fn transition(
    view: &MetadataImage,
    registration: &BrokerRegistration,
    current: ControlState,
    next: ControlState,
    budget: RecordBudget,
) -> Result<(Vec<MetadataRecord>, FollowUp), DecisionError> {
    let is_same = current == next || (current.is_fenced() && next.is_fenced());
    if is_same {
        return Ok((Vec::new(), FollowUp::Nothing));
    }
    match next {
        ControlState::Unfenced => {
            let mut change = empty_registration_change(registration, FenceReason::CaughtUp);
            change.fenced = Some(false);
            enter_service(view, change, budget)
        }
        ControlState::Fenced => {
            let mut change = empty_registration_change(registration, FenceReason::Requested);
            change.fenced = Some(true);
            leave_service(view, change, ChangeReason::BrokerFenced, budget)
        }
        ControlState::ShutdownNow => {
            let mut change = empty_registration_change(registration, FenceReason::ShutDown);
            change.fenced = Some(true);
            leave_service(view, change, ChangeReason::ControlledShutdown, budget)
        }
        ControlState::ControlledShutdown => {
            let mut change =
                empty_registration_change(registration, FenceReason::ControlledShutdown);
            change.in_controlled_shutdown = Some(true);
            leave_service(view, change, ChangeReason::ControlledShutdown, budget)
        }
    }
}

fn transition_inputs(
    view: &MetadataImage,
    registration: &BrokerRegistration,
    request: &HeartbeatRequest,
    context: &HeartbeatContext,
) -> TransitionInputs {
    let broker = registration.broker_id;
    let is_caught_up = request.metadata_end.0 > registration.broker_epoch.0;
    let is_stopping = request.want_shutdown || registration.in_controlled_shutdown;
    // A stopping broker's last change is its controlled shutdown record, or a later one.
    let shutdown_offset = registration.last_change.origin.offset;
    TransitionInputs {
        want_fence: request.want_fence,
        want_shutdown: request.want_shutdown,
        is_ready: is_caught_up && !registration.directories.is_empty(),
        has_leaderships: is_stopping
            && (view.partitions_led_by(broker).next().is_some()
                || has_transferred_leaderships(view, registration)),
        shutdown_is_propagated: context
            .lowest_active_metadata_end
            .is_none_or(|lowest| lowest > shutdown_offset),
        began_shutdown: registration.in_controlled_shutdown,
    }
}

/// Returns whether this incarnation has transferred leaderships for a shutdown that is not recorded
/// yet. Clients and other brokers may not have seen the transfer, so the broker still counts as a
/// leader.
fn has_transferred_leaderships(view: &MetadataImage, registration: &BrokerRegistration) -> bool {
    let (broker, epoch) = (registration.broker_id, registration.broker_epoch);
    let is_transfer = |partition: PartitionRef<'_>| {
        let last = partition.state.last_change;
        last.reason == ChangeReason::ControlledShutdown
            && last.broker == Some(broker)
            && last.origin.offset.0 > epoch.0
    };
    !registration.in_controlled_shutdown && view.partitions_hosted_on(broker).any(is_transfer)
}

/// Returns the broker's directories that are still online, or `None` if none is newly reported
/// offline.
fn remaining_directories(
    registration: &BrokerRegistration,
    offline: &[DirectoryId],
) -> Option<Vec<DirectoryId>> {
    let directories = &registration.directories;
    let is_online = |directory: &&DirectoryId| !offline.contains(directory);
    let online: Vec<DirectoryId> = directories.iter().filter(is_online).copied().collect();
    (online.len() < directories.len()).then_some(online)
}

#[cfg(test)]
mod heartbeat_test;
