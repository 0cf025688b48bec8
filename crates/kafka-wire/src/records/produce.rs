//! `Produce`: appends record batches to partitions.

use uuid::Uuid;

use super::leader::{CurrentLeader, NodeEndpoint};
use crate::codec::messages;
use crate::{ErrorCode, Records};

messages! {
    /// A request to append records.
    pub struct ProduceRequest {
        /// The producer's transactional id, if it writes in a transaction.
        pub transactional_id: Option<String>,
        /// Which replicas must have the records: -1 for the ISR, 1 for the leader, 0 for no response.
        pub acks: i16,
        /// How long the leader may wait for replication.
        pub timeout_ms: i32,
        /// The records, by topic.
        pub topic_data: Vec<RequestTopic>,
    }

    /// The records for one topic.
    pub struct RequestTopic {
        /// The topic's name.
        pub name: String [versions 0..=12],
        /// The topic's id.
        pub topic_id: Uuid [versions 13..],
        /// The records, by partition.
        pub partition_data: Vec<RequestPartition>,
    }

    /// The records for one partition.
    pub struct RequestPartition {
        /// The partition's index.
        pub index: i32,
        /// The batches, which share the request's buffer.
        pub records: Records,
    }

    /// The results of the appends.
    pub struct ProduceResponse {
        /// The results, by topic.
        pub responses: Vec<ResponseTopic>,
        /// How long the client must pause because it exceeded a quota.
        pub throttle_time_ms: i32,
        /// The addresses of the leaders in `current_leader` fields.
        pub node_endpoints: Vec<NodeEndpoint> [versions 10..] [tag 0],
    }

    /// The result for one topic.
    pub struct ResponseTopic {
        /// The topic's name.
        pub name: String [versions 0..=12],
        /// The topic's id.
        pub topic_id: Uuid [versions 13..],
        /// The results, by partition.
        pub partition_responses: Vec<ResponsePartition>,
    }

    /// The result for one partition.
    pub struct ResponsePartition {
        /// The partition's index.
        pub index: i32,
        /// The error, if any.
        pub error_code: ErrorCode,
        /// The offset of the first appended record.
        pub base_offset: i64,
        /// The timestamp that the broker assigned, or -1 if the topic uses create time.
        pub log_append_time_ms: i64 = -1,
        /// The partition's first offset.
        pub log_start_offset: i64 [versions 5..] = -1,
        /// The records that caused the batch to be rejected.
        pub record_errors: Vec<RecordError> [versions 8..],
        /// The cause of the error, if any.
        pub error_message: Option<String> [versions 8..],
        /// The leader to retry with, after a leadership error.
        pub current_leader: CurrentLeader [versions 10..] [tag 0],
    }

    /// A record that failed validation.
    pub struct RecordError {
        /// The record's position in its batch.
        pub batch_index: i32,
        /// Why the record is invalid.
        pub batch_index_error_message: Option<String>,
    }
}
