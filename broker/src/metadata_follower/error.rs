//! [`FollowerError`]: the fatal errors of the metadata follower.

use trimaran_types::ClusterId;

/// A fatal error of the metadata follower. All other failures are retried.
#[derive(Debug, thiserror::Error)]
pub enum FollowerError {
    /// The controllers belong to another cluster than this broker's data.
    #[error(
        "the controllers at {address} belong to cluster {theirs}, this broker's directory to {ours}; \
         correct controller.quorum.bootstrap.servers or log.dirs"
    )]
    ForeignCluster {
        /// The controller's address.
        address: String,
        /// The cluster of the directory.
        ours: ClusterId,
        /// The cluster of the feed.
        theirs: ClusterId,
    },
    /// A controller rejected the request because of its cluster id.
    #[error("{message}")]
    Rejected {
        /// The controller's error message.
        message: String,
    },
}
