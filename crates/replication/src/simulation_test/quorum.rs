//! A model of the controller quorum: registrations, ISR changes, elections (KIP-631), and eligible
//! leader replicas with a changing minimum ISR (KIP-966).

use trimaran_types::{BrokerEpoch, BrokerId, KafkaError, LeaderEpoch, PartitionEpoch};

use crate::leader::{IsrProposal, IsrResponse};
use crate::{CommittedState, ReplicaBroker, ReplicaBrokers};

pub(super) struct Quorum {
    pub(super) state: CommittedState,
    pub(super) eligible: Vec<BrokerId>,
    pub(super) min_isr: usize,
    pub(super) leader: Option<BrokerId>,
    pub(super) peers: ReplicaBrokers,
    pub(super) elections: u64,
    next_broker_epoch: u64,
    pub(super) checks_broker_epochs: bool,
    pub(super) elects_any: bool,
    pub(super) bumps_epoch_on_corruption: bool,
}

impl Quorum {
    pub(super) fn new() -> Self {
        let replicas: Vec<_> = (1..=3).map(BrokerId).collect();
        let peer = |id: &BrokerId| {
            (
                *id,
                ReplicaBroker {
                    bypass: None,
                    broker_epoch: BrokerEpoch(u64::from(id.0)),
                    active: true,
                },
            )
        };
        Self {
            peers: replicas.iter().map(peer).collect(),
            state: CommittedState {
                removing_replicas: Vec::new(),
                isr: replicas.clone(),
                eligible: Vec::new(),
                replicas,
                leader_epoch: LeaderEpoch(0),
                partition_epoch: PartitionEpoch(0),
            },
            eligible: Vec::new(),
            min_isr: 2,
            leader: Some(BrokerId(1)),
            elections: 0,
            next_broker_epoch: 10,
            checks_broker_epochs: true,
            elects_any: false,
            bumps_epoch_on_corruption: true,
        }
    }

    /// Fences the broker and removes it from the ISR.
    pub(super) fn fence(&mut self, id: BrokerId) {
        self.deactivate(id, None);
        self.elect();
    }

    fn deactivate(&mut self, id: BrokerId, lost: Option<BrokerId>) {
        self.peers.get_mut(&id).unwrap().active = false;
        let mut isr = self.state.isr.clone();
        isr.retain(|member| *member != id);
        self.set_isr(isr, lost);
        if self.leader == Some(id) {
            self.leader = None;
        }
    }

    /// Sets the ISR. While it is below the minimum, replicas that leave it become eligible leaders,
    /// except for `lost`, which lost its records.
    fn set_isr(&mut self, isr: Vec<BrokerId>, lost: Option<BrokerId>) {
        let mut eligible = Vec::new();
        if isr.len() < self.min_isr {
            eligible.clone_from(&self.state.replicas);
            eligible.retain(|id| self.is_safe(*id) && !isr.contains(id) && Some(*id) != lost);
        }
        if isr != self.state.isr || eligible != self.eligible {
            self.state.partition_epoch = self.state.partition_epoch.next();
        }
        self.state.isr = isr;
        self.eligible = eligible;
    }

    fn is_safe(&self, id: BrokerId) -> bool {
        self.state.isr.contains(&id) || self.eligible.contains(&id)
    }

    /// Returns the replicas that may be elected, now or later, without an unclean election.
    pub(super) fn electable_replicas(&self) -> impl Iterator<Item = BrokerId> {
        self.state.isr.iter().chain(&self.eligible).copied()
    }

    /// Returns whether another replica can be elected without data loss.
    pub(super) fn has_other_electable_replica(&self, id: BrokerId) -> bool {
        self.electable_replicas().any(|other| other != id)
    }

    /// Changes `min.insync.replicas`, which by itself does not bump the partition epoch.
    pub(super) fn set_min_isr(&mut self, min_isr: usize) {
        self.min_isr = min_isr;
        self.set_isr(self.state.isr.clone(), None);
    }

    pub(super) fn unfence(&mut self, id: BrokerId) {
        self.peers.get_mut(&id).unwrap().active = true;
        self.elect();
    }

    /// Elects another ISR member. The previous leader stays in the ISR.
    pub(super) fn move_leader(&mut self) {
        let others = self.state.isr.iter().filter(|id| Some(**id) != self.leader);
        if let Some(id) = others.copied().rfind(|id| self.is_active(*id)) {
            self.move_leader_to(id);
        }
    }

    /// Elects `id` if it is active and in the ISR.
    pub(super) fn move_leader_to(&mut self, id: BrokerId) {
        if self.leader != Some(id) && self.state.isr.contains(&id) && self.is_active(id) {
            self.leader = Some(id);
            self.elections += 1;
            self.state.leader_epoch = self.state.leader_epoch.next();
            self.state.partition_epoch = self.state.partition_epoch.next();
        }
    }

    fn is_active(&self, id: BrokerId) -> bool {
        self.peers.get(&id).is_some_and(|peer| peer.active)
    }

    /// Removes a corrupt replica from the ISR and the eligible leaders, and starts a new leader
    /// epoch to reset its progress (ADR 0008). Returns `false` and changes nothing if no other
    /// replica is electable.
    pub(super) fn remove_corrupt_replica(&mut self, id: BrokerId) -> bool {
        if !self.has_other_electable_replica(id) {
            return false;
        }
        let mut isr = self.state.isr.clone();
        isr.retain(|member| *member != id);
        self.set_isr(isr, Some(id));
        self.state.partition_epoch = self.state.partition_epoch.next();
        if self.leader == Some(id) {
            self.leader = None;
            self.elect();
        } else if self.leader.is_some() && self.bumps_epoch_on_corruption {
            self.state.leader_epoch = self.state.leader_epoch.next();
        }
        true
    }

    /// Registers a broker that restarts after a crash, with an empty disk if `wiped`.
    pub(super) fn register(&mut self, id: BrokerId, wiped: bool) -> BrokerEpoch {
        self.deactivate(id, wiped.then_some(id));
        self.next_broker_epoch += 1;
        let broker_epoch = BrokerEpoch(self.next_broker_epoch);
        self.peers.insert(
            id,
            ReplicaBroker {
                bypass: None,
                broker_epoch,
                active: true,
            },
        );
        self.elect();
        broker_epoch
    }

    fn elect(&mut self) {
        if self.leader.is_some() {
            return;
        }
        let active = |id: &&BrokerId| self.is_active(**id);
        let replicas = self.state.replicas.clone();
        let any = replicas.iter().filter(|_| self.elects_any);
        let candidates = self.state.isr.iter().chain(&self.eligible).chain(any);
        if let Some(id) = candidates.into_iter().find(active).copied() {
            if !self.state.isr.contains(&id) {
                self.set_isr(vec![id], None);
            }
            self.leader = Some(id);
            self.elections += 1;
            self.state.leader_epoch = self.state.leader_epoch.next();
            self.state.partition_epoch = self.state.partition_epoch.next();
        }
    }

    pub(super) fn alter(&mut self, sender: BrokerId, proposal: &IsrProposal) -> IsrResponse {
        if proposal.leader_epoch < self.state.leader_epoch {
            return IsrResponse::Failed(KafkaError::FencedLeaderEpoch);
        }
        if self.leader != Some(sender) {
            return IsrResponse::Failed(KafkaError::InvalidRequest);
        }
        if proposal.partition_epoch < self.state.partition_epoch {
            return IsrResponse::Failed(KafkaError::InvalidUpdateVersion);
        }
        for member in &proposal.members {
            let peer = self.peers[&member.broker];
            let is_current_epoch = member
                .broker_epoch
                .is_none_or(|epoch| epoch == peer.broker_epoch);
            if self.checks_broker_epochs && (!peer.active || !is_current_epoch) {
                return IsrResponse::Failed(KafkaError::IneligibleReplica);
            }
        }
        let isr: Vec<_> = proposal
            .members
            .iter()
            .map(|member| member.broker)
            .collect();
        if isr == self.state.isr {
            self.state.partition_epoch = self.state.partition_epoch.next();
        }
        self.set_isr(isr, None);
        IsrResponse::Committed
    }
}
