//! `OffsetDelete`: deletes committed offsets.

use crate::ErrorCode;
use crate::codec::messages;

messages! {
    /// A request to delete a group's offsets.
    pub struct OffsetDeleteRequest {
        /// The group's id.
        pub group_id: String,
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

    /// A partition whose offset is deleted.
    pub struct RequestPartition {
        /// The partition's index.
        pub partition_index: i32,
    }

    /// The results of the deletions.
    pub struct OffsetDeleteResponse {
        /// The error of the whole group.
        pub error_code: ErrorCode,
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
        /// The error, if any.
        pub error_code: ErrorCode,
    }
}
