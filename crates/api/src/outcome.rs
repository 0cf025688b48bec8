//! Determines whether a failed append may have written its records.
//!
//! Only this module defines which errors guarantee that nothing was written. An explicit `outcome`
//! in the error's details takes precedence, because the leader knows whether it appended the
//! records. Otherwise the outcome is derived from the error code, and defaults to "unknown".

use serde_json::{Value, json};
use trimaran_types::KafkaError;

use crate::ApiError;
use crate::rest::WriteOutcome;

/// Returns whether the records of a failed append may have been written.
pub fn write_outcome(api_error: &ApiError) -> WriteOutcome {
    if let Some(stated_outcome) = api_error
        .body
        .details
        .as_ref()
        .and_then(|details| details.get("outcome"))
        && let Ok(outcome) = serde_json::from_value(stated_outcome.clone())
    {
        return outcome;
    }
    match api_error.body.kafka_error {
        Some(error) => kafka_error_outcome(error),
        // The REST layer returns client errors before it writes anything, so only a server error
        // has an unknown outcome.
        None if api_error.status.is_client_error() => WriteOutcome::NothingWritten,
        None => WriteOutcome::Unknown,
    }
}

/// Returns the outcome that a Kafka error implies. An error counts as unknown until it is added to
/// this list or to the list of coordinator errors.
const fn kafka_error_outcome(error: KafkaError) -> WriteOutcome {
    use KafkaError as E;
    match error {
        E::OffsetOutOfRange
        | E::CorruptMessage
        | E::UnknownTopicOrPartition
        | E::LeaderNotAvailable
        | E::BrokerNotAvailable
        | E::MessageTooLarge
        | E::InvalidTopicException
        | E::NotEnoughReplicas
        | E::InvalidRequiredAcks
        | E::TransactionalIdAuthorizationFailed
        | E::TopicAuthorizationFailed
        | E::ClusterAuthorizationFailed
        | E::InvalidTimestamp
        | E::TopicAlreadyExists
        | E::InvalidPartitions
        | E::InvalidReplicationFactor
        | E::InvalidReplicaAssignment
        | E::InvalidConfig
        | E::NotController
        | E::InvalidRequest
        | E::PolicyViolation
        | E::FencedLeaderEpoch
        | E::UnknownLeaderEpoch
        | E::StaleBrokerEpoch
        | E::OffsetNotAvailable
        | E::InvalidRecord
        | E::InvalidUpdateVersion
        | E::FeatureUpdateFailed
        | E::ReassignmentInProgress
        | E::NoReassignmentInProgress
        | E::ElectionNotNeeded
        | E::PreferredLeaderNotAvailable
        | E::EligibleLeadersNotAvailable
        | E::UnknownTopicId
        | E::DuplicateBrokerRegistration
        | E::BrokerIdNotRegistered
        | E::InconsistentClusterId
        | E::IneligibleReplica
        | E::NewLeaderElected
        | E::InvalidRegistration
        | E::OutOfOrderSequenceNumber
        | E::InvalidProducerEpoch
        | E::InvalidTxnState
        | E::TransactionCoordinatorFenced
        | E::UnsupportedVersion
        | E::UnsupportedEndpointType
        | E::MismatchedEndpointType
        | E::FetchSessionTopicIdError
        | E::ReplicaNotAvailable
        | E::SecurityDisabled
        | E::LogDirNotFound
        | E::InvalidVoterKey
        | E::DuplicateVoter
        | E::VoterNotFound
        | E::RebootstrapRequired
        | E::FetchSessionIdNotFound
        | E::InvalidFetchSessionEpoch
        | E::ThrottlingQuotaExceeded => WriteOutcome::NothingWritten,
        other => coordinator_error_outcome(other),
    }
}

/// Returns the outcome that a coordinator's error implies: coordinators reject a request before
/// they write. Any unlisted error may follow a write. For example, a leader may be deposed with the
/// records in its log, so it must state the outcome itself.
const fn coordinator_error_outcome(error: KafkaError) -> WriteOutcome {
    use KafkaError as E;
    match error {
        E::OffsetMetadataTooLarge
        | E::InvalidProducerIdMapping
        | E::InvalidTransactionTimeout
        | E::IllegalSaslState
        | E::ConcurrentTransactions
        | E::OperationNotAttempted
        | E::UnstableOffsetCommit
        | E::ProducerFenced
        | E::TransactionalIdNotFound
        | E::TransactionAbortable
        | E::CoordinatorLoadInProgress
        | E::CoordinatorNotAvailable
        | E::NotCoordinator
        | E::IllegalGeneration
        | E::InconsistentGroupProtocol
        | E::InvalidGroupId
        | E::UnknownMemberId
        | E::InvalidSessionTimeout
        | E::RebalanceInProgress
        | E::NonEmptyGroup
        | E::GroupIdNotFound
        | E::MemberIdRequired
        | E::GroupMaxSizeReached
        | E::FencedInstanceId
        | E::GroupSubscribedToTopic
        | E::FencedMemberEpoch
        | E::UnreleasedInstanceId
        | E::UnsupportedAssignor
        | E::StaleMemberEpoch
        | E::InvalidRegularExpression => WriteOutcome::NothingWritten,
        _ => WriteOutcome::Unknown,
    }
}

/// Adds the outcome to the error's details, for clients and other brokers.
pub fn with_outcome(mut api_error: ApiError, outcome: WriteOutcome) -> ApiError {
    let stated_outcome = json!(outcome);
    match api_error.body.details.as_mut() {
        Some(Value::Object(details)) => {
            details.insert("outcome".to_owned(), stated_outcome);
        }
        _ => api_error.body.details = Some(json!({ "outcome": stated_outcome })),
    }
    api_error
}

/// Creates error 50003, for an append that may have been written.
pub fn unknown_outcome(error: KafkaError, cause: &str) -> ApiError {
    let message = format!("{cause}; the records may have been written");
    let api_error = ApiError::kafka(error, message).with_code(50003).retriable();
    with_outcome(api_error, WriteOutcome::Unknown)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stated_outcome_takes_precedence_over_the_error_code() {
        let deposed = ApiError::kafka(KafkaError::NotLeaderOrFollower, "deposed");
        assert_eq!(write_outcome(&deposed), WriteOutcome::Unknown);
        let with_stated_outcome = with_outcome(deposed, WriteOutcome::NothingWritten);
        assert_eq!(
            write_outcome(&with_stated_outcome),
            WriteOutcome::NothingWritten
        );
        let timed_out = unknown_outcome(KafkaError::RequestTimedOut, "no answer in time");
        assert_eq!(write_outcome(&timed_out), WriteOutcome::Unknown);
        assert_eq!(timed_out.body.error_code, 50003);
        assert!(timed_out.body.message.ends_with("may have been written"));
    }

    #[test]
    fn with_outcome_keeps_other_details() {
        let api_error = ApiError::new(400, "x").with_details(json!({ "record": 3 }));
        assert_eq!(write_outcome(&api_error), WriteOutcome::NothingWritten);
        let with_stated_outcome = with_outcome(api_error, WriteOutcome::Unknown);
        assert_eq!(
            with_stated_outcome.body.details,
            Some(json!({ "record": 3, "outcome": "unknown" }))
        );
    }

    #[test]
    fn outcome_is_unknown_unless_the_error_rules_out_a_write() {
        assert_eq!(
            write_outcome(&ApiError::new(500, "x")),
            WriteOutcome::Unknown
        );
        assert_eq!(
            write_outcome(&ApiError::kafka(KafkaError::NotEnoughReplicas, "x")),
            WriteOutcome::NothingWritten
        );
    }
}
