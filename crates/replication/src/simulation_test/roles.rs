//! Applies partition state changes to a node, and executes its leader's actions.

use trimaran_types::LeaderEpoch;

use super::cluster::{Cluster, Mutant, settings};
use super::network::Message;
use super::node::{Node, Role};
use crate::follower::Follower;
use crate::leader::{Action, FollowerFetch, Leader, LeaderStart, Suspended};

impl Cluster {
    /// Applies the controllers' committed state to the node.
    pub(super) fn apply_metadata(&mut self, node_index: usize) {
        let node = &mut self.nodes[node_index];
        if !node.alive
            || self.feed_stall_steps > 0
            || self
                .stale_leader
                .is_some_and(|(stale_index, _)| stale_index == node_index)
        {
            return;
        }
        let (state, now) = (self.quorum.state.clone(), self.now);
        let mut actions = Vec::new();
        if node.epoch() == Some(state.leader_epoch) && self.quorum.leader.is_some() {
            if let Role::Leader(leader) = &mut node.role {
                let settings = settings(self.quorum.min_isr);
                leader.on_settings_changed(now, settings, &mut actions);
                leader.on_peers_changed(now, self.quorum.peers.clone(), &mut actions);
                leader.on_state_committed(now, state, &mut actions);
            }
        } else {
            actions = self.change_role(node_index);
        }
        self.execute_actions(node_index, actions);
    }

    /// Ends the node's current role and starts the one that the committed state assigns.
    fn change_role(&mut self, node_index: usize) -> Vec<Action> {
        let (state, leader) = (self.quorum.state.clone(), self.quorum.leader);
        let (now, mutant, node) = (self.now, self.mutant, &mut self.nodes[node_index]);
        let (id, epoch) = (node.id, state.leader_epoch);
        let high_watermark = node.high_watermark();
        let suspended = match std::mem::replace(&mut node.role, Role::IDLE) {
            Role::Leader(leader) => Some(leader.suspend()),
            Role::Idle(suspended) => suspended,
            Role::Follower(..) => None,
        };
        node.checkpointed_high_watermark = high_watermark;
        match leader {
            None => {
                node.role = Role::Idle(suspended);
                Vec::new()
            }
            Some(leader) if leader == id => {
                node.assign_epoch(epoch, node.positions().log_end);
                let start = LeaderStart {
                    local_id: id,
                    committed: state,
                    settings: settings(self.quorum.min_isr),
                    peers: self.quorum.peers.clone(),
                    positions: node.positions(),
                    high_watermark,
                };
                let (mut leader, mut actions) =
                    start_or_resume_leader(now, suspended, start, &mut self.carried_over);
                if mutant == Mutant::KeepPositionsAcrossEpochs {
                    replay_stale_fetches(&mut leader, node, epoch, &mut actions);
                }
                node.last_fetches.clear();
                node.role = Role::Leader(Box::new(leader));
                actions
            }
            Some(leader) => {
                // This mutant truncates as Kafka did before KIP-101.
                if mutant == Mutant::TruncateToHighWatermark {
                    node.truncate(high_watermark);
                }
                // An epoch that this node led without writing is forgotten: records of older
                // epochs may follow now.
                let positions = node.positions();
                node.truncate(positions.log_end);
                let last = node.last_epoch();
                let follower = Follower::start(epoch, positions, last, high_watermark);
                node.role = Role::Follower(follower, leader);
                let error = trimaran_types::KafkaError::NotLeaderOrFollower;
                suspended.map_or_else(Vec::new, |suspended| suspended.reject_all(error))
            }
        }
    }

    pub(super) fn execute_actions(&mut self, node_index: usize, actions: Vec<Action>) {
        for action in actions {
            match action {
                Action::AdvanceHighWatermark { .. } => {}
                Action::Acknowledge {
                    waiter,
                    base_offset,
                } => {
                    let value = self
                        .waiting
                        .remove(&waiter)
                        .expect("an append completes only once");
                    let before = self.acknowledged.insert(base_offset, value);
                    assert_eq!(before, None, "two acknowledgements for one offset");
                }
                Action::Reject { waiter, .. } => {
                    self.waiting
                        .remove(&waiter)
                        .expect("an append completes only once");
                }
                Action::ReportStraggler(_) | Action::RecordPace { .. } => {}
                Action::ProposeIsr(proposal) => {
                    self.network.push(Message::AlterPartition {
                        from: self.nodes[node_index].id,
                        proposal,
                        is_abandoned: false,
                    });
                }
            }
        }
    }
}

fn start_or_resume_leader(
    now: trimaran_types::MonotonicTime,
    suspended: Option<Suspended>,
    start: LeaderStart,
    carried_over: &mut u64,
) -> (Leader, Vec<Action>) {
    match suspended {
        Some(suspended) => {
            *carried_over += u64::try_from(suspended.waiter_count()).unwrap();
            suspended.resume(now, start)
        }
        None => Leader::start(now, start),
    }
}

/// Implements the mutant that treats fetches from an earlier epoch as current.
fn replay_stale_fetches(
    leader: &mut Leader,
    node: &Node,
    leader_epoch: LeaderEpoch,
    actions: &mut Vec<Action>,
) {
    for stale_fetch in node.last_fetches.values() {
        let fetch = FollowerFetch {
            leader_epoch,
            last_fetched_epoch: None,
            ..*stale_fetch
        };
        let now = trimaran_types::MonotonicTime(0);
        leader.on_fetch(now, &fetch, |_| None, actions);
    }
}
