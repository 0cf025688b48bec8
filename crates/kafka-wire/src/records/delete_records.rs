//! `DeleteRecords`: advances the log start offset of partitions.

use crate::ErrorCode;
use crate::codec::messages;

messages! {
    /// A request to delete the oldest records.
    pub struct DeleteRecordsRequest {
        /// The requested partitions, by topic.
        pub topics: Vec<RequestTopic>,
        /// How long the broker may wait for the result.
        pub timeout_ms: i32,
    }

    /// The requested partitions of one topic.
    pub struct RequestTopic {
        /// The topic's name.
        pub name: String,
        /// The requested partitions.
        pub partitions: Vec<RequestPartition>,
    }

    /// The deletion in one partition.
    pub struct RequestPartition {
        /// The partition's index.
        pub partition_index: i32,
        /// The first offset to keep, or -1 for the high watermark.
        pub offset: i64,
    }

    /// The results of the deletions.
    pub struct DeleteRecordsResponse {
        /// How long the client must pause because it exceeded a quota.
        pub throttle_time_ms: i32,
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

    /// The result for one partition.
    pub struct ResponsePartition {
        /// The partition's index.
        pub partition_index: i32,
        /// The lowest log start offset among the replicas.
        pub low_watermark: i64,
        /// The error, if any.
        pub error_code: ErrorCode,
    }
}
