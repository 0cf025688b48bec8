//! Explains whether the controllers have a quorum, and how many more of them may fail.

use super::{ClusterFacts, Explanation};
use crate::output::age;
use crate::quorum::QuorumHealth;

/// Explains the quorum.
pub(crate) fn quorum(facts: &ClusterFacts) -> Explanation {
    let status = &facts.quorum;
    let health = QuorumHealth::from_status(status);
    let QuorumHealth {
        voters, majority, ..
    } = health;
    let Some(leader) = status.leader_id else {
        let mut explanation = Explanation::new(format!(
            "there is NO QUORUM: none of the {voters} controllers is the leader, according to \
             controller {}",
            status.observed_by
        ));
        explanation.add_cause(format!(
            "fewer than {majority} controllers are running and can reach each other, or an \
             election is in progress"
        ));
        explanation.add_effect(
            "metadata cannot change: topics cannot be created and failed leaders are not \
             replaced; brokers keep serving with the current leaders",
        );
        for voter in &status.voters {
            if voter.controller_id != status.observed_by {
                explanation.add_command(facts.start_command("controller", &voter.controller_id));
            }
        }
        explanation.add_command(
            "trimaran quorum recover DIR --dry-run   (only if their disks are permanently lost)",
        );
        return explanation;
    };
    let mut explanation = Explanation::new(format!(
        "controller {leader} leads, {} of {voters} controllers are reachable",
        health.alive
    ));
    for voter in status.voters.iter().filter(|voter| !health.is_alive(voter)) {
        let id = voter.controller_id;
        explanation.add_cause(format!(
            "controller {id} at {} is not responding; last contact {}",
            voter.address,
            age(voter.last_contact_ms)
        ));
        explanation.add_command(facts.start_command("controller", &id));
    }
    explanation.add_effect(match health.tolerated_failures {
        0 if voters == 1 => {
            "there is only one controller: if it fails, metadata cannot change".to_owned()
        }
        0 => "with one more failure, metadata could no longer change".to_owned(),
        1 => "one more controller may fail".to_owned(),
        spare => format!("{spare} more controllers may fail"),
    });
    explanation
}
