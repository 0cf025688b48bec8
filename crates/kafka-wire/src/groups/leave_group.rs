//! `LeaveGroup`: removes members from a group.

use crate::ErrorCode;
use crate::codec::messages;

messages! {
    /// A request to remove members.
    pub struct LeaveGroupRequest {
        /// The group's id.
        pub group_id: String,
        /// The member's id.
        pub member_id: String [versions 0..=2],
        /// The members that leave.
        pub members: Vec<RequestMember> [versions 3..],
    }

    /// A member that leaves.
    pub struct RequestMember {
        /// The member's id, which may be empty for a static member.
        pub member_id: String,
        /// The id of a static member.
        pub group_instance_id: Option<String>,
        /// Why the member leaves, for the log.
        pub reason: Option<String> [versions 5..],
    }

    /// The results of the removals.
    pub struct LeaveGroupResponse {
        /// How long the client must pause because it exceeded a quota.
        pub throttle_time_ms: i32 [versions 1..],
        /// The error, if any.
        pub error_code: ErrorCode,
        /// One result for each member.
        pub members: Vec<ResponseMember> [versions 3..],
    }

    /// The result for one member.
    pub struct ResponseMember {
        /// The member's id.
        pub member_id: String,
        /// The id of a static member.
        pub group_instance_id: Option<String>,
        /// The error, if any.
        pub error_code: ErrorCode,
    }
}
