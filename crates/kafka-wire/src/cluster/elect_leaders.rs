//! `ElectLeaders`: triggers preferred or unclean leader elections.

use crate::ErrorCode;
use crate::codec::messages;

messages! {
    /// A request for elections.
    pub struct ElectLeadersRequest {
        /// The kind of election: 0 for preferred, 1 for unclean.
        pub election_type: i8 [versions 1..],
        /// The partitions, or `None` for all that need an election.
        pub topic_partitions: Option<Vec<RequestTopic>>,
        /// How long the broker may wait for the result.
        pub timeout_ms: i32 = 60_000,
    }

    /// The requested partitions of one topic.
    pub struct RequestTopic {
        /// The topic's name.
        pub topic: String,
        /// The indexes of the partitions.
        pub partitions: Vec<i32>,
    }

    /// The results of the elections.
    pub struct ElectLeadersResponse {
        /// How long the client must pause because it exceeded a quota.
        pub throttle_time_ms: i32,
        /// The error of the whole request.
        pub error_code: ErrorCode [versions 1..],
        /// The results, by topic.
        pub replica_election_results: Vec<ResponseTopic>,
    }

    /// The result for one topic.
    pub struct ResponseTopic {
        /// The topic's name.
        pub topic: String,
        /// The results, by partition.
        pub partition_result: Vec<ResponsePartition>,
    }

    /// The result for one partition.
    pub struct ResponsePartition {
        /// The partition's index.
        pub partition_id: i32,
        /// The error, if any.
        pub error_code: ErrorCode,
        /// The cause of the error, if any.
        pub error_message: Option<String>,
    }
}
