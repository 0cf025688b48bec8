//! Explains the progress of a reassignment and what delays it.

use trimaran_api::rest::ReassignmentData;
use trimaran_types::TopicPartition;

use super::broker::inactive_reason;
use super::{ClusterFacts, Explanation};
use crate::output::list;

/// Explains the reassignment of a partition, using the `progress` that the brokers report. Returns
/// `None` if the partition does not exist.
pub(crate) fn reassignment(
    facts: &ClusterFacts,
    name: &TopicPartition,
    progress: Option<&ReassignmentData>,
) -> Option<Explanation> {
    let topic = facts.image.topics.by_name(&name.topic)?;
    let state = topic.partition(name.partition)?;
    if !state.is_reassigning() {
        let replicas = list(&state.replicas);
        return Some(Explanation::new(format!(
            "{name} is not being moved; it is on brokers {replicas}"
        )));
    }
    let target: Vec<_> = state.target_replicas().collect();
    let copied = progress.and_then(|data| Some((data.bytes_total?, data.bytes_left?)));
    let copied = copied.map_or_else(String::new, |(total, left)| {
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
                explanation.add_command(facts.start_broker_command(*broker));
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
    let rate = "follower.replication.throttled.rate";
    let throttled = facts.image.brokers.iter().filter_map(|broker| {
        let id = broker.broker_id;
        let rate = facts.image.broker_config(id, rate)?;
        state.adding_replicas.contains(&id).then_some((id, rate))
    });
    for (broker, bytes) in throttled {
        explanation.add_cause(format!(
            "broker {broker} is throttled to {bytes} bytes per second ({rate})"
        ));
        explanation.add_command(format!(
            "trimaran config unset {rate}   (removes the throttle)"
        ));
    }
    explanation.add_effect(
        "reads and writes continue; the old replicas remain until the new ones are in sync",
    );
    explanation.add_command("trimaran reassign list   (bytes and time left)");
    explanation.add_command(format!(
        "trimaran reassign cancel {name}   (keeps the original replicas)"
    ));
    Some(explanation)
}
