//! `ExpireDelegationToken`: removes a token, or sets its expiry.

use crate::codec::messages;
use crate::{ErrorCode, SecretBytes};

messages! {
    /// A request to expire a token.
    pub struct ExpireDelegationTokenRequest {
        /// The token's secret.
        pub hmac: SecretBytes,
        /// The time from now until the new expiry, or a negative value to remove the token.
        pub expiry_time_period_ms: i64,
    }

    /// The result of the change.
    pub struct ExpireDelegationTokenResponse {
        /// The error, if any.
        pub error_code: ErrorCode,
        /// The new expiry.
        pub expiry_timestamp_ms: i64,
        /// How long the client must pause because it exceeded a quota.
        pub throttle_time_ms: i32,
    }
}
