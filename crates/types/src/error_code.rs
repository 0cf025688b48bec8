//! [`KafkaError`]: the cluster's error codes, with Kafka's names and numbers.

use serde::{Deserialize, Serialize};

macro_rules! kafka_errors {
    ($($(#[doc = $doc:literal])* $variant:ident = $code:literal, $name:literal, $retriable:literal;)*) => {
        /// An error code of the Kafka protocol.
        ///
        /// It is serialised as its name (`NOT_LEADER_OR_FOLLOWER`), so that people can read it.
        #[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
        #[derive(
            Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
        )]
        pub enum KafkaError {
            $($(#[doc = $doc])* #[serde(rename = $name)] $variant,)*
        }

        impl KafkaError {
            /// All errors, ordered by their codes.
            pub const ALL: &'static [Self] = &[$(Self::$variant),*];

            /// Returns the numeric code of the Kafka protocol.
            pub const fn code(self) -> i16 {
                match self { $(Self::$variant => $code),* }
            }

            /// Returns Kafka's name for the error.
            pub const fn name(self) -> &'static str {
                match self { $(Self::$variant => $name),* }
            }

            /// Returns whether the same request may succeed later without any change by the caller.
            pub const fn is_retriable(self) -> bool {
                match self { $(Self::$variant => $retriable),* }
            }
        }
    };
}

kafka_errors! {
    /// An unexpected error. The node's log has the cause.
    UnknownServerError = -1, "UNKNOWN_SERVER_ERROR", false;
    /// The requested offset is below the log start offset or beyond the end of the log.
    OffsetOutOfRange = 1, "OFFSET_OUT_OF_RANGE", false;
    /// The data has an invalid checksum or structure.
    CorruptMessage = 2, "CORRUPT_MESSAGE", true;
    /// The topic or the partition does not exist.
    UnknownTopicOrPartition = 3, "UNKNOWN_TOPIC_OR_PARTITION", true;
    /// The partition currently has no leader.
    LeaderNotAvailable = 5, "LEADER_NOT_AVAILABLE", true;
    /// This broker is not, or is no longer, the partition's leader.
    NotLeaderOrFollower = 6, "NOT_LEADER_OR_FOLLOWER", true;
    /// The request did not complete within its timeout. It may still take effect.
    RequestTimedOut = 7, "REQUEST_TIMED_OUT", true;
    /// The broker that must handle the request is unreachable.
    BrokerNotAvailable = 8, "BROKER_NOT_AVAILABLE", true;
    /// A replica of the partition is offline; only version 0 of Metadata reports this.
    ReplicaNotAvailable = 9, "REPLICA_NOT_AVAILABLE", true;
    /// A record or a batch exceeds the size limit.
    MessageTooLarge = 10, "MESSAGE_TOO_LARGE", false;
    /// The metadata of a committed offset exceeds the coordinator's limit.
    OffsetMetadataTooLarge = 12, "OFFSET_METADATA_TOO_LARGE", false;
    /// The connection broke before the response arrived. The request may have taken effect.
    NetworkException = 13, "NETWORK_EXCEPTION", true;
    /// The coordinator is loading its state from the log.
    CoordinatorLoadInProgress = 14, "COORDINATOR_LOAD_IN_PROGRESS", true;
    /// The group currently has no coordinator.
    CoordinatorNotAvailable = 15, "COORDINATOR_NOT_AVAILABLE", true;
    /// Another broker coordinates the group.
    NotCoordinator = 16, "NOT_COORDINATOR", true;
    /// The topic name is invalid.
    InvalidTopicException = 17, "INVALID_TOPIC_EXCEPTION", false;
    /// A batch is larger than the topic's segment size.
    RecordListTooLarge = 18, "RECORD_LIST_TOO_LARGE", false;
    /// The ISR is smaller than `min.insync.replicas`. Nothing was written.
    NotEnoughReplicas = 19, "NOT_ENOUGH_REPLICAS", true;
    /// The ISR shrank below `min.insync.replicas` after the write. The records are in the log.
    NotEnoughReplicasAfterAppend = 20, "NOT_ENOUGH_REPLICAS_AFTER_APPEND", true;
    /// `acks` is not all, 1 or 0.
    InvalidRequiredAcks = 21, "INVALID_REQUIRED_ACKS", false;
    /// The generation is not the group's current one.
    IllegalGeneration = 22, "ILLEGAL_GENERATION", false;
    /// The member has no protocol in common with the other members.
    InconsistentGroupProtocol = 23, "INCONSISTENT_GROUP_PROTOCOL", false;
    /// The group id is invalid.
    InvalidGroupId = 24, "INVALID_GROUP_ID", false;
    /// The member is not, or is no longer, in the group.
    UnknownMemberId = 25, "UNKNOWN_MEMBER_ID", false;
    /// The session timeout is outside the coordinator's bounds.
    InvalidSessionTimeout = 26, "INVALID_SESSION_TIMEOUT", false;
    /// The group is rebalancing, so the member must rejoin.
    RebalanceInProgress = 27, "REBALANCE_IN_PROGRESS", false;
    /// The caller may not use this topic.
    TopicAuthorizationFailed = 29, "TOPIC_AUTHORIZATION_FAILED", false;
    /// The principal may not perform this operation on the group.
    GroupAuthorizationFailed = 30, "GROUP_AUTHORIZATION_FAILED", false;
    /// The caller is not authorised to perform this cluster operation.
    ClusterAuthorizationFailed = 31, "CLUSTER_AUTHORIZATION_FAILED", false;
    /// A record's timestamp is outside the permitted range.
    InvalidTimestamp = 32, "INVALID_TIMESTAMP", false;
    /// The listener does not offer this SASL mechanism.
    UnsupportedSaslMechanism = 33, "UNSUPPORTED_SASL_MECHANISM", false;
    /// The broker does not use SASL authentication.
    IllegalSaslState = 34, "ILLEGAL_SASL_STATE", false;
    /// This broker does not support the version of the request.
    UnsupportedVersion = 35, "UNSUPPORTED_VERSION", false;
    /// A topic with this name already exists.
    TopicAlreadyExists = 36, "TOPIC_ALREADY_EXISTS", false;
    /// The number of partitions is invalid.
    InvalidPartitions = 37, "INVALID_PARTITIONS", false;
    /// The replication factor is zero, or exceeds the number of usable brokers.
    InvalidReplicationFactor = 38, "INVALID_REPLICATION_FACTOR", false;
    /// The replica assignment is invalid.
    InvalidReplicaAssignment = 39, "INVALID_REPLICA_ASSIGNMENT", false;
    /// A configuration key or value is invalid.
    InvalidConfig = 40, "INVALID_CONFIG", false;
    /// This controller is not the active one.
    NotController = 41, "NOT_CONTROLLER", true;
    /// The request is invalid.
    InvalidRequest = 42, "INVALID_REQUEST", false;
    /// The request exceeds a limit of the cluster.
    PolicyViolation = 44, "POLICY_VIOLATION", false;
    /// The batch's sequence number does not follow the producer's previous one. Nothing was
    /// written.
    OutOfOrderSequenceNumber = 45, "OUT_OF_ORDER_SEQUENCE_NUMBER", false;
    /// The partition has seen a higher epoch of this producer, so the producer is fenced.
    InvalidProducerEpoch = 47, "INVALID_PRODUCER_EPOCH", false;
    /// The request is invalid in the current state of the producer's transaction.
    InvalidTxnState = 48, "INVALID_TXN_STATE", false;
    /// The transactional id belongs to another producer id.
    InvalidProducerIdMapping = 49, "INVALID_PRODUCER_ID_MAPPING", false;
    /// The transaction timeout is outside the permitted range.
    InvalidTransactionTimeout = 50, "INVALID_TRANSACTION_TIMEOUT", false;
    /// The producer's previous transaction is still completing.
    ConcurrentTransactions = 51, "CONCURRENT_TRANSACTIONS", true;
    /// The marker comes from a deposed transaction coordinator.
    TransactionCoordinatorFenced = 52, "TRANSACTION_COORDINATOR_FENCED", false;
    /// The caller is not authorised to use this transactional id.
    TransactionalIdAuthorizationFailed = 53, "TRANSACTIONAL_ID_AUTHORIZATION_FAILED", false;
    /// The cluster does not support ACLs.
    SecurityDisabled = 54, "SECURITY_DISABLED", false;
    /// The operation was not attempted, because another part of the request was rejected.
    OperationNotAttempted = 55, "OPERATION_NOT_ATTEMPTED", false;
    /// The log directory has failed, and its partitions are offline on this broker.
    KafkaStorageError = 56, "KAFKA_STORAGE_ERROR", true;
    /// The broker has no log directory with this path.
    LogDirNotFound = 57, "LOG_DIR_NOT_FOUND", false;
    /// The credentials are wrong.
    SaslAuthenticationFailed = 58, "SASL_AUTHENTICATION_FAILED", false;
    /// The partition is already being reassigned.
    ReassignmentInProgress = 60, "REASSIGNMENT_IN_PROGRESS", false;
    /// The broker has no `delegation.token.secret.key`.
    DelegationTokenAuthDisabled = 61, "DELEGATION_TOKEN_AUTH_DISABLED", false;
    /// No delegation token has this HMAC.
    DelegationTokenNotFound = 62, "DELEGATION_TOKEN_NOT_FOUND", false;
    /// The caller is neither the owner nor a renewer of the delegation token.
    DelegationTokenOwnerMismatch = 63, "DELEGATION_TOKEN_OWNER_MISMATCH", false;
    /// The caller is anonymous, or has logged in with a delegation token.
    DelegationTokenRequestNotAllowed = 64, "DELEGATION_TOKEN_REQUEST_NOT_ALLOWED", false;
    /// The caller may not create delegation tokens for this owner.
    DelegationTokenAuthorizationFailed = 65, "DELEGATION_TOKEN_AUTHORIZATION_FAILED", false;
    /// The delegation token has expired.
    DelegationTokenExpired = 66, "DELEGATION_TOKEN_EXPIRED", false;
    /// A principal does not have the type `User`.
    InvalidPrincipalType = 67, "INVALID_PRINCIPAL_TYPE", false;
    /// The group still has members.
    NonEmptyGroup = 68, "NON_EMPTY_GROUP", false;
    /// The group does not exist.
    GroupIdNotFound = 69, "GROUP_ID_NOT_FOUND", false;
    /// The fetch session does not exist on this broker, or no longer exists.
    FetchSessionIdNotFound = 70, "FETCH_SESSION_ID_NOT_FOUND", true;
    /// The fetch does not have the next epoch of its session.
    InvalidFetchSessionEpoch = 71, "INVALID_FETCH_SESSION_EPOCH", true;
    /// The leader has no listener with the name of the one that the client used.
    ListenerNotFound = 72, "LISTENER_NOT_FOUND", true;
    /// `delete.topic.enable` is false.
    TopicDeletionDisabled = 73, "TOPIC_DELETION_DISABLED", false;
    /// The request's leader epoch is older than the current one.
    FencedLeaderEpoch = 74, "FENCED_LEADER_EPOCH", true;
    /// The request's leader epoch is newer than the latest one that this broker knows.
    UnknownLeaderEpoch = 75, "UNKNOWN_LEADER_EPOCH", true;
    /// The request's version is too old for the batch's codec.
    UnsupportedCompressionType = 76, "UNSUPPORTED_COMPRESSION_TYPE", false;
    /// The broker epoch belongs to an earlier registration.
    StaleBrokerEpoch = 77, "STALE_BROKER_EPOCH", false;
    /// The new leader does not know the end offset yet.
    OffsetNotAvailable = 78, "OFFSET_NOT_AVAILABLE", true;
    /// The member must rejoin with the member id in this response.
    MemberIdRequired = 79, "MEMBER_ID_REQUIRED", false;
    /// The preferred replica cannot lead, because it is not in sync or its disk is full.
    PreferredLeaderNotAvailable = 80, "PREFERRED_LEADER_NOT_AVAILABLE", true;
    /// The group has reached its maximum size.
    GroupMaxSizeReached = 81, "GROUP_MAX_SIZE_REACHED", false;
    /// Another process has taken over the instance id of this static member.
    FencedInstanceId = 82, "FENCED_INSTANCE_ID", false;
    /// No replica of the partition can lead, even in an unclean election.
    EligibleLeadersNotAvailable = 83, "ELIGIBLE_LEADERS_NOT_AVAILABLE", true;
    /// The partition already has the requested leader.
    ElectionNotNeeded = 84, "ELECTION_NOT_NEEDED", false;
    /// The partition is not being reassigned.
    NoReassignmentInProgress = 85, "NO_REASSIGNMENT_IN_PROGRESS", false;
    /// The group is subscribed to the topic, so its offsets cannot be deleted.
    GroupSubscribedToTopic = 86, "GROUP_SUBSCRIBED_TO_TOPIC", false;
    /// A record failed the topic's validation.
    InvalidRecord = 87, "INVALID_RECORD", false;
    /// An open transaction has a pending offset commit for the partition.
    UnstableOffsetCommit = 88, "UNSTABLE_OFFSET_COMMIT", true;
    /// A quota or a limit is reached. The same request may succeed later.
    ThrottlingQuotaExceeded = 89, "THROTTLING_QUOTA_EXCEEDED", true;
    /// Another producer has taken over the transactional id.
    ProducerFenced = 90, "PRODUCER_FENCED", false;
    /// The user or credential does not exist.
    ResourceNotFound = 91, "RESOURCE_NOT_FOUND", false;
    /// The request names a user twice.
    DuplicateResource = 92, "DUPLICATE_RESOURCE", false;
    /// The credential does not meet the requirements.
    UnacceptableCredential = 93, "UNACCEPTABLE_CREDENTIAL", false;
    /// The partition's state has changed since the request was made, so the update was rejected.
    InvalidUpdateVersion = 95, "INVALID_UPDATE_VERSION", false;
    /// The cluster cannot change to the requested feature level.
    FeatureUpdateFailed = 96, "FEATURE_UPDATE_FAILED", false;
    /// No topic has this id.
    UnknownTopicId = 100, "UNKNOWN_TOPIC_ID", true;
    /// Another live process is registered under this broker id.
    DuplicateBrokerRegistration = 101, "DUPLICATE_BROKER_REGISTRATION", false;
    /// The broker is not registered.
    BrokerIdNotRegistered = 102, "BROKER_ID_NOT_REGISTERED", false;
    /// The node belongs to another cluster.
    InconsistentClusterId = 104, "INCONSISTENT_CLUSTER_ID", false;
    /// The transactional id does not exist.
    TransactionalIdNotFound = 105, "TRANSACTIONAL_ID_NOT_FOUND", false;
    /// A fetch session switched between topic names and topic ids.
    FetchSessionTopicIdError = 106, "FETCH_SESSION_TOPIC_ID_ERROR", true;
    /// The replica is currently not eligible for the ISR.
    IneligibleReplica = 107, "INELIGIBLE_REPLICA", false;
    /// The change was applied, and it moved the leadership away from the caller.
    NewLeaderElected = 108, "NEW_LEADER_ELECTED", false;
    /// The member epoch is not the current one. The member must give up all its partitions and
    /// rejoin.
    FencedMemberEpoch = 110, "FENCED_MEMBER_EPOCH", false;
    /// The instance id of this static member is in use by a process that has not left the group.
    UnreleasedInstanceId = 111, "UNRELEASED_INSTANCE_ID", false;
    /// The coordinator does not know the assignor.
    UnsupportedAssignor = 112, "UNSUPPORTED_ASSIGNOR", false;
    /// The offset commit has an earlier member epoch.
    StaleMemberEpoch = 113, "STALE_MEMBER_EPOCH", false;
    /// A request for controller endpoints was sent to a broker.
    MismatchedEndpointType = 114, "MISMATCHED_ENDPOINT_TYPE", false;
    /// The cluster does not describe endpoints of this type.
    UnsupportedEndpointType = 115, "UNSUPPORTED_ENDPOINT_TYPE", false;
    /// A client pushed metrics for a subscription that has changed.
    UnknownSubscriptionId = 117, "UNKNOWN_SUBSCRIPTION_ID", false;
    /// A client pushed more metrics than the broker accepts.
    TelemetryTooLarge = 118, "TELEMETRY_TOO_LARGE", false;
    /// The broker registration is invalid.
    InvalidRegistration = 119, "INVALID_REGISTRATION", false;
    /// The transaction cannot continue, so its producer must abort it.
    TransactionAbortable = 120, "TRANSACTION_ABORTABLE", false;
    /// The worker has no lease on a record that it acknowledges.
    InvalidRecordState = 121, "INVALID_RECORD_STATE", false;
    /// The broker does not know the share session.
    ShareSessionNotFound = 122, "SHARE_SESSION_NOT_FOUND", true;
    /// The request's epoch is not the one that the share session expects.
    InvalidShareSessionEpoch = 123, "INVALID_SHARE_SESSION_EPOCH", true;
    /// The node id or directory id does not identify the voter.
    InvalidVoterKey = 125, "INVALID_VOTER_KEY", false;
    /// The controller is already a voter.
    DuplicateVoter = 126, "DUPLICATE_VOTER", false;
    /// The controller is not a voter.
    VoterNotFound = 127, "VOTER_NOT_FOUND", false;
    /// The pattern is not a valid RE2 regular expression.
    InvalidRegularExpression = 128, "INVALID_REGULAR_EXPRESSION", false;
    /// The client has reached another cluster or broker than it expected, so it must bootstrap again.
    RebootstrapRequired = 129, "REBOOTSTRAP_REQUIRED", false;
    /// The topology of a Kafka Streams application is invalid.
    StreamsInvalidTopology = 130, "STREAMS_INVALID_TOPOLOGY", false;
    /// The broker has reached its limit of share sessions.
    ShareSessionLimitReached = 133, "SHARE_SESSION_LIMIT_REACHED", true;
}

impl std::fmt::Display for KafkaError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.name())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn codes_are_ascending_and_names_are_distinct() {
        for (index, error) in KafkaError::ALL.iter().enumerate() {
            for later in &KafkaError::ALL[index + 1..] {
                assert!(
                    error.code() < later.code(),
                    "{error} and {later} are out of order"
                );
                assert_ne!(error.name(), later.name());
            }
        }
    }
}
