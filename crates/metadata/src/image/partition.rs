//! [`PartitionState`]: the replicas, leader and ISR of one partition.
//!
//! Every replay checks these invariants, in release builds too:
//! - There are 1 to [`REPLICATION_FACTOR_MAX`] distinct replicas, each with a directory.
//! - The ISR and the lists of eligible, adding, removing and last known replicas contain only
//!   replicas, without duplicates.
//! - No replica is both in the ISR and eligible, and no replica is both being added and being
//!   removed.
//! - The leader, if there is one, is in the ISR (P-ISR).
//! - Epochs are not negative, and there is at most one last known leader.

use serde::Serialize;
use trimaran_types::limits::REPLICATION_FACTOR_MAX;
use trimaran_types::{BrokerId, DirectoryId, LeaderEpoch, PartitionEpoch};

use crate::record::{ChangeOrigin, ChangeReason, LeaderRecovery, ReplicaHistory};

/// The state of one partition.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct PartitionState {
    /// The brokers that host the partition. The first is the preferred leader.
    pub replicas: Vec<BrokerId>,
    /// The directory that held each replica when it last joined the ISR, in the order of
    /// `replicas`.
    pub directories: Vec<DirectoryId>,
    /// The in-sync replicas.
    pub isr: Vec<BrokerId>,
    /// The leader, if any.
    pub leader: Option<BrokerId>,
    /// Increases with every new leadership.
    pub leader_epoch: LeaderEpoch,
    /// Increases with every change to this state.
    pub partition_epoch: PartitionEpoch,
    /// Whether the leader may lack records.
    pub leader_recovery: LeaderRecovery,
    /// Replicas that a running reassignment adds.
    pub adding_replicas: Vec<BrokerId>,
    /// Replicas that a running reassignment removes.
    pub removing_replicas: Vec<BrokerId>,
    /// Replicas outside the ISR that hold every record below the high watermark (KIP-966).
    pub eligible_leader_replicas: Vec<BrokerId>,
    /// The last known leader while the partition has no leader. The list has at most one element.
    pub last_known_eligible: Vec<BrokerId>,
    /// The past events that justify discarding records.
    #[serde(skip_serializing_if = "ReplicaHistory::is_empty")]
    pub history: ReplicaHistory,
    /// The reason and time of the last change.
    pub last_change: PartitionLastChange,
}

/// The reason and time of a partition's last change.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub struct PartitionLastChange {
    /// The reason for the change.
    pub reason: ChangeReason,
    /// The broker that the reason refers to.
    pub broker: Option<BrokerId>,
    /// The time and log position of the change.
    #[serde(flatten)]
    pub origin: ChangeOrigin,
}

/// A violated invariant of a partition's state.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum InvalidPartition {
    /// The partition has no replicas, or too many.
    #[error("{count} replicas, expected 1 to {REPLICATION_FACTOR_MAX}")]
    ReplicaCount {
        /// The number of replicas.
        count: usize,
    },
    /// A list contains a broker twice.
    #[error("broker {broker} is named twice in {list}")]
    Duplicate {
        /// The name of the list.
        list: &'static str,
        /// The broker.
        broker: BrokerId,
    },
    /// A list contains a broker that is not a replica.
    #[error("broker {broker} in {list} is not a replica")]
    NotAReplica {
        /// The name of the list.
        list: &'static str,
        /// The broker.
        broker: BrokerId,
    },
    /// The number of directories differs from the number of replicas.
    #[error("{directories} directories for {replicas} replicas")]
    DirectoryCount {
        /// The number of directories.
        directories: usize,
        /// The number of replicas.
        replicas: usize,
    },
    /// The leader is not in the ISR.
    #[error("leader {leader} is not in the ISR")]
    LeaderNotInSync {
        /// The leader.
        leader: BrokerId,
    },
    /// A broker is in two mutually exclusive lists.
    #[error("broker {broker} is in both {first} and {second}")]
    Overlap {
        /// The name of the first list.
        first: &'static str,
        /// The name of the second list.
        second: &'static str,
        /// The broker.
        broker: BrokerId,
    },
    /// There is more than one last known leader.
    #[error("{count} last known leaders, expected at most 1")]
    LastKnownCount {
        /// The number of last known leaders.
        count: usize,
    },
    /// An epoch is negative.
    #[error("an epoch is negative: leader epoch {leader_epoch}, partition epoch {partition_epoch}")]
    NegativeEpoch {
        /// The leader epoch.
        leader_epoch: LeaderEpoch,
        /// The partition epoch.
        partition_epoch: PartitionEpoch,
    },
}

impl PartitionState {
    /// Returns the recorded directory of the replica on `broker`.
    pub fn directory_of(&self, broker: BrokerId) -> Option<DirectoryId> {
        let index = self
            .replicas
            .iter()
            .position(|replica| *replica == broker)?;
        self.directories.get(index).copied()
    }

    /// Returns whether a reassignment is in progress.
    pub const fn is_reassigning(&self) -> bool {
        !self.adding_replicas.is_empty() || !self.removing_replicas.is_empty()
    }

    /// Iterates over the replicas that will remain when the current reassignment, if any,
    /// completes.
    pub fn target_replicas(&self) -> impl Iterator<Item = BrokerId> {
        let remains = |replica: &BrokerId| !self.removing_replicas.contains(replica);
        self.replicas.iter().copied().filter(remains)
    }

    /// Returns whether the ISR is smaller than the replica set. Replicas that a reassignment is
    /// adding are not counted, because the partition does not depend on them yet.
    pub const fn is_under_replicated(&self) -> bool {
        self.isr.len() + self.adding_replicas.len() < self.replicas.len()
    }

    /// Returns the smaller of the replica counts before and after the current reassignment, if any.
    pub const fn settled_replicas(&self) -> usize {
        let (adding, removing) = (self.adding_replicas.len(), self.removing_replicas.len());
        let extra = if adding > removing { adding } else { removing };
        self.replicas.len().saturating_sub(extra)
    }

    /// Checks the invariants that the module documentation lists.
    pub fn validate(&self) -> Result<(), InvalidPartition> {
        let replicas = self.replicas.len();
        if replicas == 0 || replicas > usize::from(REPLICATION_FACTOR_MAX) {
            return Err(InvalidPartition::ReplicaCount { count: replicas });
        }
        if self.directories.len() != replicas {
            let directories = self.directories.len();
            return Err(InvalidPartition::DirectoryCount {
                directories,
                replicas,
            });
        }
        if self.leader_epoch < LeaderEpoch::FIRST || self.partition_epoch < PartitionEpoch::FIRST {
            return Err(InvalidPartition::NegativeEpoch {
                leader_epoch: self.leader_epoch,
                partition_epoch: self.partition_epoch,
            });
        }
        self.check_members_are_distinct_replicas("replicas", &self.replicas)?;
        self.check_members_are_distinct_replicas("the ISR", &self.isr)?;
        self.check_members_are_distinct_replicas(
            "the eligible replicas",
            &self.eligible_leader_replicas,
        )?;
        self.check_members_are_distinct_replicas(
            "the last known leaders",
            &self.last_known_eligible,
        )?;
        self.check_members_are_distinct_replicas("the added replicas", &self.adding_replicas)?;
        self.check_members_are_distinct_replicas("the removed replicas", &self.removing_replicas)?;
        self.check_leader_and_disjoint_lists()
    }

    fn check_members_are_distinct_replicas(
        &self,
        list: &'static str,
        members: &[BrokerId],
    ) -> Result<(), InvalidPartition> {
        for (index, broker) in members.iter().enumerate() {
            if !self.replicas.contains(broker) {
                return Err(InvalidPartition::NotAReplica {
                    list,
                    broker: *broker,
                });
            }
            if members[..index].contains(broker) {
                return Err(InvalidPartition::Duplicate {
                    list,
                    broker: *broker,
                });
            }
        }
        Ok(())
    }

    fn check_leader_and_disjoint_lists(&self) -> Result<(), InvalidPartition> {
        if let Some(leader) = self.leader
            && !self.isr.contains(&leader)
        {
            return Err(InvalidPartition::LeaderNotInSync { leader });
        }
        if self.last_known_eligible.len() > 1 {
            let count = self.last_known_eligible.len();
            return Err(InvalidPartition::LastKnownCount { count });
        }
        let common_broker = |first: &[BrokerId], second: &[BrokerId]| {
            first.iter().find(|broker| second.contains(broker)).copied()
        };
        if let Some(broker) = common_broker(&self.isr, &self.eligible_leader_replicas) {
            let (first, second) = ("the ISR", "the eligible replicas");
            return Err(InvalidPartition::Overlap {
                first,
                second,
                broker,
            });
        }
        if let Some(broker) = common_broker(&self.adding_replicas, &self.removing_replicas) {
            let (first, second) = ("the added replicas", "the removed replicas");
            return Err(InvalidPartition::Overlap {
                first,
                second,
                broker,
            });
        }
        Ok(())
    }
}
