//! The identity and version of a node.

use serde::{Deserialize, Serialize};
use trimaran_metadata::MetadataVersion;
use trimaran_types::{ClusterId, Timestamp};

/// The response to `GET /v1/cluster`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ClusterStatus {
    /// The cluster id. It is absent until the cluster's first start is complete.
    pub cluster_id: Option<ClusterId>,
    /// The node's name, such as `controller-1` or `broker-3`.
    pub node: String,
    /// The software's version.
    pub version: String,
    /// The newest `metadata.version` that the node supports.
    #[serde(default)]
    #[cfg_attr(feature = "schema", schemars(with = "u16"))]
    pub metadata_version_max: MetadataVersion,
    /// The state of the node's certificates. Only a controller with TLS reports it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub certificate: Option<CertificateStatus>,
    /// A description of a controller's panics, if it has had any. A broker lists its own as a problem.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub panics: Option<String>,
    /// The limits that a controller has reached recently. A broker lists its own as problems.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub limits: Vec<crate::problems::Problem>,
    /// The time on the node's clock. Earlier releases do not report it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub clock: Option<Timestamp>,
}

/// The certificate of a node that expires first, and whether the node can reload its certificates.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct CertificateStatus {
    /// The earliest expiry among the node's own certificate and the authorities that it trusts.
    pub expires_at: Timestamp,
    /// The subject of the certificate that expires then.
    pub subject: String,
    /// Whether that certificate is a trusted authority rather than the node's own.
    pub is_authority: bool,
    /// Why the certificate files could not be reloaded. The node still uses the previous ones.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reload_error: Option<String>,
}
