//! `OffsetFetch`: returns committed offsets.

use uuid::Uuid;

use crate::ErrorCode;
use crate::codec::messages;

messages! {
    /// A request for offsets. Versions before 8 name one group, in the top-level fields.
    pub struct OffsetFetchRequest {
        /// The group's id.
        pub group_id: String [versions 0..=7],
        /// The partitions, or `None` for all that have an offset.
        pub topics: Option<Vec<RequestTopic>> [versions 0..=7] [nullable 2..],
        /// The groups whose offsets are requested.
        pub groups: Vec<RequestGroup> [versions 8..],
        /// Whether an offset that an open transaction has committed is an error.
        pub require_stable: bool [versions 7..],
    }

    /// The requested offsets of one group.
    pub struct RequestGroup {
        /// The group's id.
        pub group_id: String,
        /// The caller's member id, if it belongs to a consumer group.
        pub member_id: Option<String> [versions 9..],
        /// The caller's member epoch, or -1.
        pub member_epoch: i32 [versions 9..] = -1,
        /// The partitions, or `None` for all that have an offset.
        pub topics: Option<Vec<RequestTopic>>,
    }

    /// The requested partitions of one topic.
    pub struct RequestTopic {
        /// The topic's name.
        pub name: String [versions 0..=9],
        /// The topic's id.
        pub topic_id: Uuid [versions 10..],
        /// The indexes of the partitions.
        pub partition_indexes: Vec<i32>,
    }

    /// The offsets. Versions before 8 describe one group, in the top-level fields.
    pub struct OffsetFetchResponse {
        /// How long the client must pause because it exceeded a quota.
        pub throttle_time_ms: i32 [versions 3..],
        /// The results, by topic.
        pub topics: Vec<ResponseTopic> [versions 0..=7],
        /// The error of the whole group.
        pub error_code: ErrorCode [versions 2..=7],
        /// One result for each group.
        pub groups: Vec<ResponseGroup> [versions 8..],
    }

    /// The offsets of one group.
    pub struct ResponseGroup {
        /// The group's id.
        pub group_id: String,
        /// The results, by topic.
        pub topics: Vec<ResponseTopic>,
        /// The error of the whole group.
        pub error_code: ErrorCode,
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

    /// The committed offset of one partition.
    pub struct ResponsePartition {
        /// The partition's index.
        pub partition_index: i32,
        /// The offset of the next record to consume, or -1 if none is committed.
        pub committed_offset: i64,
        /// The leader epoch of the last consumed record, or -1.
        pub committed_leader_epoch: i32 [versions 5..] = -1,
        /// The text that the client stored with the offset.
        pub metadata: Option<String>,
        /// The error, if any.
        pub error_code: ErrorCode,
    }
}
