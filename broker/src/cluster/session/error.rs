//! [`SessionError`]: the reasons why a broker cannot join or remain in the cluster.

use std::time::Duration;

/// A fatal session error, which stops the broker. All other failures are retried.
#[derive(Debug, thiserror::Error)]
pub enum SessionError {
    /// The controllers permanently reject this broker.
    #[error("the controllers rejected this broker: {message}")]
    Rejected {
        /// The controllers' error message.
        message: String,
    },
    /// Another live process is registered under this broker id.
    #[error(
        "another process is still registered under this node.id after {waited:?}: {message}; stop it \
         or give this broker another node.id"
    )]
    DuplicateRegistration {
        /// How long registration was retried.
        waited: Duration,
        /// The controllers' error message.
        message: String,
    },
    /// The controllers belong to a different cluster than the log directory.
    #[error(
        "the controllers registered this broker in cluster {theirs}, but its log directory \
         belongs to cluster {ours}"
    )]
    ClusterIdMismatch {
        /// The directory's cluster.
        ours: trimaran_types::ClusterId,
        /// The controllers' cluster.
        theirs: trimaran_types::ClusterId,
    },
    /// The session's thread cannot be started.
    #[error("cannot start the heartbeat thread: {0}")]
    Thread(std::io::Error),
}
