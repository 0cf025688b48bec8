//! [`RemoteError`]: why an operation on the bucket failed.

use trimaran_types::{LeaderEpoch, Offset};

use crate::ClusterIdentity;

/// Why an operation on the bucket failed. An `object` is a complete URL.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RemoteError {
    /// The store did not respond, or responded with an error. A write may have taken effect.
    #[error("cannot access {object}: {cause}")]
    Unavailable {
        /// The object.
        object: String,
        /// The store's error.
        cause: String,
    },
    /// The store rejected the credentials.
    #[error(
        "the store denies access to {object}: check the broker's credentials and their permissions ({cause})"
    )]
    Denied {
        /// The object.
        object: String,
        /// The store's error.
        cause: String,
    },
    /// The credentials or the bucket's retention do not allow a deletion.
    #[error("the store denies the deletion of {object} ({cause})")]
    DeletionDenied {
        /// The first of the objects.
        object: String,
        /// The store's error.
        cause: String,
    },
    /// An object that must exist does not.
    #[error("{object} is missing")]
    Missing {
        /// The object.
        object: String,
    },
    /// An object fails its checksum, or has an unknown format.
    #[error("{object} is corrupt: {cause}")]
    Corrupt {
        /// The object.
        object: String,
        /// What is wrong.
        cause: String,
    },
    /// A conditional write found another version of the object.
    #[error("{object} was changed by another writer")]
    Conflict {
        /// The object.
        object: String,
    },
    /// The prefix or the manifest belongs to another cluster.
    #[error(
        "{object} belongs to cluster {owner}: give this cluster a prefix of its own in \
         remote.log.storage.url, or take the data over with 'trimaran restore'"
    )]
    Foreign {
        /// The prefix or the manifest.
        object: String,
        /// The cluster that wrote it.
        owner: ClusterIdentity,
    },
    /// A later leader has claimed the manifest.
    #[error("{object} was claimed in leader epoch {epoch}, which is later than this leader's")]
    Fenced {
        /// The manifest.
        object: String,
        /// The later leader's epoch.
        epoch: LeaderEpoch,
    },
    /// No segment holds these offsets, although the log starts before them.
    #[error("{object} lists no segment for the offsets {start} to {end}")]
    Gap {
        /// The manifest.
        object: String,
        /// The first missing offset.
        start: Offset,
        /// The first offset after the gap.
        end: Offset,
    },
    /// The bucket has segments that continue the manifest, and no broker has their records.
    #[error(
        "{object} is an old version, which omits the segments for the offsets {start} to {end}"
    )]
    StaleManifest {
        /// The manifest.
        object: String,
        /// The manifest's end.
        start: Offset,
        /// The start of the local log.
        end: Offset,
    },
    /// The store does not enforce conditional writes, so it cannot fence a deposed leader.
    #[error(
        "{object} ignores If-Match or If-None-Match; use a store that supports conditional writes"
    )]
    Unconditional {
        /// The prefix.
        object: String,
    },
}

impl RemoteError {
    /// Returns whether data is lost unless an operator restores the object.
    pub const fn is_damage(&self) -> bool {
        matches!(
            self,
            Self::Missing { .. }
                | Self::Corrupt { .. }
                | Self::Gap { .. }
                | Self::StaleManifest { .. }
        )
    }
}
