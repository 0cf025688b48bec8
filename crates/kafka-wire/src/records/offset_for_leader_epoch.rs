//! `OffsetForLeaderEpoch`: finds the end of a leader epoch, so that clients detect truncation.

use crate::ErrorCode;
use crate::codec::messages;

messages! {
    /// A request for the end offsets of leader epochs.
    pub struct OffsetForLeaderEpochRequest {
        /// The follower's broker id, -1 for a consumer, or -2 for a debugging tool.
        pub replica_id: i32 [versions 3..] = -2,
        /// The requested partitions, by topic.
        pub topics: Vec<RequestTopic>,
    }

    /// The requested partitions of one topic.
    pub struct RequestTopic {
        /// The topic's name.
        pub topic: String,
        /// The requested partitions.
        pub partitions: Vec<RequestPartition>,
    }

    /// The lookup in one partition.
    pub struct RequestPartition {
        /// The partition's index.
        pub partition: i32,
        /// The leader epoch that the client knows, or -1 to skip the check.
        pub current_leader_epoch: i32 = -1,
        /// The epoch whose end is requested.
        pub leader_epoch: i32,
    }

    /// The end offsets of the epochs.
    pub struct OffsetForLeaderEpochResponse {
        /// How long the client must pause because it exceeded a quota.
        pub throttle_time_ms: i32,
        /// The results, by topic.
        pub topics: Vec<ResponseTopic>,
    }

    /// The result for one topic.
    pub struct ResponseTopic {
        /// The topic's name.
        pub topic: String,
        /// The results, by partition.
        pub partitions: Vec<ResponsePartition>,
    }

    /// The result for one partition.
    pub struct ResponsePartition {
        /// The error, if any.
        pub error_code: ErrorCode,
        /// The partition's index.
        pub partition: i32,
        /// The latest epoch that is not above the requested one, or -1.
        pub leader_epoch: i32 = -1,
        /// The offset after that epoch's last record, or -1.
        pub end_offset: i64 = -1,
    }
}
