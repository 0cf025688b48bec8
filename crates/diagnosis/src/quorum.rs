//! Explains whether the controllers have a quorum, and how many more of them may fail.

use trimaran_api::controller::{QuorumStatus, VoterStatus};
use trimaran_api::problems::RECOVER_FROM_BROKERS;
use trimaran_types::ControllerId;

use crate::text::age;
use crate::{ClusterFacts, Explanation, ProcessManager};

/// The effect of a lost quorum on clients.
const NO_QUORUM_EFFECT: &str = "metadata cannot change: topics cannot be created and failed leaders are \
     not replaced; brokers keep serving with the current leaders";

/// The number of reachable voters and the remaining fault tolerance.
///
/// A voter counts as alive if the leader had contact with it in the last two seconds, so the counts
/// are meaningful only in the leader's view.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct QuorumHealth {
    /// The leader, if one is known.
    leader: Option<ControllerId>,
    /// The total number of voters.
    pub voters: usize,
    /// The number of voters required for a quorum.
    pub majority: usize,
    /// The number of reachable voters.
    pub alive: usize,
    /// The number of reachable voters that lack committed entries.
    pub catching_up: usize,
    /// The number of further failures that the quorum tolerates.
    pub tolerated_failures: usize,
    /// Whether hung, failing or full disks leave too few voters to commit, although a majority responds.
    pub lacks_working_disks: bool,
}

impl QuorumHealth {
    /// Computes the counts from the leader's view of the quorum.
    pub fn from_status(status: &QuorumStatus) -> Self {
        let voters = status.voters.len();
        let majority = voters / 2 + 1;
        let mut health = Self {
            leader: status.leader_id,
            voters,
            majority,
            alive: 0,
            catching_up: 0,
            tolerated_failures: 0,
            lacks_working_disks: false,
        };
        let alive = Vec::from_iter(status.voters.iter().filter(|voter| health.is_alive(voter)));
        let reliable = alive.iter().filter(|voter| voter.disk_fault.is_none());
        let current = reliable
            .clone()
            .filter(|voter| !voter.is_catching_up)
            .count();
        let reliable = reliable.count();
        health.alive = alive.len();
        health.catching_up = alive.iter().filter(|voter| voter.is_catching_up).count();
        health.tolerated_failures = current.saturating_sub(majority);
        health.lacks_working_disks = reliable < majority && majority <= health.alive;
        health
    }

    /// Returns whether the voter is the leader or was in contact with it recently.
    pub fn is_alive(&self, voter: &VoterStatus) -> bool {
        /// Covers several heartbeats at the default interval of 250 ms.
        const CONTACT_TIMEOUT_MS: u64 = 2_000;
        self.leader == Some(voter.controller_id)
            || voter
                .last_contact_ms
                .is_some_and(|ms| ms < CONTACT_TIMEOUT_MS)
    }
}

/// Explains the quorum.
pub(crate) fn explain_quorum(facts: &ClusterFacts) -> Explanation {
    match &facts.quorum {
        Ok(status) => explain_status(facts, status),
        Err(cause) => {
            let mut explanation = Explanation::new(
                "there is NO QUORUM, or it cannot be reached: no controller reports its status",
            );
            explanation.add_cause(cause);
            explanation.add_effect(NO_QUORUM_EFFECT);
            explanation.add_command(facts.start_command("controller", &"N"));
            explanation.add_command(format!(
                "{RECOVER_FROM_BROKERS}   (only if the disks of all controllers are permanently lost)"
            ));
            explanation
        }
    }
}

fn explain_status(facts: &ClusterFacts, status: &QuorumStatus) -> Explanation {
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
        explanation.add_effect(NO_QUORUM_EFFECT);
        for voter in &status.voters {
            if voter.controller_id != status.observed_by {
                explanation.add_command(facts.start_command("controller", &voter.controller_id));
            }
        }
        let place = match facts.process_manager {
            ProcessManager::Systemd | ProcessManager::Dev => "",
            ProcessManager::Docker | ProcessManager::Kubernetes => {
                "; in a container that mounts the volume of a stopped controller"
            }
        };
        explanation.add_command(format!(
            "trimaran quorum recover DIR --dry-run   (only if their disks are permanently lost; stop \
             controller {} first, whose metadata.log.dir is DIR{place})",
            status.observed_by
        ));
        return explanation;
    };
    let mut explanation = Explanation::new(format!(
        "controller {leader} leads, {} of {voters} controllers are reachable",
        health.alive
    ));
    explain_voters(facts, status, &mut explanation);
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

/// Adds the voters on which the quorum cannot rely.
fn explain_voters(facts: &ClusterFacts, status: &QuorumStatus, explanation: &mut Explanation) {
    let health = QuorumHealth::from_status(status);
    for voter in &status.voters {
        if let Some(fault) = &voter.disk_fault {
            let id = voter.controller_id;
            explanation.add_cause(format!(
                "the disk of controller {id} is unreliable: {fault}"
            ));
            explanation.add_command(format!("repair or replace the disk of controller {id}"));
        }
    }
    let catching_up = status
        .voters
        .iter()
        .filter(|it| it.is_catching_up && health.is_alive(it));
    for id in catching_up.map(|voter| voter.controller_id) {
        explanation.add_cause(format!(
            "controller {id} lacks committed entries, and does not count until it has copied them"
        ));
        explanation.add_command("trimaran health --wait");
    }
    for voter in status.voters.iter().filter(|voter| !health.is_alive(voter)) {
        let id = voter.controller_id;
        explanation.add_cause(format!(
            "controller {id} at {} is not responding; last contact {}",
            voter.address,
            age(voter.last_contact_ms)
        ));
        explanation.add_command(facts.start_command("controller", &id));
        if health.alive >= health.majority {
            explanation.add_command(format!(
                "trimaran quorum remove {id}   (if its disk is lost, or it cannot start; then add a new one)"
            ));
        }
    }
}
