//! [`FollowerError`]: the fatal errors of the metadata follower.

use trimaran_types::ClusterId;

/// A fatal error of the metadata follower. All other failures are retried.
#[derive(Debug, thiserror::Error)]
pub enum FollowerError {
    /// The controllers belong to another cluster than this broker's data.
    #[error(
        "the controllers at {address} belong to cluster {controller_cluster_id}, but this \
         broker's log directory belongs to cluster {local_cluster_id}; correct \
         controller.quorum.bootstrap.servers or log.dirs"
    )]
    ForeignCluster {
        /// The controller's address.
        address: String,
        /// The cluster id stored in the log directory.
        local_cluster_id: ClusterId,
        /// The cluster id reported by the controller.
        controller_cluster_id: ClusterId,
    },
    /// A controller rejected the request because of its cluster id.
    #[error("{message}")]
    Rejected {
        /// The controller's error message.
        message: String,
    },
}
