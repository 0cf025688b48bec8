//! Whether the controllers can decide, and how many more of them may fail.

use super::{Explanation, Facts};
use crate::output::age;
use crate::quorum::QuorumHealth;

/// Explains the quorum.
pub(crate) fn quorum(facts: &Facts) -> Explanation {
    let status = &facts.quorum;
    let strength = QuorumHealth::from_status(status);
    let QuorumHealth {
        voters, majority, ..
    } = strength;
    let Some(leader) = status.leader_id else {
        let mut explanation = Explanation::new(format!(
            "there is NO QUORUM: none of {voters} controllers leads, says controller {}",
            status.observed_by
        ));
        explanation.add_cause(format!(
            "fewer than {majority} controllers run and reach each other, or they are about to elect one"
        ));
        explanation.add_effect(
            "nothing can be changed: no topics, no leaders in the place of failed ones; brokers serve on with \
             the leaders they have",
        );
        for voter in &status.voters {
            if voter.controller_id != status.observed_by {
                explanation.add_command(facts.start("controller", &voter.controller_id));
            }
        }
        explanation.add_command(
            "trimaran quorum recover DIR --dry-run   (only if their disks are lost for good)",
        );
        return explanation;
    };
    let mut explanation = Explanation::new(format!(
        "controller {leader} leads, {} of {voters} controllers take part",
        strength.alive
    ));
    for voter in status.voters.iter().filter(|it| !strength.is_alive(it)) {
        let id = voter.controller_id;
        explanation.add_cause(format!(
            "controller {id} at {} does not answer; last heard of {}",
            voter.address,
            age(voter.last_contact_ms)
        ));
        explanation.add_command(facts.start("controller", &id));
    }
    explanation.add_effect(match strength.spare {
        0 if voters == 1 => "there is one controller: without it nothing can be changed".to_owned(),
        0 => "with one more failure nothing could be changed any more".to_owned(),
        1 => "one more controller may fail".to_owned(),
        spare => format!("{spare} more controllers may fail"),
    });
    explanation
}
