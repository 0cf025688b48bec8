//! `DescribeTransactions`: returns the state of transactional ids.

use crate::ErrorCode;
use crate::codec::messages;

messages! {
    /// A request to describe transactions.
    pub struct DescribeTransactionsRequest {
        /// The transactional ids to describe.
        pub transactional_ids: Vec<String>,
    }

    /// The descriptions of the transactions.
    pub struct DescribeTransactionsResponse {
        /// How long the client must pause because it exceeded a quota.
        pub throttle_time_ms: i32,
        /// One result for each transactional id.
        pub transaction_states: Vec<DescribedTransaction>,
    }

    /// The state of one transactional id.
    pub struct DescribedTransaction {
        /// The error, if any.
        pub error_code: ErrorCode,
        /// The producer's transactional id.
        pub transactional_id: String,
        /// The name of the transaction's state.
        pub transaction_state: String,
        /// How long the transaction may stay open.
        pub transaction_timeout_ms: i32,
        /// When the transaction began, in Unix milliseconds.
        pub transaction_start_time_ms: i64,
        /// The producer's id.
        pub producer_id: i64,
        /// The producer's epoch.
        pub producer_epoch: i16,
        /// The partitions in the transaction that have no marker yet.
        pub topics: Vec<TopicPartitions>,
    }

    /// Some partitions of one topic.
    pub struct TopicPartitions {
        /// The topic's name.
        pub topic: String,
        /// The indexes of the partitions.
        pub partitions: Vec<i32>,
    }
}
