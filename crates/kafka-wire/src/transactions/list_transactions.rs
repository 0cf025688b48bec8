//! `ListTransactions`: lists the transactional ids that a broker coordinates.

use crate::ErrorCode;
use crate::codec::messages;

messages! {
    /// A request for the receiving broker's transactions.
    pub struct ListTransactionsRequest {
        /// The states to list. An empty list selects all.
        pub state_filters: Vec<String>,
        /// The producers to list. An empty list selects all.
        pub producer_id_filters: Vec<i64>,
        /// Selects transactions older than this many milliseconds, unless it is negative.
        pub duration_filter: i64 [versions 1..] = -1,
        /// A regular expression that the transactional ids must match.
        pub transactional_id_pattern: Option<String> [versions 2..],
    }

    /// The matching transactions.
    pub struct ListTransactionsResponse {
        /// How long the client must pause because it exceeded a quota.
        pub throttle_time_ms: i32,
        /// The error, if any.
        pub error_code: ErrorCode,
        /// The requested states that do not exist.
        pub unknown_state_filters: Vec<String>,
        /// One entry for each transactional id.
        pub transaction_states: Vec<ListedTransaction>,
    }

    /// The summary of one transactional id.
    pub struct ListedTransaction {
        /// The producer's transactional id.
        pub transactional_id: String,
        /// The producer's id.
        pub producer_id: i64,
        /// The name of the transaction's state.
        pub transaction_state: String,
    }
}
