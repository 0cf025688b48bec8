//! The simulated network, which loses and reorders messages.

use trimaran_types::{BrokerId, LeaderEpoch, MonotonicTime, Offset, PartitionEpoch};

use super::cluster::{Cluster, Mutant, index};
use super::node::{Record, Role, log_index, offset};
use crate::CommittedState;
use crate::follower::{self, FetchPosition, FetchedRecords, LeaderBounds, LeaderResponse};
use crate::leader::{
    Action, FetchDecision, FollowerFetch, IsrChange, IsrProposal, IsrResponse, Leader,
};

pub(super) enum Message {
    Fetch {
        to: BrokerId,
        position: FetchPosition,
        fetch: FollowerFetch,
    },
    FetchResponse {
        to: BrokerId,
        position: FetchPosition,
        response: LeaderResponse,
        records: Vec<Record>,
    },
    AlterPartition {
        from: BrokerId,
        proposal: IsrProposal,
        /// Whether this is a delayed attempt whose sender no longer waits for a response.
        is_abandoned: bool,
    },
    AlterPartitionResponse {
        to: BrokerId,
        epoch: LeaderEpoch,
        base: PartitionEpoch,
        response: IsrResponse,
        /// The partition state at the time of the response.
        state: CommittedState,
    },
}

impl Cluster {
    pub(super) fn send_fetch(&mut self, node_index: usize) {
        let node = &self.nodes[node_index];
        let Role::Follower(follower, leader) = &node.role else {
            return;
        };
        if node.stall_steps > 0 {
            return;
        }
        let Some(position) = follower.next_fetch() else {
            return;
        };
        let reports_unsynced = self.mutant == Mutant::FollowerReportsUnsyncedRecords;
        let fetch = FollowerFetch {
            replica: node.id,
            broker_epoch: node.broker_epoch,
            leader_epoch: position.leader_epoch,
            fetch_offset: position.fetch_offset,
            flushed_end: if reports_unsynced {
                position.fetch_offset
            } else {
                position.flushed_end
            },
            last_fetched_epoch: position.last_fetched_epoch,
            log_start: position.log_start,
        };
        self.network.push(Message::Fetch {
            to: *leader,
            position,
            fetch,
        });
    }

    pub(super) fn drop_message(&mut self) {
        if !self.network.is_empty() {
            let at = self.rng.index(self.network.len());
            // A lost ISR change would stay pending indefinitely. A real broker retries it until it
            // gets a response.
            let is_needed = matches!(
                self.network[at],
                Message::AlterPartition {
                    is_abandoned: false,
                    ..
                } | Message::AlterPartitionResponse { .. }
            );
            if !is_needed {
                self.network.swap_remove(at);
            }
        }
    }

    /// Delivers a randomly chosen message.
    pub(super) fn deliver(&mut self) {
        if self.network.is_empty() {
            return;
        }
        let at = self.rng.index(self.network.len());
        // Delay proposals, so that many events can happen before the controllers see one.
        if let Message::AlterPartition { is_abandoned, .. } = self.network[at]
            && self.rng.below(if is_abandoned { 24 } else { 8 }) > 0
        {
            return;
        }
        match self.network.swap_remove(at) {
            Message::Fetch {
                to,
                position,
                fetch,
            } => self.on_fetch(to, position, &fetch),
            Message::FetchResponse { to, .. } if self.nodes[index(to)].stall_steps > 0 => {}
            Message::FetchResponse {
                to,
                position,
                response,
                records,
            } => {
                self.on_fetch_response(to, &position, &response, records);
            }
            Message::AlterPartition {
                from,
                proposal,
                is_abandoned,
            } => self.on_alter_partition(from, proposal, is_abandoned),
            Message::AlterPartitionResponse {
                to,
                epoch,
                base,
                response,
                state,
            } => {
                if self.mutant == Mutant::ApplyIsrFromResponse && response == IsrResponse::Committed
                {
                    self.with_leader(to, epoch, |leader, now, actions| {
                        leader.on_state_committed(now, state, actions);
                    });
                } else {
                    self.deliver_isr_response(to, epoch, base, response);
                }
            }
        }
    }

    /// Handles an ISR proposal, or delays it and sends a retry. The fault that delays it may also
    /// stall the joining broker.
    fn on_alter_partition(&mut self, from: BrokerId, proposal: IsrProposal, is_abandoned: bool) {
        let (epoch, base) = (proposal.leader_epoch, proposal.partition_epoch);
        if is_abandoned {
            self.quorum.alter(from, &proposal);
        } else if self.rng.below(6) == 0 {
            if self.mutant != Mutant::IgnoreUnresolvedAttempts {
                self.deliver_isr_response(from, epoch, base, IsrResponse::NoResponse);
            }
            if let IsrChange::Expand(joining) = proposal.change
                && !self.is_healing
                && self.rng.below(2) == 0
            {
                self.nodes[index(joining)].stall_steps = self.rng.below(300);
                self.quorum.fence(joining);
            }
            for is_abandoned in [false, true] {
                let proposal = proposal.clone();
                self.network.push(Message::AlterPartition {
                    from,
                    proposal,
                    is_abandoned,
                });
            }
        } else {
            let response = self.quorum.alter(from, &proposal);
            self.network.push(Message::AlterPartitionResponse {
                to: from,
                epoch,
                base,
                response,
                state: self.quorum.state.clone(),
            });
        }
    }

    fn deliver_isr_response(
        &mut self,
        to: BrokerId,
        epoch: LeaderEpoch,
        base: PartitionEpoch,
        response: IsrResponse,
    ) {
        self.with_leader(to, epoch, |leader, now, actions| {
            leader.on_isr_response(now, base, response, actions);
        });
    }

    /// Calls `act` on the broker's `Leader` if it leads in `epoch`.
    fn with_leader(
        &mut self,
        id: BrokerId,
        epoch: LeaderEpoch,
        act: impl FnOnce(&mut Leader, MonotonicTime, &mut Vec<Action>),
    ) {
        let (now, node_index) = (self.now, index(id));
        let mut actions = Vec::new();
        if let Role::Leader(leader) = &mut self.nodes[node_index].role
            && leader.leader_epoch() == epoch
        {
            act(leader, now, &mut actions);
        }
        self.execute_actions(node_index, actions);
    }

    fn on_fetch(&mut self, to: BrokerId, position: FetchPosition, fetch: &FollowerFetch) {
        let (now, node_index) = (self.now, index(to));
        let mut role = std::mem::replace(&mut self.nodes[node_index].role, Role::IDLE);
        let mut actions = Vec::new();
        if let Role::Leader(leader) = &mut role {
            let host = &self.nodes[node_index];
            let response = leader.on_fetch(
                now,
                fetch,
                |epoch| host.end_offset_for_epoch(epoch),
                &mut actions,
            );
            let high_watermark = leader.high_watermark();
            let bounds = LeaderBounds {
                log_start: Offset(0),
                high_watermark,
            };
            let mut records = Vec::new();
            let response = match response {
                FetchDecision::Read { from, before } => {
                    let counted = &mut self.nodes[node_index].last_fetches;
                    counted.insert(fetch.replica, *fetch);
                    let host = &self.nodes[node_index];
                    let end = log_index(before).min(log_index(from) + 3);
                    records.extend_from_slice(&host.log[log_index(from)..end]);
                    let head = records.last().map(|record| FetchedRecords {
                        base_offset: from,
                        last_epoch: record.0,
                    });
                    LeaderResponse::Records {
                        bounds,
                        records: head,
                    }
                }
                FetchDecision::Diverging { epoch, end } => LeaderResponse::Diverging {
                    epoch,
                    end,
                    log_start: bounds.log_start,
                    records_end: None,
                },
                FetchDecision::Rejected(error) => LeaderResponse::Rejected { error, bounds },
            };
            self.network.push(Message::FetchResponse {
                to: fetch.replica,
                position,
                response,
                records,
            });
        }
        self.nodes[node_index].role = role;
        self.execute_actions(node_index, actions);
    }

    fn on_fetch_response(
        &mut self,
        to: BrokerId,
        position: &FetchPosition,
        response: &LeaderResponse,
        records: Vec<Record>,
    ) {
        let node = &mut self.nodes[index(to)];
        let mut role = std::mem::replace(&mut node.role, Role::IDLE);
        if let Role::Follower(follower, _) = &mut role {
            for action in follower
                .on_fetch_response(position, response, |epoch| node.end_offset_for_epoch(epoch))
            {
                match action {
                    follower::Action::Append => {
                        records.iter().for_each(|record| node.write(*record));
                        let _ = follower.on_append(offset(node.log.len()), node.last_epoch());
                    }
                    follower::Action::TruncateTo { to: end, .. }
                    | follower::Action::TruncateFullyAndStartAt { at: end } => {
                        node.truncate(end);
                        follower.on_truncate(node.positions(), node.last_epoch());
                    }
                    _ => {}
                }
            }
        }
        node.role = role;
    }
}
