//! [`MetadataVersion`]: limits the contents of the metadata log to what every node's release can read.

use serde::{Deserialize, Serialize};

use crate::record::FeatureLevel;

/// The level of the `metadata.version` feature (KIP-778).
///
/// The cluster's level is set by a record in the metadata log. A node supports every level up to
/// [`MetadataVersion::LATEST`], and writes the records that a level introduced only once the
/// cluster has reached that level. During a rolling upgrade, the cluster therefore stays at a level
/// that all nodes support.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct MetadataVersion(pub u16);

impl MetadataVersion {
    /// The feature's name.
    pub const FEATURE: &'static str = "metadata.version";
    /// A feature that only a cluster's first entry sets: as in Kafka, ACLs are off unless they are configured.
    pub const OPTIONAL_AUTHORIZER: &'static str = "authorizer.optional";
    /// The level of release 0.1, which does not record a level.
    pub const V1: Self = Self(1);
    /// Adds the Kafka address in broker registrations, partition reassignment with its effect on
    /// the minimum ISR size, and group coordinators.
    pub const V2: Self = Self(2);
    /// Record batches may be larger than 9 MiB, which earlier releases treat as corruption.
    pub const V3: Self = Self(3);
    /// Adds ACLs, SCRAM credentials, client quotas, and the named listeners in broker registrations.
    pub const V4: Self = Self(4);
    /// Adds the schema registry, ACLs on subjects, and the topic settings for schema validation.
    pub const V5: Self = Self(5);
    /// Adds queues (share groups) and group settings.
    pub const V6: Self = Self(6);

    /// Identifies the history of the metadata log, and scopes idempotency keys by principal.
    pub const V7: Self = Self(7);
    /// Adds the restoring of deleted topics, self-healing, and moves between log directories.
    pub const V8: Self = Self(8);
    /// Adds the schema registry's contexts, options and reserved ids, incremental checkpoints, the
    /// settings of consumer groups, and the quota on partition changes.
    pub const V9: Self = Self(9);
    /// Adds mirrors and tiered storage.
    pub const V10: Self = Self(10);
    /// Adds each partition's replica history, without which no replica discards committed records.
    pub const V11: Self = Self(11);
    /// Adds what keeps the surviving copies of a record when disks or clocks are wrong, and groups under `/v1`.
    pub const V12: Self = Self(12);
    /// The newest level that this release supports.
    pub const LATEST: Self = Self::V12;

    /// Returns the record that sets the cluster to this level.
    pub fn record(self) -> FeatureLevel {
        FeatureLevel {
            level_12_at: None,
            name: Self::FEATURE.to_owned(),
            level: self.0,
            origin: None,
        }
    }
}

impl Default for MetadataVersion {
    /// Returns the level of a cluster or node that does not report one.
    fn default() -> Self {
        Self::V1
    }
}

impl std::fmt::Display for MetadataVersion {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.0.fmt(f)
    }
}
