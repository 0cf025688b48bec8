//! [`fence`]: fences a broker that has failed or appears to have failed.
//!
//! Each decision fences one broker, so that the next one sees the resulting ISRs.

use trimaran_metadata::{ChangeReason, FenceReason, MetadataImage};
use trimaran_types::{BrokerEpoch, BrokerId, TopicIdPartition};

use super::registration_with_epoch;
use super::transition::{empty_registration_change, leave_service, leave_urgent_partitions};
use crate::decide::budget::RecordBudget;
use crate::decide::{Decision, DecisionError, FollowUp};

/// Removes `broker` from every ISR and leadership, and fences it.
///
/// # Errors
/// Fails if the broker is not registered with `epoch`, which means that the registration to fence
/// no longer exists.
pub fn fence(
    view: &MetadataImage,
    broker: BrokerId,
    epoch: BrokerEpoch,
    reason: FenceReason,
) -> Result<Decision<FollowUp>, DecisionError> {
    let budget = RecordBudget::small_batch();
    fence_with_budget(view, (broker, epoch), reason, budget)
}

/// Performs the urgent part of fencing a broker with many replicas. Moves its leaderships to other
/// brokers or, if `only` is given, removes it from just those partitions (the ones that clients are
/// writing to). [`fence`] does the rest, which should then delay no producer.
///
/// # Errors
/// Fails if the broker is not registered with `epoch`.
pub fn fence_urgent_partitions(
    view: &MetadataImage,
    (broker, epoch): (BrokerId, BrokerEpoch),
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
    (broker, epoch): (BrokerId, BrokerEpoch),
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

#[cfg(test)]
mod fence_test;
