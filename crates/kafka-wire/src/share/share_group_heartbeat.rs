//! `ShareGroupHeartbeat`: joins, stays in and leaves a share group.

use crate::ErrorCode;
use crate::codec::messages;
pub use crate::groups::consumer_group_heartbeat::{Assignment, TopicPartitions};

messages! {
    /// A member's heartbeat. Optional fields are `None` if they have not changed.
    pub struct ShareGroupHeartbeatRequest {
        /// The group's id.
        pub group_id: String,
        /// The member's id, which the client generates.
        pub member_id: String,
        /// The member's epoch: 0 joins, and -1 leaves.
        pub member_epoch: i32,
        /// The member's rack.
        pub rack_id: Option<String>,
        /// The topics that the member subscribes to.
        pub subscribed_topic_names: Option<Vec<String>>,
    }

    /// The member's epoch and assignment.
    pub struct ShareGroupHeartbeatResponse {
        /// How long the client must pause because it exceeded a quota.
        pub throttle_time_ms: i32,
        /// The error, if any.
        pub error_code: ErrorCode,
        /// The cause of the error, if any.
        pub error_message: Option<String>,
        /// The member's id.
        pub member_id: Option<String>,
        /// The epoch that the member must send next.
        pub member_epoch: i32,
        /// The delay before the next heartbeat.
        pub heartbeat_interval_ms: i32,
        /// The member's assignment, or `None` if it has not changed.
        pub assignment: Option<Assignment>,
    }
}
