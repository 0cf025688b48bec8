//! Takes corrupt replicas, and those of failed directories, out of service.
//!
//! This module stops a corrupt replica, and the next heartbeat reports it. `assignments`
//! quarantines and recreates it once the partition no longer depends on it (P-CORRUPT).

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use trimaran_types::LeaderEpoch;
use trimaran_types::heartbeat::DamageCause;

use super::damage::{Damage, DamageStage};
use super::{DataDir, Replicas};
use crate::failures::{FailureKind, Subject};
use crate::partition::{CloseMode, Event, PartitionHandle, PartitionRole};

/// The interval between checks for failed owners.
const REPLICA_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The interval between checks for failed directories.
const DIR_CHECK_INTERVAL: Duration = Duration::from_millis(100);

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
    /// an operator.
    ///
    /// Returns whether this instance of the replica was in service. Not cancel safe.
    pub(super) async fn take_out_of_service(
        &self,
        handle: &PartitionHandle,
        cause: DamageCause,
    ) -> bool {
        let partition = handle.id();
        let damage = Damage {
            name: handle.topic().clone(),
            cause,
            stage: DamageStage::Stopping,
        };
        if !self.table.set_damaged(handle, damage) {
            return false;
        }
        tracing::error!(
            partition = %handle.topic(), cause = cause.description(),
            "a replica is damaged and out of service; the controllers will elect another leader if needed: check the disk"
        );
        if let Err(cause) = handle.close(CloseMode::Discard).await {
            tracing::warn!(partition = %handle.topic(), cause, "a damaged replica did not close its log");
        }
        // Clear this replica's failures, so that its replacement does not inherit them.
        let replica = Subject::Replica(partition);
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

    /// Takes corrupt and failed replicas out of service, until dropped.
    pub async fn watch_replicas(self: Arc<Self>) {
        loop {
            tokio::select! {
                () = self.table.suspicion.notified() => {}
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
                    if handle.is_abandoned() {
                        tracing::error!(
                            partition = %handle.topic(),
                            "the task that owned a replica has panicked, please report it; the \
                             replica will be replicated again"
                        );
                    }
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
            tokio::time::sleep(DIR_CHECK_INTERVAL).await;
        }
    }
}
