//! [`KafkaError`]: the errors of the cluster, by Kafka's own names and numbers.

use serde::{Deserialize, Serialize};

macro_rules! kafka_errors {
    ($($(#[doc = $doc:literal])* $variant:ident = $code:literal, $name:literal, $retriable:literal;)*) => {
        /// An error under the name and number that Kafka's protocol gives it.
        ///
        /// Serialized as its name (`NOT_LEADER_OR_FOLLOWER`), so that a person can read it.
        #[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
        #[derive(
            Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
        )]
        pub enum KafkaError {
            $($(#[doc = $doc])* #[serde(rename = $name)] $variant,)*
        }

        impl KafkaError {
            /// Every error, in the order of the numbers.
            pub const ALL: &'static [Self] = &[$(Self::$variant),*];

            /// The number on the wire.
            pub const fn code(self) -> i16 {
                match self { $(Self::$variant => $code),* }
            }

            /// The name, as Kafka writes it.
            pub const fn name(self) -> &'static str {
                match self { $(Self::$variant => $name),* }
            }

            /// Whether the same request may succeed later with nothing changed by the caller.
            pub const fn is_retriable(self) -> bool {
                match self { $(Self::$variant => $retriable),* }
            }
        }
    };
}

kafka_errors! {
    /// Something unforeseen; the log of the node has the cause.
    UnknownServerError = -1, "UNKNOWN_SERVER_ERROR", false;
    /// The offset asked for is below the log's start or beyond its end.
    OffsetOutOfRange = 1, "OFFSET_OUT_OF_RANGE", false;
    /// Bytes whose checksum or structure is wrong.
    CorruptMessage = 2, "CORRUPT_MESSAGE", true;
    /// No such topic, or no such partition of it.
    UnknownTopicOrPartition = 3, "UNKNOWN_TOPIC_OR_PARTITION", true;
    /// The partition has no leader now.
    LeaderNotAvailable = 5, "LEADER_NOT_AVAILABLE", true;
    /// This broker does not lead the partition (any more).
    NotLeaderOrFollower = 6, "NOT_LEADER_OR_FOLLOWER", true;
    /// The work was not done in the time that the caller gave it; it may still take effect.
    RequestTimedOut = 7, "REQUEST_TIMED_OUT", true;
    /// The broker that owns the work cannot be reached.
    BrokerNotAvailable = 8, "BROKER_NOT_AVAILABLE", true;
    /// A replica of the partition is offline; only version 0 of Metadata reports this.
    ReplicaNotAvailable = 9, "REPLICA_NOT_AVAILABLE", true;
    /// A record or batch over the limit.
    MessageTooLarge = 10, "MESSAGE_TOO_LARGE", false;
    /// The note with a committed offset is longer than the coordinator takes.
    OffsetMetadataTooLarge = 12, "OFFSET_METADATA_TOO_LARGE", false;
    /// The connection broke before the answer; the work may have taken effect.
    NetworkException = 13, "NETWORK_EXCEPTION", true;
    /// The coordinator of the group is reading its records.
    CoordinatorLoadInProgress = 14, "COORDINATOR_LOAD_IN_PROGRESS", true;
    /// The group has no coordinator now.
    CoordinatorNotAvailable = 15, "COORDINATOR_NOT_AVAILABLE", true;
    /// Another broker coordinates the group.
    NotCoordinator = 16, "NOT_COORDINATOR", true;
    /// A name that topics may not have.
    InvalidTopicException = 17, "INVALID_TOPIC_EXCEPTION", false;
    /// A batch that is larger than a segment of its topic.
    RecordListTooLarge = 18, "RECORD_LIST_TOO_LARGE", false;
    /// Fewer in-sync replicas than `min.insync.replicas`; nothing was written.
    NotEnoughReplicas = 19, "NOT_ENOUGH_REPLICAS", true;
    /// The in-sync replicas became too few after the write; the records are in the log.
    NotEnoughReplicasAfterAppend = 20, "NOT_ENOUGH_REPLICAS_AFTER_APPEND", true;
    /// `acks` is none of all, 1 and 0.
    InvalidRequiredAcks = 21, "INVALID_REQUIRED_ACKS", false;
    /// The generation is not the group's current one.
    IllegalGeneration = 22, "ILLEGAL_GENERATION", false;
    /// The member supports no protocol that the others do.
    InconsistentGroupProtocol = 23, "INCONSISTENT_GROUP_PROTOCOL", false;
    /// A name that groups may not have.
    InvalidGroupId = 24, "INVALID_GROUP_ID", false;
    /// The group has no such member (any more).
    UnknownMemberId = 25, "UNKNOWN_MEMBER_ID", false;
    /// A session timeout outside the coordinator's bounds.
    InvalidSessionTimeout = 26, "INVALID_SESSION_TIMEOUT", false;
    /// The group shares its partitions out again: the member has to join again.
    RebalanceInProgress = 27, "REBALANCE_IN_PROGRESS", false;
    /// The caller may not use this topic.
    TopicAuthorizationFailed = 29, "TOPIC_AUTHORIZATION_FAILED", false;
    /// The caller may not do this.
    ClusterAuthorizationFailed = 31, "CLUSTER_AUTHORIZATION_FAILED", false;
    /// A timestamp out of bounds.
    InvalidTimestamp = 32, "INVALID_TIMESTAMP", false;
    /// Nobody logs in here.
    IllegalSaslState = 34, "ILLEGAL_SASL_STATE", false;
    /// A request of a version that this broker does not speak.
    UnsupportedVersion = 35, "UNSUPPORTED_VERSION", false;
    /// A topic of this name exists.
    TopicAlreadyExists = 36, "TOPIC_ALREADY_EXISTS", false;
    /// A number of partitions that cannot be.
    InvalidPartitions = 37, "INVALID_PARTITIONS", false;
    /// More replicas than usable brokers, or none.
    InvalidReplicationFactor = 38, "INVALID_REPLICATION_FACTOR", false;
    /// A replica assignment that cannot be.
    InvalidReplicaAssignment = 39, "INVALID_REPLICA_ASSIGNMENT", false;
    /// A configuration key or value that cannot be.
    InvalidConfig = 40, "INVALID_CONFIG", false;
    /// This controller is not the active one.
    NotController = 41, "NOT_CONTROLLER", true;
    /// A request that makes no sense.
    InvalidRequest = 42, "INVALID_REQUEST", false;
    /// A bound of the cluster refuses the request.
    PolicyViolation = 44, "POLICY_VIOLATION", false;
    /// A producer's sequence number that does not follow its last one; nothing was written.
    OutOfOrderSequenceNumber = 45, "OUT_OF_ORDER_SEQUENCE_NUMBER", false;
    /// A producer epoch below one that the partition has seen: the producer was fenced.
    InvalidProducerEpoch = 47, "INVALID_PRODUCER_EPOCH", false;
    /// A write that does not fit the state of its producer's transaction.
    InvalidTxnState = 48, "INVALID_TXN_STATE", false;
    /// The transactional id belongs to another producer id.
    InvalidProducerIdMapping = 49, "INVALID_PRODUCER_ID_MAPPING", false;
    /// A transaction may not last so long.
    InvalidTransactionTimeout = 50, "INVALID_TRANSACTION_TIMEOUT", false;
    /// The producer's last transaction is still being ended.
    ConcurrentTransactions = 51, "CONCURRENT_TRANSACTIONS", true;
    /// A marker of a transaction coordinator that was deposed.
    TransactionCoordinatorFenced = 52, "TRANSACTION_COORDINATOR_FENCED", false;
    /// Transactions under this id are not for the caller.
    TransactionalIdAuthorizationFailed = 53, "TRANSACTIONAL_ID_AUTHORIZATION_FAILED", false;
    /// Nobody's rights are kept here.
    SecurityDisabled = 54, "SECURITY_DISABLED", false;
    /// Nothing was done, since another part of the request was refused.
    OperationNotAttempted = 55, "OPERATION_NOT_ATTEMPTED", false;
    /// The log directory failed; its partitions are out of service on this broker.
    KafkaStorageError = 56, "KAFKA_STORAGE_ERROR", true;
    /// The replicas of the partition are being moved already.
    ReassignmentInProgress = 60, "REASSIGNMENT_IN_PROGRESS", false;
    /// The group has members.
    NonEmptyGroup = 68, "NON_EMPTY_GROUP", false;
    /// No such group.
    GroupIdNotFound = 69, "GROUP_ID_NOT_FOUND", false;
    /// The broker keeps no such fetch session (any more).
    FetchSessionIdNotFound = 70, "FETCH_SESSION_ID_NOT_FOUND", true;
    /// A fetch is not the next one of its session.
    InvalidFetchSessionEpoch = 71, "INVALID_FETCH_SESSION_EPOCH", true;
    /// `delete.topic.enable` is false.
    TopicDeletionDisabled = 73, "TOPIC_DELETION_DISABLED", false;
    /// A leader epoch older than the current one.
    FencedLeaderEpoch = 74, "FENCED_LEADER_EPOCH", true;
    /// A leader epoch that this broker has not heard of yet.
    UnknownLeaderEpoch = 75, "UNKNOWN_LEADER_EPOCH", true;
    /// The request's version is too old for the batch's codec.
    UnsupportedCompressionType = 76, "UNSUPPORTED_COMPRESSION_TYPE", false;
    /// A broker epoch of an earlier registration.
    StaleBrokerEpoch = 77, "STALE_BROKER_EPOCH", false;
    /// The new leader does not know the end offset yet.
    OffsetNotAvailable = 78, "OFFSET_NOT_AVAILABLE", true;
    /// The member has to join again with the id that it was given.
    MemberIdRequired = 79, "MEMBER_ID_REQUIRED", false;
    /// The replica that is to lead cannot: it is not in sync, or has no free space.
    PreferredLeaderNotAvailable = 80, "PREFERRED_LEADER_NOT_AVAILABLE", true;
    /// The group has as many members as it may have.
    GroupMaxSizeReached = 81, "GROUP_MAX_SIZE_REACHED", false;
    /// Another process took over the name of this static member.
    FencedInstanceId = 82, "FENCED_INSTANCE_ID", false;
    /// No replica of the partition can lead, not even one that lacks records.
    EligibleLeadersNotAvailable = 83, "ELIGIBLE_LEADERS_NOT_AVAILABLE", true;
    /// The partition is led by the replica that is to lead it.
    ElectionNotNeeded = 84, "ELECTION_NOT_NEEDED", false;
    /// The replicas of the partition are not being moved.
    NoReassignmentInProgress = 85, "NO_REASSIGNMENT_IN_PROGRESS", false;
    /// The group reads the topic, so its offsets stay.
    GroupSubscribedToTopic = 86, "GROUP_SUBSCRIBED_TO_TOPIC", false;
    /// A record that breaks a rule of its topic.
    InvalidRecord = 87, "INVALID_RECORD", false;
    /// An offset that a transaction has not decided on.
    UnstableOffsetCommit = 88, "UNSTABLE_OFFSET_COMMIT", true;
    /// A quota or a limit is reached; the same may work later.
    ThrottlingQuotaExceeded = 89, "THROTTLING_QUOTA_EXCEEDED", true;
    /// Another producer has taken over the transactional id.
    ProducerFenced = 90, "PRODUCER_FENCED", false;
    /// The partition's state changed meanwhile; the change was refused.
    InvalidUpdateVersion = 95, "INVALID_UPDATE_VERSION", false;
    /// The cluster cannot go over to the level of a feature that was asked for.
    FeatureUpdateFailed = 96, "FEATURE_UPDATE_FAILED", false;
    /// No topic has this id.
    UnknownTopicId = 100, "UNKNOWN_TOPIC_ID", true;
    /// Another live process is registered under this broker id.
    DuplicateBrokerRegistration = 101, "DUPLICATE_BROKER_REGISTRATION", false;
    /// The broker is not registered.
    BrokerIdNotRegistered = 102, "BROKER_ID_NOT_REGISTERED", false;
    /// The node belongs to another cluster.
    InconsistentClusterId = 104, "INCONSISTENT_CLUSTER_ID", false;
    /// No such transactional id.
    TransactionalIdNotFound = 105, "TRANSACTIONAL_ID_NOT_FOUND", false;
    /// A fetch session switched between topic names and topic ids.
    FetchSessionTopicIdError = 106, "FETCH_SESSION_TOPIC_ID_ERROR", true;
    /// A replica that may not be in the ISR now.
    IneligibleReplica = 107, "INELIGIBLE_REPLICA", false;
    /// The change was done and deposed the caller.
    NewLeaderElected = 108, "NEW_LEADER_ELECTED", false;
    /// The member's epoch is not the current one: it lets go of all partitions and joins again.
    FencedMemberEpoch = 110, "FENCED_MEMBER_EPOCH", false;
    /// The name of this static member is in use by a process that has not left.
    UnreleasedInstanceId = 111, "UNRELEASED_INSTANCE_ID", false;
    /// The coordinator does not know the assignor.
    UnsupportedAssignor = 112, "UNSUPPORTED_ASSIGNOR", false;
    /// A commit under an earlier epoch of the member.
    StaleMemberEpoch = 113, "STALE_MEMBER_EPOCH", false;
    /// A request for controller endpoints was sent to a broker.
    MismatchedEndpointType = 114, "MISMATCHED_ENDPOINT_TYPE", false;
    /// The cluster does not lead clients to nodes of this kind.
    UnsupportedEndpointType = 115, "UNSUPPORTED_ENDPOINT_TYPE", false;
    /// A registration that cannot be.
    InvalidRegistration = 119, "INVALID_REGISTRATION", false;
    /// The transaction cannot go on: its producer has to abort it.
    TransactionAbortable = 120, "TRANSACTION_ABORTABLE", false;
    /// A pattern that is no regular expression of RE2.
    InvalidRegularExpression = 128, "INVALID_REGULAR_EXPRESSION", false;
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
    fn numbers_and_names_are_distinct() {
        for (place, error) in KafkaError::ALL.iter().enumerate() {
            for later in &KafkaError::ALL[place + 1..] {
                assert!(
                    error.code() < later.code(),
                    "{error} and {later} are out of order"
                );
                assert_ne!(error.name(), later.name());
            }
        }
    }
}
