//! The [`FeatureLevel`] record, which sets the level of a cluster feature.

use serde::{Deserialize, Serialize};
use trimaran_types::Timestamp;

use super::ChangeOrigin;

/// A feature's level was set (Kafka's `FeatureLevelRecord`).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct FeatureLevel {
    /// The feature.
    pub name: String,
    /// The new level; 0 disables the feature.
    pub level: u16,
    /// Only in snapshots, since version 1: the change that brought `metadata.version` to 7 or above.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub origin: Option<ChangeOrigin>,
    /// Only in snapshots, since version 2: when an upgrade brought `metadata.version` to 12 or above.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub level_12_at: Option<Timestamp>,
}
