//! [`SchemasImage`]: the schemas, subjects, compatibility levels and modes of the schema registry.
//!
//! Every lookup uses an index, and a change costs time only for the versions that it affects.

mod changes;
mod subject;

use std::sync::Arc;

use imbl::{OrdMap, OrdSet};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use trimaran_types::schemas::{
    CompatibilityLevel, RegistryMode, SchemaDefinition, SchemaGuid, SchemaId, SchemaReference,
    SchemaVersion, SubjectName,
};

pub use subject::{SubjectImage, VersionEntry};

/// A schema with its ids.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoredSchema {
    /// The id.
    pub id: SchemaId,
    /// The GUID.
    pub guid: SchemaGuid,
    /// The type, text and references.
    pub definition: SchemaDefinition,
}

/// Everything on which the check of a new version depends. An id never names two schemas, so a check
/// stays valid for as long as its basis is unchanged.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RegistrationBasis {
    /// The level to enforce. It is `NONE` in the mode `IMPORT`.
    pub level: CompatibilityLevel,
    /// The versions to check against, in ascending order.
    pub versions: Vec<VersionEntry>,
    /// The schema to which each reference resolves, if any.
    pub references: Vec<Option<SchemaId>>,
}

/// A setting with a global value and values for subjects.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
struct Setting<T: Copy> {
    global: Option<T>,
    subjects: OrdMap<SubjectName, T>,
}

impl<T: Copy + Default> Setting<T> {
    fn get(&self, subject: Option<&str>) -> Option<T> {
        match subject {
            Some(subject) => self.subjects.get(subject).copied(),
            None => self.global,
        }
    }

    fn effective(&self, subject: Option<&str>) -> T {
        self.get(subject).or(self.global).unwrap_or_default()
    }

    fn is_empty(&self) -> bool {
        self.global.is_none() && self.subjects.is_empty()
    }
}

/// The schema registry. It serialises without the schemas' texts.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct SchemasImage {
    bytes: usize,
    levels: Setting<CompatibilityLevel>,
    modes: Setting<RegistryMode>,
    subjects: OrdMap<SubjectName, SubjectImage>,
    #[serde(skip)]
    schemas: OrdMap<SchemaId, Arc<StoredSchema>>,
    /// The fingerprints of the removed schemas.
    #[serde(skip)]
    retired: OrdMap<SchemaId, SchemaGuid>,
    /// An import can give several ids to one schema, so this index and the next are not maps.
    #[serde(skip)]
    ids_by_guid: OrdSet<(SchemaGuid, SchemaId)>,
    #[serde(skip)]
    ids_by_fingerprint: OrdSet<(SchemaGuid, SchemaId)>,
    /// The versions of each schema. No item holds `None`, which serves as the start of a range.
    #[serde(skip)]
    uses: OrdSet<(SchemaId, Option<(SubjectName, SchemaVersion)>)>,
    /// The schemas that refer to each version.
    #[serde(skip)]
    referrers: OrdSet<(SubjectName, SchemaVersion, SchemaId)>,
}

const LOWEST_ID: SchemaId = SchemaId(i32::MIN);
const HIGHEST_ID: SchemaId = SchemaId(i32::MAX);

/// Returns the first 128 bits of the definition's SHA-256 hash, which identify it and are its default
/// GUID. Snapshots store fingerprints, so the input of the hash must never change.
pub fn schema_fingerprint(definition: &SchemaDefinition) -> SchemaGuid {
    let mut hasher = Sha256::new();
    let mut add = |field: &[u8]| {
        hasher.update((field.len() as u64).to_be_bytes());
        hasher.update(field);
    };
    add(definition.schema_type.name().as_bytes());
    add(definition.text.as_bytes());
    add(definition.metadata.as_deref().unwrap_or("").as_bytes());
    add(definition.rule_set.as_deref().unwrap_or("").as_bytes());
    for reference in &definition.references {
        add(reference.name.as_bytes());
        add(reference.subject.as_str().as_bytes());
        add(&reference.version.0.to_be_bytes());
    }
    let mut fingerprint = [0; 16];
    fingerprint.copy_from_slice(&hasher.finalize()[..16]);
    SchemaGuid(fingerprint)
}

fn ids_in(
    index: &OrdSet<(SchemaGuid, SchemaId)>,
    key: SchemaGuid,
) -> impl Iterator<Item = SchemaId> {
    let items = index.range((key, LOWEST_ID)..=(key, HIGHEST_ID));
    items.map(|(_, id)| *id)
}

/// Returns the highest live version, or else the highest soft-deleted one.
fn preferred(versions: impl Iterator<Item = VersionEntry>) -> Option<VersionEntry> {
    versions.max_by_key(|entry| (!entry.deleted, entry.version))
}

impl SchemasImage {
    /// Returns the schema with this id, if a live or soft-deleted version uses it.
    pub fn schema(&self, id: SchemaId) -> Option<&Arc<StoredSchema>> {
        self.schemas.get(&id)
    }

    /// Returns the schema with this GUID. If it has several ids, the lowest is returned.
    pub fn by_guid(&self, guid: SchemaGuid) -> Option<&Arc<StoredSchema>> {
        self.schema(ids_in(&self.ids_by_guid, guid).next()?)
    }

    /// Returns the schema with this definition. If it has several ids, the lowest is returned.
    pub fn by_definition(&self, definition: &SchemaDefinition) -> Option<&Arc<StoredSchema>> {
        self.schema(ids_in(&self.ids_by_fingerprint, schema_fingerprint(definition)).next()?)
    }

    /// Iterates over the schemas in order of id.
    pub fn schemas(&self) -> impl Iterator<Item = &Arc<StoredSchema>> {
        self.schemas.values()
    }

    /// Returns the fingerprint of the removed schema that had this id.
    pub fn retired_fingerprint(&self, id: SchemaId) -> Option<SchemaGuid> {
        self.retired.get(&id).copied()
    }

    /// Returns the id after the highest that any schema ever had, or `None` if none is left.
    pub fn next_id(&self) -> Option<SchemaId> {
        let stored = self.schemas.get_max().map_or(0, |(id, _)| id.0);
        let retired = self.retired.get_max().map_or(0, |(id, _)| id.0);
        stored.max(retired).checked_add(1).map(SchemaId)
    }

    /// Returns a subject that has live or soft-deleted versions.
    pub fn subject(&self, subject: &str) -> Option<&SubjectImage> {
        self.subjects.get(subject)
    }

    /// Iterates over the subjects in order of name, including those without live versions.
    pub fn subjects(&self) -> impl Iterator<Item = (&SubjectName, &SubjectImage)> {
        self.subjects.iter()
    }

    /// Returns a live or soft-deleted version.
    pub fn version(&self, subject: &str, version: SchemaVersion) -> Option<VersionEntry> {
        self.subject(subject)?.version(version)
    }

    /// Returns the subject's highest live version with this definition, or else the highest
    /// soft-deleted one.
    pub fn find_version(
        &self,
        subject: &str,
        definition: &SchemaDefinition,
    ) -> Option<VersionEntry> {
        let (subject, _) = self.subjects.get_key_value(subject)?;
        let ids = ids_in(&self.ids_by_fingerprint, schema_fingerprint(definition));
        preferred(ids.filter_map(|id| self.version_with_id(subject, id)))
    }

    /// Returns the subject's highest live version with this id, or else the highest soft-deleted one.
    pub fn version_with_id(&self, subject: &SubjectName, id: SchemaId) -> Option<VersionEntry> {
        let versions = self.subject(subject.as_str())?;
        let bound = |version| (id, Some((subject.clone(), SchemaVersion(version))));
        let uses = self.uses.range(bound(i32::MIN)..=bound(i32::MAX));
        preferred(uses.filter_map(|(_, used)| versions.version(used.as_ref()?.1)))
    }

    /// Iterates over the live and soft-deleted versions that use a schema, in order of subject.
    pub fn uses(&self, id: SchemaId) -> impl Iterator<Item = (&SubjectName, VersionEntry)> {
        let start: (SchemaId, Option<(SubjectName, SchemaVersion)>) = (id, None);
        let uses = self.uses.range(start..);
        uses.take_while(move |(other, _)| *other == id)
            .filter_map(move |(_, used)| {
                let (subject, version) = used.as_ref()?;
                Some((subject, self.version(subject.as_str(), *version)?))
            })
    }

    /// Returns whether a live version uses the schema.
    pub fn is_live(&self, id: SchemaId) -> bool {
        self.uses(id).any(|(_, entry)| !entry.deleted)
    }

    /// Iterates over the ids of the schemas that refer to a version, including those that are not live.
    pub fn referenced_by<'a>(
        &'a self,
        subject: &SubjectName,
        version: SchemaVersion,
    ) -> impl Iterator<Item = SchemaId> + use<'a> {
        let range = (subject.clone(), version, LOWEST_ID)..=(subject.clone(), version, HIGHEST_ID);
        self.referrers.range(range).map(|(_, _, id)| *id)
    }

    /// Returns the level that was set for a subject, or globally for `None`.
    pub fn level(&self, subject: Option<&str>) -> Option<CompatibilityLevel> {
        self.levels.get(subject)
    }

    /// Returns the mode that was set for a subject, or globally for `None`.
    pub fn mode(&self, subject: Option<&str>) -> Option<RegistryMode> {
        self.modes.get(subject)
    }

    /// Returns the subject's level, or else the global one, or else the default.
    pub fn effective_level(&self, subject: Option<&str>) -> CompatibilityLevel {
        self.levels.effective(subject)
    }

    /// Returns the subject's mode, or else the global one, or else the default. A global
    /// `READONLY_OVERRIDE` takes precedence.
    pub fn effective_mode(&self, subject: Option<&str>) -> RegistryMode {
        match self.modes.global {
            Some(RegistryMode::ReadOnlyOverride) => RegistryMode::ReadOnlyOverride,
            _ => self.modes.effective(subject),
        }
    }

    /// Returns the state against which a new version of `subject` must be checked.
    pub fn registration_basis(
        &self,
        subject: &str,
        references: &[SchemaReference],
    ) -> RegistrationBasis {
        let level = match self.effective_mode(Some(subject)) {
            RegistryMode::Import => CompatibilityLevel::None,
            _ => self.effective_level(Some(subject)),
        };
        let versions = match self.subject(subject) {
            Some(subject) if level.is_transitive() => subject.live_versions().collect(),
            Some(subject) if level != CompatibilityLevel::None => {
                subject.latest().into_iter().collect()
            }
            _ => Vec::new(),
        };
        let resolve = |reference: &SchemaReference| {
            let entry = self.version(reference.subject.as_str(), reference.version)?;
            Some(entry.id)
        };
        RegistrationBasis {
            level,
            versions,
            references: references.iter().map(resolve).collect(),
        }
    }

    /// Returns the size that counts towards the registry's limit: all texts and names, and a fixed
    /// amount for each item.
    pub const fn bytes(&self) -> usize {
        self.bytes
    }

    /// Returns the number of schema ids in use.
    pub fn schema_count(&self) -> usize {
        self.schemas.len()
    }

    /// Returns the number of subjects, including those without live versions.
    pub fn subject_count(&self) -> usize {
        self.subjects.len()
    }

    /// Returns whether the registry has no schema, level or mode. It may have retired ids.
    pub fn is_empty(&self) -> bool {
        self.schemas.is_empty() && self.levels.is_empty() && self.modes.is_empty()
    }
}

#[cfg(test)]
mod schemas_test;
