//! A member of a consumer group: who it is, and what it holds.

use std::collections::BTreeMap;

use trimaran_types::TopicIdPartition;

use crate::records::Partitions;
use crate::{AssignorName, Client, InstanceId, MemberEpoch, Subscription};

/// Who a member is and what it wants.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct MemberMetadata {
    pub(crate) instance: Option<InstanceId>,
    pub(crate) rack: Option<String>,
    pub(crate) client: Client,
    pub(crate) subscription: Subscription,
    /// How long it may take to release partitions.
    pub(crate) rebalance_timeout_ms: u32,
    /// How long it may be silent, where it asked for a time of its own.
    pub(crate) session_timeout_ms: Option<u32>,
    pub(crate) assignor: Option<AssignorName>,
    /// The protocols that it knows, each with what it wants, if it speaks the classic protocol.
    pub(crate) classic: Option<Vec<(String, Vec<u8>)>>,
}

/// How far a member is on its way to the target assignment.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum MemberState {
    /// It holds what its epoch gives it.
    Stable,
    /// It has to release partitions, and stays in its epoch until it has.
    Releasing,
    /// It is in the target's epoch, and some of its partitions are still with others.
    Waiting,
}

/// For each partition of a member, the member epoch at which it was assigned.
pub(crate) type AssignmentEpochs = BTreeMap<TopicIdPartition, MemberEpoch>;

/// What a member holds.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Current {
    pub(crate) epoch: MemberEpoch,
    /// Taken too, for a member that missed the reply with the later one.
    pub(crate) previous_epoch: MemberEpoch,
    pub(crate) state: MemberState,
    /// What it may read.
    pub(crate) assigned: Partitions,
    /// What it has to release, and may still be reading.
    pub(crate) releasing: Partitions,
    /// Covers `assigned` and `releasing`. Records of older releases leave it empty.
    pub(crate) assignment_epochs: AssignmentEpochs,
}

impl Current {
    /// Of a member that comes with nothing in its hands.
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

    /// Of a static member that will be back. It holds nothing meanwhile. Its partitions wait for it because
    /// they stay its target; when they are shared out anew, nobody has to wait for it.
    pub(crate) fn away(&self) -> Self {
        Self {
            epoch: MemberEpoch::AWAY,
            previous_epoch: self.epoch,
            ..Self::joining()
        }
    }

    /// Whether the member may be reading the partition.
    pub(crate) fn holds(&self, partition: &TopicIdPartition) -> bool {
        self.assigned.contains(partition) || self.releasing.contains(partition)
    }

    /// The epoch since which the member has held the partition without interruption (KIP-1251), or `None`
    /// if it does not hold it. If the log does not say, the current epoch is the safe assumption.
    pub(crate) fn assignment_epoch(&self, partition: &TopicIdPartition) -> Option<MemberEpoch> {
        let recorded = self.assignment_epochs.get(partition).copied();
        self.holds(partition)
            .then(|| recorded.unwrap_or(self.epoch))
    }

    /// Whether nothing is left to do for the target of this epoch.
    pub(crate) fn is_settled(&self, target_epoch: i32) -> bool {
        self.state == MemberState::Stable && self.epoch.0 == target_epoch
    }
}
