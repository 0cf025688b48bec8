//! [`CallError`]: why a request failed, and what the client may conclude from that.

use trimaran_kafka_wire::ErrorCode;
use trimaran_tests::client::JsonResponse;
use trimaran_tests::history::Outcome;
use trimaran_types::KafkaError;

/// The result of one request.
pub(crate) type CallResult<T> = Result<T, CallError>;

/// The failure of a request.
#[derive(Debug, Clone)]
pub(crate) enum CallError {
    /// The request was not sent, because there is no connection, leader or coordinator.
    Unavailable(String),
    /// The request may have been sent, but no response arrived.
    NoResponse(String),
    /// The response has an error code.
    Kafka(KafkaError),
    /// The response has an error status.
    Http(JsonResponse),
    /// The response violates the protocol.
    Invalid(String),
}

impl CallError {
    /// Returns whether a fault explains the error, so that a retry may succeed.
    pub(crate) fn is_retriable(&self) -> bool {
        match self {
            Self::Unavailable(_) | Self::NoResponse(_) => true,
            // A failing disk may cause the first, and fenced brokers cause the second.
            Self::Kafka(KafkaError::UnknownServerError | KafkaError::InvalidReplicationFactor) => {
                true
            }
            Self::Kafka(error) => error.is_retriable(),
            Self::Http(response) => {
                response.is_retriable()
                    || matches!(response.status, 408 | 429 | 500..)
                    || response.body["kafka_error"] == KafkaError::UnknownTopicOrPartition.name()
            }
            Self::Invalid(_) => false,
        }
    }

    /// Returns whether the request definitely has no effect. Errors such as
    /// `NOT_LEADER_OR_FOLLOWER` and `NOT_COORDINATOR` do not count, because they can follow a write.
    pub(crate) const fn is_definite(&self) -> bool {
        matches!(
            self,
            Self::Unavailable(_)
                | Self::Kafka(KafkaError::NotEnoughReplicas | KafkaError::OutOfOrderSequenceNumber)
        ) || self.invalidates_membership()
            || self.invalidates_transaction()
    }

    /// Returns whether the member's id, generation or epoch is out of date.
    pub(crate) const fn invalidates_membership(&self) -> bool {
        matches!(
            self,
            Self::Kafka(
                KafkaError::UnknownMemberId
                    | KafkaError::IllegalGeneration
                    | KafkaError::RebalanceInProgress
                    | KafkaError::FencedMemberEpoch
                    | KafkaError::StaleMemberEpoch
            )
        )
    }

    /// Returns whether the producer was fenced, or its transaction can no longer commit.
    pub(crate) const fn invalidates_transaction(&self) -> bool {
        matches!(
            self,
            Self::Kafka(
                KafkaError::ProducerFenced
                    | KafkaError::InvalidProducerEpoch
                    | KafkaError::InvalidProducerIdMapping
                    | KafkaError::InvalidTxnState
                    | KafkaError::TransactionAbortable
            )
        )
    }

    /// Returns the error of a response that lacks the entry for `subject`.
    pub(crate) fn missing(subject: impl std::fmt::Display) -> Self {
        Self::Invalid(format!("the response has no entry for {subject}"))
    }
}

impl std::fmt::Display for CallError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Unavailable(cause) => write!(f, "unavailable: {cause}"),
            Self::NoResponse(cause) => write!(f, "no response: {cause}"),
            Self::Kafka(error) => write!(f, "{error}"),
            Self::Http(response) => write!(f, "{response}"),
            Self::Invalid(cause) => write!(f, "invalid response: {cause}"),
        }
    }
}

impl std::error::Error for CallError {}

/// Converts an error code into a result.
pub(crate) fn check(code: ErrorCode) -> CallResult<()> {
    if code == ErrorCode::NONE {
        return Ok(());
    }
    Err(
        match KafkaError::ALL.iter().find(|it| it.code() == code.0) {
            Some(error) => CallError::Kafka(*error),
            None => CallError::Invalid(format!("unknown error code {}", code.0)),
        },
    )
}

/// Returns what the result of a write proves about its effect.
pub(crate) fn outcome<T>(result: &CallResult<T>) -> Outcome {
    match result {
        Ok(_) => Outcome::Acked,
        Err(error) if error.is_definite() => Outcome::Rejected(error.to_string()),
        Err(error) => Outcome::Unknown(error.to_string()),
    }
}

/// Turns a retriable error into `None`, for a caller that tries again later.
pub(crate) fn tolerate<T>(result: CallResult<T>) -> CallResult<Option<T>> {
    match result {
        Ok(value) => Ok(Some(value)),
        Err(error) if error.is_retriable() => Ok(None),
        Err(error) => Err(error),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_that_can_follow_a_write_have_an_unknown_outcome() {
        let outcome_of = |error: KafkaError| outcome(&check(error.into()));
        for error in [
            KafkaError::NotLeaderOrFollower,
            KafkaError::NotEnoughReplicasAfterAppend,
            KafkaError::NotCoordinator,
            KafkaError::RequestTimedOut,
        ] {
            assert_eq!(outcome_of(error), Outcome::Unknown(error.to_string()));
        }
        for error in [KafkaError::NotEnoughReplicas, KafkaError::IllegalGeneration] {
            assert_eq!(outcome_of(error), Outcome::Rejected(error.to_string()));
        }
        assert_eq!(outcome(&check(ErrorCode::NONE)), Outcome::Acked);
    }
}
