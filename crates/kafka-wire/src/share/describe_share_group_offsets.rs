//! `DescribeShareGroupOffsets`: returns the start offsets and the lag of share groups.

use uuid::Uuid;

use crate::ErrorCode;
use crate::codec::messages;

messages! {
    /// A request for start offsets.
    pub struct DescribeShareGroupOffsetsRequest {
        /// The groups to describe.
        pub groups: Vec<RequestGroup>,
    }

    /// The requested partitions of one group.
    pub struct RequestGroup {
        /// The group's id.
        pub group_id: String,
        /// The requested topics, or `None` for all in which the group has start offsets.
        pub topics: Option<Vec<RequestTopic>>,
    }

    /// The requested partitions of one topic.
    pub struct RequestTopic {
        /// The topic's name.
        pub topic_name: String,
        /// The indexes of the partitions.
        pub partitions: Vec<i32>,
    }

    /// The start offsets of the groups.
    pub struct DescribeShareGroupOffsetsResponse {
        /// How long the client must pause because it exceeded a quota.
        pub throttle_time_ms: i32,
        /// One result for each group.
        pub groups: Vec<ResponseGroup>,
    }

    /// The result for one group.
    pub struct ResponseGroup {
        /// The group's id.
        pub group_id: String,
        /// The results, by topic.
        pub topics: Vec<ResponseTopic>,
        /// The error, if any.
        pub error_code: ErrorCode,
        /// The cause of the error, if any.
        pub error_message: Option<String>,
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

    /// The group's progress in one partition.
    pub struct ResponsePartition {
        /// The partition's index.
        pub partition_index: i32,
        /// The first unfinished offset, or -1 if the group has none in the partition.
        pub start_offset: i64,
        /// The partition's leader epoch.
        pub leader_epoch: i32,
        /// The number of unfinished offsets, or -1 if it is unknown.
        pub lag: i64 [versions 1..] = -1,
        /// The error, if any.
        pub error_code: ErrorCode,
        /// The cause of the error, if any.
        pub error_message: Option<String>,
    }
}
