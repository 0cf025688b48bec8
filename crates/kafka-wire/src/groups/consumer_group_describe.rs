//! `ConsumerGroupDescribe`: describes consumer groups (KIP-848).

use uuid::Uuid;

use crate::ErrorCode;
use crate::codec::messages;

messages! {
    /// A request to describe groups.
    pub struct ConsumerGroupDescribeRequest {
        /// The groups to describe.
        pub group_ids: Vec<String>,
        /// Whether to report the caller's permissions on each group.
        pub include_authorized_operations: bool,
    }

    /// The descriptions of the groups.
    pub struct ConsumerGroupDescribeResponse {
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
        /// The group epoch for which the target assignment was computed.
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
        /// The id of a static member.
        pub instance_id: Option<String>,
        /// The member's rack.
        pub rack_id: Option<String>,
        /// The member's epoch.
        pub member_epoch: i32,
        /// The member's `client.id`.
        pub client_id: String,
        /// The address from which the member connected.
        pub client_host: String,
        /// The topics that the member subscribes to by name.
        pub subscribed_topic_names: Vec<String>,
        /// The pattern that the member subscribes to.
        pub subscribed_topic_regex: Option<String>,
        /// The partitions that the member has now.
        pub assignment: Assignment,
        /// The partitions that the member has after reconciliation.
        pub target_assignment: Assignment,
        /// The member's protocol: 0 for classic, 1 for consumer, -1 if unknown.
        pub member_type: i8 [versions 1..] = -1,
    }

    /// The partitions of a member.
    pub struct Assignment {
        /// The partitions, by topic.
        pub topic_partitions: Vec<TopicPartitions>,
    }

    /// Some partitions of one topic.
    pub struct TopicPartitions {
        /// The topic's id.
        pub topic_id: Uuid,
        /// The topic's name.
        pub topic_name: String,
        /// The indexes of the partitions.
        pub partitions: Vec<i32>,
    }
}
