//! `RemoveRaftVoter`: removes a controller from the quorum.

use uuid::Uuid;

use crate::ErrorCode;
use crate::codec::messages;

messages! {
    /// A request to remove a voter.
    pub struct RemoveRaftVoterRequest {
        /// The cluster that the caller expects, or `None` to skip the check.
        pub cluster_id: Option<String>,
        /// The controller's id.
        pub voter_id: i32,
        /// The id of the controller's metadata directory.
        pub voter_directory_id: Uuid,
    }

    /// The result of the change.
    pub struct RemoveRaftVoterResponse {
        /// How long the client must pause because it exceeded a quota.
        pub throttle_time_ms: i32,
        /// The error, if any.
        pub error_code: ErrorCode,
        /// The cause of the error, if any.
        pub error_message: Option<String>,
    }
}
