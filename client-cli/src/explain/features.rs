//! Notes about clusters whose nodes run different releases.

use trimaran_api::controller::NodeFeatures;
use trimaran_types::BrokerId;

use super::{Explanation, Facts};
use crate::quorum::QuorumHealth;

/// Returns informational notes about the nodes' releases.
pub(crate) fn features(facts: &Facts) -> Vec<Explanation> {
    let Some(status) = &facts.features else {
        return Vec::new();
    };
    let level = status.metadata_version;
    let newest = status.nodes.iter().filter_map(|it| it.metadata_version_max);
    let newest = newest.max().unwrap_or(level);
    let mut notes = Vec::new();
    let behind = |it: &&NodeFeatures| it.metadata_version_max.is_some_and(|known| known < newest);
    let older: Vec<&NodeFeatures> = status.nodes.iter().filter(behind).collect();
    if !older.is_empty() {
        let mut mixed = Explanation::new(format!(
            "nodes of different releases: the cluster stays at metadata.version {level} until all know more"
        ));
        for node in older {
            let (release, known) = (node.version.as_deref(), node.metadata_version_max);
            mixed.add_cause(format!(
                "{} runs release {}, which knows metadata.version {}; others know {newest}",
                node.node,
                release.unwrap_or("unknown"),
                known.unwrap_or(level),
            ));
        }
        mixed.add_command("trimaran features describe   (which nodes need the newer release)");
        notes.push(mixed);
    } else if status
        .metadata_version_possible
        .is_some_and(|it| it > level)
    {
        let mut ready = Explanation::new(format!(
            "every node knows metadata.version {newest}, and the cluster is at {level}"
        ));
        ready.add_command("trimaran features upgrade");
        notes.push(ready);
    }
    let unresponsive = status.nodes.iter().filter(|it| it.version.is_none());
    let unresponsive: Vec<&str> = unresponsive.map(|it| it.node.as_str()).collect();
    let unresponsive: Vec<&str> = unresponsive
        .into_iter()
        .filter(|it| is_alive(facts, it))
        .collect();
    if !unresponsive.is_empty() {
        let mut unreachable = Explanation::new(format!(
            "{} sends signs of life, and does not answer the active controller",
            unresponsive.join(", ")
        ));
        unreachable.add_cause(
            "the network lets connections through in one direction only, or it is overloaded",
        );
        unreachable.add_command("trimaran features describe   (whether it answers by now)");
        notes.push(unreachable);
    }
    notes
}

/// Returns whether the node is in contact with the active controller.
fn is_alive(facts: &Facts, node: &str) -> bool {
    if let Some(id) = node.strip_prefix("broker-").and_then(|id| id.parse().ok()) {
        let broker = facts.image.brokers.get(BrokerId(id));
        return broker.is_some_and(|it| it.is_active());
    }
    let strength = QuorumHealth::from_status(&facts.quorum);
    let mut voters = facts.quorum.voters.iter();
    voters.any(|it| strength.is_alive(it) && node == format!("controller-{}", it.controller_id))
}
