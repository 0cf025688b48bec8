//! `ListPartitionReassignments`: lists the running reassignments.

use crate::ErrorCode;
use crate::codec::messages;

messages! {
    /// A request for running reassignments.
    pub struct ListPartitionReassignmentsRequest {
        /// How long the broker may wait for the result.
        pub timeout_ms: i32 = 60_000,
        /// The partitions to report, or `None` for all.
        pub topics: Option<Vec<RequestTopic>>,
    }

    /// The requested partitions of one topic.
    pub struct RequestTopic {
        /// The topic's name.
        pub name: String,
        /// The indexes of the partitions.
        pub partition_indexes: Vec<i32>,
    }

    /// The running reassignments.
    pub struct ListPartitionReassignmentsResponse {
        /// How long the client must pause because it exceeded a quota.
        pub throttle_time_ms: i32,
        /// The error, if any.
        pub error_code: ErrorCode,
        /// The cause of the error, if any.
        pub error_message: Option<String>,
        /// The results, by topic.
        pub topics: Vec<ResponseTopic>,
    }

    /// The result for one topic.
    pub struct ResponseTopic {
        /// The topic's name.
        pub name: String,
        /// The results, by partition.
        pub partitions: Vec<ResponsePartition>,
    }

    /// The running reassignment of one partition.
    pub struct ResponsePartition {
        /// The partition's index.
        pub partition_index: i32,
        /// All current replicas, including those that are being added or removed.
        pub replicas: Vec<i32>,
        /// The replicas that are being added.
        pub adding_replicas: Vec<i32>,
        /// The replicas that will be removed.
        pub removing_replicas: Vec<i32>,
    }
}
