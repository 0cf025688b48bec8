//! Taking replicas out of service: one whose log must not be used any more, or all of a failed directory.
//!
//! A damaged one is ended here; told to the controllers by the next heartbeat; set aside and begun anew by
//! `assignments` once the metadata shows that nobody counts on it (promise P-CORRUPT).

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use trimaran_types::LeaderEpoch;
use trimaran_types::heartbeat::DamageCause;

use super::damage::{Damage, Found};
use super::{DataDir, Replicas};
use crate::failures::{FailureKind, Subject};
use crate::partition::{Closing, Event, PartitionHandle, PartitionRole};

/// How soon an owner is found that gave up by itself.
const LOOK_EVERY: Duration = Duration::from_secs(1);

/// How soon a failed directory is seen that no append or flush has run into.
const DIR_LOOK_EVERY: Duration = Duration::from_millis(100);

/// What is done about damaged bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Suspected {
    /// The replica is being taken out of service.
    TakenOut,
    /// Nobody else is in sync: what it holds is served on.
    LastInSync,
    /// It is not in service any more, so whatever was read is of no account.
    Gone,
}

impl Replicas {
    /// Takes a replica out of service for good: its log must not be used any more. It leaves the
    /// ISR, and when nobody counts on it any more, its folder is set aside and it is fetched anew.
    /// Where nobody else holds what it holds, it stays as it is, for a person.
    ///
    /// Tells whether this very replica was in service, not one that was begun in its place. Must run to its end.
    pub(super) async fn take_out_of_service(
        &self,
        handle: &PartitionHandle,
        cause: DamageCause,
    ) -> bool {
        let partition = handle.id();
        let damage = Damage {
            name: handle.topic().clone(),
            cause,
            found: Found::Serving,
        };
        if !self.table.set_damaged(handle, damage) {
            return false;
        }
        tracing::error!(
            partition = %handle.topic(), cause = cause.text(),
            "a replica is damaged and out of service; the controllers elect others: check the disk"
        );
        if let Err(cause) = handle.close(Closing::Discard).await {
            tracing::warn!(partition = %handle.topic(), cause, "a damaged replica did not close its log");
        }
        // The replica that replaces this one starts without its failures.
        let replica = Subject::Replica(partition);
        self.context.failures.retain(|_, it| it != replica);
        // It was assigned from images no newer than this one.
        let image = self.context.current_image();
        let state = image.partition(partition);
        let served_up_to = state.map_or(LeaderEpoch::FIRST, |state| state.leader_epoch);
        self.table.damage_ended(partition, served_up_to);
        true
    }

    /// A read met damaged bytes. The replica is taken out of service, unless it is the last one in sync: then
    /// the rest of what it holds goes on being served.
    ///
    /// Call it after the read: a replica leaves the table before anybody touches its folder, so one
    /// that is still there has read its own files, not those of its successor.
    pub(crate) fn suspect(&self, handle: &PartitionHandle) -> Suspected {
        if !self.table.has(handle) {
            return Suspected::Gone;
        }
        let own = self.context.broker_id;
        let image = self.context.current_image();
        let others = image
            .partition(handle.id())
            .is_some_and(|state| state.isr.iter().any(|member| *member != own));
        match others {
            false => {
                let cause = "a read found damaged bytes, and no other replica can replace them";
                let failures = &self.context.failures;
                failures.record(FailureKind::LastReplicaDamaged, handle.id(), &cause);
                Suspected::LastInSync
            }
            true if self.table.suspect(handle) => Suspected::TakenOut,
            true => Suspected::Gone,
        }
    }

    /// Takes out of service what was found damaged, and every replica whose owner has given up by itself, until
    /// it is dropped.
    pub async fn watch_replicas(self: Arc<Self>) {
        loop {
            tokio::select! {
                () = self.table.suspicion.notified() => {}
                () = tokio::time::sleep(LOOK_EVERY) => {}
            }
            for handle in self.table.suspects() {
                self.begin_to_take_out(handle, DamageCause::Corrupt);
            }
            if !self.parts.alarms.failed.take() {
                continue;
            }
            let has_failed =
                |handle: &PartitionHandle| handle.status().role == PartitionRole::Failed;
            for handle in self.table.open_where(has_failed) {
                // It is looked at again until it is gone.
                self.parts.alarms.failed.raise();
                // A failed directory is reported as a whole, not each replica in it.
                if !self.is_in_failed_directory(&handle) {
                    if handle.is_abandoned() {
                        tracing::error!(
                            partition = %handle.topic(),
                            "the task that owned a replica has panicked, please report it; the replica is copied again"
                        );
                    }
                    self.begin_to_take_out(handle, DamageCause::Failed);
                }
            }
        }
    }

    /// Each by itself: one that waits for a disk that hangs holds up no other.
    fn begin_to_take_out(self: &Arc<Self>, handle: PartitionHandle, cause: DamageCause) {
        let replicas = Arc::clone(self);
        tokio::spawn(async move { replicas.take_out_of_service(&handle, cause).await });
    }

    /// Whether the controllers hear of the replica's failure with that of its directory. They do not
    /// when it lies in another one than they know.
    fn is_in_failed_directory(&self, handle: &PartitionHandle) -> bool {
        let image = self.context.current_image();
        let recorded = image
            .partition(handle.id())
            .and_then(|state| self.place_of(&image, handle.id(), state));
        let place = handle.directory_id();
        recorded.is_none_or(|recorded| recorded == place)
            && self.dirs.get(place).is_some_and(DataDir::has_failed)
    }

    /// Waits until a replica was taken out of service. For the assignments alone.
    pub(crate) async fn damage_found(&self) {
        self.table.damage_ended.notified().await;
    }

    /// Waits for directories to fail and takes their replicas out of service then. A replica that
    /// meets the failure itself does so at once; this is for the others. Runs until dropped.
    pub async fn watch_directories(self: Arc<Self>) {
        let mut known = BTreeSet::new();
        loop {
            let failed = self.dirs.iter().filter(|dir| dir.has_failed());
            let failed: BTreeSet<_> = failed.map(DataDir::id).collect();
            if failed != known {
                // The controllers first: they elect others while the replicas here are told.
                let told = failed.iter().copied().collect();
                self.dirs.failed.send_replace(told);
                for handle in self.table.all() {
                    let id = handle.directory_id();
                    if failed.contains(&id) && !known.contains(&id) {
                        handle.send(Event::DirFailed).await;
                    }
                }
                known = failed;
            }
            tokio::time::sleep(DIR_LOOK_EVERY).await;
        }
    }
}
