//! `AddOffsetsToTxn`: adds a group's offsets partition to a transaction.

use crate::ErrorCode;
use crate::codec::messages;

messages! {
    /// A request that precedes a transactional offset commit.
    pub struct AddOffsetsToTxnRequest {
        /// The producer's transactional id.
        pub transactional_id: String,
        /// The producer's id.
        pub producer_id: i64,
        /// The producer's epoch.
        pub producer_epoch: i16,
        /// The group's id.
        pub group_id: String,
    }

    /// The result of the change.
    pub struct AddOffsetsToTxnResponse {
        /// How long the client must pause because it exceeded a quota.
        pub throttle_time_ms: i32,
        /// The error, if any.
        pub error_code: ErrorCode,
    }
}
