//! `RenewDelegationToken`: extends the validity of a token.

use crate::codec::messages;
use crate::{ErrorCode, SecretBytes};

messages! {
    /// A request to renew a token.
    pub struct RenewDelegationTokenRequest {
        /// The token's secret.
        pub hmac: SecretBytes,
        /// The time from now until the new expiry, or a value below 1 for the broker's default.
        pub renew_period_ms: i64,
    }

    /// The result of the renewal.
    pub struct RenewDelegationTokenResponse {
        /// The error, if any.
        pub error_code: ErrorCode,
        /// The new expiry.
        pub expiry_timestamp_ms: i64,
        /// How long the client must pause because it exceeded a quota.
        pub throttle_time_ms: i32,
    }
}
