//! `DescribeProducers`: lists the producers whose state a partition keeps.

use crate::ErrorCode;
use crate::codec::messages;

messages! {
    /// A request for the producers of partitions.
    pub struct DescribeProducersRequest {
        /// The requested partitions, by topic.
        pub topics: Vec<RequestTopic>,
    }

    /// The requested partitions of one topic.
    pub struct RequestTopic {
        /// The topic's name.
        pub name: String,
        /// The indexes of the partitions.
        pub partition_indexes: Vec<i32>,
    }

    /// The producers of the partitions.
    pub struct DescribeProducersResponse {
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
        /// The cause of the error, if any.
        pub error_message: Option<String>,
        /// The producers whose state has not expired.
        pub active_producers: Vec<ProducerState>,
    }

    /// The state of one producer in a partition.
    pub struct ProducerState {
        /// The producer's id.
        pub producer_id: i64,
        /// The producer's epoch.
        pub producer_epoch: i32,
        /// The sequence number of the producer's last record, or -1.
        pub last_sequence: i32 = -1,
        /// The timestamp of the producer's last batch, or -1.
        pub last_timestamp: i64 = -1,
        /// The coordinator epoch in the producer's last marker.
        pub coordinator_epoch: i32,
        /// The first offset of the open transaction, or -1 if there is none.
        pub current_txn_start_offset: i64 = -1,
    }
}
