//! `FindCoordinator`: locates the coordinator of a group or a transactional id.

use crate::ErrorCode;
use crate::codec::messages;

messages! {
    /// A request for coordinators.
    pub struct FindCoordinatorRequest {
        /// The group id or transactional id.
        pub key: String [versions 0..=3],
        /// The kind of key: 0 for a group, 1 for a transactional id, 2 for a share partition.
        pub key_type: i8 [versions 1..],
        /// The group ids or transactional ids.
        pub coordinator_keys: Vec<String> [versions 4..],
    }

    /// The coordinators. Versions before 4 describe one, in the top-level fields.
    pub struct FindCoordinatorResponse {
        /// How long the client must pause because it exceeded a quota.
        pub throttle_time_ms: i32 [versions 1..],
        /// The error, if any.
        pub error_code: ErrorCode [versions 0..=3],
        /// The cause of the error, if any.
        pub error_message: Option<String> [versions 1..=3],
        /// The coordinator's broker id.
        pub node_id: i32 [versions 0..=3],
        /// The host name or IP address.
        pub host: String [versions 0..=3],
        /// The TCP port.
        pub port: i32 [versions 0..=3],
        /// One result for each key.
        pub coordinators: Vec<Coordinator> [versions 4..],
    }

    /// The coordinator of one key.
    pub struct Coordinator {
        /// The key from the request.
        pub key: String,
        /// The coordinator's broker id.
        pub node_id: i32,
        /// The host name or IP address.
        pub host: String,
        /// The TCP port.
        pub port: i32,
        /// The error, if any.
        pub error_code: ErrorCode,
        /// The cause of the error, if any.
        pub error_message: Option<String>,
    }
}
