//! `SaslHandshake`: selects the SASL mechanism of a connection.

use crate::ErrorCode;
use crate::codec::messages;

messages! {
    /// A request to start authentication.
    pub struct SaslHandshakeRequest {
        /// The mechanism that the client wants to use.
        pub mechanism: String,
    }

    /// Whether the broker accepts the mechanism.
    pub struct SaslHandshakeResponse {
        /// The error, if any.
        pub error_code: ErrorCode,
        /// The mechanisms that the listener offers.
        pub mechanisms: Vec<String>,
    }
}
