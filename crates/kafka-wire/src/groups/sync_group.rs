//! `SyncGroup`: distributes the leader's assignment to the members of a classic group.

use bytes::Bytes;

use crate::ErrorCode;
use crate::codec::messages;

messages! {
    /// A request for the member's assignment.
    pub struct SyncGroupRequest {
        /// The group's id.
        pub group_id: String,
        /// The generation that the member has joined.
        pub generation_id: i32,
        /// The member's id.
        pub member_id: String,
        /// The id of a static member.
        pub group_instance_id: Option<String> [versions 3..],
        /// The kind of group protocol, such as `consumer`.
        pub protocol_type: Option<String> [versions 5..],
        /// The protocol that the member expects.
        pub protocol_name: Option<String> [versions 5..],
        /// The assignments of all members. Only the leader sends them.
        pub assignments: Vec<MemberAssignment>,
    }

    /// The assignment of one member.
    pub struct MemberAssignment {
        /// The member's id.
        pub member_id: String,
        /// The assignment, in the format of the group's protocol.
        pub assignment: Bytes,
    }

    /// The member's assignment.
    pub struct SyncGroupResponse {
        /// How long the client must pause because it exceeded a quota.
        pub throttle_time_ms: i32 [versions 1..],
        /// The error, if any.
        pub error_code: ErrorCode,
        /// The kind of group protocol, such as `consumer`.
        pub protocol_type: Option<String> [versions 5..],
        /// The group's protocol.
        pub protocol_name: Option<String> [versions 5..],
        /// The assignment, in the format of the group's protocol.
        pub assignment: Bytes,
    }
}
