//! Returns a replica to service after its owner has panicked.
//!
//! A panic loses the owner's memory, and says nothing about the disk. The replica is reported as failed,
//! so that it leaves the ISR and the leader epoch changes. Its log is then verified and opened again,
//! as after a crash. Only a log that fails this verification is treated as damaged.

use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::time::Instant;
use trimaran_metadata::PartitionState;
use trimaran_replication::leader::Outcome;
use trimaran_types::{DirectoryId, TopicIdPartition};

use super::Replicas;
use super::damage::Damage;
use super::table::Replica;
use crate::partition::{PartitionError, PartitionHandle};

/// Each earlier panic of an owner adds a second to the pause before a log is opened again, up to this
/// limit, so that a panic that recurs does not keep the disk and the controllers busy.
const PAUSE_MAX: Duration = Duration::from_secs(60);

/// The log that a panicked owner has left behind.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct AbandonedLog {
    pub(super) directory: DirectoryId,
    reopen_at: Instant,
}

impl Replicas {
    /// Counts the panic of a replica's owner, and decides when its log may be opened again.
    pub(super) fn schedule_reopening(&self, handle: &PartitionHandle) -> AbandonedLog {
        let earlier_panics = self.panic_count.fetch_add(1, Ordering::Relaxed);
        AbandonedLog {
            directory: handle.directory_id(),
            reopen_at: Instant::now() + Duration::from_secs(earlier_panics).min(PAUSE_MAX),
        }
    }

    /// Ends every use of the log of a panicked owner, and keeps its high watermark for the next owner.
    pub(super) async fn release_abandoned(&self, handle: &PartitionHandle) {
        tracing::error!(
            partition = %handle.topic(),
            "the task of a replica has panicked, which is a bug in Trimaran: please report it; the \
             log is kept, and will be verified and opened again"
        );
        self.closed_high_watermarks
            .lock()
            .insert(handle.id(), handle.status().high_watermark);
        let reader = handle.reader().clone();
        // An error has failed the directory, which is reported as a whole.
        let _ = trimaran_runtime::spawn_blocking(move || reader.release_abandoned()).await;
    }

    /// Returns the log of a replica whose owner has panicked, unless its directory has failed since.
    pub(super) fn abandoned_log(&self, damage: &Damage) -> Option<AbandonedLog> {
        damage.abandoned.filter(|log| {
            self.dirs
                .get(log.directory)
                .is_some_and(|dir| !dir.has_failed())
        })
    }

    /// Returns the replicas whose logs must be opened again.
    pub(super) fn abandoned_replicas(&self) -> impl Iterator<Item = TopicIdPartition> {
        let damaged = self.table.damaged().into_iter();
        damaged.filter_map(|(id, damage)| self.abandoned_log(&damage).map(|_| id))
    }

    /// Returns the error for a request to a replica that is not open.
    pub(super) fn not_open_error(&self, partition: TopicIdPartition) -> PartitionError {
        match self.table.state(partition) {
            Some(Replica::Damaged { damage, .. }) if damage.abandoned.is_some() => {
                PartitionError::Panicked {
                    partition: damage.name.to_string().into(),
                    outcome: Outcome::NothingWritten,
                }
            }
            _ => PartitionError::NoReplica { partition },
        }
    }

    /// Returns whether the pause is over, and no node relies on what the panicked owner knew.
    pub(super) fn may_reopen(&self, damage: &Damage, state: &PartitionState) -> bool {
        damage
            .abandoned
            .is_some_and(|log| log.reopen_at <= Instant::now())
            && damage
                .served_up_to()
                .is_some_and(|epoch| epoch <= state.leader_epoch)
            && !damage.must_be_reported(state, self.context.broker_id)
    }
}
