//! `DeleteGroups`: deletes empty groups and their offsets.

use crate::ErrorCode;
use crate::codec::messages;

messages! {
    /// A request to delete groups.
    pub struct DeleteGroupsRequest {
        /// The ids of the groups to delete.
        pub groups_names: Vec<String>,
    }

    /// The results of the deletions.
    pub struct DeleteGroupsResponse {
        /// How long the client must pause because it exceeded a quota.
        pub throttle_time_ms: i32,
        /// One result for each group.
        pub results: Vec<ResponseGroup>,
    }

    /// The result for one group.
    pub struct ResponseGroup {
        /// The group's id.
        pub group_id: String,
        /// The error, if any.
        pub error_code: ErrorCode,
        /// The cause of the error, if any.
        pub error_message: Option<String> [versions 3..],
    }
}
