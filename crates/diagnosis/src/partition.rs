//! Explains why a partition is leaderless or under-replicated.

use trimaran_metadata::{ChangeReason, PartitionRef, PartitionState};
use trimaran_types::{BrokerId, DirectoryId};

use crate::broker::{inactive_reason, readiness_url, return_command};
use crate::text::list;
use crate::{ClusterFacts, Explanation};

/// Explains a partition's leader, ISR and fault tolerance.
pub(crate) fn explain_partition(facts: &ClusterFacts, partition: PartitionRef<'_>) -> Explanation {
    let state = partition.state;
    let name = format!("{}-{}", partition.topic.name, partition.partition);
    let (in_sync, replica_count) = (state.isr.len(), state.replicas.len());
    let leader_text = match state.leader {
        Some(leader) => format!("is led by broker {leader}"),
        None => "has NO LEADER".to_owned(),
    };
    let since = facts.format_age(state.last_change.origin.at);
    let mut explanation = Explanation::new(format!(
        "{name} {leader_text}, {in_sync} of {replica_count} replicas in sync; last change {since}: {}",
        state.last_change.reason
    ));
    if state.leader.is_some() && !state.history.holders().is_empty() {
        explain_kept_records(facts, &name, state, &mut explanation);
        return explanation;
    }
    for broker in state
        .replicas
        .iter()
        .filter(|replica| !state.isr.contains(replica))
    {
        explain_out_of_sync(facts, partition, *broker, &mut explanation);
    }
    if state.leader.is_none() {
        explain_leaderless(facts, partition, &mut explanation);
    } else {
        explain_fault_tolerance(facts, partition, &mut explanation);
    }
    explanation
}

/// Explains that the leader lacks committed records, and how to choose between the logs.
fn explain_kept_records(
    facts: &ClusterFacts,
    name: &str,
    state: &PartitionState,
    explanation: &mut Explanation,
) {
    let former = state.history.former_holders();
    let mut holders = state.history.holders().to_vec();
    holders.retain(|holder| !former.contains(holder));
    if !holders.is_empty() {
        explanation.add_cause(format!(
            "broker {} keeps committed records that are missing on the leader",
            list(&holders)
        ));
    }
    if !former.is_empty() {
        explanation.add_cause(format!(
            "broker {} had committed records that are missing on the leader, but its replica has since \
             been emptied or removed; after --discard, `trimaran log compare --restore` returns them from its old disk",
            list(former)
        ));
    }
    explanation
        .add_effect("writes are rejected, because they would reuse the offsets of those records");
    for holder in holders
        .iter()
        .filter(|it| !facts.image.brokers.is_active(**it))
    {
        explanation.add_commands(return_command(facts, *holder));
    }
    let has_running_holder = holders.iter().any(|it| facts.image.brokers.is_active(*it));
    if !state.history.is_recovering && has_running_holder {
        explanation.add_command(format!("trimaran elect --recover {name}"));
    }
    explanation.add_command(format!(
        "trimaran elect --discard {name}   (gives up those records)"
    ));
}

/// Adds the reason why the replica on `broker` is not in the ISR.
fn explain_out_of_sync(
    facts: &ClusterFacts,
    partition: PartitionRef<'_>,
    broker: BrokerId,
    explanation: &mut Explanation,
) {
    let state = partition.state;
    let Some(registration) = facts.image.brokers.get(broker) else {
        explanation.add_cause(format!(
            "broker {broker} has left the cluster, so its replica is lost"
        ));
        explanation
            .add_command("trimaran rebalance --execute   (moves its replicas to other brokers)");
        return;
    };
    if !registration.is_active() {
        explanation.add_cause(format!(
            "broker {broker} is out of service: {}",
            inactive_reason(facts, registration)
        ));
        if registration.fenced {
            explanation.add_commands(return_command(facts, broker));
        }
        return;
    }
    let is_directory_lost = state
        .directory_of(broker)
        .is_some_and(|directory| !registration.directories.contains(&directory));
    let change_concerns_broker = state.last_change.broker == Some(broker);
    let is_damaged =
        change_concerns_broker && state.last_change.reason == ChangeReason::ReplicaDamaged;
    let cause = if state.adding_replicas.contains(&broker) {
        "is being added to the partition and is catching up"
    } else if is_damaged && state.leader.is_none() {
        "took its replica out of service after damage or a panic, and has no leader to copy from; see \
         \"A damaged log\" in docs/operate/recovery.md"
    } else if is_damaged {
        "took its replica out of service after damage or a panic, and is catching up"
    } else if is_directory_lost && state.leader.is_none() {
        "lacks the replica's log directory, and has no leader to copy from; mount its disk again, and \
         restart the broker"
    } else if is_directory_lost {
        "lost the replica's log directory and is replicating the partition again"
    } else {
        match state.last_change.reason {
            ChangeReason::IsrShrunkByLag if change_concerns_broker => "fell behind the leader",
            ChangeReason::DirectoryFailed if change_concerns_broker => {
                "reported that its directory failed"
            }
            _ if state.leader.is_none() => "is in service, but has no leader to catch up with",
            _ => "is in service and is catching up",
        }
    };
    explanation.add_cause(format!("broker {broker} {cause}"));
    explanation.add_command(format!(
        "curl {}   (shows the replica status of broker {broker})",
        readiness_url(registration)
    ));
}

/// Explains which replicas could lead, and the cost of an unclean election.
fn explain_leaderless(
    facts: &ClusterFacts,
    partition: PartitionRef<'_>,
    explanation: &mut Explanation,
) {
    let state = partition.state;
    let holders = state.isr.iter().chain(&state.eligible_leader_replicas);
    let holders: Vec<BrokerId> = holders.copied().collect();
    let last = state.last_known_eligible.first().copied();
    explanation.add_effect("the partition cannot be read or written");
    match (&holders[..], last) {
        ([], None) => {
            explanation.add_cause("no replica is known to hold every acknowledged record")
        }
        ([], Some(last)) => explanation.add_cause(format!(
            "no replica is known to have every acknowledged record; broker {last} was the last \
             leader, and will lead again once it returns with its log"
        )),
        ([holder], _) => explanation.add_cause(format!(
            "only broker {holder} is known to have every acknowledged record, so no other broker \
             may lead"
        )),
        _ => explanation.add_cause(format!(
            "only brokers {} are known to have every acknowledged record, so no other broker may \
             lead",
            list(&holders)
        )),
    }
    if state
        .history
        .restarted
        .iter()
        .any(|it| facts.image.brokers.is_active(*it))
    {
        explanation.add_cause(
            "a broker that has crashed may have an outdated disk, so the election waits up to a \
             minute to compare its log with those of the other replicas",
        );
    }
    let missing = holders.into_iter().chain(last);
    for holder in missing.filter(|replica| !facts.image.brokers.is_active(*replica)) {
        explanation.add_commands(return_command(facts, holder));
    }
    let could_lead = |replica: &BrokerId| {
        facts.image.brokers.is_active(*replica)
            && state.directory_of(*replica) != Some(DirectoryId::LOST)
    };
    if state.replicas.iter().any(could_lead) {
        explanation.add_command(format!(
            "trimaran elect {}-{} --unclean --dry-run   (shows which other replica could lead, and \
             what would be LOST)",
            partition.topic.name, partition.partition
        ));
    }
}

/// Adds the eligible leader replicas, which are outside the ISR but have every acknowledged record
/// (KIP-966).
fn explain_eligible_replicas(state: &PartitionState, explanation: &mut Explanation) {
    let eligible = &state.eligible_leader_replicas;
    if !eligible.is_empty() {
        explanation.add_cause(format!(
            "broker {} also has every acknowledged record and may lead (eligible leader replicas)",
            list(eligible)
        ));
    }
}

/// Explains whether the partition accepts writes and how many more failures it tolerates.
fn explain_fault_tolerance(
    facts: &ClusterFacts,
    partition: PartitionRef<'_>,
    explanation: &mut Explanation,
) {
    let (name, state) = (&partition.topic.name, partition.state);
    let minimum = facts.image.min_insync_replicas(name, state);
    let in_sync = state.isr.len();
    match in_sync.checked_sub(minimum) {
        None => {
            explanation.add_cause(format!(
                "{in_sync} in sync, and min.insync.replicas is {minimum}"
            ));
            explain_eligible_replicas(state, explanation);
            explanation.add_effect(
                "writes with acks=all are rejected, and consumers see no new records until \
                 another replica is in sync",
            );
        }
        Some(0) if state.replicas.len() > minimum => explanation.add_effect(
            "reads and writes continue; with one more failure, writes with acks=all would be \
             rejected",
        ),
        Some(0) => explanation.add_effect(format!(
            "reads and writes continue; all {minimum} in-sync replicas are needed for writes"
        )),
        Some(spare) => explanation.add_effect(format!(
            "reads and writes continue, and {spare} more of its brokers may fail"
        )),
    }
}
