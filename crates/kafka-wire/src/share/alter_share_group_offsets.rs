//! `AlterShareGroupOffsets`: sets the start offsets of a share group that has no members.

use uuid::Uuid;

use crate::ErrorCode;
use crate::codec::messages;

messages! {
    /// A request to set start offsets.
    pub struct AlterShareGroupOffsetsRequest {
        /// The group's id.
        pub group_id: String,
        /// The new offsets, by topic.
        pub topics: Vec<RequestTopic>,
    }

    /// The new offsets in one topic.
    pub struct RequestTopic {
        /// The topic's name.
        pub topic_name: String,
        /// The new offsets, by partition.
        pub partitions: Vec<RequestPartition>,
    }

    /// The new offset in one partition.
    pub struct RequestPartition {
        /// The partition's index.
        pub partition_index: i32,
        /// The first offset to deliver.
        pub start_offset: i64,
    }

    /// The results of the changes.
    pub struct AlterShareGroupOffsetsResponse {
        /// How long the client must pause because it exceeded a quota.
        pub throttle_time_ms: i32,
        /// The error of the whole request, if any.
        pub error_code: ErrorCode,
        /// The cause of the error, if any.
        pub error_message: Option<String>,
        /// The results, by topic.
        pub responses: Vec<ResponseTopic>,
    }

    /// The result for one topic.
    pub struct ResponseTopic {
        /// The topic's name.
        pub topic_name: String,
        /// The topic's id.
        pub topic_id: Uuid,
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
