//! Converts the errors of a group's coordinator to codes that Kafka clients can recover from.

use trimaran_types::KafkaError;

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
