//! Converts internal errors to the error codes and messages of Kafka responses.

pub(super) use trimaran_kafka_admin::{ResponseError, error_fields};
use trimaran_types::KafkaError;

/// Replaces `KAFKA_STORAGE_ERROR` (KIP-112) with `NOT_LEADER_OR_FOLLOWER` for old clients, so that
/// they look up the new leader. They do not know the storage error and would retry on this broker.
pub(super) const fn downgrade_storage_error(
    error: KafkaError,
    supports_storage_error: bool,
) -> KafkaError {
    match error {
        KafkaError::KafkaStorageError if !supports_storage_error => KafkaError::NotLeaderOrFollower,
        error => error,
    }
}

/// Converts the code for admin requests, which report an unknown group as such.
pub(super) const fn admin_error(code: KafkaError) -> KafkaError {
    match code {
        // Older clients treat timeouts and an unavailable coordinator as fatal. `NOT_COORDINATOR`
        // makes all clients look up the coordinator and retry.
        KafkaError::RequestTimedOut | KafkaError::CoordinatorNotAvailable => {
            KafkaError::NotCoordinator
        }
        code => code,
    }
}

/// Converts the code for the requests of group members.
pub(super) const fn member_error(code: KafkaError) -> KafkaError {
    match code {
        // A deleted group has no members, so the client must rejoin.
        KafkaError::GroupIdNotFound => KafkaError::UnknownMemberId,
        code => admin_error(code),
    }
}

/// Converts the code for commit requests whose version cannot report an unknown group.
pub(super) const fn legacy_commit_error(code: KafkaError) -> KafkaError {
    match code {
        KafkaError::GroupIdNotFound => KafkaError::IllegalGeneration,
        code => admin_error(code),
    }
}
