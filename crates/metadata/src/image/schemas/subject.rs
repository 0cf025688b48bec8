//! [`SubjectImage`]: the versions of one subject.

use imbl::OrdMap;
use serde::{Deserialize, Serialize};
use trimaran_types::schemas::{SchemaId, SchemaVersion};

/// One version of a subject.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct VersionEntry {
    /// The number of the version.
    pub version: SchemaVersion,
    /// The id of its schema.
    pub id: SchemaId,
    /// Whether it is soft-deleted.
    pub deleted: bool,
}

/// The live and the soft-deleted versions of a subject. It has at least one.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct SubjectImage {
    pub(super) live: OrdMap<SchemaVersion, SchemaId>,
    pub(super) deleted: OrdMap<SchemaVersion, SchemaId>,
}

const fn entry(version: SchemaVersion, id: SchemaId, deleted: bool) -> VersionEntry {
    VersionEntry {
        version,
        id,
        deleted,
    }
}

impl SubjectImage {
    /// Returns a live or soft-deleted version.
    pub fn version(&self, version: SchemaVersion) -> Option<VersionEntry> {
        let live = self.live.get(&version).map(|id| entry(version, *id, false));
        live.or_else(|| Some(entry(version, *self.deleted.get(&version)?, true)))
    }

    /// Returns the highest live version.
    pub fn latest(&self) -> Option<VersionEntry> {
        let &(version, id) = self.live.get_max()?;
        Some(entry(version, id, false))
    }

    /// Returns the highest version, even if it is soft-deleted.
    pub fn highest(&self) -> Option<VersionEntry> {
        let highest = self.live.get_max().max(self.deleted.get_max())?;
        self.version(highest.0)
    }

    /// Iterates over the live versions in ascending order.
    pub fn live_versions(&self) -> impl DoubleEndedIterator<Item = VersionEntry> {
        let live = self.live.iter();
        live.map(|(version, id)| entry(*version, *id, false))
    }

    /// Returns the live and the soft-deleted versions in ascending order.
    pub fn versions(&self) -> Vec<VersionEntry> {
        let deleted = self.deleted.iter();
        let deleted = deleted.map(|(version, id)| entry(*version, *id, true));
        let mut versions: Vec<_> = self.live_versions().chain(deleted).collect();
        versions.sort_by_key(|entry| entry.version);
        versions
    }

    /// Returns whether any version is live.
    pub fn is_live(&self) -> bool {
        !self.live.is_empty()
    }

    /// Returns the versions that a deletion of `version`, or of all versions, affects: soft-deleted
    /// ones if it is permanent, and otherwise live ones.
    pub fn deletable_versions(
        &self,
        version: Option<SchemaVersion>,
        permanent: bool,
    ) -> Vec<VersionEntry> {
        let mut versions = match version {
            Some(version) => self.version(version).into_iter().collect(),
            None => self.versions(),
        };
        versions.retain(|entry| entry.deleted == permanent);
        versions
    }
}
