//! `SaslAuthenticate`: carries one step of the SASL exchange that `SaslHandshake` started.

use crate::codec::messages;
use crate::{ErrorCode, SecretBytes};

messages! {
    /// The client's next SASL message.
    pub struct SaslAuthenticateRequest {
        /// The message, in the format of the mechanism.
        pub auth_bytes: SecretBytes,
    }

    /// The broker's next SASL message, or the reason why authentication failed.
    pub struct SaslAuthenticateResponse {
        /// The error, if any.
        pub error_code: ErrorCode,
        /// The cause of the error, if any.
        pub error_message: Option<String>,
        /// The message, in the format of the mechanism.
        pub auth_bytes: SecretBytes,
        /// The time within which the client must authenticate again (KIP-368), or 0 for no limit.
        pub session_lifetime_ms: i64 [versions 1..],
    }
}
