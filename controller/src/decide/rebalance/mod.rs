//! [`plan`]: plans reassignments that balance replicas and leaders across brokers and racks.
//!
//! The planner minimises moves. It moves a replica only to drain a broker, to leave a rack that has
//! two replicas of a partition while another rack has none, to reach a broker with at least two
//! fewer replicas, or to swap a large replica for a smaller one when disk usage is very uneven. It
//! changes a preferred leader by reordering the replicas, which transfers no data.
//!
//! A plan has no effect by itself. It records the brokers and replicas that it was made for, and
//! `reassign` rejects it if they have changed.

mod healing;
mod layout;
mod leaders;
mod replica_counts;
mod round;
mod steps;

pub(crate) use healing::{Healer, HealingMove, Observations, start_moves};

use std::collections::BTreeSet;

use trimaran_api::controller::{BrokerLoad, RebalancePlan, RebalanceRequest};
use trimaran_api::rest::{PlannedReassignment, ReassignmentPlan};
use trimaran_metadata::placement::{Margin, Placement};
use trimaran_metadata::{MetadataImage, PartitionRef};
use trimaran_types::{BrokerId, KafkaError};

use self::layout::{ReplicaLayout, can_complete};
use self::steps::RackPolicy;
use super::DecisionError;

/// The maximum number of partitions that one plan moves. It bounds concurrent replication and
/// planning time.
const MOVES_MAX: usize = 500;

/// Plans the next moves towards a balanced cluster, draining `request.without` and the lost
/// brokers. Every move passes the placement check, and the plan names those that do not.
///
/// # Errors
/// Fails if the broker to drain does not exist, or if no other active broker accepts replicas.
pub(crate) fn plan(
    view: &MetadataImage,
    observed: &Observations,
    request: &RebalanceRequest,
) -> Result<RebalancePlan, DecisionError> {
    plan_with_limit(view, observed, request, MOVES_MAX)
}

fn plan_with_limit(
    view: &MetadataImage,
    observed: &Observations,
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
    let lost = &observed.lost;
    let leaving: BTreeSet<BrokerId> = lost.iter().copied().chain(drained).collect();
    let is_excluded =
        |broker| Some(broker) == drained || observed.full_replicas.is_full(view, broker);
    let mut measured = observed.measurements();
    for size in &request.sizes {
        measured.add_partition(size.partition, size.bytes);
    }
    let placement = Placement::new(view, &measured);
    let is_pinned =
        |it: PartitionRef<'_>| it.state.is_reassigning() || !can_complete(view, it.state, &leaving);
    let mut layout = ReplicaLayout::new(
        view,
        &measured,
        placement,
        is_excluded,
        is_pinned,
        moves_max,
    );
    if layout.brokers().next().is_none() {
        let message = "no other broker is in service and accepts replicas";
        return Err(DecisionError::new(
            KafkaError::InvalidReplicaAssignment,
            message,
        ));
    }
    let before = layout.clone();
    layout.margin = Margin::Narrow;
    let mut stuck = Vec::new();
    if let Some(broker) = drained {
        let racks = if view.brokers.is_active(broker) {
            RackPolicy::Preserve
        } else {
            RackPolicy::Prefer
        };
        stuck = layout.drain(broker, racks, |_| true);
    }
    let repair = |layout: &mut ReplicaLayout| {
        for broker in lost {
            layout.drain(*broker, RackPolicy::Prefer, |_| true);
        }
    };
    repair(&mut layout);
    let mut waiting = layout.waiting_moves(repair);
    layout.pin_replicas_of(lost);
    let balance = |layout: &mut ReplicaLayout| {
        layout.margin = Margin::Narrow;
        layout.use_all_racks();
        layout.margin = Margin::Wide;
        layout.balance_replicas();
        layout.balance_bytes();
    };
    balance(&mut layout);
    waiting.extend(layout.waiting_moves(balance));
    layout.balance_leaders();
    Ok(describe_plan(view, &before, &layout, stuck, waiting))
}

fn describe_plan(
    view: &MetadataImage,
    before: &ReplicaLayout,
    layout: &ReplicaLayout,
    stuck: Vec<String>,
    waiting: Vec<String>,
) -> RebalancePlan {
    let out_of_service = view
        .brokers
        .iter()
        .filter(|it| !it.is_active() && layout.replicas_on(it.broker_id) > 0);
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
    RebalancePlan {
        out_of_service: out_of_service.map(|it| it.broker_id).collect(),
        plan: ReassignmentPlan {
            planned_for: Some(active.map(|broker| broker.broker_id).collect()),
            data: moves.collect(),
            validate_only: false,
        },
        has_more: layout.is_at_move_limit(),
        brokers: registered.collect(),
        stuck,
        waiting,
    }
}

#[cfg(test)]
mod healing_test;
#[cfg(test)]
mod placement_test;
#[cfg(test)]
mod rebalance_test;
