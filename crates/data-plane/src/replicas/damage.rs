//! Takes corrupt replicas, and those of failed directories, out of service. [`Damage`] has the rules
//! for reporting and recreating a corrupt replica, whose log is quarantined by renaming it.
//!
//! This module stops a corrupt replica, and the next heartbeat reports it. `assignments`
//! quarantines and recreates it once the partition no longer depends on it (P-CORRUPT).

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use trimaran_commit_log::{LastRecords, RetireReason, last_intact_record};
use trimaran_metadata::PartitionState;
use trimaran_types::heartbeat::DamageCause;
use trimaran_types::replica::ReplicaEnd;
use trimaran_types::{BrokerId, DirectoryId, LeaderEpoch, TopicIdPartition, TopicPartition};

use super::panics::AbandonedLog;
use super::startup_scan::{is_relied_on, is_spare};
use super::{CreateError, DataDir, Replicas};
use crate::failures::{FailureKind, FailureSubject};
use crate::partition::{CloseMode, Event, PartitionHandle, PartitionRole};

/// When the corruption was detected, and whether the replica has stopped.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum DamageStage {
    /// The log could not be opened, so the replica has not served since start-up.
    AtOpening,
    /// The replica was in service, and its owner is stopping.
    Stopping,
    /// The owner has stopped after serving up to this leader epoch. The leader of that epoch may
    /// still rely on the position that the replica reported.
    Stopped(LeaderEpoch),
}

/// A damaged replica.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Damage {
    /// The topic name and partition index.
    pub(super) name: TopicPartition,
    pub(super) cause: DamageCause,
    pub(super) stage: DamageStage,
    /// Set if the owner has panicked, and nothing is known to be wrong with the log.
    pub(super) abandoned: Option<AbandonedLog>,
    /// The end of the log, if it has lost only its oldest segments.
    pub(super) end: Option<Box<ReplicaEnd>>,
}

impl Damage {
    /// Creates the state for a log that could not be opened.
    pub(super) const fn at_opening(name: TopicPartition, cause: DamageCause) -> Self {
        let stage = DamageStage::AtOpening;
        Self {
            name,
            cause,
            stage,
            abandoned: None,
            end: None,
        }
    }

    /// Returns the last leader epoch in which the replica may have served since start-up.
    pub(super) const fn served_up_to(&self) -> Option<LeaderEpoch> {
        match self.stage {
            DamageStage::Stopped(epoch) => Some(epoch),
            DamageStage::AtOpening | DamageStage::Stopping => None,
        }
    }

    /// Returns whether an empty log may replace the replica. The partition must not depend on the
    /// replica, and no leader may attribute the replica's old position to the new log. A new leader
    /// epoch ensures the latter, as does a new broker epoch in which the replica has not fetched
    /// (KIP-903).
    pub(super) fn may_recreate(&self, state: &PartitionState, local_id: BrokerId) -> bool {
        self.is_position_fenced(state) && is_spare(state, local_id)
    }

    /// Returns whether the controllers must be notified, because they still rely on the replica or
    /// its leader must discard its position.
    pub(super) fn must_be_reported(&self, state: &PartitionState, local_id: BrokerId) -> bool {
        if !state.replicas.contains(&local_id) || self.stage == DamageStage::Stopping {
            return false;
        }
        let may_be_elected =
            state.isr.contains(&local_id) || state.eligible_leader_replicas.contains(&local_id);
        let is_recorded = is_marked_lost(state, local_id) && !may_be_elected;
        match self.stage {
            // An unclean election could choose any replica.
            DamageStage::AtOpening => {
                (is_relied_on(state, local_id) || state.leader.is_none()) && !is_recorded
            }
            // Without a leader no position needs discarding, because the next leader starts afresh.
            _ => !is_recorded || (!self.is_position_fenced(state) && state.leader.is_some()),
        }
    }

    /// Returns whether no leader relies on the replica's old position.
    fn is_position_fenced(&self, state: &PartitionState) -> bool {
        match self.stage {
            DamageStage::AtOpening => true,
            DamageStage::Stopping => false,
            DamageStage::Stopped(epoch) => state.leader_epoch > epoch,
        }
    }

    /// Describes the cause and the next step, for operators.
    pub(super) fn reason(&self, state: Option<&PartitionState>, local_id: BrokerId) -> String {
        if self.abandoned.is_some() {
            return format!(
                "{}: its task has panicked, which is a bug in Trimaran; its log is kept, and will \
                 be verified and opened again",
                self.name
            );
        }
        let cause = match self.end {
            Some(_) => "its log has lost its oldest segments",
            None => self.cause.description(),
        };
        let remedy = match state {
            Some(state)
                if self.must_be_reported(state, local_id)
                    || self.stage == DamageStage::Stopping =>
            {
                "it is being reported to the controllers"
            }
            Some(state) if self.may_recreate(state, local_id) => {
                "it is waiting to be replicated again; if this persists, delete the directories \
                 ending in -damaged that you no longer need"
            }
            Some(_) => {
                "no other replica is known to have all of its records, so it is kept as it is; \
                 start the other brokers of this partition, or restore its directory from a \
                 backup and restart this broker; to continue with an incomplete log, create the \
                 file accept-data-loss in that directory before the restart"
            }
            None => "its partition is not in the metadata",
        };
        format!("{}: {cause}; {remedy}", self.name)
    }
}

/// Returns whether the metadata marks this broker's replica as lost.
pub(super) fn is_marked_lost(state: &PartitionState, local_id: BrokerId) -> bool {
    state.directory_of(local_id) == Some(DirectoryId::LOST)
}

/// The interval between checks for failed owners.
const REPLICA_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The result of reporting corruption in a replica.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum CorruptionOutcome {
    /// The replica is being taken out of service.
    TakenOffline,
    /// The replica stays in service, because no other is in sync.
    LastInSync,
    /// The replica is already out of service, so the report is ignored.
    AlreadyOffline,
}

impl Replicas {
    /// Stops a replica permanently. It leaves the ISR, and is quarantined and replicated again once
    /// the partition no longer depends on it. If no other replica has its records, it is left for
    /// an operator. The log of an owner that has panicked is opened again instead.
    ///
    /// Returns whether this instance of the replica was in service. Not cancel safe.
    pub(super) async fn take_out_of_service(
        &self,
        handle: &PartitionHandle,
        cause: DamageCause,
    ) -> bool {
        let partition = handle.id();
        let has_panicked = cause == DamageCause::Failed && handle.is_abandoned();
        let damage = Damage {
            name: handle.topic().clone(),
            cause,
            stage: DamageStage::Stopping,
            abandoned: has_panicked.then(|| self.schedule_reopening(handle)),
            end: None,
        };
        if !self.table.set_damaged(handle, damage) {
            return false;
        }
        if has_panicked {
            self.release_abandoned(handle).await;
        } else {
            tracing::error!(
                partition = %handle.topic(), cause = cause.description(),
                "a replica is damaged and out of service; the controllers will elect another leader if needed: check the disk"
            );
            if let Err(cause) = handle.close(CloseMode::Discard).await {
                tracing::warn!(partition = %handle.topic(), cause, "a damaged replica did not close its log");
            }
        }
        // Clear this replica's failures, so that its replacement does not inherit them.
        let replica = FailureSubject::Replica(partition);
        self.context
            .failures
            .retain(|_, subject| subject != replica);
        // The replica's assignments came from images no newer than the current one, so the current
        // leader epoch is an upper bound on the epochs in which the replica served.
        let image = self.context.current_image();
        let state = image.partition(partition);
        let served_up_to = state.map_or(LeaderEpoch::FIRST, |state| state.leader_epoch);
        self.table.mark_damaged_stopped(partition, served_up_to);
        true
    }

    /// Reports corruption found by a read. The replica is taken out of service unless it is the
    /// last one in sync.
    ///
    /// Call this after the read. A replica leaves the table before its directory is touched, so one
    /// that is still listed has read its own files and not its successor's.
    pub(crate) fn report_suspect(&self, handle: &PartitionHandle) -> CorruptionOutcome {
        if !self.table.has(handle) {
            return CorruptionOutcome::AlreadyOffline;
        }
        let local_id = self.context.broker_id;
        let image = self.context.current_image();
        let has_other_in_sync = image
            .partition(handle.id())
            .is_some_and(|state| state.isr.iter().any(|member| *member != local_id));
        match has_other_in_sync {
            false => {
                let cause = "a read found damaged bytes, and no other replica can replace them";
                let failures = &self.context.failures;
                failures.record(FailureKind::LastReplicaDamaged, handle.id(), &cause);
                CorruptionOutcome::LastInSync
            }
            true if self.table.mark_suspect(handle) => CorruptionOutcome::TakenOffline,
            true => CorruptionOutcome::AlreadyOffline,
        }
    }

    /// Takes corrupt and failed replicas out of service, and reports those that keep records, until dropped.
    pub async fn watch_replicas(self: Arc<Self>) {
        loop {
            tokio::select! {
                () = self.table.suspicion.notified() => {}
                () = self.shared.alarms.holding_changed.notified() => {
                    self.update_report(&self.context.current_image());
                }
                () = tokio::time::sleep(REPLICA_CHECK_INTERVAL) => {}
            }
            for handle in self.table.suspects() {
                self.spawn_take_offline(handle, DamageCause::Corrupt);
            }
            if !self.shared.alarms.failed.take() {
                continue;
            }
            let has_failed =
                |handle: &PartitionHandle| handle.status().role == PartitionRole::Failed;
            for handle in self.table.open_where(has_failed) {
                // Keep the alarm raised until the replica has left the table.
                self.shared.alarms.failed.raise();
                // A failed directory is reported as a whole, not each replica in it.
                if !self.is_in_failed_directory(&handle) {
                    self.spawn_take_offline(handle, DamageCause::Failed);
                }
            }
        }
    }

    /// Uses one task per replica, so that a hung disk does not delay the others.
    fn spawn_take_offline(self: &Arc<Self>, handle: PartitionHandle, cause: DamageCause) {
        let replicas = Arc::clone(self);
        tokio::spawn(async move { replicas.take_out_of_service(&handle, cause).await });
    }

    /// Returns whether the report of a failed directory covers this replica. It does not if the
    /// controllers have recorded a different directory for it.
    fn is_in_failed_directory(&self, handle: &PartitionHandle) -> bool {
        let image = self.context.current_image();
        let recorded = image
            .partition(handle.id())
            .and_then(|state| self.assigned_directory(&image, handle.id(), state));
        let log_dir = handle.directory_id();
        recorded.is_none_or(|recorded| recorded == log_dir)
            && self.dirs.get(log_dir).is_some_and(DataDir::has_failed)
    }

    /// Waits until a replica is taken out of service. Only `Assignments` may call this.
    pub(crate) async fn wait_for_damage(&self) {
        self.table.damaged_replica_stopped.notified().await;
    }

    /// Takes the replicas of failed directories out of service, including idle ones that would not
    /// notice. Runs until dropped.
    pub async fn watch_directories(self: Arc<Self>) {
        let mut reported = BTreeSet::new();
        loop {
            let failed = self.dirs.iter().filter(|dir| dir.has_failed());
            let failed: BTreeSet<_> = failed.map(DataDir::id).collect();
            if failed != reported {
                // Report to the controllers first, so that elections overlap with stopping the
                // replicas.
                let failed_ids = failed.iter().copied().collect();
                self.dirs.failed.send_replace(failed_ids);
                for handle in self.table.all() {
                    let id = handle.directory_id();
                    if failed.contains(&id) && !reported.contains(&id) {
                        handle.send(Event::DirFailed).await;
                    }
                }
                reported = failed;
            }
            // A failure since the check above has left a permit, so none is missed.
            self.dirs.dir_failed.notified().await;
        }
    }
}

/// The maximum number of quarantined logs. Beyond it an operator must intervene, because the disk
/// is unreliable and the copies use its space.
pub(super) const DAMAGED_LOGS_MAX: usize = 100;

impl Replicas {
    /// Durably renames a corrupt log so that an empty one can replace it. For a missing log, only
    /// the directory's records of it are removed. Blocks.
    ///
    /// # Errors
    /// Fails if the quarantine limit is reached or the directory operation fails.
    pub(super) fn quarantine(
        &self,
        log_dir: &DataDir,
        id: TopicIdPartition,
        topic: &TopicPartition,
        has_live_leader: bool,
    ) -> Result<(), CreateError> {
        let failed = |cause| CreateError::SetAside {
            partition: topic.clone(),
            cause,
        };
        let kept = self.dirs.count_damaged();
        let dir = log_dir.dir.partition_dir(topic);
        let exists = log_dir.dir.context().disk.list(&dir).is_ok();
        if exists && kept >= DAMAGED_LOGS_MAX {
            let partition = topic.clone();
            return Err(CreateError::TooManyDamaged { partition, kept });
        }
        let reason = self.quarantine_reason(log_dir, id, topic, has_live_leader);
        let moved = log_dir
            .dir
            .retire_damaged_as(id.topic_id, topic, reason)
            .map_err(failed)?;
        if reason != RetireReason::Damaged {
            self.dirs.count_strays();
        }
        let kept = self.dirs.count_damaged();
        self.recreated_count.fetch_add(1, Ordering::Relaxed);
        tracing::warn!(
            partition = %topic, kept_as = ?moved, kept, kept_max = DAMAGED_LOGS_MAX,
            "a damaged replica will be replicated again from its leader: check the disk, and \
             delete the old directory when the partition is in sync"
        );
        Ok(())
    }

    /// Returns the name under which a damaged log is set aside. It is compared with the leader if that was elected
    /// without an ISR after the log's last record, because the damaged log had no part in that election (P-LOUD).
    /// Without a live leader, that election may be yet to come.
    /// A log from before a salvage may have the records that the salvage has lost.
    fn quarantine_reason(
        &self,
        log_dir: &DataDir,
        id: TopicIdPartition,
        topic: &TopicPartition,
        has_live_leader: bool,
    ) -> RetireReason {
        let image = self.context.current_image();
        let history = image.partition(id).map(|state| &state.history);
        if history.is_some_and(|it| {
            !log_dir
                .dir
                .has_adopted(&topic.to_string(), &it.lost_offsets)
        }) {
            return RetireReason::UnmatchedDamaged;
        }
        let history = history.filter(|history| history.unclean_epoch.is_none());
        let election = history.and_then(|history| match has_live_leader {
            true => history.empty_isr_epoch,
            false => Some(LeaderEpoch(i32::MAX)),
        });
        let last = election.and_then(|election| {
            let (disk, dir) = (
                log_dir.dir.context().disk.as_ref(),
                log_dir.dir.partition_dir(topic),
            );
            last_intact_record(disk, &dir)
                .ok()?
                .filter(|(_, epoch)| *epoch < election)
        });
        match last {
            Some(_) => RetireReason::UncomparedDamaged(LastRecords {
                last,
                committed: None,
            }),
            None => RetireReason::Damaged,
        }
    }
}
