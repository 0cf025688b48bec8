//! `Heartbeat`: keeps a member of a classic group alive.

use crate::ErrorCode;
use crate::codec::messages;

messages! {
    /// A member's heartbeat.
    pub struct HeartbeatRequest {
        /// The group's id.
        pub group_id: String,
        /// The generation that the member has joined.
        pub generation_id: i32,
        /// The member's id.
        pub member_id: String,
        /// The id of a static member.
        pub group_instance_id: Option<String> [versions 3..],
    }

    /// The result of a heartbeat, whose error announces a rebalance.
    pub struct HeartbeatResponse {
        /// How long the client must pause because it exceeded a quota.
        pub throttle_time_ms: i32 [versions 1..],
        /// The error, if any.
        pub error_code: ErrorCode,
    }
}
