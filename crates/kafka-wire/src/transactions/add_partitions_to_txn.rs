//! `AddPartitionsToTxn`: adds partitions to a transaction.

use crate::ErrorCode;
use crate::codec::messages;

messages! {
    /// A request to add partitions. Clients send versions up to 3, and Kafka brokers later ones.
    pub struct AddPartitionsToTxnRequest {
        /// The transactions to extend or verify.
        pub transactions: Vec<RequestTransaction> [versions 4..],
        /// The producer's transactional id.
        pub v3_and_below_transactional_id: String [versions 0..=3],
        /// The producer's id.
        pub v3_and_below_producer_id: i64 [versions 0..=3],
        /// The producer's epoch.
        pub v3_and_below_producer_epoch: i16 [versions 0..=3],
        /// The requested partitions, by topic.
        pub v3_and_below_topics: Vec<RequestTopic> [versions 0..=3],
    }

    /// The partitions for one transaction.
    pub struct RequestTransaction {
        /// The producer's transactional id.
        pub transactional_id: String,
        /// The producer's id.
        pub producer_id: i64,
        /// The producer's epoch.
        pub producer_epoch: i16,
        /// Whether to check that the partitions were added, instead of adding them.
        pub verify_only: bool,
        /// The requested partitions, by topic.
        pub topics: Vec<RequestTopic>,
    }

    /// The requested partitions of one topic.
    pub struct RequestTopic {
        /// The topic's name.
        pub name: String,
        /// The indexes of the partitions.
        pub partitions: Vec<i32>,
    }

    /// The results for the partitions.
    pub struct AddPartitionsToTxnResponse {
        /// How long the client must pause because it exceeded a quota.
        pub throttle_time_ms: i32,
        /// The error of the whole request.
        pub error_code: ErrorCode [versions 4..],
        /// One result for each transaction.
        pub results_by_transaction: Vec<ResponseTransaction> [versions 4..],
        /// The results, by topic.
        pub results_by_topic_v3_and_below: Vec<ResponseTopic> [versions 0..=3],
    }

    /// The results for one transaction.
    pub struct ResponseTransaction {
        /// The producer's transactional id.
        pub transactional_id: String,
        /// The results, by topic.
        pub topic_results: Vec<ResponseTopic>,
    }

    /// The result for one topic.
    pub struct ResponseTopic {
        /// The topic's name.
        pub name: String,
        /// The results, by partition.
        pub results_by_partition: Vec<ResponsePartition>,
    }

    /// The result for one partition.
    pub struct ResponsePartition {
        /// The partition's index.
        pub partition_index: i32,
        /// The error, if any.
        pub partition_error_code: ErrorCode,
    }
}
