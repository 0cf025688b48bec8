//! [`GroupError`]: errors of group and offset operations.

use trimaran_types::KafkaError;

use crate::{GroupId, InstanceId, MemberEpoch, MemberId};

/// The reason why the coordinator rejected a request. The state is unchanged.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum GroupError {
    /// The group does not exist. The message is Kafka's, which its tools print.
    #[error("Group {group} not found.")]
    UnknownGroup {
        /// The group.
        group: GroupId,
    },
    /// The group uses the other rebalance protocol.
    #[error(
        "group '{group}' has members of the {existing} protocol; use that protocol or another \
         group"
    )]
    ProtocolMismatch {
        /// The group.
        group: GroupId,
        /// The protocol of the existing members.
        existing: &'static str,
    },
    /// A classic group that has members cannot become a consumer group.
    #[error("Cannot upgrade classic group {group} to consumer group because {reason}.")]
    UpgradeRejected {
        /// The group.
        group: GroupId,
        /// The cause, in Kafka's words.
        reason: &'static str,
    },
    /// The id belongs to a group of another type, such as a share group.
    #[error("group '{group}' is a {existing} group; use another group id")]
    WrongType {
        /// The group.
        group: GroupId,
        /// The type of the existing group.
        existing: &'static str,
    },
    /// A request of the streams protocol names a group of another type.
    #[error("Group {group} is not a streams group.")]
    NotStreamsGroup {
        /// The group.
        group: GroupId,
    },
    /// The tasks of a topology cannot be derived.
    #[error("{reason}")]
    InvalidTopology {
        /// The cause.
        reason: String,
    },
    /// A heartbeat contradicts the topology of its streams group.
    #[error("{reason}")]
    InvalidStreamsRequest {
        /// The cause, in Kafka's words.
        reason: String,
    },
    /// The member left or its session expired.
    #[error("group '{group}' has no member '{member}': it left or its session ended; join again")]
    UnknownMember {
        /// The group.
        group: GroupId,
        /// The member.
        member: MemberId,
    },
    /// No static member has this instance id.
    #[error("group '{group}' has no member with the instance id '{instance}'; join again")]
    UnknownInstance {
        /// The group.
        group: GroupId,
        /// The instance id.
        instance: InstanceId,
    },
    /// Another member has taken over the instance id.
    #[error("the instance id '{instance}' now belongs to member '{holder}' of group '{group}'")]
    FencedInstance {
        /// The group.
        group: GroupId,
        /// The instance id.
        instance: InstanceId,
        /// The member that holds the instance id.
        holder: MemberId,
    },
    /// Another member holds the instance id and has not left.
    #[error(
        "the instance id '{instance}' is in use by member '{holder}' of group '{group}', which has not left"
    )]
    UnreleasedInstance {
        /// The group.
        group: GroupId,
        /// The instance id.
        instance: InstanceId,
        /// The member that holds the instance id.
        holder: MemberId,
    },
    /// The epoch in a heartbeat is not the member's current epoch.
    #[error(
        "member '{member}' is at epoch {current}, not {sent}: give up all partitions and join again"
    )]
    FencedMemberEpoch {
        /// The member.
        member: MemberId,
        /// The epoch in the request.
        sent: MemberEpoch,
        /// The member's current epoch.
        current: MemberEpoch,
    },
    /// The epoch in an offset commit or fetch is not the member's current epoch.
    #[error("member '{member}' is at epoch {current}, but the request has epoch {sent}")]
    StaleMemberEpoch {
        /// The member.
        member: MemberId,
        /// The epoch in the request.
        sent: MemberEpoch,
        /// The member's current epoch.
        current: MemberEpoch,
    },
    /// A member of the consumer protocol used a request version that predates member epochs.
    #[error("member '{member}' uses the consumer protocol and must commit with version 9 or later")]
    CommitVersionTooOld {
        /// The member.
        member: MemberId,
    },
    /// A non-member tried to commit while the group has members.
    #[error(
        "group '{group}' has members ({members}): only they may commit; stop them to set offsets manually"
    )]
    CommitByNonMember {
        /// The group.
        group: GroupId,
        /// The number of members.
        members: usize,
    },
    /// A group that has members cannot be deleted.
    #[error("group '{group}' has members ({members}); stop them before deleting it or its offsets")]
    NonEmptyGroup {
        /// The group.
        group: GroupId,
        /// The number of members.
        members: usize,
    },
    /// The group has reached its maximum size.
    #[error("group '{group}' has {limit} members, which is the maximum group size")]
    GroupFull {
        /// The group.
        group: GroupId,
        /// The limit.
        limit: usize,
    },
    /// The generation in the request is not the group's current generation.
    #[error(
        "group '{group}' is in generation {current}, but the request has generation {sent}; join \
         again"
    )]
    IllegalGeneration {
        /// The group.
        group: GroupId,
        /// The generation in the request.
        sent: i32,
        /// The group's current generation.
        current: i32,
    },
    /// The group is rebalancing.
    #[error("group '{group}' is rebalancing; join again")]
    RebalanceInProgress {
        /// The group.
        group: GroupId,
    },
    /// No protocol is supported by all members.
    #[error(
        "the member supports no protocol (partition.assignment.strategy) that all members of group \
         '{group}' support"
    )]
    NoCommonProtocol {
        /// The group.
        group: GroupId,
    },
    /// A new member must rejoin with the member id that it was assigned (KIP-394).
    #[error("join again as member '{member}'")]
    MemberIdRequired {
        /// The assigned member id.
        member: MemberId,
    },
    /// The session timeout is outside the allowed range.
    #[error("a session timeout of {sent} ms is not between {min} and {max}")]
    InvalidSessionTimeout {
        /// The requested timeout, in milliseconds.
        sent: u32,
        /// The minimum, in milliseconds.
        min: u32,
        /// The maximum, in milliseconds.
        max: u32,
    },
    /// A required field is missing from a member's first heartbeat.
    #[error("a joining member must send {missing}")]
    IncompleteJoin {
        /// The missing field.
        missing: &'static str,
    },
    /// A joining member reported owned partitions.
    #[error("a joining member must own no partitions, but this one reports {owned}")]
    JoinWithPartitions {
        /// The number of reported partitions.
        owned: usize,
    },
    /// The member epoch is invalid.
    #[error("invalid member epoch {sent}")]
    InvalidMemberEpoch {
        /// The epoch in the request.
        sent: MemberEpoch,
    },
}

impl GroupError {
    /// Returns the corresponding Kafka error.
    pub const fn kafka_error(&self) -> KafkaError {
        match self {
            Self::UnknownGroup { .. } | Self::WrongType { .. } | Self::NotStreamsGroup { .. } => {
                KafkaError::GroupIdNotFound
            }
            Self::InvalidTopology { .. } => KafkaError::StreamsInvalidTopology,
            Self::IllegalGeneration { .. } => KafkaError::IllegalGeneration,
            Self::RebalanceInProgress { .. } => KafkaError::RebalanceInProgress,
            Self::MemberIdRequired { .. } => KafkaError::MemberIdRequired,
            Self::InvalidSessionTimeout { .. } => KafkaError::InvalidSessionTimeout,
            Self::ProtocolMismatch { .. }
            | Self::UpgradeRejected { .. }
            | Self::NoCommonProtocol { .. } => KafkaError::InconsistentGroupProtocol,
            Self::UnknownMember { .. }
            | Self::UnknownInstance { .. }
            | Self::CommitByNonMember { .. } => KafkaError::UnknownMemberId,
            Self::FencedInstance { .. } => KafkaError::FencedInstanceId,
            Self::UnreleasedInstance { .. } => KafkaError::UnreleasedInstanceId,
            Self::FencedMemberEpoch { .. } => KafkaError::FencedMemberEpoch,
            Self::StaleMemberEpoch { .. } => KafkaError::StaleMemberEpoch,
            Self::CommitVersionTooOld { .. } => KafkaError::UnsupportedVersion,
            Self::NonEmptyGroup { .. } => KafkaError::NonEmptyGroup,
            Self::GroupFull { .. } => KafkaError::GroupMaxSizeReached,
            Self::IncompleteJoin { .. }
            | Self::InvalidStreamsRequest { .. }
            | Self::JoinWithPartitions { .. }
            | Self::InvalidMemberEpoch { .. } => KafkaError::InvalidRequest,
        }
    }
}
