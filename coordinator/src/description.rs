//! [`GroupDescription`]: a group for people who look at it.

use trimaran_types::TopicIdPartition;

use crate::{Client, GroupId, InstanceId, MemberEpoch, MemberId, Subscription};

/// What a group is doing.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum GroupState {
    /// No members; there may be offsets.
    Empty,
    /// Who reads what is still to be computed.
    Assigning,
    /// Partitions are on their way from one member to another.
    Reconciling,
    /// Every member has what it is to have.
    Stable,
    /// Classic: members are joining.
    PreparingRebalance,
    /// Classic: the leader computes who reads what.
    CompletingRebalance,
    /// Deleted.
    Dead,
}

impl GroupState {
    /// Kafka's name of it.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Empty => "Empty",
            Self::Assigning => "Assigning",
            Self::Reconciling => "Reconciling",
            Self::Stable => "Stable",
            Self::PreparingRebalance => "PreparingRebalance",
            Self::CompletingRebalance => "CompletingRebalance",
            Self::Dead => "Dead",
        }
    }
}

/// How the members of a group agree on who reads what.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum GroupKind {
    /// The coordinator computes it (KIP-848).
    Consumer,
    /// One of the members computes it.
    Classic,
    /// There never was a member: only offsets.
    Simple,
}

/// A group for people who look at it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GroupDescription {
    /// Its name.
    pub group: GroupId,
    /// What it is doing.
    pub state: GroupState,
    /// How its members agree.
    pub kind: GroupKind,
    /// The group epoch, or the generation.
    pub epoch: i32,
    /// The epoch of the target assignment; the generation again in a classic group.
    pub target_epoch: i32,
    /// What the group is for: `consumer`, `connect`; empty where there never was a member.
    pub protocol_type: String,
    /// The assignor, or what the classic protocol calls the protocol; empty where there is none.
    pub assignor: String,
    /// The members, by id.
    pub members: Vec<MemberDescription>,
}

/// A member for people who look at it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MemberDescription {
    /// Its id.
    pub member: MemberId,
    /// Its lasting name.
    pub instance: Option<InstanceId>,
    /// Where it runs.
    pub rack: Option<String>,
    /// Who it is.
    pub client: Client,
    /// Its epoch.
    pub epoch: MemberEpoch,
    /// What it wants; empty for classic members, whose subscriptions only they understand.
    pub subscription: Subscription,
    /// Its partitions, including those that it has yet to release. For members of a classic group see
    /// `classic_assignment`.
    pub assignment: Vec<TopicIdPartition>,
    /// What it is to read.
    pub target: Vec<TopicIdPartition>,
    /// Whether it speaks the classic protocol. In a group whose assignment is computed here, both kinds may be.
    pub is_classic: bool,
    /// What a classic member wants, in the words of the group's protocol.
    pub classic_subscription: Option<Vec<u8>>,
    /// The bytes that the leader of a classic group gave it.
    pub classic_assignment: Option<Vec<u8>>,
}
