//! Notes about clusters whose nodes run different releases.

use trimaran_api::controller::NodeFeatures;
use trimaran_types::BrokerId;

use crate::{ClusterFacts, Explanation, QuorumHealth};

/// Returns informational notes about the nodes' releases.
pub(crate) fn release_notes(facts: &ClusterFacts) -> Vec<Explanation> {
    let Some(status) = &facts.features else {
        return Vec::new();
    };
    let level = status.metadata_version;
    let newest = status
        .nodes
        .iter()
        .filter_map(|node| node.metadata_version_max);
    let newest = newest.max().unwrap_or(level);
    let mut notes = Vec::new();
    let is_older = |node: &&NodeFeatures| {
        node.metadata_version_max
            .is_some_and(|supported| supported < newest)
    };
    let older: Vec<&NodeFeatures> = status.nodes.iter().filter(is_older).collect();
    if !older.is_empty() {
        let mut mixed = Explanation::new(format!(
            "nodes run different releases: the cluster stays at metadata.version {level} until \
             all nodes support a newer one"
        ));
        for node in older {
            let (release, supported) = (node.version.as_deref(), node.metadata_version_max);
            mixed.add_cause(format!(
                "{} runs release {}, which supports metadata.version {}; other nodes support \
                 {newest}",
                node.node,
                release.unwrap_or("unknown"),
                supported.unwrap_or(level),
            ));
        }
        mixed.add_command("trimaran features describe   (which nodes need the newer release)");
        notes.push(mixed);
    } else if status
        .metadata_version_possible
        .is_some_and(|possible| possible > level)
    {
        let mut ready = Explanation::new(format!(
            "every node supports metadata.version {newest}, but the cluster is at {level}"
        ));
        ready.add_command("trimaran features upgrade");
        notes.push(ready);
    }
    let unresponsive = status.nodes.iter().filter(|node| node.version.is_none());
    let unresponsive: Vec<&str> = unresponsive.map(|node| node.node.as_str()).collect();
    let unresponsive: Vec<&str> = unresponsive
        .into_iter()
        .filter(|node| is_alive(facts, node))
        .collect();
    if !unresponsive.is_empty() {
        let mut unreachable = Explanation::new(format!(
            "{} is alive, but does not respond to the active controller's requests",
            unresponsive.join(", ")
        ));
        unreachable.add_cause(
            "the network allows connections in one direction only, or the node is overloaded",
        );
        unreachable.add_command("trimaran features describe   (check whether it responds now)");
        notes.push(unreachable);
    }
    notes
}

/// Returns whether the node is in contact with the active controller.
fn is_alive(facts: &ClusterFacts, node: &str) -> bool {
    if let Some(id) = node.strip_prefix("broker-").and_then(|id| id.parse().ok()) {
        let broker = facts.image.brokers.get(BrokerId(id));
        return broker.is_some_and(|broker| broker.is_active());
    }
    let Ok(quorum) = &facts.quorum else {
        return false;
    };
    let health = QuorumHealth::from_status(quorum);
    let mut voters = quorum.voters.iter();
    voters.any(|voter| {
        health.is_alive(voter) && node == format!("controller-{}", voter.controller_id)
    })
}
