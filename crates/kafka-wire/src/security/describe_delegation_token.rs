//! `DescribeDelegationToken`: lists tokens with their secrets.

use super::create_delegation_token::TokenPrincipal;
use crate::codec::messages;
use crate::{ErrorCode, SecretBytes};

messages! {
    /// A request to list tokens.
    pub struct DescribeDelegationTokenRequest {
        /// The owners, requesters or renewers whose tokens to list, or null for all tokens.
        pub owners: Option<Vec<TokenPrincipal>>,
    }

    /// The tokens that the caller may see.
    pub struct DescribeDelegationTokenResponse {
        /// The error, if any.
        pub error_code: ErrorCode,
        /// The tokens.
        pub tokens: Vec<DescribedDelegationToken>,
        /// How long the client must pause because it exceeded a quota.
        pub throttle_time_ms: i32,
    }

    /// One token.
    pub struct DescribedDelegationToken {
        /// The type of the owner.
        pub principal_type: String,
        /// The name of the owner.
        pub principal_name: String,
        /// The type of the principal that created the token.
        pub token_requester_principal_type: String [versions 3..],
        /// The name of the principal that created the token.
        pub token_requester_principal_name: String [versions 3..],
        /// When the token was created.
        pub issue_timestamp: i64,
        /// When the token expires unless it is renewed.
        pub expiry_timestamp: i64,
        /// The latest expiry that a renewal can set.
        pub max_timestamp: i64,
        /// The token's id.
        pub token_id: String,
        /// The token's secret.
        pub hmac: SecretBytes,
        /// The principals besides the owner that may renew and expire the token.
        pub renewers: Vec<TokenPrincipal>,
    }
}
