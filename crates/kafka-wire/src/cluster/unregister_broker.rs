//! `UnregisterBroker`: removes a broker's registration.

use crate::ErrorCode;
use crate::codec::messages;

messages! {
    /// A request to unregister a broker.
    pub struct UnregisterBrokerRequest {
        /// The broker's id.
        pub broker_id: i32,
    }

    /// The result of the change.
    pub struct UnregisterBrokerResponse {
        /// How long the client must pause because it exceeded a quota.
        pub throttle_time_ms: i32,
        /// The error, if any.
        pub error_code: ErrorCode,
        /// The cause of the error, if any.
        pub error_message: Option<String>,
    }
}
