//! Takes a broker out of service and returns it to service, with the effects on its partitions.
//!
//! [`fence`] removes a broker that has failed or appears to have failed. Each decision fences one
//! broker, so that the next one sees the resulting ISRs. Heartbeats use the same transitions.

use trimaran_metadata::record::BrokerRegistrationChange;
use trimaran_metadata::{
    BrokerRegistration, ChangeReason, FenceReason, MetadataImage, MetadataRecord,
};
use trimaran_types::{BrokerEpoch, BrokerId, KafkaError, TopicIdPartition};

use super::registration_with_epoch;
use crate::decide::budget::RecordBudget;
use crate::decide::partitions::{
    RestartLoss, departure_changes, unfence_changes, urgent_departure_changes,
};
use crate::decide::{Decision, DecisionError, FollowUp};

/// Removes `broker` from every ISR and leadership, and fences it.
///
/// # Errors
/// Fails if the broker is not registered with `epoch`, which means that the registration to fence
/// no longer exists.
pub(crate) fn fence(
    view: &MetadataImage,
    broker: BrokerId,
    epoch: BrokerEpoch,
    reason: FenceReason,
) -> Result<Decision<FollowUp>, DecisionError> {
    let budget = RecordBudget::small_batch();
    fence_with_budget(view, broker, epoch, reason, budget)
}

/// Performs the urgent part of fencing a broker with many replicas. Moves its leaderships to other
/// brokers or, if `only` is given, removes it from just those partitions (the ones that clients are
/// writing to). [`fence`] does the rest, which should then delay no producer.
///
/// # Errors
/// Fails if the broker is not registered with `epoch`.
pub(crate) fn fence_urgent_partitions(
    view: &MetadataImage,
    broker: BrokerId,
    epoch: BrokerEpoch,
    reason: FenceReason,
    only: Option<&[TopicIdPartition]>,
) -> Result<Decision<FollowUp>, DecisionError> {
    let registration = registration_with_epoch(view, broker, epoch)?;
    let mut records = Vec::new();
    if !registration.fenced {
        let mut change = empty_registration_change(registration, reason);
        change.fenced = Some(true);
        records = leave_urgent_partitions(view, change, ChangeReason::BrokerFenced, only)?;
    }
    Ok(Decision {
        records,
        response: FollowUp::Nothing,
    })
}

pub(super) fn fence_with_budget(
    view: &MetadataImage,
    broker: BrokerId,
    epoch: BrokerEpoch,
    reason: FenceReason,
    budget: RecordBudget,
) -> Result<Decision<FollowUp>, DecisionError> {
    let registration = registration_with_epoch(view, broker, epoch)?;
    if registration.fenced {
        return Ok(Decision {
            records: Vec::new(),
            response: FollowUp::Nothing,
        });
    }
    let mut change = empty_registration_change(registration, reason);
    change.fenced = Some(true);
    let (records, response) = leave_service(view, change, ChangeReason::BrokerFenced, budget)?;
    Ok(Decision { records, response })
}

/// A broker with fewer in-sync replicas than this is removed in a single entry, because two entries
/// would be no faster for clients.
pub(super) const SINGLE_ENTRY_REPLICAS_MAX: usize = 500;

/// Returns a registration change with no fields set.
pub(super) const fn empty_registration_change(
    registration: &BrokerRegistration,
    reason: FenceReason,
) -> BrokerRegistrationChange {
    BrokerRegistrationChange {
        broker_id: registration.broker_id,
        broker_epoch: registration.broker_epoch,
        fenced: None,
        in_controlled_shutdown: None,
        directories: None,
        reason,
    }
}

/// Takes a broker, or some of its directories, out of service.
///
/// The partition changes come first. The broker record comes last, once all remaining changes fit
/// into one entry. Until then the broker is still registered as in service, so a controller that
/// takes over midway sees unfinished work and starts again. Afterwards the broker is in no ISR,
/// because the last partition changes and the broker record commit atomically.
pub(super) fn leave_service(
    view: &MetadataImage,
    change: BrokerRegistrationChange,
    reason: ChangeReason,
    mut budget: RecordBudget,
) -> Result<(Vec<MetadataRecord>, FollowUp), DecisionError> {
    let broker = change.broker_id;
    let change = MetadataRecord::from(change);
    budget.try_reserve(&change);
    let after = view_after(view, &change)?;
    let (changes, is_complete) = departure_changes(
        view,
        &after,
        broker,
        RestartLoss::Nothing,
        reason,
        &mut budget,
    );
    let mut records: Vec<MetadataRecord> = changes.into_iter().map(Into::into).collect();
    if !is_complete {
        return Ok((records, FollowUp::DecideAgain));
    }
    records.push(change);
    Ok((records, FollowUp::Nothing))
}

/// Returns the changes of [`leave_service`] that clients are waiting for. They move the broker's
/// leaderships or, if `only` is given, remove it from just those partitions. Returns no records if
/// the broker has few replicas.
pub(super) fn leave_urgent_partitions(
    view: &MetadataImage,
    change: BrokerRegistrationChange,
    reason: ChangeReason,
    only: Option<&[TopicIdPartition]>,
) -> Result<Vec<MetadataRecord>, DecisionError> {
    let broker = change.broker_id;
    let in_sync = view.partitions_in_sync_on(broker);
    if in_sync.take(SINGLE_ENTRY_REPLICAS_MAX).count() < SINGLE_ENTRY_REPLICAS_MAX {
        return Ok(Vec::new());
    }
    let after = view_after(view, &change.into())?;
    let mut budget = RecordBudget::small_batch();
    let changes = urgent_departure_changes(&after, broker, reason, only, &mut budget);
    Ok(changes.into_iter().map(Into::into).collect())
}

/// Unfences a broker, then elects leaders for its leaderless partitions.
pub(super) fn enter_service(
    view: &MetadataImage,
    change: BrokerRegistrationChange,
    mut budget: RecordBudget,
) -> Result<(Vec<MetadataRecord>, FollowUp), DecisionError> {
    let broker = change.broker_id;
    let change = MetadataRecord::from(change);
    budget.try_reserve(&change);
    let after = view_after(view, &change)?;
    let (changes, is_complete) = unfence_changes(&after, broker, &mut budget);
    let mut records = vec![change];
    records.extend(changes.into_iter().map(MetadataRecord::from));
    Ok((
        records,
        if is_complete {
            FollowUp::Nothing
        } else {
            FollowUp::ElectLeaderless
        },
    ))
}

/// Returns the image as it will be once `record` is committed.
pub(super) fn view_after(
    view: &MetadataImage,
    record: &MetadataRecord,
) -> Result<MetadataImage, DecisionError> {
    view.replay_pending(std::slice::from_ref(record))
        .map_err(|cause| DecisionError::new(KafkaError::UnknownServerError, cause.to_string()))
}

#[cfg(test)]
mod transition_test;
