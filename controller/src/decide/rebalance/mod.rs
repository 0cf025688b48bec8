//! [`plan`]: plans reassignments that balance replicas and leaders across brokers and racks.
//!
//! The planner minimises moves. It moves a replica only to drain a broker, to leave a rack that has
//! two replicas of a partition while another rack has none, to reach a broker with at least two
//! fewer replicas, or to swap a large replica for a smaller one when disk usage is very uneven. It
//! changes a preferred leader by reordering the replicas, which transfers no data.
//!
//! A plan has no effect by itself. It records the brokers and replicas that it was made for, and
//! `reassign` rejects it if they have changed.

mod layout;
mod steps;

use trimaran_api::controller::{BrokerLoad, RebalancePlan, RebalanceRequest};
use trimaran_api::rest::{PlannedReassignment, ReassignmentPlan};
use trimaran_metadata::MetadataImage;
use trimaran_types::{BrokerId, KafkaError};

use self::layout::ReplicaLayout;
use super::DecisionError;
use super::partitions::FullReplicas;

/// The maximum number of partitions that one plan moves. It bounds concurrent replication and
/// planning time.
const MOVES_MAX: usize = 500;

/// Plans the next moves towards a balanced cluster, draining the broker `request.without` if it is
/// set. Cordoned brokers and brokers with full disks get no new replicas.
///
/// # Errors
/// Fails if the broker to drain does not exist, or if no other active broker accepts replicas.
pub(crate) fn plan(
    view: &MetadataImage,
    full_replicas: &FullReplicas,
    request: &RebalanceRequest,
) -> Result<RebalancePlan, DecisionError> {
    plan_with_limit(view, full_replicas, request, MOVES_MAX)
}

fn plan_with_limit(
    view: &MetadataImage,
    full_replicas: &FullReplicas,
    request: &RebalanceRequest,
    moves_max: usize,
) -> Result<RebalancePlan, DecisionError> {
    let drained = request.without;
    if let Some(broker) = drained
        && view.brokers.get(broker).is_none()
    {
        let message = format!("broker {broker} does not exist");
        return Err(DecisionError::new(
            KafkaError::BrokerIdNotRegistered,
            message,
        ));
    }
    let is_excluded = |broker: BrokerId| {
        Some(broker) == drained || view.is_cordoned(broker) || full_replicas.is_full(view, broker)
    };
    let mut layout = ReplicaLayout::new(view, request, is_excluded, moves_max);
    if layout.brokers().next().is_none() {
        let message = "no other broker is in service and accepts replicas";
        return Err(DecisionError::new(
            KafkaError::InvalidReplicaAssignment,
            message,
        ));
    }
    let before = layout.clone();
    let stuck = layout.drain(drained);
    layout.use_all_racks();
    layout.balance_replicas();
    layout.balance_bytes();
    layout.balance_leaders();
    let active = view.brokers.iter().filter(|broker| broker.is_active());
    let moves = layout.moves().map(|placed| PlannedReassignment {
        topic_name: placed.topic.clone(),
        partition_id: placed.partition,
        from: Some(placed.original_replicas.clone()),
        replicas: Some(placed.replicas.clone()),
    });
    let registered = view.brokers.iter().map(|broker| {
        let id = broker.broker_id;
        BrokerLoad {
            broker_id: id,
            rack: broker.rack.clone(),
            replicas: before.replicas_on(id),
            preferred: before.preferred_on(id),
            replicas_after: layout.replicas_on(id),
            preferred_after: layout.preferred_on(id),
            bytes: before.bytes_on(id),
            bytes_after: layout.bytes_on(id),
        }
    });
    Ok(RebalancePlan {
        plan: ReassignmentPlan {
            planned_for: Some(active.map(|broker| broker.broker_id).collect()),
            data: moves.collect(),
            validate_only: false,
        },
        has_more: layout.is_at_move_limit(),
        brokers: registered.collect(),
        stuck,
    })
}

#[cfg(test)]
mod rebalance_test;
