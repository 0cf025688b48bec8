//! [`ReplicaTable`]: the lifecycle state of each local replica.

use std::collections::HashMap;
use std::collections::hash_map::Entry;

use parking_lot::RwLock;
use tokio::sync::Notify;
use trimaran_metadata::placement::Obstacle;
use trimaran_types::{DirectoryId, LeaderEpoch, TopicIdPartition, TopicPartition};

use super::create::LogOrigin;
use super::damage::{Damage, DamageStage};
use crate::partition::PartitionHandle;

/// The lifecycle state of one replica.
#[derive(Debug, Clone)]
pub(super) enum Replica {
    /// The log failed to open and is being retried.
    Opening {
        failure: OpenFailure,
        /// For a log that existed at start-up, its directory and origin, so that a retry validates
        /// it just as strictly.
        on_disk: Option<(DirectoryId, LogOrigin)>,
    },
    /// The replica has an owner, which publishes its role.
    Open {
        handle: PartitionHandle,
        /// Whether the log existed at start-up, or was verified again after a panic.
        existed_at_startup: bool,
        /// Whether a read has found corruption in the log.
        is_suspect: bool,
    },
    /// The replica is out of service because its log is corrupt or missing. The log may have held
    /// the only copy of some records.
    Damaged {
        damage: Damage,
        /// The reason why the last attempt to create a replacement log failed, if any.
        failure: Option<OpenFailure>,
    },
}

/// A failure to open or create a log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct OpenFailure {
    pub(super) name: TopicPartition,
    /// The log directory to which the replica is assigned.
    pub(super) log_dir: Option<DirectoryId>,
    /// The error message of the last attempt.
    pub(super) reason: String,
    /// Whether the cause was a lack of disk space or file descriptors.
    pub(super) lacks_space: bool,
    /// The objection of the placement check, if that was the cause.
    pub(super) obstacle: Option<Obstacle>,
}

impl Replica {
    const fn failure(&self) -> Option<&OpenFailure> {
        match self {
            Self::Opening { failure, .. } => Some(failure),
            Self::Damaged { failure, .. } => failure.as_ref(),
            Self::Open { .. } => None,
        }
    }
}

/// The replicas of this broker, by topic id and partition.
#[derive(Debug, Default)]
pub struct ReplicaTable {
    replicas: RwLock<HashMap<TopicIdPartition, Replica>>,
    /// Notified when a replica is marked as suspect.
    pub(super) suspicion: Notify,
    /// Notified when a corrupt replica has stopped.
    pub(super) damaged_replica_stopped: Notify,
}

impl ReplicaTable {
    /// Returns the replica if it is open.
    pub fn get(&self, partition: TopicIdPartition) -> Option<PartitionHandle> {
        match self.replicas.read().get(&partition)? {
            Replica::Open { handle, .. } => Some(handle.clone()),
            _ => None,
        }
    }

    /// Returns the log directory that holds the replica's log, if the log is open or was found at
    /// start-up.
    pub(crate) fn directory_of(&self, partition: TopicIdPartition) -> Option<DirectoryId> {
        match self.replicas.read().get(&partition)? {
            Replica::Open { handle, .. } => Some(handle.directory_id()),
            Replica::Opening { on_disk, .. } => on_disk.as_ref().map(|(log_dir, _)| *log_dir),
            Replica::Damaged { .. } => None,
        }
    }

    /// Returns every open replica, in arbitrary order.
    pub fn all(&self) -> Vec<PartitionHandle> {
        self.select(|_, replica| match replica {
            Replica::Open { handle, .. } => Some(handle.clone()),
            _ => None,
        })
    }

    /// Returns the open replicas that match `predicate`, without waking their owners.
    pub(super) fn open_where(
        &self,
        predicate: impl Fn(&PartitionHandle) -> bool,
    ) -> Vec<PartitionHandle> {
        self.select(|_, replica| match replica {
            Replica::Open { handle, .. } if predicate(handle) => Some(handle.clone()),
            _ => None,
        })
    }

    pub(super) fn state(&self, partition: TopicIdPartition) -> Option<Replica> {
        self.replicas.read().get(&partition).cloned()
    }

    /// Applies `pick` to every replica and collects the `Some` results, in arbitrary order.
    fn select<T>(&self, pick: impl Fn(TopicIdPartition, &Replica) -> Option<T>) -> Vec<T> {
        let replicas = self.replicas.read();
        replicas
            .iter()
            .filter_map(|(id, replica)| pick(*id, replica))
            .collect()
    }

    pub(super) fn set(&self, partition: TopicIdPartition, replica: Replica) {
        self.replicas.write().insert(partition, replica);
    }

    pub(super) fn remove(&self, partition: TopicIdPartition) -> Option<Replica> {
        self.replicas.write().remove(&partition)
    }

    /// Removes this instance of a replica. Returns `false` if it is no longer open, or may be
    /// corrupt.
    pub(super) fn remove_open(&self, instance: &PartitionHandle) -> bool {
        let mut replicas = self.replicas.write();
        matches!(replicas.get(&instance.id()), Some(Replica::Open { handle, is_suspect: false, .. }) if handle.is_same(instance))
            && replicas.remove(&instance.id()).is_some()
    }

    /// Records a failed open, and returns whether it is the first.
    pub(super) fn record_open_failure(
        &self,
        partition: TopicIdPartition,
        failure: OpenFailure,
    ) -> bool {
        match self.replicas.write().entry(partition) {
            Entry::Vacant(vacant) => {
                let on_disk = None;
                vacant.insert(Replica::Opening { failure, on_disk });
                true
            }
            Entry::Occupied(mut occupied) => match occupied.get_mut() {
                Replica::Opening { failure: last, .. } => {
                    *last = failure;
                    false
                }
                Replica::Damaged { failure: last, .. } => last.replace(failure).is_none(),
                Replica::Open { .. } => false,
            },
        }
    }

    /// Stops retrying a corrupt replica until the metadata changes.
    pub(super) fn clear_open_failure(&self, partition: TopicIdPartition) {
        if let Some(Replica::Damaged { failure, .. }) = self.replicas.write().get_mut(&partition) {
            *failure = None;
        }
    }

    /// Returns the replicas whose log could not be opened or created, in arbitrary order.
    pub(super) fn open_failures(&self) -> Vec<(TopicIdPartition, OpenFailure)> {
        self.select(|id, replica| Some((id, replica.failure()?.clone())))
    }

    /// Returns whether the directory holds a log from the previous run that has not been opened
    /// yet. Such a log's tail has not been recovered, so the directory must not be marked as
    /// cleanly shut down.
    pub(super) fn has_unopened_in(&self, directory: DirectoryId) -> bool {
        let is_unopened_in_directory = |replica: &Replica| matches!(replica, Replica::Opening { on_disk: Some((log_dir, _)), .. } if *log_dir == directory);
        self.replicas.read().values().any(is_unopened_in_directory)
    }

    /// Marks this instance as suspected corrupt. Returns `false` if it is no longer open.
    pub(super) fn mark_suspect(&self, suspected: &PartitionHandle) -> bool {
        match self.replicas.write().get_mut(&suspected.id()) {
            Some(Replica::Open {
                handle, is_suspect, ..
            }) if handle.is_same(suspected) => {
                *is_suspect = true;
                self.suspicion.notify_one();
                true
            }
            _ => false,
        }
    }

    /// Returns whether this instance of the replica is open.
    pub(super) fn has(&self, handle: &PartitionHandle) -> bool {
        self.get(handle.id())
            .is_some_and(|open_handle| open_handle.is_same(handle))
    }

    pub(super) fn suspects(&self) -> Vec<PartitionHandle> {
        self.select(|_, replica| match replica {
            Replica::Open {
                handle,
                is_suspect: true,
                ..
            } => Some(handle.clone()),
            _ => None,
        })
    }

    /// Marks this instance of the replica as corrupt. Returns `false` if it is no longer open.
    pub(super) fn set_damaged(&self, handle: &PartitionHandle, damage: Damage) -> bool {
        let mut replicas = self.replicas.write();
        let Some(replica) = replicas.get_mut(&handle.id()) else {
            return false;
        };
        let is_open = matches!(replica, Replica::Open { handle: open_handle, .. } if open_handle.is_same(handle));
        if is_open {
            let failure = None;
            *replica = Replica::Damaged { damage, failure };
        }
        is_open
    }

    /// Records that a corrupt replica's owner has stopped. `leader_epoch` is the last epoch in
    /// which it may have served.
    pub(super) fn mark_damaged_stopped(
        &self,
        partition: TopicIdPartition,
        leader_epoch: LeaderEpoch,
    ) {
        if let Some(Replica::Damaged { damage, .. }) = self.replicas.write().get_mut(&partition) {
            damage.stage = DamageStage::Stopped(leader_epoch);
        }
        self.damaged_replica_stopped.notify_one();
    }

    /// Returns the corrupt replicas, in arbitrary order.
    pub(super) fn damaged(&self) -> Vec<(TopicIdPartition, Damage)> {
        self.select(|id, replica| match replica {
            Replica::Damaged { damage, .. } => Some((id, damage.clone())),
            _ => None,
        })
    }

    /// Returns the sorted open replicas whose logs existed at start-up.
    pub(super) fn existing_at_startup(&self) -> Vec<TopicIdPartition> {
        let existed_at_startup = |replica: &Replica| {
            matches!(
                replica,
                Replica::Open {
                    existed_at_startup: true,
                    ..
                }
            )
        };
        let mut existing = self.select(|id, replica| existed_at_startup(replica).then_some(id));
        existing.sort_unstable();
        existing
    }
}
