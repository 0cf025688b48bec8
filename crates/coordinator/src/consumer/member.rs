//! The metadata and current assignment of a consumer group member.

use std::collections::BTreeMap;

use trimaran_types::TopicIdPartition;

use crate::records::Partitions;
use crate::{AssignorName, Client, InstanceId, MemberEpoch, Subscription};

/// A member's identity, subscription and timeouts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct MemberMetadata {
    pub(crate) instance: Option<InstanceId>,
    pub(crate) rack: Option<String>,
    pub(crate) client: Client,
    pub(crate) subscription: Subscription,
    /// How long the member may take to release partitions.
    pub(crate) rebalance_timeout_ms: u32,
    /// The member's own session timeout, if it requested one.
    pub(crate) session_timeout_ms: Option<u32>,
    pub(crate) assignor: Option<AssignorName>,
    /// For a classic member, its supported protocols, each with its metadata.
    pub(crate) classic_protocols: Option<Vec<(String, Vec<u8>)>>,
}

/// A member's progress towards its target assignment.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum MemberState {
    /// The member holds the full assignment of its epoch.
    Stable,
    /// The member must release partitions, and keeps its epoch until it has done so.
    Releasing,
    /// The member is at the target epoch, but other members still hold some of its partitions.
    Waiting,
}

/// For each partition of a member, the member epoch at which it was assigned.
pub(crate) type AssignmentEpochs = BTreeMap<TopicIdPartition, MemberEpoch>;

/// The partitions that a member holds, and its epoch.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct CurrentAssignment {
    pub(crate) epoch: MemberEpoch,
    /// Also accepted in heartbeats, in case the member missed the reply with the newer epoch.
    pub(crate) previous_epoch: MemberEpoch,
    pub(crate) state: MemberState,
    /// The partitions that the member may consume.
    pub(crate) assigned: Partitions,
    /// The partitions that the member must release and may still be consuming.
    pub(crate) releasing: Partitions,
    /// The assignment epoch of each partition in `assigned` and `releasing`. Records from older
    /// releases leave it empty.
    pub(crate) assignment_epochs: AssignmentEpochs,
}

impl CurrentAssignment {
    /// Returns the empty assignment of a joining member.
    pub(crate) const fn joining() -> Self {
        Self {
            epoch: MemberEpoch::JOIN,
            previous_epoch: MemberEpoch::JOIN,
            state: MemberState::Stable,
            assigned: Partitions::new(),
            releasing: Partitions::new(),
            assignment_epochs: AssignmentEpochs::new(),
        }
    }

    /// Returns the assignment of a static member that has left temporarily. It holds no partitions,
    /// so a reassignment need not wait for it. Until then its partitions stay reserved in its
    /// target.
    pub(crate) fn left_temporarily(&self) -> Self {
        Self {
            epoch: MemberEpoch::LEFT_TEMPORARILY,
            previous_epoch: self.epoch,
            ..Self::joining()
        }
    }

    /// Returns whether the member may be consuming the partition.
    pub(crate) fn holds(&self, partition: &TopicIdPartition) -> bool {
        self.assigned.contains(partition) || self.releasing.contains(partition)
    }

    /// Returns the epoch since which the member has continuously held the partition (KIP-1251), or
    /// `None` if it does not hold it. Falls back to the current epoch, the safe choice, if no epoch
    /// was recorded.
    pub(crate) fn assignment_epoch(&self, partition: &TopicIdPartition) -> Option<MemberEpoch> {
        let recorded = self.assignment_epochs.get(partition).copied();
        self.holds(partition)
            .then(|| recorded.unwrap_or(self.epoch))
    }

    /// Returns whether the member has fully converged on the target of `target_epoch`.
    pub(crate) fn is_settled(&self, target_epoch: i32) -> bool {
        self.state == MemberState::Stable && self.epoch.0 == target_epoch
    }
}
