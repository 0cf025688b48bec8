//! The [`FeatureLevel`] record, which sets the level of a cluster feature.

use serde::{Deserialize, Serialize};

/// A feature's level was set (Kafka's `FeatureLevelRecord`).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct FeatureLevel {
    /// The feature.
    pub name: String,
    /// The new level; 0 disables the feature.
    pub level: u16,
}
