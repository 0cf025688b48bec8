//! A simulated broker with one replica, whose log distinguishes flushed from unflushed records.

use std::collections::BTreeMap;

use trimaran_types::{BrokerEpoch, BrokerId, LeaderEpoch, Offset};

use crate::LogPositions;
use crate::follower::Follower;
use crate::leader::{FollowerFetch, Leader, Suspended};

pub(super) enum Role {
    /// No leader is known; appends may wait for this replica to lead again.
    Idle(Option<Suspended>),
    Leader(Box<Leader>),
    Follower(Follower, BrokerId),
}

impl Role {
    pub(super) const IDLE: Self = Self::Idle(None);
}

/// A record: its leader epoch and a unique value.
pub(super) type Record = (LeaderEpoch, u64);

pub(super) struct Node {
    pub(super) id: BrokerId,
    pub(super) alive: bool,
    /// The number of steps for which the node neither fetches nor syncs.
    pub(super) stall_steps: u64,
    pub(super) broker_epoch: BrokerEpoch,
    pub(super) role: Role,
    pub(super) log: Vec<Record>,
    pub(super) flushed: usize,
    /// The leader-epoch checkpoint: where each epoch begins.
    pub(super) epochs: Vec<(LeaderEpoch, Offset)>,
    pub(super) checkpointed_high_watermark: Offset,
    /// The last accepted fetch of each follower. Only a mutant reads these.
    pub(super) last_fetches: BTreeMap<BrokerId, FollowerFetch>,
}

pub(super) fn offset(position: usize) -> Offset {
    Offset(i64::try_from(position).unwrap())
}

pub(super) fn log_index(offset: Offset) -> usize {
    usize::try_from(offset.0).unwrap()
}

impl Node {
    pub(super) fn new(id: BrokerId) -> Self {
        Self {
            id,
            alive: true,
            stall_steps: 0,
            broker_epoch: BrokerEpoch(u64::from(id.0)),
            role: Role::IDLE,
            log: Vec::new(),
            flushed: 0,
            epochs: Vec::new(),
            checkpointed_high_watermark: Offset(0),
            last_fetches: BTreeMap::new(),
        }
    }

    pub(super) fn positions(&self) -> LogPositions {
        LogPositions {
            log_start: Offset(0),
            flushed_end: offset(self.flushed),
            log_end: offset(self.log.len()),
        }
    }

    pub(super) fn high_watermark(&self) -> Offset {
        match &self.role {
            Role::Idle(_) => self.checkpointed_high_watermark,
            Role::Leader(leader) => leader.high_watermark(),
            Role::Follower(follower, _) => follower.high_watermark(),
        }
    }

    /// Returns the leader epoch of the node's current role.
    pub(super) fn epoch(&self) -> Option<LeaderEpoch> {
        match &self.role {
            Role::Idle(_) => None,
            Role::Leader(leader) => Some(leader.leader_epoch()),
            Role::Follower(follower, _) => Some(follower.leader_epoch()),
        }
    }

    pub(super) fn last_epoch(&self) -> Option<LeaderEpoch> {
        self.log.last().map(|record| record.0)
    }

    /// Mirrors Kafka's `endOffsetFor` (KIP-101, KIP-279).
    pub(super) fn end_offset_for_epoch(&self, epoch: LeaderEpoch) -> Option<(LeaderEpoch, Offset)> {
        let above = self.epochs.partition_point(|entry| entry.0 <= epoch);
        if above == self.epochs.len() {
            let latest = self.epochs.last()?;
            return (latest.0 == epoch).then_some((epoch, offset(self.log.len())));
        }
        let end = self.epochs[above].1;
        Some(if above == 0 {
            (epoch, end)
        } else {
            (self.epochs[above - 1].0, end)
        })
    }

    pub(super) fn assign_epoch(&mut self, epoch: LeaderEpoch, start: Offset) {
        self.epochs
            .retain(|entry| entry.0 < epoch && entry.1 < start);
        self.epochs.push((epoch, start));
    }

    pub(super) fn write(&mut self, record: Record) {
        if self.epochs.last().map(|entry| entry.0) != Some(record.0) {
            self.assign_epoch(record.0, offset(self.log.len()));
        }
        self.log.push(record);
    }

    pub(super) fn truncate(&mut self, end: Offset) {
        self.log.truncate(log_index(end));
        self.flushed = self.flushed.min(self.log.len());
        let end = offset(self.log.len());
        self.epochs.retain(|entry| entry.1 < end);
    }

    /// Simulates a power loss, which discards unflushed records.
    pub(super) fn crash(&mut self) {
        self.alive = false;
        self.role = Role::IDLE;
        self.truncate(offset(self.flushed));
        self.checkpointed_high_watermark =
            self.checkpointed_high_watermark.min(offset(self.log.len()));
    }

    /// Replaces a corrupt log with an empty one. The broker keeps its broker epoch.
    pub(super) fn replace_corrupt_log(&mut self) {
        let (broker_epoch, id) = (self.broker_epoch, self.id);
        *self = Self::new(id);
        self.broker_epoch = broker_epoch;
    }
}
