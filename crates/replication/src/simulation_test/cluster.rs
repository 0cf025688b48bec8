//! The simulated cluster. Each step performs one random event.

use std::collections::BTreeMap;

use trimaran_types::{BrokerId, KafkaError, LeaderEpoch, MonotonicTime, Offset};

use super::dice::SimRng;
use super::network::Message;
use super::node::{Node, Role, log_index, offset};
use super::quorum::Quorum;
use crate::Durability;
use crate::leader::{Appended, LeaderSettings, WaiterId};

/// A deliberate bug that the simulation must detect.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Mutant {
    None,
    FollowerReportsUnsyncedRecords,
    TruncateToHighWatermark,
    IgnoreBrokerEpochs,
    ElectAnyReplica,
    /// The leader applies an ISR from the response, before earlier changes arrive through the
    /// metadata log.
    ApplyIsrFromResponse,
    /// The leader is not notified that an attempt got no response.
    IgnoreUnresolvedAttempts,
    KeepTheEpochOfADamagedReplica,
    KeepPositionsAcrossEpochs,
}

pub(super) const fn settings(min_isr: usize) -> LeaderSettings {
    LeaderSettings {
        min_isr,
        durability: Durability::Synced,
        lag_time_max_ms: 50,
        lag_bytes_max: 1_000,
    }
}

pub(super) struct Cluster {
    pub(super) rng: SimRng,
    pub(super) mutant: Mutant,
    pub(super) now: MonotonicTime,
    pub(super) quorum: Quorum,
    pub(super) nodes: Vec<Node>,
    pub(super) network: Vec<Message>,
    /// The number of steps for which the metadata feed remains stalled.
    pub(super) feed_stall_steps: u64,
    /// Whether fault injection has stopped.
    pub(super) is_healing: bool,
    next_value: u64,
    pub(super) waiting: BTreeMap<WaiterId, u64>,
    pub(super) acknowledged: BTreeMap<Offset, u64>,
    /// The index of a leader that receives no metadata, and the number of steps until it is
    /// re-elected.
    pub(super) stale_leader: Option<(usize, u64)>,
    /// The number of pending appends carried over to a later leader epoch or through a leaderless
    /// period.
    pub(super) carried_over: u64,
    /// The highest high watermark of each leader epoch.
    high_watermarks: BTreeMap<LeaderEpoch, Offset>,
}

impl Cluster {
    pub(super) fn new(seed: u64, mutant: Mutant) -> Self {
        let mut quorum = Quorum::new();
        quorum.checks_broker_epochs = mutant != Mutant::IgnoreBrokerEpochs;
        quorum.elects_any = mutant == Mutant::ElectAnyReplica;
        quorum.bumps_epoch_on_corruption = mutant != Mutant::KeepTheEpochOfADamagedReplica;
        let mut cluster = Self {
            rng: SimRng::new(seed),
            mutant,
            now: MonotonicTime(1),
            quorum,
            nodes: (1..=3).map(|id| Node::new(BrokerId(id))).collect(),
            network: Vec::new(),
            feed_stall_steps: 0,
            is_healing: false,
            next_value: 0,
            waiting: BTreeMap::new(),
            acknowledged: BTreeMap::new(),
            stale_leader: None,
            carried_over: 0,
            high_watermarks: BTreeMap::new(),
        };
        (0..3).for_each(|node_index| cluster.apply_metadata(node_index));
        cluster
    }

    pub(super) fn acknowledged(&self) -> u64 {
        u64::try_from(self.acknowledged.len()).unwrap()
    }

    pub(super) const fn carried_over(&self) -> u64 {
        self.carried_over
    }

    pub(super) const fn elections(&self) -> u64 {
        self.quorum.elections
    }

    pub(super) fn fingerprint(&self) -> (Vec<(Offset, u64)>, Vec<usize>, u64) {
        let acknowledged = self
            .acknowledged
            .iter()
            .map(|(at, value)| (*at, *value))
            .collect();
        let ends = self.nodes.iter().map(|node| node.log.len()).collect();
        (acknowledged, ends, self.quorum.elections)
    }

    /// Performs one random event, which may be a fault, and checks the invariants.
    pub(super) fn step(&mut self) -> Result<(), String> {
        self.restore_stale_leader();
        let node_index = self.rng.index(3);
        self.feed_stall_steps = self.feed_stall_steps.saturating_sub(1);
        for node in &mut self.nodes {
            node.stall_steps = node.stall_steps.saturating_sub(1);
        }
        match self.rng.below(1_000) {
            0..=99 => self.append(node_index),
            100..=249 => self.flush(node_index),
            250..=449 => self.send_fetch(node_index),
            450..=826 => self.deliver(),
            827 => self.damage(node_index),
            828..=829 => self.move_leadership_temporarily(),
            830..=849 => self.unfence(node_index),
            850..=869 => self.drop_message(),
            870..=939 => self.apply_metadata(node_index),
            940..=959 => self.tick(node_index),
            960..=966 => {
                let node = &mut self.nodes[node_index];
                node.checkpointed_high_watermark = node.high_watermark();
            }
            967..=969 => self.crash(node_index),
            970..=973 => {
                self.crash(node_index);
                self.restart(node_index);
            }
            974..=975 => self.quorum.fence(self.nodes[node_index].id),
            976..=979 => self.hang(node_index),
            980..=985 => self.unfence(node_index),
            986..=988 => self.quorum.move_leader(),
            989..=991 => {
                let min_isr = 1 + self.rng.index(2);
                self.quorum.set_min_isr(min_isr);
            }
            992..=993 => self.feed_stall_steps = self.rng.below(200),
            _ => self.restart(node_index),
        }
        self.verify()
    }

    /// Stops injecting faults and checks that the replicas converge.
    pub(super) fn heal(&mut self) -> Result<(), String> {
        self.feed_stall_steps = 0;
        self.is_healing = true;
        self.stale_leader = None;
        self.nodes.iter_mut().for_each(|node| node.stall_steps = 0);
        for node_index in 0..3 {
            self.restart(node_index);
            self.unfence(node_index);
        }
        for round in 0..60 {
            for node_index in 0..3 {
                self.apply_metadata(node_index);
                self.flush(node_index);
                self.send_fetch(node_index);
                self.tick(node_index);
            }
            if round == 5 {
                (0..3).for_each(|node_index| self.append(node_index));
            }
            for _ in 0..20 {
                self.deliver();
                self.verify()?;
            }
        }
        let first = &self.nodes[0];
        let end = offset(first.log.len());
        for node in &self.nodes {
            if node.log != first.log || node.high_watermark() != end {
                let at = node.high_watermark();
                return Err(format!(
                    "broker {} did not converge: {at} of {end}",
                    node.id
                ));
            }
        }
        if self.quorum.state.isr.len() != 3 {
            return Err(format!("isr {:?} did not heal", self.quorum.state.isr));
        }
        Ok(())
    }

    fn append(&mut self, node_index: usize) {
        let (value, now) = (self.next_value, self.now);
        let node = &mut self.nodes[node_index];
        let Role::Leader(leader) = &mut node.role else {
            return;
        };
        if leader.admit(true).is_err() {
            return;
        }
        self.next_value += 1;
        let base_offset = offset(node.log.len());
        let appended = Appended {
            waiter: WaiterId(value),
            deadline: Some(now.plus_ms(100)),
            base_offset,
            end: base_offset.next(),
            bytes: 100,
        };
        let mut actions = Vec::new();
        leader.on_append(now, appended, &mut actions);
        leader.sample_pace(0);
        let epoch = leader.leader_epoch();
        node.write((epoch, value));
        self.waiting.insert(WaiterId(value), value);
        self.execute_actions(node_index, actions);
    }

    fn flush(&mut self, node_index: usize) {
        let now = self.now;
        let node = &mut self.nodes[node_index];
        if !node.alive || node.stall_steps > 0 {
            return;
        }
        node.flushed = node.log.len();
        let end = offset(node.flushed);
        let mut actions = Vec::new();
        match &mut node.role {
            Role::Idle(_) => {}
            Role::Leader(leader) => leader.on_flush(now, end, &mut actions),
            Role::Follower(follower, _) => follower.on_flush(end),
        }
        self.execute_actions(node_index, actions);
    }

    fn tick(&mut self, node_index: usize) {
        let longest = if self.rng.below(8) == 0 { 100 } else { 20 };
        self.now = self.now.plus_ms(self.rng.below(longest));
        let now = self.now;
        let mut actions = Vec::new();
        match &mut self.nodes[node_index].role {
            Role::Leader(leader) => leader.tick(now, &mut actions),
            Role::Idle(Some(suspended)) => suspended.tick(now, &mut actions),
            Role::Idle(None) | Role::Follower(..) => {}
        }
        self.execute_actions(node_index, actions);
    }

    /// Moves leadership to another replica. The old leader does not learn of it until it is
    /// re-elected.
    fn move_leadership_temporarily(&mut self) {
        if let (Some(leader), None) = (self.quorum.leader, self.stale_leader) {
            self.stale_leader = Some((index(leader), 5 + self.rng.below(60)));
            self.quorum.move_leader();
            (0..3).for_each(|node_index| self.apply_metadata(node_index));
        }
    }

    fn restore_stale_leader(&mut self) {
        let Some((node_index, steps_left)) = self.stale_leader else {
            return;
        };
        self.stale_leader = steps_left.checked_sub(1).map(|left| (node_index, left));
        if self.stale_leader.is_none() {
            self.quorum.move_leader_to(self.nodes[node_index].id);
            self.apply_metadata(node_index);
        }
    }

    /// Simulates corruption of a replica on a live broker, unless it is the last complete replica.
    fn damage(&mut self, node_index: usize) {
        let node = &mut self.nodes[node_index];
        if !node.alive || !self.quorum.remove_corrupt_replica(node.id) {
            return;
        }
        let actions = match std::mem::replace(&mut node.role, Role::IDLE) {
            Role::Leader(leader) => leader.depose(),
            Role::Idle(Some(suspended)) => suspended.reject_all(KafkaError::KafkaStorageError),
            Role::Idle(None) | Role::Follower(..) => Vec::new(),
        };
        node.replace_corrupt_log();
        self.execute_actions(node_index, actions);
    }

    fn crash(&mut self, node_index: usize) {
        // Keep one broker alive, because runs are short and a dead cluster exercises nothing.
        if self.nodes.iter().filter(|node| node.alive).count() > 1 {
            self.nodes[node_index].crash();
        }
    }

    /// Stalls the broker's fetcher and disk for a while, and sometimes its heartbeats too.
    fn hang(&mut self, node_index: usize) {
        self.nodes[node_index].stall_steps = self.rng.below(300);
        if self.rng.below(2) == 0 {
            self.quorum.fence(self.nodes[node_index].id);
        }
    }

    /// Unfences a broker that was only unreachable.
    fn unfence(&mut self, node_index: usize) {
        if self.nodes[node_index].alive {
            self.quorum.unfence(self.nodes[node_index].id);
        }
    }

    fn restart(&mut self, node_index: usize) {
        let wiped = self.rng.below(4) == 0;
        let node = &mut self.nodes[node_index];
        if !node.alive {
            // The last complete replica never loses its disk.
            let wiped = wiped && self.quorum.has_other_electable_replica(node.id);
            if wiped {
                let (id, broker_epoch) = (node.id, node.broker_epoch);
                *node = Node::new(id);
                node.broker_epoch = broker_epoch;
            }
            node.alive = true;
            node.broker_epoch = self.quorum.register(node.id, wiped);
        }
    }

    fn verify(&mut self) -> Result<(), String> {
        for node in &self.nodes {
            let Role::Leader(leader) = &node.role else {
                continue;
            };
            let (epoch, high_watermark) = (leader.leader_epoch(), leader.high_watermark());
            let highest = self.high_watermarks.entry(epoch).or_insert(high_watermark);
            if high_watermark < *highest {
                return Err(format!("high watermark of epoch {epoch} decreased"));
            }
            *highest = high_watermark;
            if epoch != self.quorum.state.leader_epoch || self.quorum.leader != Some(node.id) {
                continue;
            }
            for member in &self.quorum.state.isr {
                let end = log_index(high_watermark);
                if self.nodes[index(*member)].log.get(..end) != node.log.get(..end) {
                    return Err(format!(
                        "ISR member {member} differs from the leader below high watermark {end}"
                    ));
                }
            }
        }
        for id in self.quorum.electable_replicas() {
            let node = &self.nodes[index(id)];
            for (at, value) in &self.acknowledged {
                if node.log.get(log_index(*at)).map(|record| record.1) != Some(*value) {
                    return Err(format!(
                        "broker {id} is electable but is missing acknowledged offset {at}"
                    ));
                }
            }
        }
        for (node_index, node) in self.nodes.iter().enumerate() {
            for other in &self.nodes[node_index + 1..] {
                let end = log_index(node.high_watermark().min(other.high_watermark()));
                if node.log.get(..end) != other.log.get(..end) {
                    return Err(format!("{} and {} differ below {end}", node.id, other.id));
                }
            }
        }
        Ok(())
    }
}

pub(super) fn index(id: BrokerId) -> usize {
    usize::try_from(id.0).unwrap() - 1
}
