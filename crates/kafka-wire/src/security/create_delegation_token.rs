//! `CreateDelegationToken`: creates a token for the caller or for another owner.

use crate::codec::messages;
use crate::{ErrorCode, SecretBytes};

messages! {
    /// A request to create a token.
    pub struct CreateDelegationTokenRequest {
        /// The type of the owner.
        pub owner_principal_type: Option<String> [versions 3..],
        /// The name of the owner. If it is null or empty, the caller is the owner.
        pub owner_principal_name: Option<String> [versions 3..],
        /// The principals besides the owner that may renew and expire the token.
        pub renewers: Vec<TokenPrincipal>,
        /// The token's maximum lifetime, or a value below 1 for the broker's.
        pub max_lifetime_ms: i64,
    }

    /// An owner or a renewer of a token.
    pub struct TokenPrincipal {
        /// The type, such as `User`.
        pub principal_type: String,
        /// The name.
        pub principal_name: String,
    }

    /// The new token.
    pub struct CreateDelegationTokenResponse {
        /// The error, if any.
        pub error_code: ErrorCode,
        /// The type of the owner.
        pub principal_type: String,
        /// The name of the owner.
        pub principal_name: String,
        /// The type of the caller.
        pub token_requester_principal_type: String [versions 3..],
        /// The name of the caller.
        pub token_requester_principal_name: String [versions 3..],
        /// When the token was created.
        pub issue_timestamp_ms: i64,
        /// When the token expires unless it is renewed.
        pub expiry_timestamp_ms: i64,
        /// The latest expiry that a renewal can set.
        pub max_timestamp_ms: i64,
        /// The token's id.
        pub token_id: String,
        /// The token's secret.
        pub hmac: SecretBytes,
        /// How long the client must pause because it exceeded a quota.
        pub throttle_time_ms: i32,
    }
}
