//! The messages with which controllers discover each other and create the cluster at their first
//! start.

use serde::{Deserialize, Serialize};
use trimaran_metadata::MetadataVersion;
use trimaran_types::{ClusterId, ControllerId, DirectoryId};

/// One voter of the initial quorum.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BootstrapVoter {
    /// The voter's `node.id`.
    pub controller_id: ControllerId,
    /// The voter's listener, as `host:port`.
    pub address: String,
    /// The id of the voter's metadata directory.
    pub directory_id: DirectoryId,
}

/// The response to `GET /v1/bootstrap`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BootstrapStatus {
    /// The responding controller.
    pub controller_id: ControllerId,
    /// The id of its metadata directory.
    pub directory_id: DirectoryId,
    /// The cluster to which it belongs, or `None` if its directory is empty.
    pub cluster_id: Option<ClusterId>,
    /// The initial voters, or an empty list until the controller knows them.
    #[serde(default)]
    pub voters: Vec<BootstrapVoter>,
    /// The `metadata.version` with which its cluster was created. With an empty directory, it is
    /// the newest version that the controller supports.
    #[serde(default)]
    pub metadata_version: MetadataVersion,
}

/// The body of `POST /v1/bootstrap`, with which the voter with the lowest id announces the new
/// cluster to the others.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BootstrapRequest {
    /// The id of the new cluster.
    pub cluster_id: ClusterId,
    /// All initial voters.
    pub voters: Vec<BootstrapVoter>,
    /// The initial `metadata.version`: the newest that all voters support.
    #[serde(default)]
    pub metadata_version: MetadataVersion,
}

impl BootstrapStatus {
    /// Returns whether this controller, with this directory, is one of the initial voters. A
    /// controller that joined later is not.
    pub fn is_initial_voter(&self) -> bool {
        let identity = (self.controller_id, self.directory_id);
        let mut voters = self.voters.iter();
        voters.any(|voter| (voter.controller_id, voter.directory_id) == identity)
    }
}
