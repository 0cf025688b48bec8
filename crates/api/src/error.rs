//! [`ApiError`]: the error response of every HTTP listener, and the mapping from Kafka errors to HTTP statuses and codes.

use http::StatusCode;
use serde::{Deserialize, Serialize};
use trimaran_limits::Limit;
use trimaran_types::KafkaError;

/// The JSON body of every error response.
///
/// `error_code` and `message` follow Confluent's REST APIs, so that their clients understand them.
/// `kafka_error` and `retriable` are additions.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ErrorBody {
    /// The HTTP status, optionally followed by two more digits, such as 404 or 40403.
    pub error_code: u32,
    /// A human-readable description of the error, with the values concerned.
    pub message: String,
    /// Kafka's name for the error, if it has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kafka_error: Option<KafkaError>,
    /// Whether the same request may succeed later without any change by the caller.
    #[serde(default)]
    pub retriable: bool,
    /// Structured details with which a program can correct its request.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub details: Option<serde_json::Value>,
    /// The limit that a parser has found exceeded. It does not leave the node.
    #[serde(skip)]
    pub limit: Option<Limit>,
}

impl ErrorBody {
    /// Returns the limit that the request exceeded, which the sender of this response reports.
    pub fn exceeded_limit(&self) -> Option<Limit> {
        self.limit.or(match (self.error_code, self.kafka_error) {
            (413, Some(_)) => Some(Limit::RecordSize),
            (413, None) => Some(Limit::RequestSize),
            _ => None,
        })
    }
}

/// An error response: its HTTP status and its body.
#[derive(Debug, Clone, PartialEq, thiserror::Error)]
#[error("{} (HTTP {status}, error_code {})", body.message, body.error_code)]
pub struct ApiError {
    /// The HTTP status.
    pub status: StatusCode,
    /// The JSON body of the response.
    pub body: Box<ErrorBody>,
}

impl ApiError {
    /// Creates an error from a code of three or five digits, whose first three digits are the HTTP
    /// status.
    ///
    /// If those digits are not a valid status, the status is 500.
    pub fn new(error_code: u32, message: impl Into<String>) -> Self {
        let digits = if error_code < 600 {
            error_code
        } else {
            error_code / 100
        };
        let status = u16::try_from(digits)
            .ok()
            .and_then(|digits| StatusCode::from_u16(digits).ok())
            .unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
        let body = ErrorBody {
            error_code,
            message: message.into(),
            kafka_error: None,
            retriable: false,
            details: None,
            limit: None,
        };
        Self {
            status,
            body: Box::new(body),
        }
    }

    /// Creates the error response for a Kafka error.
    pub fn kafka(error: KafkaError, message: impl Into<String>) -> Self {
        let mut api_error = Self::new(rest_error_code(error), message);
        api_error.body.kafka_error = Some(error);
        api_error.body.retriable = error.is_retriable();
        api_error
    }

    /// Creates error 42901: a quota or a limit is reached, and the same request may succeed later.
    pub fn throttled(message: impl Into<String>) -> Self {
        Self::kafka(KafkaError::ThrottlingQuotaExceeded, message)
    }

    /// Adds structured details for programs.
    #[must_use]
    pub fn with_details(mut self, details: serde_json::Value) -> Self {
        self.body.details = Some(details);
        self
    }

    /// Names the limit that the request exceeded.
    #[must_use]
    pub fn with_limit(mut self, limit: Limit) -> Self {
        self.body.limit = Some(limit);
        self
    }

    /// Marks the error as retriable.
    #[must_use]
    pub fn retriable(mut self) -> Self {
        self.body.retriable = true;
        self
    }

    /// Replaces the error code and the status, for cases in which the REST API defines its own
    /// code.
    #[must_use]
    pub fn with_code(mut self, error_code: u32) -> Self {
        let other = Self::new(error_code, "");
        self.status = other.status;
        self.body.error_code = error_code;
        self
    }
}

/// Returns the REST error code for a Kafka error, following Confluent's table of error codes where
/// that has an entry.
///
/// The match is exhaustive on purpose, so that every new error gets a code here.
const fn rest_error_code(error: KafkaError) -> u32 {
    use KafkaError as E;
    match error {
        E::UnknownTopicOrPartition | E::UnknownTopicId | E::UnknownMemberId => 40403,
        E::ResourceNotFound
        | E::GroupIdNotFound
        | E::TransactionalIdNotFound
        | E::LogDirNotFound
        | E::VoterNotFound => 404,
        E::SaslAuthenticationFailed => 40101,
        E::TransactionalIdAuthorizationFailed
        | E::GroupAuthorizationFailed
        | E::TopicAuthorizationFailed
        | E::DelegationTokenAuthorizationFailed
        | E::DelegationTokenOwnerMismatch
        | E::DelegationTokenRequestNotAllowed
        | E::ClusterAuthorizationFailed => 40301,
        E::MessageTooLarge | E::RecordListTooLarge | E::TelemetryTooLarge => 413,
        E::UnknownSubscriptionId => 409,
        E::UnsupportedCompressionType => 415,
        #[rustfmt::skip]
        E::OffsetOutOfRange | E::InvalidTopicException | E::InvalidRequiredAcks
        | E::InvalidTimestamp | E::TopicAlreadyExists | E::InvalidPartitions
        | E::InvalidReplicationFactor | E::InvalidReplicaAssignment | E::InvalidConfig
        | E::InvalidRequest | E::PolicyViolation | E::TopicDeletionDisabled | E::InvalidRecord
        | E::InvalidRegistration | E::OffsetMetadataTooLarge | E::InvalidGroupId
        | E::InvalidSessionTimeout | E::UnsupportedAssignor | E::InvalidRegularExpression
        | E::UnsupportedVersion | E::UnsupportedEndpointType | E::MismatchedEndpointType
        | E::FetchSessionTopicIdError | E::SecurityDisabled | E::InvalidTransactionTimeout
        | E::DelegationTokenAuthDisabled | E::DelegationTokenNotFound | E::DelegationTokenExpired
        | E::InvalidPrincipalType
        | E::IllegalSaslState | E::UnsupportedSaslMechanism | E::DuplicateResource
        | E::UnacceptableCredential | E::InvalidVoterKey | E::StreamsInvalidTopology
        | E::CorruptMessage => 40002,
        #[rustfmt::skip]
        E::InconsistentClusterId | E::DuplicateBrokerRegistration | E::StaleBrokerEpoch
        | E::BrokerIdNotRegistered | E::InvalidUpdateVersion | E::ReassignmentInProgress
        | E::FeatureUpdateFailed | E::NoReassignmentInProgress | E::ElectionNotNeeded
        | E::PreferredLeaderNotAvailable | E::EligibleLeadersNotAvailable | E::IneligibleReplica | E::NewLeaderElected | E::FencedLeaderEpoch
        | E::UnknownLeaderEpoch | E::OutOfOrderSequenceNumber | E::InvalidProducerEpoch
        | E::InvalidTxnState | E::TransactionCoordinatorFenced | E::IllegalGeneration
        | E::InconsistentGroupProtocol | E::RebalanceInProgress | E::NonEmptyGroup
        | E::MemberIdRequired | E::GroupMaxSizeReached | E::FencedInstanceId
        | E::GroupSubscribedToTopic | E::FetchSessionIdNotFound | E::InvalidFetchSessionEpoch
        | E::FencedMemberEpoch
        | E::UnreleasedInstanceId | E::StaleMemberEpoch | E::InvalidProducerIdMapping
        | E::ConcurrentTransactions | E::OperationNotAttempted | E::UnstableOffsetCommit
        | E::ProducerFenced | E::TransactionAbortable | E::DuplicateVoter | E::RebootstrapRequired
        | E::InvalidRecordState | E::ShareSessionNotFound | E::InvalidShareSessionEpoch => 409,
        E::ThrottlingQuotaExceeded | E::ShareSessionLimitReached => 42901,
        E::LeaderNotAvailable
        | E::NotLeaderOrFollower
        | E::ReplicaNotAvailable
        | E::BrokerNotAvailable
        | E::NotController
        | E::CoordinatorLoadInProgress
        | E::CoordinatorNotAvailable
        | E::NotCoordinator
        | E::NotEnoughReplicas
        | E::OffsetNotAvailable
        | E::ListenerNotFound
        | E::NetworkException
        | E::KafkaStorageError => 50302,
        E::RequestTimedOut => 50003,
        E::NotEnoughReplicasAfterAppend => 50003,
        E::UnknownServerError => 50002,
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::path::Path;

    use super::*;

    /// The directories whose code creates error responses.
    const ERROR_SOURCES: [&str; 11] = [
        "broker/backup/src",
        "broker/cluster/src",
        "broker/mirrors/src",
        "broker/ops/src",
        "broker/rest/src",
        "broker/rest-admin/src",
        "broker/rest-common/src",
        "controller/src",
        "crates/api/src",
        "crates/rest-body/src",
        "crates/transport/src",
    ];

    /// Returns the five-digit error codes in `source`, and the statuses that it uses as error codes.
    fn error_codes_in(source: &str) -> Vec<u32> {
        let is_separator = |letter: char| !letter.is_ascii_alphanumeric() && letter != '_';
        let numbers = source.split(is_separator).flat_map(str::parse::<u32>);
        let mut codes: Vec<u32> = numbers.filter(|it| (40_001..51_000).contains(it)).collect();
        for call in ["ApiError::new(", "with_code(", "=> ("] {
            for arguments in source.split(call).skip(1) {
                let first = arguments.trim_start().split(is_separator).next();
                let status = first.and_then(|word| word.parse::<u32>().ok());
                codes.extend(status.filter(|it| (400..600).contains(it)));
            }
        }
        codes
    }

    #[test]
    fn every_error_code_is_in_the_reference() {
        let root = Path::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../.."));
        let kafka_errors = KafkaError::ALL.iter().copied();
        let mut codes: BTreeSet<u32> = kafka_errors.map(rest_error_code).collect();
        let mut paths = Vec::from(ERROR_SOURCES.map(|name| root.join(name)));
        while let Some(path) = paths.pop() {
            let name = path.to_string_lossy();
            if path.is_dir() {
                for entry in path.read_dir().unwrap() {
                    paths.push(entry.unwrap().path());
                }
            } else if name.ends_with(".rs") && !name.ends_with("_test.rs") {
                let text = std::fs::read_to_string(&path).unwrap();
                let source = text.split("\nmod tests {").next().unwrap();
                codes.extend(error_codes_in(source));
            }
        }
        assert!(codes.contains(&40801) && codes.contains(&507), "{codes:?}");
        let page = std::fs::read_to_string(root.join("docs/reference/errors.md")).unwrap();
        codes.retain(|code| !page.contains(&format!("\n| {code} |")));
        assert!(codes.is_empty(), "errors.md has no row for {codes:?}");
    }

    #[test]
    fn every_kafka_error_maps_to_an_error_status_and_503_is_retriable() {
        for error in KafkaError::ALL {
            let api_error = ApiError::kafka(*error, "x");
            assert!(api_error.status.is_client_error() || api_error.status.is_server_error());
            if api_error.status == StatusCode::SERVICE_UNAVAILABLE {
                assert!(
                    api_error.body.retriable,
                    "{error} maps to status 503 but is not retriable"
                );
            }
        }
    }

    #[test]
    fn status_is_the_first_three_digits_of_the_error_code() {
        assert_eq!(ApiError::new(40403, "x").status, StatusCode::NOT_FOUND);
        let throttled = ApiError::kafka(KafkaError::ThrottlingQuotaExceeded, "x");
        assert_eq!(throttled.body.error_code, 42901);
        assert_eq!(throttled.status, StatusCode::TOO_MANY_REQUESTS);
        assert_eq!(
            ApiError::new(413, "x").status,
            StatusCode::PAYLOAD_TOO_LARGE
        );
        assert_eq!(
            ApiError::new(999_999, "x").status,
            StatusCode::INTERNAL_SERVER_ERROR
        );
    }
}
