//! [`ReplicaTable`]: the lifecycle state of each local replica.

use std::collections::HashMap;
use std::collections::hash_map::Entry;

use parking_lot::RwLock;
use tokio::sync::Notify;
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
        /// Whether the log existed at start-up.
        existed_at_startup: bool,
        /// A reader met damaged bytes.
        is_suspect: bool,
    },
    /// It is out of service: its log is damaged or gone, and may have been the only good copy of something.
    Damaged {
        damage: Damage,
        /// Why no other log could be made in its place, where that was tried.
        failure: Option<OpenFailure>,
    },
}

/// Why a log could not be opened or made.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct OpenFailure {
    pub(super) name: TopicPartition,
    /// Where it belongs.
    pub(super) log_dir: Option<DirectoryId>,
    /// The cause, as the last try ended.
    pub(super) reason: String,
    /// There is no free space on the disk, or no descriptor left.
    pub(super) lacks_space: bool,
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
    pub(super) damage_ended: Notify,
}

impl ReplicaTable {
    /// The replica, if it is open.
    pub fn get(&self, partition: TopicIdPartition) -> Option<PartitionHandle> {
        match self.replicas.read().get(&partition)? {
            Replica::Open { handle, .. } => Some(handle.clone()),
            _ => None,
        }
    }

    /// The directory that the replica's log lies in, if it was opened or found.
    pub(crate) fn directory_of(&self, partition: TopicIdPartition) -> Option<DirectoryId> {
        match self.replicas.read().get(&partition)? {
            Replica::Open { handle, .. } => Some(handle.directory_id()),
            Replica::Opening { on_disk, .. } => on_disk.as_ref().map(|(log_dir, _)| *log_dir),
            Replica::Damaged { .. } => None,
        }
    }

    /// Every open replica, in no order.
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

    /// What `pick` finds in the replicas, in no order.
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

    /// Records a failed open, and returns whether it is the first.
    pub(super) fn record_open_failure(
        &self,
        partition: TopicIdPartition,
        failure: OpenFailure,
    ) -> bool {
        match self.replicas.write().entry(partition) {
            Entry::Vacant(log_dir) => {
                let on_disk = None;
                log_dir.insert(Replica::Opening { failure, on_disk });
                true
            }
            Entry::Occupied(mut known) => match known.get_mut() {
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

    /// The replicas whose log could not be opened or made, in no order.
    pub(super) fn open_failures(&self) -> Vec<(TopicIdPartition, OpenFailure)> {
        self.select(|id, replica| Some((id, replica.failure()?.clone())))
    }

    /// Whether a log of the last run that lies in the directory was not opened yet. What the last stop left
    /// of its tail was not looked at, so the directory cannot be called clean.
    pub(super) fn has_unopened_in(&self, directory: DirectoryId) -> bool {
        let is_here = |replica: &Replica| matches!(replica, Replica::Opening { on_disk: Some((log_dir, _)), .. } if *log_dir == directory);
        self.replicas.read().values().any(is_here)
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
        self.get(handle.id()).is_some_and(|it| it.is_same(handle))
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

    /// Takes this very replica out of service; `false` when it is in service no more.
    pub(super) fn set_damaged(&self, handle: &PartitionHandle, damage: Damage) -> bool {
        let mut replicas = self.replicas.write();
        let Some(replica) = replicas.get_mut(&handle.id()) else {
            return false;
        };
        let is_open = matches!(replica, Replica::Open { handle: it, .. } if it.is_same(handle));
        if is_open {
            let failure = None;
            *replica = Replica::Damaged { damage, failure };
        }
        is_open
    }

    /// The owner of a damaged replica has ended; `leader_epoch` is the last that it may have served in.
    pub(super) fn damage_ended(&self, partition: TopicIdPartition, leader_epoch: LeaderEpoch) {
        if let Some(Replica::Damaged { damage, .. }) = self.replicas.write().get_mut(&partition) {
            damage.stage = DamageStage::Stopped(leader_epoch);
        }
        self.damage_ended.notify_one();
    }

    /// The damaged replicas, in no order.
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
