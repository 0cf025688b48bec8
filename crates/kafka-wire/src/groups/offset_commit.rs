//! `OffsetCommit`: commits a group's offsets.

use uuid::Uuid;

use crate::ErrorCode;
use crate::codec::messages;

messages! {
    /// A request to commit offsets.
    pub struct OffsetCommitRequest {
        /// The group's id.
        pub group_id: String,
        /// The member's generation or epoch, or -1 if the caller is not a member.
        pub generation_id_or_member_epoch: i32 = -1,
        /// The member's id.
        pub member_id: String,
        /// The id of a static member.
        pub group_instance_id: Option<String> [versions 7..],
        /// How long to keep the offsets, or -1 for the broker's setting.
        pub retention_time_ms: i64 [versions 0..=4] = -1,
        /// The requested partitions, by topic.
        pub topics: Vec<RequestTopic>,
    }

    /// The requested partitions of one topic.
    pub struct RequestTopic {
        /// The topic's name.
        pub name: String [versions 0..=9],
        /// The topic's id.
        pub topic_id: Uuid [versions 10..],
        /// The requested partitions.
        pub partitions: Vec<RequestPartition>,
    }

    /// The offset to commit for one partition.
    pub struct RequestPartition {
        /// The partition's index.
        pub partition_index: i32,
        /// The offset of the next record to consume.
        pub committed_offset: i64,
        /// The leader epoch of the last consumed record, or -1.
        pub committed_leader_epoch: i32 [versions 6..] = -1,
        /// Text that the client stores with the offset.
        pub committed_metadata: Option<String>,
    }

    /// The results of the commit.
    pub struct OffsetCommitResponse {
        /// How long the client must pause because it exceeded a quota.
        pub throttle_time_ms: i32 [versions 3..],
        /// The results, by topic.
        pub topics: Vec<ResponseTopic>,
    }

    /// The result for one topic.
    pub struct ResponseTopic {
        /// The topic's name.
        pub name: String [versions 0..=9],
        /// The topic's id.
        pub topic_id: Uuid [versions 10..],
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
