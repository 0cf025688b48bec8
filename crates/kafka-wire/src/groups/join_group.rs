//! `JoinGroup`: joins a classic group, and waits for its rebalance.

use bytes::Bytes;

use crate::ErrorCode;
use crate::codec::messages;

messages! {
    /// A request to join or rejoin a group.
    pub struct JoinGroupRequest {
        /// The group's id.
        pub group_id: String,
        /// How long the member may go without a heartbeat.
        pub session_timeout_ms: i32,
        /// How long the coordinator waits for the member to rejoin.
        pub rebalance_timeout_ms: i32 [versions 1..] = -1,
        /// The member's id, which is empty in its first request.
        pub member_id: String,
        /// The id of a static member.
        pub group_instance_id: Option<String> [versions 5..],
        /// The kind of group protocol, such as `consumer`.
        pub protocol_type: String,
        /// The protocols that the member supports, in order of preference.
        pub protocols: Vec<Protocol>,
        /// Why the member joins, for the log.
        pub reason: Option<String> [versions 8..],
    }

    /// A protocol that a member supports. For consumers, it is an assignor.
    pub struct Protocol {
        /// The protocol's name.
        pub name: String,
        /// The member's data for this protocol. For consumers, it is the subscription.
        pub metadata: Bytes,
    }

    /// The group's new generation.
    pub struct JoinGroupResponse {
        /// How long the client must pause because it exceeded a quota.
        pub throttle_time_ms: i32 [versions 2..],
        /// The error, if any.
        pub error_code: ErrorCode,
        /// The generation that the member has joined.
        pub generation_id: i32 = -1,
        /// The kind of group protocol, such as `consumer`.
        pub protocol_type: Option<String> [versions 7..],
        /// The protocol that the coordinator selected.
        pub protocol_name: Option<String> [nullable 7..],
        /// The id of the member that computes the assignment.
        pub leader: String,
        /// Whether the leader must keep the current assignment.
        pub skip_assignment: bool [versions 9..],
        /// The id that the member must use from now on.
        pub member_id: String,
        /// All members. Only the leader receives them.
        pub members: Vec<Member>,
    }

    /// A member, as the group's leader sees it.
    pub struct Member {
        /// The member's id.
        pub member_id: String,
        /// The id of a static member.
        pub group_instance_id: Option<String> [versions 5..],
        /// The member's data for the selected protocol.
        pub metadata: Bytes,
    }
}
