//! `AddRaftVoter`: adds a controller to the quorum.

use uuid::Uuid;

pub use super::describe_quorum::Listener;
use crate::ErrorCode;
use crate::codec::messages;

messages! {
    /// A request to add a voter.
    pub struct AddRaftVoterRequest {
        /// The cluster that the caller expects, or `None` to skip the check.
        pub cluster_id: Option<String>,
        /// How long the broker may wait for the result.
        pub timeout_ms: i32,
        /// The controller's id.
        pub voter_id: i32,
        /// The id of the controller's metadata directory.
        pub voter_directory_id: Uuid,
        /// The controller's listeners.
        pub listeners: Vec<Listener>,
        /// Whether the response waits until the new voter set is committed.
        pub ack_when_committed: bool [versions 1..] = true,
    }

    /// The result of the change.
    pub struct AddRaftVoterResponse {
        /// How long the client must pause because it exceeded a quota.
        pub throttle_time_ms: i32,
        /// The error, if any.
        pub error_code: ErrorCode,
        /// The cause of the error, if any.
        pub error_message: Option<String>,
    }
}
