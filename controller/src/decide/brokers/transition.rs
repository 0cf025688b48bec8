//! Builds the records for a broker state change and for its effects on partitions.

use trimaran_metadata::record::BrokerRegistrationChange;
use trimaran_metadata::{
    BrokerRegistration, ChangeReason, FenceReason, MetadataImage, MetadataRecord,
};
use trimaran_types::{KafkaError, TopicIdPartition};

use crate::decide::budget::RecordBudget;
use crate::decide::partitions::{
    RestartLoss, departure_changes, unfence_changes, urgent_departure_changes,
};
use crate::decide::{DecisionError, FollowUp};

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
    let (changes, is_complete) =
        departure_changes(&after, broker, RestartLoss::Nothing, reason, &mut budget);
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
    let changes = urgent_departure_changes(&after, broker, (reason, only), &mut budget);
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
