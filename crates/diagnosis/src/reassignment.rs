//! Explains the progress of a reassignment and what delays it.

use trimaran_metadata::PartitionState;
use trimaran_types::TopicPartition;

use crate::broker::{inactive_reason, return_command};
use crate::text::list;
use crate::{ClusterFacts, Explanation};

/// How much data the new replicas of a partition need, as the brokers report it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CopyProgress {
    /// The bytes to copy to all new replicas together.
    pub bytes_total: u64,
    /// The bytes that have not been copied yet.
    pub bytes_left: u64,
}

/// Explains the reassignment of a partition.
pub(crate) fn explain_reassignment(
    facts: &ClusterFacts,
    name: &TopicPartition,
    state: &PartitionState,
    progress: Option<CopyProgress>,
) -> Explanation {
    if !state.is_reassigning() {
        let replicas = list(&state.replicas);
        return Explanation::new(format!(
            "{name} is not being moved; it is on brokers {replicas}"
        ));
    }
    let target: Vec<_> = state.target_replicas().collect();
    let copied = progress.map_or_else(String::new, |progress| {
        let (total, left) = (progress.bytes_total, progress.bytes_left);
        let done = total.saturating_sub(left).saturating_mul(100);
        format!(", {}% copied", done.checked_div(total).unwrap_or(100))
    });
    let mut explanation = Explanation::new(format!(
        "{name} is being reassigned to brokers {}{copied}",
        list(&target)
    ));
    for broker in target.iter().filter(|replica| !state.isr.contains(replica)) {
        match facts.image.brokers.get(*broker) {
            Some(registration) if registration.is_active() => {
                explanation.add_cause(format!(
                    "broker {broker} is not in sync yet; it is catching up"
                ));
            }
            Some(registration) => {
                let cause = inactive_reason(facts, registration);
                explanation.add_cause(format!(
                    "it is STUCK: broker {broker} is out of service: {cause}"
                ));
                explanation.add_commands(return_command(facts, *broker));
            }
            None => {
                explanation.add_cause(format!("it is STUCK: broker {broker} has left the cluster"))
            }
        }
    }
    if state.leader.is_none() {
        explanation.add_cause("it is STUCK: the partition has no leader to replicate from");
        explanation.add_command(format!("trimaran explain partition {name}"));
    }
    explain_throttles(facts, state, &mut explanation);
    explanation.add_effect(
        "reads and writes continue; the old replicas remain until the new ones are in sync",
    );
    explanation.add_command("trimaran reassign list   (bytes and time left)");
    explanation.add_command(format!(
        "trimaran reassign cancel {name}   (keeps the original replicas)"
    ));
    explanation
}

/// Adds the throttles of the brokers that receive the new replicas, and that of the leader.
fn explain_throttles(facts: &ClusterFacts, state: &PartitionState, explanation: &mut Explanation) {
    let followers = state.adding_replicas.iter();
    let followers = followers.map(|it| (*it, "follower.replication.throttled.rate"));
    let leader = state.leader.filter(|_| !state.adding_replicas.is_empty());
    let leader = leader.map(|it| (it, "leader.replication.throttled.rate"));
    for (broker, rate) in followers.chain(leader) {
        let Some(bytes) = facts.image.broker_config(broker, rate) else {
            continue;
        };
        explanation.add_cause(format!(
            "broker {broker} is throttled to {bytes} bytes per second ({rate})"
        ));
        explanation.add_command(format!(
            "trimaran config unset {rate}   (removes the throttle)"
        ));
    }
}
