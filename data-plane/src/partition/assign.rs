//! The metadata has changed: lead, follow, or wait.

use std::sync::Arc;

use trimaran_commit_log::LogConfig;
use trimaran_replication::follower::Follower;
use trimaran_replication::leader::{Action, Leader, LeaderSettings, LeaderStart, Suspended};
use trimaran_replication::{CommittedState, Peers};
use trimaran_types::{BrokerId, KafkaError, LeaderEpoch, Offset};

use super::owner::Owner;
use super::role::Role;
use super::{AssignedRole, Assignment, TopicSettings};

/// How long the replicas of a new partition may take to be made before they leave the ISR: a topic may
/// have thousands. One whose broker is gone leaves it at once, by the controllers.
const MAKING_MS: u64 = 120_000;

/// Whether too few are in sync, and would be even with every replica made: that takes an operator, not a moment.
fn lacks_brokers(state: &CommittedState, peers: &Peers, min_isr: usize) -> bool {
    let active = peers.values().filter(|peer| peer.active);
    state.isr.len() < min_isr && active.count() < min_isr
}

impl Owner {
    /// Takes on what a newer state asks for. An older state never replaces a newer one.
    pub(super) fn assign(&mut self, assignment: Assignment) {
        let Assignment {
            role,
            state,
            peers,
            settings,
            is_new,
            may_lack_records,
        } = assignment;
        if matches!(self.role, Role::Failed) {
            return;
        }
        let settings_before = Arc::clone(&self.settings);
        self.apply_settings(settings);
        let has_settings = settings_before == self.settings;
        let same_epoch = self.role.leader_epoch() == Some(state.leader_epoch);
        let is_old = Some(state.partition_epoch) < self.partition_epoch;
        if !same_epoch && !is_old {
            let is_empty = self.log.log_end() == Offset::ZERO;
            self.awaits_replicas = is_new && is_empty && role == AssignedRole::Leader;
        }
        if !is_old && lacks_brokers(&state, &peers, self.settings.min_isr) {
            self.awaits_replicas = false;
        }
        let leader_settings = self.leader_settings();
        let now = self.now();
        let mut actions = Vec::new();
        match (role, &mut self.role) {
            (AssignedRole::Leader, Role::Leader(leader)) if same_epoch || is_old => {
                leader.settings_changed(now, leader_settings, &mut actions);
                leader.peers_changed(now, peers, &mut actions);
                leader.state_committed(now, state.clone(), &mut actions);
            }
            (_, _) if is_old => return,
            (AssignedRole::Follower { .. }, Role::Follower(_)) if same_epoch => {}
            (AssignedRole::Leader, _) => {
                if may_lack_records {
                    self.warn_of_loss();
                }
                let start = LeaderStart {
                    own: self.broker.broker_id,
                    committed: state.clone(),
                    settings: leader_settings,
                    peers,
                    positions: self.positions(),
                    high_watermark: self.known_high_watermark(),
                };
                actions = self.begin_to_lead(start);
            }
            (AssignedRole::Follower { leader }, _) => {
                self.end_role(KafkaError::NotLeaderOrFollower);
                self.begin_to_follow(state.leader_epoch, leader);
            }
            (AssignedRole::Idle, Role::Idle(_)) => {}
            (AssignedRole::Idle, _) => self.begin_to_wait_for_a_leader(state.leader_epoch),
        }
        self.partition_epoch = self.partition_epoch.max(Some(state.partition_epoch));
        self.carry_out(actions);
        self.answer_deletions();
        self.publish();
        // Followers that wait may be answered differently now, or join. Those for whom nothing changes are let wait:
        // when a broker dies, the ISRs of thousands of partitions do.
        self.parked_fetches.wake_unless(|fetch| match &self.role {
            Role::Leader(leader) => has_settings && leader.is_settled(fetch),
            _ => false,
        });
        self.flush_if_due();
    }

    /// The controllers know who was elected, and this replica how far it goes.
    fn warn_of_loss(&self) {
        tracing::warn!(
            partition = %self.name, from_offset = %self.log.log_end(),
            "elected though this replica may lack acknowledged records: those from this offset on are \
             lost, if there were any"
        );
    }

    /// What the leader's core goes by. Followers that are still being made do not lag yet.
    pub(super) fn leader_settings(&self) -> LeaderSettings {
        let making_ms = if self.awaits_replicas { MAKING_MS } else { 0 };
        LeaderSettings {
            min_isr: self.settings.min_isr,
            durability: self.settings.durability(),
            lag_time_max_ms: self.broker.lag_time_max_ms.max(making_ms),
            lag_bytes_max: self.broker.lag_bytes_max,
        }
    }

    /// Leads; where this replica led before, the appends that wait go on waiting.
    fn begin_to_lead(&mut self, start: LeaderStart) -> Vec<Action> {
        let now = self.now();
        let (mut leader, first) = match self.suspend_role() {
            Some(before) => before.resume(now, start),
            None => Leader::start(now, start),
        };
        leader.purged(self.log.purged_end());
        let isr: Vec<u32> = leader.isr().iter().map(|broker| broker.0).collect();
        tracing::info!(
            partition = %self.name, leader_epoch = %leader.leader_epoch(), ?isr,
            log_end = %self.log.log_end(), high_watermark = %leader.high_watermark(),
            waiting = leader.waiting(),
            "leading"
        );
        self.role = Role::Leader(Box::new(leader));
        first
    }

    /// Nobody leads. What this replica led may yet be acknowledged, by itself, if it is elected
    /// again: its log stays as it is until then.
    fn begin_to_wait_for_a_leader(&mut self, leader_epoch: LeaderEpoch) {
        let suspended = self.suspend_role();
        let waiting = suspended.as_ref().map_or(0, Suspended::waiting);
        tracing::info!(partition = %self.name, %leader_epoch, waiting, "no leader");
        self.role = Role::Idle(suspended);
    }

    fn begin_to_follow(&mut self, leader_epoch: LeaderEpoch, leader: BrokerId) {
        let follower = Follower::start(
            leader_epoch,
            self.positions(),
            self.last_epoch(),
            self.high_watermark,
        );
        tracing::info!(
            partition = %self.name, %leader_epoch, %leader,
            log_end = %self.log.log_end(), high_watermark = %follower.high_watermark(),
            "following"
        );
        self.role = Role::Follower(Box::new(follower));
        self.keep_start_durable();
    }

    /// What the log cannot take on stays as it was, until the next assignment. How many replicas
    /// must hold a record, and on what, is taken on in any case: the controllers go by it when they
    /// elect (P-ACKED).
    fn apply_settings(&mut self, mut settings: Arc<TopicSettings>) {
        if settings == self.settings {
            self.settings = settings;
            return;
        }
        if settings.log.compacted
            && let Err(error) = self.log.allow_gaps()
        {
            tracing::error!(
                partition = %self.name,
                %error,
                "cannot prepare a log for compaction; its other settings count"
            );
            Arc::make_mut(&mut settings).log.compacted = self.settings.log.compacted;
        }
        if let Err(error) = self.log.set_config(settings.log.clone()) {
            tracing::error!(
                partition = %self.name,
                %error,
                "cannot use the topic's new settings; the log keeps the old ones"
            );
            Arc::make_mut(&mut settings).log = LogConfig {
                flush_messages: settings.log.flush_messages,
                ..self.settings.log.clone()
            };
        }
        if settings.bounded != self.settings.bounded {
            settings.warn_about_clamped_settings(&self.name);
        }
        self.settings = settings;
    }
}
