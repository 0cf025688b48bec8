//! `ConsumerGroupHeartbeat`: joins, stays in and leaves a consumer group (KIP-848).

use uuid::Uuid;

use crate::ErrorCode;
use crate::codec::messages;

messages! {
    /// A member's heartbeat. Optional fields are `None` if they have not changed.
    pub struct ConsumerGroupHeartbeatRequest {
        /// The group's id.
        pub group_id: String,
        /// The member's id.
        pub member_id: String,
        /// The member's epoch: 0 joins, -1 leaves, and -2 leaves temporarily as a static member.
        pub member_epoch: i32,
        /// The id of a static member.
        pub instance_id: Option<String>,
        /// The member's rack.
        pub rack_id: Option<String>,
        /// How long the member may take to revoke partitions, or -1 if unchanged.
        pub rebalance_timeout_ms: i32 = -1,
        /// The topics that the member subscribes to by name.
        pub subscribed_topic_names: Option<Vec<String>>,
        /// The pattern that the member subscribes to.
        pub subscribed_topic_regex: Option<String> [versions 1..],
        /// The assignor that the member prefers.
        pub server_assignor: Option<String>,
        /// The partitions that the member owns.
        pub topic_partitions: Option<Vec<TopicPartitions>>,
    }

    /// Some partitions of one topic.
    pub struct TopicPartitions {
        /// The topic's id.
        pub topic_id: Uuid,
        /// The indexes of the partitions.
        pub partitions: Vec<i32>,
    }

    /// The member's epoch and assignment.
    pub struct ConsumerGroupHeartbeatResponse {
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

    /// The partitions that a member may consume.
    pub struct Assignment {
        /// The partitions, by topic.
        pub topic_partitions: Vec<TopicPartitions>,
    }
}
