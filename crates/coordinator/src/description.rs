//! [`GroupDescription`]: a snapshot of a group for the describe APIs.

use serde::{Deserialize, Serialize};
use trimaran_types::TopicIdPartition;

use crate::{Client, GroupId, InstanceId, MemberEpoch, MemberId, Subscription};

/// The state of a group.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum GroupState {
    /// The group has no members, but may have committed offsets.
    Empty,
    /// The target assignment has not been computed yet.
    Assigning,
    /// Members are converging on the target assignment.
    Reconciling,
    /// Every member has its target assignment.
    Stable,
    /// Classic protocol: the group is waiting for members to join.
    PreparingRebalance,
    /// Classic protocol: the group is waiting for the leader's assignment.
    CompletingRebalance,
    /// The group was deleted.
    Dead,
    /// Streams protocol: a topic is missing or has the wrong number of partitions.
    NotReady,
}

impl GroupState {
    /// Returns Kafka's name for the state.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Empty => "Empty",
            Self::Assigning => "Assigning",
            Self::Reconciling => "Reconciling",
            Self::Stable => "Stable",
            Self::PreparingRebalance => "PreparingRebalance",
            Self::CompletingRebalance => "CompletingRebalance",
            Self::Dead => "Dead",
            Self::NotReady => "NotReady",
        }
    }
}

/// The rebalance protocol of a group.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum GroupKind {
    /// The coordinator computes the assignment (KIP-848).
    Consumer,
    /// The group leader computes the assignment.
    Classic,
    /// The group only stores offsets and has never had a member.
    Simple,
    /// The coordinator assigns the tasks of a Kafka Streams application (KIP-1071).
    Streams,
}

/// A snapshot of a group for the describe APIs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GroupDescription {
    /// The group id.
    pub group_id: GroupId,
    /// The group's state.
    pub state: GroupState,
    /// The group's rebalance protocol.
    pub kind: GroupKind,
    /// The group epoch, or the generation.
    pub epoch: i32,
    /// The epoch of the target assignment, or the generation in a classic group.
    pub target_epoch: i32,
    /// The protocol type, such as `consumer` or `connect`. Empty if the group has never had a
    /// member.
    pub protocol_type: String,
    /// The assignor, or the protocol name in a classic group. Empty if none is selected.
    pub assignor: String,
    /// The members, sorted by id.
    pub members: Vec<MemberDescription>,
}

/// A snapshot of a group member for the describe APIs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MemberDescription {
    /// The member id.
    pub member: MemberId,
    /// The group instance id of a static member.
    pub instance: Option<InstanceId>,
    /// The member's rack.
    pub rack: Option<String>,
    /// The member's client id and host.
    pub client: Client,
    /// The member epoch.
    pub epoch: MemberEpoch,
    /// The member's subscription. Empty for classic members, whose subscriptions are opaque.
    pub subscription: Subscription,
    /// Its partitions, including those that it has yet to release. For members of a classic group see
    /// `classic_assignment`.
    pub assignment: Vec<TopicIdPartition>,
    /// The target assignment.
    pub target: Vec<TopicIdPartition>,
    /// Whether the member uses the classic protocol. A consumer group can have members of both
    /// protocols.
    pub is_classic: bool,
    /// A classic member's subscription, encoded for the group's protocol.
    pub classic_subscription: Option<Vec<u8>>,
    /// The encoded assignment that the leader of a classic group sent for this member.
    pub classic_assignment: Option<Vec<u8>>,
}
