//! `EndTxn`: commits or aborts a transaction.

use crate::ErrorCode;
use crate::codec::messages;

messages! {
    /// A request to end the producer's transaction.
    pub struct EndTxnRequest {
        /// The producer's transactional id.
        pub transactional_id: String,
        /// The producer's id.
        pub producer_id: i64,
        /// The producer's epoch.
        pub producer_epoch: i16,
        /// Whether to commit the transaction instead of aborting it.
        pub committed: bool,
    }

    /// The result, and the producer's identity for its next transaction.
    pub struct EndTxnResponse {
        /// How long the client must pause because it exceeded a quota.
        pub throttle_time_ms: i32,
        /// The error, if any.
        pub error_code: ErrorCode,
        /// The producer id for the next transaction.
        pub producer_id: i64 [versions 5..] = -1,
        /// The epoch for the next transaction.
        pub producer_epoch: i16 [versions 5..] = -1,
    }
}
