//! `InitProducerId`: allocates a producer id, or bumps a producer's epoch.

use crate::ErrorCode;
use crate::codec::messages;

messages! {
    /// A request for a producer id and epoch.
    pub struct InitProducerIdRequest {
        /// The transactional id, or `None` for a producer that is only idempotent.
        pub transactional_id: Option<String>,
        /// How long a transaction may stay open before the coordinator aborts it.
        pub transaction_timeout_ms: i32,
        /// The id that the producer already has, or -1.
        pub producer_id: i64 [versions 3..] = -1,
        /// The epoch that the producer already has, or -1.
        pub producer_epoch: i16 [versions 3..] = -1,
    }

    /// The id and epoch that the producer must use.
    pub struct InitProducerIdResponse {
        /// How long the client must pause because it exceeded a quota.
        pub throttle_time_ms: i32,
        /// The error, if any.
        pub error_code: ErrorCode,
        /// The producer's id.
        pub producer_id: i64 = -1,
        /// The producer's epoch.
        pub producer_epoch: i16,
    }
}
