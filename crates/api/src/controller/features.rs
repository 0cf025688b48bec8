//! The cluster's feature level, and the levels that its nodes support (Kafka's `UpdateFeatures`,
//! KIP-584).

use serde::{Deserialize, Serialize};
use trimaran_metadata::MetadataVersion;
use trimaran_types::Timestamp;

use super::CertificateStatus;

/// The response to `GET /v1/features`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct FeaturesStatus {
    /// The cluster's current `metadata.version`.
    #[cfg_attr(feature = "schema", schemars(with = "u16"))]
    pub metadata_version: MetadataVersion,
    /// The newest version that all nodes support. It is absent while a node that must support it
    /// does not respond.
    #[cfg_attr(feature = "schema", schemars(with = "Option<u16>"))]
    pub metadata_version_possible: Option<MetadataVersion>,
    /// Every controller and every registered broker.
    pub nodes: Vec<NodeFeatures>,
}

/// The versions that one node supports.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct NodeFeatures {
    /// The node's name, such as `controller-1` or `broker-2`.
    pub node: String,
    /// The node's release. It is absent if the node does not respond.
    pub version: Option<String>,
    /// The newest `metadata.version` that the node supports. It is absent if the node does not
    /// respond.
    #[cfg_attr(feature = "schema", schemars(with = "Option<u16>"))]
    pub metadata_version_max: Option<MetadataVersion>,
    /// The state of the node's certificates. Only a controller with TLS reports it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub certificate: Option<CertificateStatus>,
    /// A description of a controller's panics, if it has had any. A broker lists its own as a problem.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub panics: Option<String>,
    /// The limits that a controller has reached recently. A broker lists its own as problems.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub limits: Vec<crate::problems::Problem>,
    /// How far the node's clock is ahead of the active controller's, if the node reported its time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub clock_offset: Option<ClockOffset>,
    /// Whether the node is a broker that runs in the process of a voter, and so shares its clock.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_combined: bool,
}

/// The bounds of the difference between two clocks. A slow response widens them, but they stay true.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ClockOffset {
    /// The lower bound, in milliseconds.
    pub min_ms: i64,
    /// The upper bound, in milliseconds.
    pub max_ms: i64,
}

impl ClockOffset {
    /// Returns the offset of a clock that showed `remote` between the local times `sent` and `received`.
    pub fn measure(sent: Timestamp, remote: Timestamp, received: Timestamp) -> Self {
        // The local clock may have been set back meanwhile.
        Self {
            min_ms: remote.0.saturating_sub(sent.0.max(received.0)),
            max_ms: remote.0.saturating_sub(sent.0.min(received.0)),
        }
    }
}

/// Body of `POST /v1/features`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct UpdateFeaturesRequest {
    /// The `metadata.version` to switch to. The default is the newest that all nodes support.
    #[serde(default)]
    #[cfg_attr(feature = "schema", schemars(with = "Option<u16>"))]
    pub metadata_version: Option<MetadataVersion>,
    /// Whether the new level may be lower than the current one.
    #[serde(default)]
    pub allow_downgrade: bool,
    /// Whether to validate the request without applying it.
    #[serde(default)]
    pub validate_only: bool,
}

/// The response to `POST /v1/features`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct UpdateFeaturesResponse {
    /// The previous `metadata.version`.
    #[cfg_attr(feature = "schema", schemars(with = "u16"))]
    pub from: MetadataVersion,
    /// The new `metadata.version`. With `validate_only`, it is the version that would apply.
    #[cfg_attr(feature = "schema", schemars(with = "u16"))]
    pub to: MetadataVersion,
}
