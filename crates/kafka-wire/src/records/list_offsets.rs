//! `ListOffsets`: looks up offsets by timestamp, and the start and end of partitions.

use crate::ErrorCode;
use crate::codec::messages;

messages! {
    /// A request to look up offsets.
    pub struct ListOffsetsRequest {
        /// The caller's broker id, or -1 for a consumer.
        pub replica_id: i32,
        /// The isolation level: 0 for `read_uncommitted`, 1 for `read_committed`.
        pub isolation_level: i8 [versions 2..],
        /// The requested partitions, by topic.
        pub topics: Vec<RequestTopic>,
        /// How long a lookup in remote storage may take.
        pub timeout_ms: i32 [versions 10..],
    }

    /// The requested partitions of one topic.
    pub struct RequestTopic {
        /// The topic's name.
        pub name: String,
        /// The requested partitions.
        pub partitions: Vec<RequestPartition>,
    }

    /// The lookup in one partition.
    pub struct RequestPartition {
        /// The partition's index.
        pub partition_index: i32,
        /// The leader epoch that the client knows, or -1 to skip the check.
        pub current_leader_epoch: i32 [versions 4..] = -1,
        /// The timestamp to find, or a negative selector such as -1 (latest) or -2 (earliest).
        pub timestamp: i64,
    }

    /// The offsets that were found.
    pub struct ListOffsetsResponse {
        /// How long the client must pause because it exceeded a quota.
        pub throttle_time_ms: i32 [versions 2..],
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
        /// The timestamp of the matching record, or -1.
        pub timestamp: i64 = -1,
        /// The matching offset, or -1 if there is none.
        pub offset: i64 = -1,
        /// The leader epoch at that offset, or -1.
        pub leader_epoch: i32 [versions 4..] = -1,
    }
}
