//! [`LogDirError`]: why a data directory cannot be used.

use std::io;
use std::path::{Path, PathBuf};

use trimaran_types::{BrokerId, ClusterId};

use super::InvalidMetaProperties;
use crate::disk::DirFailed;

/// Why a data directory cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum LogDirError {
    /// The directory is locked by another process, or elsewhere in this one.
    #[error(
        "log directory {} is in use by another process: check whether this broker is already \
         running",
        data_dir.display()
    )]
    InUse {
        /// The directory.
        data_dir: PathBuf,
    },
    /// The directory belongs to another cluster.
    #[error(
        "log directory {} belongs to cluster {found}, but this node is in cluster {expected}: \
         correct log.dirs or controller.quorum.bootstrap.servers",
        data_dir.display()
    )]
    OtherCluster {
        /// The directory.
        data_dir: PathBuf,
        /// The cluster that it belongs to.
        found: ClusterId,
        /// This node's cluster.
        expected: ClusterId,
    },
    /// The directory belongs to another node.
    #[error(
        "log directory {} belongs to node {found}, this is node {expected}: correct node.id or \
         log.dirs",
        data_dir.display()
    )]
    OtherNode {
        /// The directory.
        data_dir: PathBuf,
        /// The node that it belongs to.
        found: BrokerId,
        /// This node.
        expected: BrokerId,
    },
    /// The directory contains logs but no `meta.properties`.
    #[error(
        "log directory {} holds logs but no meta.properties: restore that file, or start with an \
         empty directory so that the logs are replicated from other brokers",
        data_dir.display()
    )]
    MissingMetaProperties {
        /// The directory.
        data_dir: PathBuf,
    },
    /// The directory's `meta.properties` is invalid.
    #[error("{} cannot be read: {cause}", path.display())]
    InvalidMeta {
        /// The file.
        path: PathBuf,
        /// What is wrong with it.
        cause: InvalidMetaProperties,
    },
    /// The directory has failed.
    #[error(transparent)]
    DirFailed(#[from] DirFailed),
    /// An I/O error occurred.
    #[error("cannot use {}", path.display())]
    Io {
        /// The file or directory.
        path: PathBuf,
        /// The underlying error.
        source: io::Error,
    },
}

/// Returns a closure that attaches `path` to an I/O error.
pub(super) fn io_error_at(path: &Path) -> impl FnOnce(io::Error) -> LogDirError {
    let path = path.to_owned();
    move |source| LogDirError::Io { path, source }
}
