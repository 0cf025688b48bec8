//! Decides whether nodes can stop without harm to a partition or to the quorum (ADR 0067).
//!
//! A replica or a voter counts only with evidence that it works now, so a missing fact never makes a
//! stop safe.

mod report;

use std::collections::{BTreeMap, BTreeSet};

use serde::Deserialize;
use trimaran_api::ApiError;
use trimaran_api::controller::{NodeFeatures, QuorumStatus, VoterStatus};
use trimaran_metadata::{BrokerRegistration, MetadataImage, PartitionRef};
use trimaran_types::{BrokerId, ControllerId, DirectoryId};

use self::report::invalid_request;
pub use self::report::{
    PartitionAtRisk, QuorumAtRisk, StopEffect, StopReport, StopState, StoppingNodes,
};
use crate::QuorumHealth;
use crate::text::counted;

/// The most partitions that a report names.
const PARTITIONS_MAX: usize = 1_000;
/// The age at which a heartbeat is no evidence any more. It exceeds Kafka's interval of 2 s.
const HEARTBEAT_AGE_MS_MAX: u64 = 3_000;

/// The part of a node's response to `/readyz` that the check needs.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
pub struct NodeReadiness {
    /// Whether the node serves and has not begun to stop.
    pub ready: bool,
    /// Whether a controller's process also runs the broker of the same id. Earlier releases omit it.
    pub runs_broker: Option<bool>,
    /// A broker's replicas that are damaged or offline, as `topic-n`.
    pub replicas_out_of_service: BTreeSet<String>,
    /// A broker's replicas that are on a full disk, as `topic-n`.
    pub replicas_out_of_space: BTreeSet<String>,
}

/// What the active controller has found out since the request arrived.
#[derive(Debug, Clone)]
pub struct StopFacts {
    /// The metadata, read after a majority confirmed the controller's leadership.
    pub image: MetadataImage,
    /// The active controller's view of the quorum.
    pub quorum: QuorumStatus,
    /// The first uncommitted index when the request arrived. A voter below it is behind. The latest
    /// index would not do, because some voter of a busy quorum always lacks it.
    pub committed_end: u64,
    /// The status of every node.
    pub statuses: Vec<NodeFeatures>,
    /// The readiness of the brokers that responded.
    pub brokers: BTreeMap<BrokerId, NodeReadiness>,
    /// The log directories that are very slow, far slower than their peers, failing or full.
    pub sick_directories: BTreeSet<DirectoryId>,
    /// The pairs of brokers whose first cannot reach the second.
    pub broken_links: Vec<(BrokerId, BrokerId)>,
    /// The readiness of the voters that responded.
    pub controllers: BTreeMap<ControllerId, NodeReadiness>,
    /// Milliseconds since the last heartbeat of each broker that has sent one to this controller.
    pub heartbeat_ages_ms: BTreeMap<BrokerId, u64>,
}

impl StopFacts {
    /// Returns the status of a node, if the process at its address has identified itself as that node.
    fn status(&self, name: &str) -> Option<&NodeFeatures> {
        self.statuses
            .iter()
            .find(|status| status.node == name && status.version.is_some())
    }
}

/// Returns what would happen if `nodes` stopped now. O(partitions).
///
/// # Errors
/// Returns status 400 if one of the nodes is not a registered broker or a voter.
pub fn check_stop(facts: &StopFacts, mut nodes: StoppingNodes) -> Result<StopReport, ApiError> {
    require_members(facts, &nodes)?;
    let mut notes = add_combined_roles(facts, &mut nodes);
    // Such a quorum still confirms its leader, but cannot move the leaderships of a stopping broker.
    if !nodes.brokers.is_empty() && QuorumHealth::from_status(&facts.quorum).lacks_working_disks {
        let cause =
            "fewer than a majority of the controllers have a working disk; run `trimaran health`";
        return Ok(StopReport::unknown(nodes, cause.to_owned()));
    }
    let mut working = BTreeMap::new();
    for broker in facts.image.brokers.iter() {
        let id = broker.broker_id;
        match check_broker(facts, broker) {
            _ if nodes.brokers.contains(&id) => {}
            Ok(readiness) => {
                working.insert(id, readiness);
            }
            Err(fault) => notes.push(format!("broker {id} {fault}")),
        }
    }
    let mut partitions: Vec<PartitionAtRisk> = facts
        .image
        .partitions()
        .filter_map(|partition| partition_at_risk(facts, &partition, &nodes, &working))
        .collect();
    partitions
        .sort_by_cached_key(|risk| (risk.waiting_for.is_empty(), risk.effect, risk.topic.clone()));
    let quorum = quorum_at_risk(facts, &nodes, &mut notes);
    let can_wait = partitions.iter().any(|risk| !risk.waiting_for.is_empty())
        || quorum.iter().any(|risk| !risk.waiting_for.is_empty());
    let state = if can_wait {
        StopState::Unsafe
    } else if partitions.is_empty() && quorum.is_none() {
        StopState::Safe
    } else {
        StopState::Unavoidable
    };
    let count = |effect| {
        partitions
            .iter()
            .filter(|risk| risk.effect == effect)
            .count()
    };
    let mut report = StopReport {
        state,
        summary: String::new(),
        nodes,
        partitions_offline: count(StopEffect::Offline),
        partitions_below_min_isr: count(StopEffect::BelowMinIsr),
        partitions,
        quorum,
        notes,
    };
    report.partitions.truncate(PARTITIONS_MAX);
    report.summary = summarize(&report);
    Ok(report)
}

fn require_members(facts: &StopFacts, nodes: &StoppingNodes) -> Result<(), ApiError> {
    for id in &nodes.brokers {
        if facts.image.brokers.get(*id).is_none() {
            return Err(invalid_request(format!("no broker {id} is registered")));
        }
    }
    for id in &nodes.controllers {
        if !facts
            .quorum
            .voters
            .iter()
            .any(|voter| voter.controller_id == *id)
        {
            return Err(invalid_request(format!("controller {id} is not a voter")));
        }
    }
    Ok(())
}

/// Adds the other role of each combined node. Returns a note for each node that is only assumed to be one.
fn add_combined_roles(facts: &StopFacts, nodes: &mut StoppingNodes) -> Vec<String> {
    let mut notes = Vec::new();
    for voter in &facts.quorum.voters {
        let id = voter.controller_id;
        let Ok(broker) = u32::try_from(id.0).map(BrokerId) else {
            continue;
        };
        let runs_broker = facts
            .controllers
            .get(&id)
            .and_then(|readiness| readiness.runs_broker);
        let names_one_role = nodes.brokers.contains(&broker) != nodes.controllers.contains(&id);
        if !names_one_role
            || runs_broker == Some(false)
            || facts.image.brokers.get(broker).is_none()
        {
            continue;
        }
        nodes.brokers.insert(broker);
        nodes.controllers.insert(id);
        if runs_broker.is_none() {
            notes.push(format!(
                "controller {id} has not reported whether its process runs broker {id}, so both count as stopping"
            ));
        }
    }
    notes
}

/// Returns the readiness of a broker on which partitions can rely, or why they cannot.
fn check_broker<'a>(
    facts: &'a StopFacts,
    broker: &BrokerRegistration,
) -> Result<&'a NodeReadiness, &'static str> {
    let id = broker.broker_id;
    if broker.fenced {
        return Err("is fenced");
    }
    let readiness = facts.brokers.get(&id).ok_or("does not respond")?;
    if broker.in_controlled_shutdown || !readiness.ready {
        return Err("is shutting down or not ready");
    }
    facts
        .status(&format!("broker-{id}"))
        .ok_or("does not respond")?;
    match facts.heartbeat_ages_ms.get(&id) {
        Some(age_ms) if *age_ms < HEARTBEAT_AGE_MS_MAX => Ok(readiness),
        _ => Err("has sent no recent heartbeat"),
    }
}

/// Checks that the quorum can rely on a voter, and otherwise returns why it cannot.
fn check_voter(facts: &StopFacts, voter: &VoterStatus) -> Result<(), &'static str> {
    let id = voter.controller_id;
    facts
        .status(&format!("controller-{id}"))
        .ok_or("does not respond")?;
    if !facts.controllers.get(&id).ok_or("does not respond")?.ready {
        return Err("is shutting down or not ready");
    }
    if voter.disk_fault.is_some() {
        return Err("has a slow, failing or full disk");
    }
    if !QuorumHealth::from_status(&facts.quorum).is_alive(voter)
        || voter.log_end < Some(facts.committed_end)
    {
        return Err("is behind the active controller");
    }
    Ok(())
}

fn partition_at_risk(
    facts: &StopFacts,
    partition: &PartitionRef<'_>,
    nodes: &StoppingNodes,
    working: &BTreeMap<BrokerId, &NodeReadiness>,
) -> Option<PartitionAtRisk> {
    let state = partition.state;
    // No write depends on a replica outside the ISR, and a restart may be what repairs it.
    if !state.isr.iter().any(|id| nodes.brokers.contains(id)) {
        return None;
    }
    let name = format!("{}-{}", partition.topic.name, partition.partition);
    let is_working = |id: &BrokerId| {
        let directory = state.directory_of(*id);
        let is_sick = directory.is_some_and(|id| facts.sick_directories.contains(&id));
        // An idle follower stays in the ISR although it cannot replicate.
        let is_cut_off = facts
            .broken_links
            .iter()
            .any(|(from, to)| from == id && state.isr.contains(to) && working.contains_key(to));
        working.get(id).is_some_and(|broker| {
            !is_sick
                && !is_cut_off
                && !broker.replicas_out_of_service.contains(&name)
                && !broker.replicas_out_of_space.contains(&name)
        })
    };
    let others = state
        .replicas
        .iter()
        .copied()
        .filter(|id| !nodes.brokers.contains(id));
    let (remaining, waiting_for): (Vec<BrokerId>, Vec<BrokerId>) =
        others.partition(|id| state.isr.contains(id) && is_working(id));
    let required = facts
        .image
        .min_insync_replicas(&partition.topic.name, state);
    let effect = match remaining.len() {
        0 => StopEffect::Offline,
        count if count < required => StopEffect::BelowMinIsr,
        _ => return None,
    };
    Some(PartitionAtRisk {
        topic: partition.topic.name.clone(),
        partition: partition.partition,
        effect,
        remaining,
        required,
        waiting_for,
    })
}

fn quorum_at_risk(
    facts: &StopFacts,
    nodes: &StoppingNodes,
    notes: &mut Vec<String>,
) -> Option<QuorumAtRisk> {
    if nodes.controllers.is_empty() {
        return None;
    }
    let mut risk = QuorumAtRisk {
        remaining: Vec::new(),
        required: QuorumHealth::from_status(&facts.quorum).majority,
        waiting_for: Vec::new(),
    };
    for voter in &facts.quorum.voters {
        let id = voter.controller_id;
        match check_voter(facts, voter) {
            _ if nodes.controllers.contains(&id) => {}
            Ok(()) => risk.remaining.push(id),
            Err(fault) => {
                notes.push(format!("controller {id} {fault}"));
                risk.waiting_for.push(id);
            }
        }
    }
    (risk.remaining.len() < risk.required).then_some(risk)
}

fn summarize(report: &StopReport) -> String {
    let nodes = report.nodes.describe();
    let mut effects = Vec::new();
    for (count, effect) in [
        (report.partitions_offline, "go offline"),
        (
            report.partitions_below_min_isr,
            "be below min.insync.replicas",
        ),
    ] {
        if count > 0 {
            effects.push(format!("{} would {effect}", counted(count, "partition")));
        }
    }
    if report.quorum.is_some() {
        effects.push("the quorum would be lost".to_owned());
    }
    if effects.is_empty() {
        return format!("{nodes} can stop");
    }
    format!("without {nodes}, {}", effects.join(" and "))
}

#[cfg(test)]
mod can_stop_test;
