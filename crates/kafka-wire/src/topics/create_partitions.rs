//! `CreatePartitions`: adds partitions to topics.

use crate::ErrorCode;
use crate::codec::messages;

messages! {
    /// A request to add partitions.
    pub struct CreatePartitionsRequest {
        /// The topics to extend.
        pub topics: Vec<RequestTopic>,
        /// How long the broker may wait for the result.
        pub timeout_ms: i32,
        /// Whether to check the request without applying it.
        pub validate_only: bool,
    }

    /// A topic to extend.
    pub struct RequestTopic {
        /// The topic's name.
        pub name: String,
        /// The partition count after the change.
        pub count: i32,
        /// The replicas of each new partition. If `None`, the controller places them.
        pub assignments: Option<Vec<ReplicaAssignment>>,
    }

    /// The replicas of one new partition.
    pub struct ReplicaAssignment {
        /// The brokers, with the preferred leader first.
        pub broker_ids: Vec<i32>,
    }

    /// The results of the changes.
    pub struct CreatePartitionsResponse {
        /// How long the client must pause because it exceeded a quota.
        pub throttle_time_ms: i32,
        /// The results, by topic.
        pub results: Vec<ResponseTopic>,
    }

    /// The result for one topic.
    pub struct ResponseTopic {
        /// The topic's name.
        pub name: String,
        /// The error, if any.
        pub error_code: ErrorCode,
        /// The cause of the error, if any.
        pub error_message: Option<String>,
    }
}
