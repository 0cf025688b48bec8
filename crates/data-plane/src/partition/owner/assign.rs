//! Role changes: the replica becomes leader, follower or idle when it is assigned, and leaves service
//! when its log fails.

use std::ops::Range;
use std::sync::Arc;

use trimaran_commit_log::LogConfig;
use trimaran_metadata::record::{MirrorCut, RemoteState};
use trimaran_replication::follower::{Follower, TruncationEvidence};
use trimaran_replication::leader::{Action, Leader, LeaderSettings, LeaderStart, Suspended};
use trimaran_replication::{CommittedState, ReplicaBrokers};
use trimaran_types::{BrokerId, KafkaError, LeaderEpoch, Offset};

use super::Owner;
use super::remote::LogDoubt;
use crate::partition::role::{AssignedRole, Assignment, Role};
use crate::partition::topic_settings::TopicSettings;

/// How long the followers of a new partition may take to create their logs before they leave the
/// ISR. A topic may have thousands of partitions. The controllers still remove a dead broker
/// immediately.
const REPLICA_CREATION_GRACE_MS: u64 = 120_000;

/// Returns whether too few brokers are active to reach the minimum ISR, so that waiting for replica
/// creation cannot help.
fn has_too_few_brokers(state: &CommittedState, peers: &ReplicaBrokers, min_isr: usize) -> bool {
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
            lacks_committed_records,
            lost_offsets,
            evidence,
            uncompared,
            deferred_markers,
            cut,
            remote,
        } = assignment;
        if matches!(self.replication.role(), Role::Failed) {
            return;
        }
        if !self.adopt_losses(&lost_offsets, role) {
            return;
        }
        let settings_before = Arc::clone(&self.settings);
        self.apply_settings(settings);
        let settings_unchanged = settings_before == self.settings;
        let same_epoch = self.replication.role().leader_epoch() == Some(state.leader_epoch);
        let is_stale = self.replication.is_stale(state.partition_epoch);
        let (is_new_epoch, is_empty) =
            (!same_epoch && !is_stale, self.log.log_end() == Offset::ZERO);
        if is_new_epoch {
            if !self.reposition_log(cut, remote) {
                return;
            }
            self.delayed
                .set_awaits_replicas(is_new && is_empty && role == AssignedRole::Leader);
        }
        if !is_stale && has_too_few_brokers(&state, &peers, self.settings.min_isr) {
            self.delayed.set_awaits_replicas(false);
        }
        if !is_stale {
            self.set_lacks_committed_records(lacks_committed_records);
        }
        let leader_settings = self.leader_settings();
        let now = self.context.now();
        let mut actions = Vec::new();
        match (role, self.replication.role_mut()) {
            (AssignedRole::Leader, Role::Leader(leader)) if same_epoch || is_stale => {
                leader.on_settings_changed(now, leader_settings, &mut actions);
                leader.on_peers_changed(now, peers, &mut actions);
                leader.on_state_committed(now, state.clone(), &mut actions);
            }
            (_, _) if is_stale => return,
            (AssignedRole::Follower { .. }, Role::Follower(_)) if same_epoch => {}
            (AssignedRole::Leader, _) => {
                self.warn_of_data_loss(may_lack_records);
                let start = LeaderStart {
                    local_id: self.context.broker.broker_id,
                    committed: state.clone(),
                    settings: leader_settings,
                    peers,
                    positions: self.positions(),
                    high_watermark: self.replication.high_watermark(),
                };
                actions = self.become_leader(start);
            }
            (AssignedRole::Follower { leader }, _) => {
                self.become_follower(state.leader_epoch, leader, evidence);
            }
            (AssignedRole::Idle, Role::Idle(_)) => {}
            (AssignedRole::Idle, _) => self.become_idle(state.leader_epoch),
        }
        self.replication.on_state_applied(state.partition_epoch);
        let doubt = self.doubt_about_log(may_lack_records, &state, evidence);
        self.assign_remote(remote, cut, uncompared, doubt.filter(|_| is_new_epoch));
        self.execute_actions(actions);
        self.deferred_markers = deferred_markers;
        self.resume_in_role(settings_unchanged);
    }

    /// Takes a follower out of service if it has its own batches at the offsets that a salvage has lost, so that its log
    /// is set aside and copied again. It would otherwise serve other records than its leader (ADR 0073).
    ///
    /// Returns whether the replica stays in service.
    fn adopt_losses(&mut self, lost: &[Range<Offset>], role: AssignedRole) -> bool {
        if lost.is_empty() {
            return true;
        }
        match self.log.adopt_losses(lost) {
            Ok(false) if matches!(role, AssignedRole::Follower { .. }) => {
                self.fail("its log may have records that the salvage of another replica has lost, and will be set aside");
                return false;
            }
            Ok(_) => {}
            Err(error) => {
                tracing::warn!(partition = %self.context.name, %error, "cannot record the lost offsets of a salvage; the log may be copied again");
            }
        }
        true
    }

    fn doubt_about_log(
        &self,
        may_lack_records: bool,
        state: &CommittedState,
        evidence: TruncationEvidence,
    ) -> Option<LogDoubt> {
        if may_lack_records || self.log.log_end() == Offset::ZERO {
            return Some(LogDoubt::Short);
        }
        let is_unconfirmed =
            state.replicas.len() == 1 || evidence.empty_isr_epoch == Some(state.leader_epoch);
        is_unconfirmed.then_some(LogDoubt::Unconfirmed)
    }

    /// Stops or resumes writes. Those that are waiting fail, because they reuse the offsets of committed records.
    fn set_lacks_committed_records(&mut self, lacks_records: bool) {
        self.lacks_committed_records = lacks_records;
        if lacks_records {
            let error = KafkaError::NotEnoughReplicasAfterAppend;
            self.appends.reject_all(&self.context.name, error);
        }
    }

    /// Continues the work that has waited for an assignment, and publishes the new state.
    fn resume_in_role(&mut self, settings_unchanged: bool) {
        self.write_deferred_markers();
        self.complete_deletions();
        self.publish();
        self.request_upload_task();
        self.wake_affected_fetches(settings_unchanged);
        self.flush_if_due();
    }

    /// Cuts or restarts the log before a new leader epoch, if the metadata says so. Returns `false` if
    /// the replica has failed.
    fn reposition_log(&mut self, cut: Option<MirrorCut>, remote: Option<RemoteState>) -> bool {
        let needed_cut = cut.filter(|cut| self.needs_cut(*cut, self.settings.mirror));
        needed_cut.is_none_or(|cut| self.apply_cut(cut))
            && (self.restart_offset(remote)).is_none_or(|start| self.restart_at(start))
    }

    /// Wakes the parked fetches whose result may change or whose follower may now join the ISR.
    /// The others stay parked, because a broker failure changes the ISRs of thousands of
    /// partitions.
    fn wake_affected_fetches(&self, settings_unchanged: bool) {
        self.status
            .parked_fetches()
            .wake_unless(|fetch| match self.replication.role() {
                Role::Leader(leader) => settings_unchanged && leader.is_follower_in_sync(fetch),
                _ => false,
            });
    }

    /// Logs an unclean election here, because only this replica knows the offset from which records
    /// may be lost.
    fn warn_of_data_loss(&self, may_lack_records: bool) {
        if !may_lack_records {
            return;
        }
        tracing::warn!(
            partition = %self.context.name, from_offset = %self.log.log_end(),
            "this replica was elected leader but may lack acknowledged records: any records from \
             this offset on are lost, and earlier ones if it has an uncommitted tail"
        );
    }

    /// Returns the settings for the leader state machine. The lag time is extended while followers
    /// are still being created.
    fn leader_settings(&self) -> LeaderSettings {
        let creation_grace_ms = if self.delayed.awaits_replicas() {
            REPLICA_CREATION_GRACE_MS
        } else {
            0
        };
        LeaderSettings {
            min_isr: self.settings.min_isr,
            durability: self.settings.durability(),
            lag_time_max_ms: self.context.broker.lag_time_max_ms.max(creation_grace_ms),
            lag_bytes_max: self.context.broker.lag_bytes_max,
        }
    }

    /// Becomes the leader. Pending appends from this replica's previous leader epoch carry over.
    fn become_leader(&mut self, start: LeaderStart) -> Vec<Action> {
        let now = self.context.now();
        let (mut leader, actions) = match self.suspend_role() {
            Some(suspended) => suspended.resume(now, start),
            None => Leader::start(now, start),
        };
        self.following.set_kept_from(None);
        leader.purged(self.log.purged_end());
        let isr: Vec<u32> = leader.isr().iter().map(|broker| broker.0).collect();
        tracing::info!(
            partition = %self.context.name, leader_epoch = %leader.leader_epoch(), ?isr,
            log_end = %self.log.log_end(), high_watermark = %leader.high_watermark(),
            waiting = leader.waiter_count(),
            "leading"
        );
        self.replication.set_role(Role::Leader(Box::new(leader)));
        actions
    }

    /// Waits for a leader to be elected. The log is left unchanged, so pending appends can still be
    /// acknowledged if this replica is re-elected.
    fn become_idle(&mut self, leader_epoch: LeaderEpoch) {
        let suspended = self.suspend_role();
        let waiting = suspended.as_ref().map_or(0, Suspended::waiter_count);
        tracing::info!(partition = %self.context.name, %leader_epoch, waiting, "no leader");
        self.replication.set_role(Role::Idle(suspended));
    }

    fn become_follower(
        &mut self,
        leader_epoch: LeaderEpoch,
        leader: BrokerId,
        mut evidence: TruncationEvidence,
    ) {
        self.end_role(KafkaError::NotLeaderOrFollower);
        let mut follower = Follower::start(
            leader_epoch,
            self.positions(),
            self.last_epoch(),
            self.replication.high_watermark(),
        );
        // The log also has gaps if its topic was compacted earlier.
        evidence.is_compacted |= self.log.config().compacted;
        follower.set_evidence(evidence);
        tracing::info!(
            partition = %self.context.name, %leader_epoch, %leader,
            log_end = %self.log.log_end(), high_watermark = %follower.high_watermark(),
            "following"
        );
        self.replication
            .set_role(Role::Follower(Box::new(follower)));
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
                partition = %self.context.name,
                %error,
                "cannot prepare a log for compaction; its other settings still apply"
            );
            Arc::make_mut(&mut settings).log.compacted = self.settings.log.compacted;
        }
        if let Err(error) = self.log.set_config(settings.log.clone()) {
            tracing::error!(
                partition = %self.context.name,
                %error,
                "cannot use the topic's new settings; the log keeps the old ones"
            );
            Arc::make_mut(&mut settings).log = LogConfig {
                flush_messages: settings.log.flush_messages,
                ..self.settings.log.clone()
            };
        }
        if settings.clamped != self.settings.clamped {
            settings.warn_about_clamped_settings(&self.context.name);
        }
        self.settings = settings;
    }

    /// Restores the normal lag time once the replicas exist.
    pub(super) fn end_creation_grace(&mut self) {
        if !self.delayed.awaits_replicas() {
            return;
        }
        self.delayed.set_awaits_replicas(false);
        let (now, settings) = (self.context.now(), self.leader_settings());
        let mut actions = Vec::new();
        if let Role::Leader(leader) = self.replication.role_mut() {
            leader.on_settings_changed(now, settings, &mut actions);
        }
        self.execute_actions(actions);
    }

    /// Ends the current role and rejects every pending append with `error`.
    pub(super) fn end_role(&mut self, error: KafkaError) {
        if let Some(suspended) = self.suspend_role() {
            self.execute_actions(suspended.reject_all(error));
        }
        // A safeguard: the state machine should already have rejected all of these.
        self.appends.reject_all(&self.context.name, error);
    }

    /// Ends the current role but returns its pending appends, which survive if this replica is
    /// re-elected before it follows another leader.
    fn suspend_role(&mut self) -> Option<Suspended> {
        self.following.stop_fetching();
        self.remote.end_role();
        // Clients must retry to learn whether the next leader has applied the deletion.
        self.deletions
            .reject_all(&self.context.name, KafkaError::NotLeaderOrFollower);
        self.status.parked_fetches().clear();
        match self.replication.take_role() {
            Role::Leader(leader) => {
                self.context.broker.isr_changes.withdraw(self.context.id);
                Some(leader.suspend())
            }
            Role::Idle(suspended) => suspended,
            Role::Follower(_) | Role::Failed => None,
        }
    }

    /// Takes the replica out of service for the rest of this process.
    pub(super) fn fail(&mut self, cause: &str) {
        if matches!(self.replication.role(), Role::Failed) {
            return;
        }
        tracing::error!(partition = %self.context.name, cause, "a replica is out of service");
        self.end_role(KafkaError::KafkaStorageError);
        self.replication.set_role(Role::Failed);
        self.status.set_lacks_space(false);
        self.flushes.cancel_checkpoint();
        self.publish();
    }
}
