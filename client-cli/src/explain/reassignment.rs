//! How far a reassignment is, and what holds it up.

use trimaran_api::rest::ReassignmentData;
use trimaran_types::TopicPartition;

use super::broker::inactive_reason;
use super::{Explanation, Facts};
use crate::output::list;

/// Explains the move of a partition; `None` when there is no such partition. `progress` is what the brokers
/// say of it.
pub(crate) fn reassignment(
    facts: &Facts,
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
    let copied = progress.and_then(|it| Some((it.bytes_total?, it.bytes_left?)));
    let copied = copied.map_or_else(String::new, |(total, left)| {
        let done = total.saturating_sub(left).saturating_mul(100);
        format!(", {}% copied", done.checked_div(total).unwrap_or(100))
    });
    let mut explanation = Explanation::new(format!(
        "{name} is being reassigned to brokers {}{copied}",
        list(&target)
    ));
    for broker in target.iter().filter(|it| !state.isr.contains(it)) {
        match facts.image.brokers.get(*broker) {
            Some(known) if known.is_active() => {
                explanation.add_cause(format!("broker {broker} is not in sync yet; it copies"));
            }
            Some(known) => {
                let cause = inactive_reason(facts, known);
                explanation.add_cause(format!(
                    "it is STUCK: broker {broker} is out of service: {cause}"
                ));
                explanation.add_command(facts.start_of_broker(*broker));
            }
            None => {
                explanation.add_cause(format!("it is STUCK: broker {broker} has left the cluster"))
            }
        }
    }
    if state.leader.is_none() {
        explanation.add_cause("it is STUCK: the partition has no leader to copy from");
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
            "broker {broker} may copy {bytes} bytes a second at most ({rate})"
        ));
        explanation.add_command(format!(
            "trimaran config unset {rate}   (as fast as it goes)"
        ));
    }
    explanation.add_effect(
        "reads and writes go on as before; the old replicas count until the new ones are in sync",
    );
    explanation.add_command("trimaran reassign list   (bytes and time left)");
    explanation.add_command(format!(
        "trimaran reassign cancel {name}   (it stays where it was)"
    ));
    Some(explanation)
}
