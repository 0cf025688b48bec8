//! [`MetadataVersion`]: what may be in the metadata log, so that nodes of different releases read it alike.

use serde::{Deserialize, Serialize};

use crate::record::FeatureLevel;

/// The level of the feature `metadata.version`, by Kafka's name (KIP-778).
///
/// A cluster stands at one level, which is a record of its log. A node knows every level up to
/// [`MetadataVersion::LATEST`]; what a level brought is written only where the cluster stands at it. So a
/// cluster whose nodes are replaced one by one goes on at the level that all of them know.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct MetadataVersion(pub u16);

impl MetadataVersion {
    /// The feature's name.
    pub const FEATURE: &'static str = "metadata.version";
    /// Of release 0.1, which writes no level down.
    pub const V1: Self = Self(1);
    /// Brokers register an address for Kafka's clients; partitions move to other brokers, and count their
    /// smallest ISR accordingly; consumer groups have coordinators.
    pub const V2: Self = Self(2);
    /// Record batches may be larger than 9 MiB, which earlier releases treat as corruption.
    pub const V3: Self = Self(3);
    /// The newest that this code knows.
    pub const LATEST: Self = Self::V3;

    /// The record that switches the cluster to this level.
    pub fn record(self) -> FeatureLevel {
        FeatureLevel {
            name: Self::FEATURE.to_owned(),
            level: self.0,
        }
    }
}

impl Default for MetadataVersion {
    /// Of a cluster, or a node, that says nothing of it.
    fn default() -> Self {
        Self::V1
    }
}

impl std::fmt::Display for MetadataVersion {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.0.fmt(f)
    }
}
