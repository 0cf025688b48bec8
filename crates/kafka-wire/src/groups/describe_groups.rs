//! `DescribeGroups`: describes groups in the terms of the classic protocol.

use bytes::Bytes;

use crate::ErrorCode;
use crate::codec::messages;

messages! {
    /// A request to describe groups.
    pub struct DescribeGroupsRequest {
        /// The ids of the groups to describe.
        pub groups: Vec<String>,
        /// Whether to report the caller's permissions on each group.
        pub include_authorized_operations: bool [versions 3..],
    }

    /// The descriptions of the groups.
    pub struct DescribeGroupsResponse {
        /// How long the client must pause because it exceeded a quota.
        pub throttle_time_ms: i32 [versions 1..],
        /// One result for each group.
        pub groups: Vec<DescribedGroup>,
    }

    /// The description of one group.
    pub struct DescribedGroup {
        /// The error, if any.
        pub error_code: ErrorCode,
        /// The cause of the error, if any.
        pub error_message: Option<String> [versions 6..],
        /// The group's id.
        pub group_id: String,
        /// The name of the group's state.
        pub group_state: String,
        /// The kind of group protocol, such as `consumer`.
        pub protocol_type: String,
        /// The name of the selected protocol.
        pub protocol_data: String,
        /// The group's members.
        pub members: Vec<Member>,
        /// The caller's permissions as a bit set, or `i32::MIN` if they were not requested.
        pub authorized_operations: i32 [versions 3..] = i32::MIN,
    }

    /// The description of one member.
    pub struct Member {
        /// The member's id.
        pub member_id: String,
        /// The id of a static member.
        pub group_instance_id: Option<String> [versions 4..],
        /// The member's `client.id`.
        pub client_id: String,
        /// The address from which the member connected.
        pub client_host: String,
        /// The member's data for the selected protocol.
        pub member_metadata: Bytes,
        /// The member's assignment, in the format of that protocol.
        pub member_assignment: Bytes,
    }
}
