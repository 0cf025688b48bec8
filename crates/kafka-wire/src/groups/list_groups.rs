//! `ListGroups`: lists the groups that a broker coordinates.

use crate::ErrorCode;
use crate::codec::messages;

messages! {
    /// A request for the receiving broker's groups.
    pub struct ListGroupsRequest {
        /// The states to list. An empty list selects all.
        pub states_filter: Vec<String> [versions 4..],
        /// The group types to list. An empty list selects all.
        pub types_filter: Vec<String> [versions 5..],
    }

    /// The matching groups.
    pub struct ListGroupsResponse {
        /// How long the client must pause because it exceeded a quota.
        pub throttle_time_ms: i32 [versions 1..],
        /// The error, if any.
        pub error_code: ErrorCode,
        /// One entry for each group.
        pub groups: Vec<ListedGroup>,
    }

    /// The summary of one group.
    pub struct ListedGroup {
        /// The group's id.
        pub group_id: String,
        /// The kind of group protocol, such as `consumer`.
        pub protocol_type: String,
        /// The name of the group's state.
        pub group_state: String [versions 4..],
        /// The group's type, such as `classic` or `consumer`.
        pub group_type: String [versions 5..],
    }
}
