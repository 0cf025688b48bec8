//! Why a partition lacks a leader or replicas.

use trimaran_metadata::{ChangeReason, PartitionRef, PartitionState};
use trimaran_types::{BrokerId, TopicPartition};

use super::broker::inactive_reason;
use super::{Explanation, Facts};
use crate::output::list;

/// The partition of this name, if there is one.
pub(super) fn find<'a>(facts: &'a Facts, name: &TopicPartition) -> Option<PartitionRef<'a>> {
    let topic = facts.image.topics.by_name(&name.topic)?;
    Some(PartitionRef {
        topic,
        partition: name.partition,
        state: topic.partition(name.partition)?,
    })
}

/// Explains a partition.
pub(crate) fn of(facts: &Facts, found: PartitionRef<'_>) -> Explanation {
    let state = found.state;
    let name = format!("{}-{}", found.topic.name, found.partition);
    let (in_sync, all) = (state.isr.len(), state.replicas.len());
    let led = match state.leader {
        Some(leader) => format!("is led by broker {leader}"),
        None => "has NO LEADER".to_owned(),
    };
    let since = facts.ago(state.last_change.origin.at);
    let mut explanation = Explanation::new(format!(
        "{name} {led}, {in_sync} of {all} replicas in sync; last change {since}: {}",
        state.last_change.reason
    ));
    for broker in state.replicas.iter().filter(|it| !state.isr.contains(it)) {
        explain_out_of_sync(facts, found, *broker, &mut explanation);
    }
    if state.leader.is_none() {
        without_leader(facts, found, &mut explanation);
    } else {
        tolerance(facts, found, &mut explanation);
    }
    explanation
}

/// Why a replica is not in sync.
fn explain_out_of_sync(
    facts: &Facts,
    found: PartitionRef<'_>,
    broker: BrokerId,
    explanation: &mut Explanation,
) {
    let state = found.state;
    let Some(registration) = facts.image.brokers.get(broker) else {
        explanation.add_cause(format!(
            "broker {broker} has left the cluster, and its replica with it"
        ));
        explanation.add_command("trimaran rebalance --execute   (others take its replicas)");
        return;
    };
    if !registration.is_active() {
        explanation.add_cause(format!(
            "broker {broker} is out of service: {}",
            inactive_reason(facts, registration)
        ));
        if registration.fenced {
            explanation.add_command(facts.start_of_broker(broker));
        }
        return;
    }
    let is_gone = state
        .directory_of(broker)
        .is_some_and(|directory| !registration.directories.contains(&directory));
    let is_about_it = state.last_change.broker == Some(broker);
    let cause = if state.adding_replicas.contains(&broker) {
        "is being added to the partition, and copies it"
    } else if is_gone {
        "lost the log directory of the replica, and copies it again"
    } else {
        match state.last_change.reason {
            ChangeReason::IsrShrunkByLag if is_about_it => "fell behind the leader",
            ChangeReason::ReplicaDamaged if is_about_it => {
                "found its replica damaged, and copies it again"
            }
            ChangeReason::DirectoryFailed if is_about_it => "reported that its directory failed",
            _ => "is in service, and copies what it lacks",
        }
    };
    explanation.add_cause(format!("broker {broker} {cause}"));
    explanation.add_command(format!(
        "curl http://{}/readyz   (what broker {broker} says of it)",
        registration.client_address
    ));
}

/// Explains which replicas could lead, and the cost of an unclean election.
fn without_leader(facts: &Facts, found: PartitionRef<'_>, explanation: &mut Explanation) {
    let state = found.state;
    let holders = state.isr.iter().chain(&state.eligible_leader_replicas);
    let holders: Vec<BrokerId> = holders.copied().collect();
    let last = state.last_known_eligible.first().copied();
    explanation.add_effect("nobody can read or write it");
    match (&holders[..], last) {
        ([], None) => explanation.add_cause("no replica is known to hold every acknowledged record"),
        ([], Some(last)) => explanation.add_cause(format!(
            "no replica surely holds every acknowledged record; broker {last} led last, and leads again once it \
             is back with its log"
        )),
        ([holder], _) => explanation.add_cause(format!(
            "only broker {holder} surely holds every acknowledged record, so nobody else may lead"
        )),
        _ => explanation.add_cause(format!(
            "only brokers {} surely hold every acknowledged record, so nobody else may lead",
            list(&holders)
        )),
    }
    let missing = holders.into_iter().chain(last);
    for holder in missing.filter(|it| !facts.image.brokers.is_active(*it)) {
        explanation.add_command(facts.start_of_broker(holder));
    }
    explanation.add_command(format!(
        "trimaran elect {}-{} --unclean --dry-run   (who else could lead, and what would be LOST)",
        found.topic.name, found.partition
    ));
}

/// Those out of sync that hold every acknowledged record, too (KIP-966).
fn eligible(state: &PartitionState, explanation: &mut Explanation) {
    let eligible = &state.eligible_leader_replicas;
    if !eligible.is_empty() {
        explanation.add_cause(format!(
            "broker {} holds every acknowledged record, too, and may lead (eligible leader replicas)",
            list(eligible)
        ));
    }
}

/// Explains whether the partition accepts writes and how many more failures it tolerates.
fn tolerance(facts: &Facts, found: PartitionRef<'_>, explanation: &mut Explanation) {
    let (name, state) = (&found.topic.name, found.state);
    let minimum = facts.image.min_insync_replicas(name, state);
    let in_sync = state.isr.len();
    match in_sync.checked_sub(minimum) {
        None => {
            explanation.add_cause(format!(
                "{in_sync} in sync, and min.insync.replicas is {minimum}"
            ));
            eligible(state, explanation);
            explanation.add_effect(
                "writes with acks=all are refused, and readers see nothing new until another replica is \
                 in sync",
            );
        }
        Some(0) if state.replicas.len() > minimum => explanation.add_effect(
            "reads and writes go on; with one more failure, writes with acks=all would be refused",
        ),
        Some(0) => explanation.add_effect(format!(
            "reads and writes go on; all {minimum} in-sync replicas are needed for writes"
        )),
        Some(spare) => explanation.add_effect(format!(
            "reads and writes go on, and {spare} more of its brokers may fail"
        )),
    }
}
