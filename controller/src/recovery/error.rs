//! [`RecoveryError`]: the errors of an offline quorum recovery.

use std::io;

use trimaran_metadata::SnapshotError;
use trimaran_raft_store::{OpenError, WriteError};
use trimaran_types::{ClusterId, ControllerId};

use crate::directory::DirectoryError;

/// The reason why a quorum recovery failed.
#[derive(Debug, thiserror::Error)]
pub enum RecoveryError {
    /// The metadata directory cannot be used.
    #[error(transparent)]
    Directory(#[from] DirectoryError),
    /// The controller has not taken part in a quorum yet.
    #[error("controller {0} has never been part of a quorum; there is nothing to recover from")]
    NeverInitialised(ControllerId),
    /// The metadata log cannot be opened.
    #[error(transparent)]
    Open(#[from] OpenError),
    /// The controller is not a voter.
    #[error(
        "controller {node} is not a voter; the voters are controllers {voters}: recover with one of those"
    )]
    NotVoter {
        /// The controller that owns the directory.
        node: ControllerId,
        /// The ids of the voters, separated by commas.
        voters: String,
    },
    /// The controller is already the only voter, so there is nothing to recover.
    #[error("controller {0} is already the only voter; start it")]
    AlreadyOnlyVoter(ControllerId),
    /// A broker's image file is unreadable or belongs to another cluster.
    #[error("cannot use {path} as a metadata image: {cause}")]
    Image {
        /// The file.
        path: String,
        /// Why the file cannot be used.
        cause: String,
    },
    /// The metadata log cannot be read or written.
    #[error("cannot use the metadata log: {0}")]
    Log(#[from] io::Error),
    /// The metadata log cannot be closed.
    #[error("cannot close the metadata log: {0}")]
    Close(#[from] WriteError),
    /// A metadata snapshot cannot be encoded or decoded.
    #[error(transparent)]
    Snapshot(#[from] SnapshotError),
    /// The recovery was interrupted.
    #[error("the recovery was interrupted; run it again")]
    Interrupted,
}

impl RecoveryError {
    pub(super) fn image(path: &std::path::Path, cause: impl ToString) -> Self {
        Self::Image {
            path: path.display().to_string(),
            cause: cause.to_string(),
        }
    }

    pub(super) fn other_cluster(path: &std::path::Path, cluster_id: ClusterId) -> Self {
        Self::image(path, format!("it belongs to cluster {cluster_id}"))
    }
}
