//! Finds a group's coordinator on this broker, and converts its errors for Kafka clients.

use trimaran_coordinator::{GroupError, GroupId};
use trimaran_types::KafkaError;

use super::Context;
use crate::coordinators::groups::{CoordinationError, CoordinatorHandle};

/// Validates a group id, and returns the group's coordinator if it runs on this broker.
pub(super) fn local_coordinator(
    context: &Context,
    group: &str,
) -> Result<(GroupId, CoordinatorHandle), KafkaError> {
    if group.is_empty() {
        return Err(KafkaError::InvalidGroupId);
    }
    coordinator_allowing_empty_id(context, group)
}

/// Returns the group's coordinator as [`local_coordinator`] does, but accepts an empty group id,
/// which Kafka allows in some requests.
pub(super) fn coordinator_allowing_empty_id(
    context: &Context,
    group: &str,
) -> Result<(GroupId, CoordinatorHandle), KafkaError> {
    let id = GroupId::allowing_empty(group).map_err(|_| KafkaError::InvalidGroupId)?;
    let handle = context.ops.groups().local_for_key(group);
    Ok((id, handle.ok_or(KafkaError::NotCoordinator)?))
}

impl CoordinationError {
    /// Converts the error to a Kafka error from which group members can recover.
    pub(super) fn to_member_error(&self) -> KafkaError {
        match self {
            // Older clients treat timeouts and an unavailable coordinator as fatal.
            // `NOT_COORDINATOR` makes all clients look up the coordinator and retry.
            Self::NotCoordinator | Self::TimedOut { .. } | Self::Log(_) => {
                KafkaError::NotCoordinator
            }
            // A deleted group has no members, so the client must rejoin.
            Self::Group(GroupError::UnknownGroup { .. }) => KafkaError::UnknownMemberId,
            error => error.kafka_error(),
        }
    }

    /// Converts the error for commit requests whose version cannot report an unknown group.
    pub(super) fn to_legacy_commit_error(&self) -> KafkaError {
        match self {
            Self::Group(GroupError::UnknownGroup { .. }) => KafkaError::IllegalGeneration,
            error => error.to_member_error(),
        }
    }

    /// Converts the error for admin requests, which report an unknown group as such.
    pub(super) fn to_admin_error(&self) -> KafkaError {
        match self {
            Self::Group(error) => error.kafka_error(),
            error => error.to_member_error(),
        }
    }
}
