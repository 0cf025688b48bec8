//! [`GroupError`]: why the coordinator refuses.

use trimaran_types::KafkaError;

use crate::{GroupId, InstanceId, MemberEpoch, MemberId};

/// Why the coordinator refuses. Nothing has changed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum GroupError {
    /// No such group.
    #[error("there is no group '{group}'")]
    UnknownGroup {
        /// The group.
        group: GroupId,
    },
    /// The group speaks the other protocol.
    #[error("group '{group}' has members of the {existing} protocol: the two cannot share it")]
    OtherProtocol {
        /// The group.
        group: GroupId,
        /// What its members speak.
        existing: &'static str,
    },
    /// No such member: it left, or it was silent for too long.
    #[error("group '{group}' has no member '{member}': it left or its session ended; join again")]
    UnknownMember {
        /// The group.
        group: GroupId,
        /// The member.
        member: MemberId,
    },
    /// No static member has this name.
    #[error("group '{group}' has no member with the instance id '{instance}'; join again")]
    UnknownInstance {
        /// The group.
        group: GroupId,
        /// The name.
        instance: InstanceId,
    },
    /// Another process took over the name.
    #[error("the instance id '{instance}' now belongs to member '{holder}' of group '{group}'")]
    FencedInstance {
        /// The group.
        group: GroupId,
        /// The name.
        instance: InstanceId,
        /// Who has it.
        holder: MemberId,
    },
    /// Another process has the name and has not left.
    #[error(
        "the instance id '{instance}' is in use by member '{holder}' of group '{group}', which has not left"
    )]
    UnreleasedInstance {
        /// The group.
        group: GroupId,
        /// The name.
        instance: InstanceId,
        /// Who has it.
        holder: MemberId,
    },
    /// A heartbeat under an epoch that is not the member's.
    #[error(
        "member '{member}' is at epoch {current}, not {sent}: give up all partitions and join again"
    )]
    FencedMemberEpoch {
        /// The member.
        member: MemberId,
        /// What it sent.
        sent: MemberEpoch,
        /// Where it is.
        current: MemberEpoch,
    },
    /// A commit or a read of offsets under an epoch that is not the member's.
    #[error("member '{member}' is at epoch {current}, the request is of epoch {sent}")]
    StaleMemberEpoch {
        /// The member.
        member: MemberId,
        /// What it sent.
        sent: MemberEpoch,
        /// Where it is.
        current: MemberEpoch,
    },
    /// A member of the consumer protocol used a request version that predates member epochs.
    #[error("member '{member}' uses the consumer protocol and must commit with version 9 or later")]
    CommitVersionTooOld {
        /// The member.
        member: MemberId,
    },
    /// A commit without membership while the group has members.
    #[error(
        "group '{group}' has members ({members}): only they may commit; stop them to set offsets by hand"
    )]
    MembersCommit {
        /// The group.
        group: GroupId,
        /// How many.
        members: usize,
    },
    /// A group with members is not deleted.
    #[error("group '{group}' has members ({members}); stop them before deleting it or its offsets")]
    NonEmptyGroup {
        /// The group.
        group: GroupId,
        /// How many.
        members: usize,
    },
    /// The group has as many members as it may have.
    #[error("group '{group}' has {limit} members, the most that it may have")]
    GroupFull {
        /// The group.
        group: GroupId,
        /// The limit.
        limit: usize,
    },
    /// A request of another generation.
    #[error("group '{group}' is in generation {current}, the request is of {sent}; join again")]
    IllegalGeneration {
        /// The group.
        group: GroupId,
        /// What was sent.
        sent: i32,
        /// Where the group is.
        current: i32,
    },
    /// The group shares out anew.
    #[error("group '{group}' is rebalancing; join again")]
    RebalanceInProgress {
        /// The group.
        group: GroupId,
    },
    /// No protocol that all members know.
    #[error(
        "the member supports no protocol (partition.assignment.strategy) that all members of group \
         '{group}' support"
    )]
    NoCommonProtocol {
        /// The group.
        group: GroupId,
    },
    /// A new member gets its id first.
    #[error("join again as member '{member}'")]
    MemberIdRequired {
        /// The id.
        member: MemberId,
    },
    /// A session timeout that is not allowed.
    #[error("a session timeout of {sent} ms is not between {min} and {max}")]
    InvalidSessionTimeout {
        /// What was asked for.
        sent: u32,
        /// The least.
        min: u32,
        /// The most.
        max: u32,
    },
    /// The first heartbeat of a member lacks something.
    #[error("a member that joins has to send {missing}")]
    IncompleteJoin {
        /// What is missing.
        missing: &'static str,
    },
    /// A member that joins again still holds partitions.
    #[error("a member that joins holds no partitions, this one reports {owned}")]
    JoinWithPartitions {
        /// How many it reports.
        owned: usize,
    },
    /// An epoch that no member can have.
    #[error("{sent} is not a member epoch")]
    InvalidMemberEpoch {
        /// What was sent.
        sent: MemberEpoch,
    },
}

impl GroupError {
    /// The error under Kafka's name.
    pub const fn kafka(&self) -> KafkaError {
        match self {
            Self::UnknownGroup { .. } => KafkaError::GroupIdNotFound,
            Self::IllegalGeneration { .. } => KafkaError::IllegalGeneration,
            Self::RebalanceInProgress { .. } => KafkaError::RebalanceInProgress,
            Self::MemberIdRequired { .. } => KafkaError::MemberIdRequired,
            Self::InvalidSessionTimeout { .. } => KafkaError::InvalidSessionTimeout,
            Self::OtherProtocol { .. } | Self::NoCommonProtocol { .. } => {
                KafkaError::InconsistentGroupProtocol
            }
            Self::UnknownMember { .. }
            | Self::UnknownInstance { .. }
            | Self::MembersCommit { .. } => KafkaError::UnknownMemberId,
            Self::FencedInstance { .. } => KafkaError::FencedInstanceId,
            Self::UnreleasedInstance { .. } => KafkaError::UnreleasedInstanceId,
            Self::FencedMemberEpoch { .. } => KafkaError::FencedMemberEpoch,
            Self::StaleMemberEpoch { .. } => KafkaError::StaleMemberEpoch,
            Self::CommitVersionTooOld { .. } => KafkaError::UnsupportedVersion,
            Self::NonEmptyGroup { .. } => KafkaError::NonEmptyGroup,
            Self::GroupFull { .. } => KafkaError::GroupMaxSizeReached,
            Self::IncompleteJoin { .. }
            | Self::JoinWithPartitions { .. }
            | Self::InvalidMemberEpoch { .. } => KafkaError::InvalidRequest,
        }
    }
}
