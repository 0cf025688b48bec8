//! Applies a new assignment: the replica becomes leader, follower or idle.

use std::sync::Arc;

use trimaran_commit_log::LogConfig;
use trimaran_replication::follower::Follower;
use trimaran_replication::leader::{Action, Leader, LeaderSettings, LeaderStart, Suspended};
use trimaran_replication::{CommittedState, Peers};
use trimaran_types::{BrokerId, KafkaError, LeaderEpoch, Offset};

use super::owner::Owner;
use super::role::Role;
use super::{AssignedRole, Assignment, TopicSettings};

/// How long the followers of a new partition may take to create their logs before they leave the
/// ISR. A topic may have thousands of partitions. The controllers still remove a dead broker
/// immediately.
const REPLICA_CREATION_GRACE_MS: u64 = 120_000;

/// Returns whether too few brokers are active to reach the minimum ISR, so that waiting for replica
/// creation cannot help.
fn has_too_few_brokers(state: &CommittedState, peers: &Peers, min_isr: usize) -> bool {
    let active = peers.values().filter(|peer| peer.active);
    state.isr.len() < min_isr && active.count() < min_isr
}

impl Owner {
    /// Applies an assignment. An older partition state never replaces a newer one.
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
        let settings_unchanged = settings_before == self.settings;
        let same_epoch = self.role.leader_epoch() == Some(state.leader_epoch);
        let is_stale = Some(state.partition_epoch) < self.partition_epoch;
        if !same_epoch && !is_stale {
            let is_empty = self.log.log_end() == Offset::ZERO;
            self.awaits_replicas = is_new && is_empty && role == AssignedRole::Leader;
        }
        if !is_stale && has_too_few_brokers(&state, &peers, self.settings.min_isr) {
            self.awaits_replicas = false;
        }
        let leader_settings = self.leader_settings();
        let now = self.now();
        let mut actions = Vec::new();
        match (role, &mut self.role) {
            (AssignedRole::Leader, Role::Leader(leader)) if same_epoch || is_stale => {
                leader.on_settings_changed(now, leader_settings, &mut actions);
                leader.on_peers_changed(now, peers, &mut actions);
                leader.on_state_committed(now, state.clone(), &mut actions);
            }
            (_, _) if is_stale => return,
            (AssignedRole::Follower { .. }, Role::Follower(_)) if same_epoch => {}
            (AssignedRole::Leader, _) => {
                if may_lack_records {
                    self.warn_of_data_loss();
                }
                let start = LeaderStart {
                    local_id: self.broker.broker_id,
                    committed: state.clone(),
                    settings: leader_settings,
                    peers,
                    positions: self.positions(),
                    high_watermark: self.known_high_watermark(),
                };
                actions = self.become_leader(start);
            }
            (AssignedRole::Follower { leader }, _) => {
                self.end_role(KafkaError::NotLeaderOrFollower);
                self.become_follower(state.leader_epoch, leader);
            }
            (AssignedRole::Idle, Role::Idle(_)) => {}
            (AssignedRole::Idle, _) => self.become_idle(state.leader_epoch),
        }
        self.partition_epoch = self.partition_epoch.max(Some(state.partition_epoch));
        self.execute_actions(actions);
        self.complete_deletions();
        self.publish();
        // Wake the parked fetches whose result may change or whose follower may now join the ISR.
        // The others stay parked, because a broker failure changes the ISRs of thousands of
        // partitions.
        self.parked_fetches.wake_unless(|fetch| match &self.role {
            Role::Leader(leader) => settings_unchanged && leader.is_follower_in_sync(fetch),
            _ => false,
        });
        self.flush_if_due();
    }

    /// Logs an unclean election here, because only this replica knows the offset from which records
    /// may be lost.
    fn warn_of_data_loss(&self) {
        tracing::warn!(
            partition = %self.name, from_offset = %self.log.log_end(),
            "this replica was elected leader but may lack acknowledged records: any records from \
             this offset on are lost"
        );
    }

    /// Returns the settings for the leader state machine. The lag time is extended while followers
    /// are still being created.
    pub(super) fn leader_settings(&self) -> LeaderSettings {
        let creation_grace_ms = if self.awaits_replicas {
            REPLICA_CREATION_GRACE_MS
        } else {
            0
        };
        LeaderSettings {
            min_isr: self.settings.min_isr,
            durability: self.settings.durability(),
            lag_time_max_ms: self.broker.lag_time_max_ms.max(creation_grace_ms),
            lag_bytes_max: self.broker.lag_bytes_max,
        }
    }

    /// Becomes the leader. Pending appends from this replica's previous leader epoch carry over.
    fn become_leader(&mut self, start: LeaderStart) -> Vec<Action> {
        let now = self.now();
        let (mut leader, actions) = match self.suspend_role() {
            Some(suspended) => suspended.resume(now, start),
            None => Leader::start(now, start),
        };
        leader.purged(self.log.purged_end());
        let isr: Vec<u32> = leader.isr().iter().map(|broker| broker.0).collect();
        tracing::info!(
            partition = %self.name, leader_epoch = %leader.leader_epoch(), ?isr,
            log_end = %self.log.log_end(), high_watermark = %leader.high_watermark(),
            waiting = leader.waiter_count(),
            "leading"
        );
        self.role = Role::Leader(Box::new(leader));
        actions
    }

    /// Waits for a leader to be elected. The log is left unchanged, so pending appends can still be
    /// acknowledged if this replica is re-elected.
    fn become_idle(&mut self, leader_epoch: LeaderEpoch) {
        let suspended = self.suspend_role();
        let waiting = suspended.as_ref().map_or(0, Suspended::waiter_count);
        tracing::info!(partition = %self.name, %leader_epoch, waiting, "no leader");
        self.role = Role::Idle(suspended);
    }

    fn become_follower(&mut self, leader_epoch: LeaderEpoch, leader: BrokerId) {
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
        self.persist_log_start();
    }

    /// Applies new topic settings. Settings that the log rejects keep their old values until the
    /// next assignment. The minimum ISR and the durability always apply, because the controllers
    /// rely on them in elections (P-ACKED).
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
                "cannot prepare a log for compaction; its other settings still apply"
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
        if settings.clamped != self.settings.clamped {
            settings.warn_about_clamped_settings(&self.name);
        }
        self.settings = settings;
    }
}
