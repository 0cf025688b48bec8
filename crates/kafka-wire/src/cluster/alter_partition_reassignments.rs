//! `AlterPartitionReassignments`: starts and cancels moves of replicas between brokers.

use crate::ErrorCode;
use crate::codec::messages;

messages! {
    /// A request to start or cancel reassignments.
    pub struct AlterPartitionReassignmentsRequest {
        /// How long the broker may wait for the result.
        pub timeout_ms: i32 = 60_000,
        /// Whether a target may have another number of replicas.
        pub allow_replication_factor_change: bool [versions 1..] = true,
        /// The requested partitions, by topic.
        pub topics: Vec<RequestTopic>,
    }

    /// The requested partitions of one topic.
    pub struct RequestTopic {
        /// The topic's name.
        pub name: String,
        /// The requested partitions.
        pub partitions: Vec<RequestPartition>,
    }

    /// The reassignment of one partition.
    pub struct RequestPartition {
        /// The partition's index.
        pub partition_index: i32,
        /// The target replicas, or `None` to cancel the running reassignment.
        pub replicas: Option<Vec<i32>>,
    }

    /// The results of the changes.
    pub struct AlterPartitionReassignmentsResponse {
        /// How long the client must pause because it exceeded a quota.
        pub throttle_time_ms: i32,
        /// The value from the request.
        pub allow_replication_factor_change: bool [versions 1..] = true,
        /// The error of the whole request.
        pub error_code: ErrorCode,
        /// The cause of the error, if any.
        pub error_message: Option<String>,
        /// The results, by topic.
        pub responses: Vec<ResponseTopic>,
    }

    /// The result for one topic.
    pub struct ResponseTopic {
        /// The topic's name.
        pub name: String,
        /// The results, by partition.
        pub partitions: Vec<ResponsePartition>,
    }

    /// The result for one partition.
    pub struct ResponsePartition {
        /// The partition's index.
        pub partition_index: i32,
        /// The error, if any.
        pub error_code: ErrorCode,
        /// The cause of the error, if any.
        pub error_message: Option<String>,
    }
}
