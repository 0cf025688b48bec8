//! `AlterReplicaLogDirs`: assigns a broker's replicas to its log directories.

use crate::ErrorCode;
use crate::codec::messages;

messages! {
    /// A request to move replicas between the receiving broker's directories.
    pub struct AlterReplicaLogDirsRequest {
        /// The target directories.
        pub dirs: Vec<RequestDir>,
    }

    /// A directory and the replicas that it should hold.
    pub struct RequestDir {
        /// The directory's absolute path.
        pub path: String,
        /// The requested partitions, by topic.
        pub topics: Vec<RequestTopic>,
    }

    /// The requested partitions of one topic.
    pub struct RequestTopic {
        /// The topic's name.
        pub name: String,
        /// The indexes of the partitions.
        pub partitions: Vec<i32>,
    }

    /// The results of the assignments.
    pub struct AlterReplicaLogDirsResponse {
        /// How long the client must pause because it exceeded a quota.
        pub throttle_time_ms: i32,
        /// The results, by topic.
        pub results: Vec<ResponseTopic>,
    }

    /// The result for one topic.
    pub struct ResponseTopic {
        /// The topic's name.
        pub topic_name: String,
        /// The results, by partition.
        pub partitions: Vec<ResponsePartition>,
    }

    /// The result for one partition.
    pub struct ResponsePartition {
        /// The partition's index.
        pub partition_index: i32,
        /// The error, if any.
        pub error_code: ErrorCode,
    }
}
