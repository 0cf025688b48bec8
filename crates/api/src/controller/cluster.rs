//! The identity and version of a node.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use trimaran_metadata::MetadataVersion;
use trimaran_types::ClusterId;

/// The response to `GET /v1/cluster`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct ClusterStatus {
    /// The cluster id. It is absent until the cluster's first start is complete.
    pub cluster_id: Option<ClusterId>,
    /// The node's name, such as `controller-1` or `broker-3`.
    pub node: String,
    /// The software's version.
    pub version: String,
    /// The newest `metadata.version` that the node supports.
    #[serde(default)]
    #[schemars(with = "u16")]
    pub metadata_version_max: MetadataVersion,
}
