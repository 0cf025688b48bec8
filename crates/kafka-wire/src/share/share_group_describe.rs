//! `ShareGroupDescribe`: describes the members of share groups.

use crate::ErrorCode;
use crate::codec::messages;
pub use crate::groups::consumer_group_describe::{Assignment, TopicPartitions};

messages! {
    /// A request to describe groups.
    pub struct ShareGroupDescribeRequest {
        /// The groups to describe.
        pub group_ids: Vec<String>,
        /// Whether to report the caller's permissions on each group.
        pub include_authorized_operations: bool,
    }

    /// The descriptions of the groups.
    pub struct ShareGroupDescribeResponse {
        /// How long the client must pause because it exceeded a quota.
        pub throttle_time_ms: i32,
        /// One result for each group.
        pub groups: Vec<DescribedGroup>,
    }

    /// The description of one group.
    pub struct DescribedGroup {
        /// The error, if any.
        pub error_code: ErrorCode,
        /// The cause of the error, if any.
        pub error_message: Option<String>,
        /// The group's id.
        pub group_id: String,
        /// The name of the group's state.
        pub group_state: String,
        /// The epoch of the group's membership and subscriptions.
        pub group_epoch: i32,
        /// The group epoch for which the assignment was computed.
        pub assignment_epoch: i32,
        /// The assignor that the group uses.
        pub assignor_name: String,
        /// The group's members.
        pub members: Vec<Member>,
        /// The caller's permissions as a bit set, or `i32::MIN` if they were not requested.
        pub authorized_operations: i32 = i32::MIN,
    }

    /// The description of one member.
    pub struct Member {
        /// The member's id.
        pub member_id: String,
        /// The member's rack.
        pub rack_id: Option<String>,
        /// The member's epoch.
        pub member_epoch: i32,
        /// The member's `client.id`.
        pub client_id: String,
        /// The address from which the member connected.
        pub client_host: String,
        /// The topics that the member subscribes to.
        pub subscribed_topic_names: Vec<String>,
        /// The member's partitions.
        pub assignment: Assignment,
    }
}
