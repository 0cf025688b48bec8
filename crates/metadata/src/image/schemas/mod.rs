//! [`SchemasImage`]: the schemas, subjects, compatibility levels and modes of the schema registry.
//!
//! Every lookup uses an index, and a change costs time only for the versions that it affects.

mod changes;
mod settings;
mod subject;

use std::collections::BTreeSet;
use std::ops::Bound;
use std::sync::Arc;

use imbl::{OrdMap, OrdSet};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use trimaran_types::schemas::{
    CompatibilityLevel, ContextName, RegistryMode, RegistryOptions, SchemaDefinition, SchemaGuid,
    SchemaId, SchemaReference, SchemaVersion, SubjectName,
};

use settings::Setting;
pub use subject::{SubjectImage, VersionEntry};

/// A schema with its ids.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoredSchema {
    /// The context of the id, in which the references are resolved.
    pub context: ContextName,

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
    /// The options that apply, with the latest version, unless a new version inherits nothing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub inherited: Option<Box<(RegistryOptions, Option<VersionEntry>)>>,
}

/// An id with its context.
type ScopedId = (ContextName, SchemaId);

/// The schema registry. It serialises without the schemas' texts.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct SchemasImage {
    bytes: usize,
    levels: Setting<CompatibilityLevel>,
    modes: Setting<RegistryMode>,
    #[serde(skip_serializing_if = "Setting::is_empty")]
    options: Setting<RegistryOptions>,
    /// Whether the cluster has reached `metadata.version` 9.
    #[serde(skip)]
    has_contexts: bool,
    /// The highest id that is reserved for an import, in each context.
    #[serde(skip)]
    reserved: OrdMap<ContextName, SchemaId>,
    subjects: OrdMap<SubjectName, SubjectImage>,
    #[serde(skip)]
    schemas: OrdMap<ScopedId, Arc<StoredSchema>>,
    /// The fingerprints of the removed schemas.
    #[serde(skip)]
    retired: OrdMap<ScopedId, SchemaGuid>,
    /// An import can give several ids to one schema, so this index and the next are not maps.
    #[serde(skip)]
    ids_by_guid: OrdSet<(SchemaGuid, ScopedId)>,
    #[serde(skip)]
    ids_by_fingerprint: OrdSet<(SchemaGuid, ScopedId)>,
    /// The versions of each schema. No item holds `None`, which serves as the start of a range.
    #[serde(skip)]
    uses: OrdSet<(ScopedId, Option<(SubjectName, SchemaVersion)>)>,
    /// The schemas that refer to each version.
    #[serde(skip)]
    referrers: OrdSet<(SubjectName, SchemaVersion, ScopedId)>,
}

/// The fingerprint of a retired id that had no schema. It keeps the lower ids from being assigned.
pub const NO_FINGERPRINT: SchemaGuid = SchemaGuid([0; 16]);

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

/// Returns the highest live version, or else the highest soft-deleted one.
fn preferred(versions: impl Iterator<Item = VersionEntry>) -> Option<VersionEntry> {
    versions.max_by_key(|entry| (!entry.deleted, entry.version))
}

impl SchemasImage {
    /// Returns the schema with this id, if a live or soft-deleted version uses it.
    pub fn schema(&self, context: &ContextName, id: SchemaId) -> Option<&Arc<StoredSchema>> {
        self.schemas.get(&(context.clone(), id))
    }

    /// Iterates over the schemas with this GUID, in order of context and id.
    pub fn by_guid(&self, guid: SchemaGuid) -> impl Iterator<Item = &Arc<StoredSchema>> {
        let items = self
            .ids_by_guid
            .range((guid, (ContextName::DEFAULT, LOWEST_ID))..);
        items
            .take_while(move |(other, _)| *other == guid)
            .filter_map(|(_, id)| self.schemas.get(id))
    }

    /// Iterates over a context's schemas with this definition, in order of id.
    pub fn by_definition<'a>(
        &'a self,
        context: &ContextName,
        definition: &SchemaDefinition,
    ) -> impl Iterator<Item = &'a Arc<StoredSchema>> + use<'a> {
        let fingerprint = schema_fingerprint(definition);
        let bound = |id| (fingerprint, (context.clone(), id));
        self.ids_by_fingerprint
            .range(bound(LOWEST_ID)..=bound(HIGHEST_ID))
            .filter_map(|(_, id)| self.schemas.get(id))
    }

    /// Iterates over the schemas in order of context and id.
    pub fn schemas(&self) -> impl Iterator<Item = &Arc<StoredSchema>> {
        self.schemas.values()
    }

    /// Returns the fingerprint of the removed schema that had this id.
    pub fn retired_fingerprint(&self, context: &ContextName, id: SchemaId) -> Option<SchemaGuid> {
        self.retired.get(&(context.clone(), id)).copied()
    }

    /// Returns the highest id that a context has ever assigned or reserved, or 0.
    pub fn highest_id(&self, context: &ContextName) -> SchemaId {
        let end = (context.clone(), HIGHEST_ID);
        let used = [
            self.schemas.get_prev(&end).map(|it| it.0),
            self.retired.get_prev(&end).map(|it| it.0),
        ];
        let used = used
            .into_iter()
            .flatten()
            .filter(|it| it.0 == *context)
            .map(|it| it.1);
        // A recovery skips ids in every context that it knows. It may have lost others entirely.
        let skipped = || {
            self.retired
                .iter()
                .filter(|(_, it)| **it == NO_FINGERPRINT)
                .map(|(id, _)| id.1)
                .max()
        };
        used.chain(self.reserved.get(context).copied())
            .max()
            .or_else(skipped)
            .unwrap_or(SchemaId(0))
    }

    /// Returns the id for a context's next schema, or `None` if none is left.
    pub fn next_id(&self, context: &ContextName) -> Option<SchemaId> {
        self.highest_id(context).0.checked_add(1).map(SchemaId)
    }

    /// Iterates over the default context and the contexts that have schemas, in order of name.
    pub fn contexts(&self) -> impl Iterator<Item = ContextName> {
        std::iter::successors(Some(ContextName::DEFAULT), |previous| {
            let ((next, _), _) = self
                .schemas
                .range((
                    Bound::Excluded((previous.clone(), HIGHEST_ID)),
                    Bound::Unbounded,
                ))
                .next()?;
            Some(next.clone())
        })
    }

    /// Returns the default context and every context that has ever assigned or reserved an id.
    pub fn contexts_with_ids(&self) -> BTreeSet<ContextName> {
        let earlier = self
            .retired
            .keys()
            .map(|it| &it.0)
            .chain(self.reserved.keys());
        self.contexts().chain(earlier.cloned()).collect()
    }

    /// Iterates over the subjects that a read of `subject` tries: itself and, unless it has a qualifier,
    /// the existing subjects of that name in the other contexts.
    pub fn namesakes(&self, subject: &SubjectName) -> impl Iterator<Item = SubjectName> {
        let others = self
            .contexts()
            .skip(1)
            .take_while(|_| subject.context().is_default());
        let others = others
            .map(|it| subject.within(&it))
            .filter(|it| self.subjects.contains_key(it));
        std::iter::once(subject.clone()).chain(others)
    }

    /// Returns whether the cluster's `metadata.version` has contexts and options.
    pub const fn has_contexts(&self) -> bool {
        self.has_contexts
    }

    /// Returns whether the registry has options, or anything in another context than the default one.
    pub fn uses_contexts_or_options(&self) -> bool {
        let mut owners = self.levels.subjects.keys().chain(self.subjects_with_mode());
        !self.options.is_empty()
            || self.contexts().nth(1).is_some()
            || owners.any(|it| !it.context().is_default())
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
        let schemas = self.by_definition(&subject.context(), definition);
        preferred(schemas.filter_map(|it| self.version_with_id(subject, it.id)))
    }

    /// Returns the subject's highest live version with this id, or else the highest soft-deleted one.
    pub fn version_with_id(&self, subject: &SubjectName, id: SchemaId) -> Option<VersionEntry> {
        let versions = self.subject(subject.as_str())?;
        let bound = |version| {
            (
                (subject.context(), id),
                Some((subject.clone(), SchemaVersion(version))),
            )
        };
        let uses = self.uses.range(bound(i32::MIN)..=bound(i32::MAX));
        preferred(uses.filter_map(|(_, used)| versions.version(used.as_ref()?.1)))
    }

    /// Iterates over the live and soft-deleted versions that use a schema, in order of subject.
    pub fn uses<'a>(
        &'a self,
        schema: &StoredSchema,
    ) -> impl Iterator<Item = (&'a SubjectName, VersionEntry)> + use<'a> {
        let id = (schema.context.clone(), schema.id);
        let start: (ScopedId, Option<(SubjectName, SchemaVersion)>) = (id.clone(), None);
        let uses = self.uses.range(start..);
        uses.take_while(move |(other, _)| *other == id)
            .filter_map(move |(_, used)| {
                let (subject, version) = used.as_ref()?;
                Some((subject, self.version(subject.as_str(), *version)?))
            })
    }

    /// Returns whether a live version uses the schema.
    pub fn is_live(&self, schema: &StoredSchema) -> bool {
        self.uses(schema).any(|(_, entry)| !entry.deleted)
    }

    /// Iterates over the schemas that refer to a version, including those that are not live.
    pub fn referenced_by(
        &self,
        subject: &SubjectName,
        version: SchemaVersion,
    ) -> impl Iterator<Item = &Arc<StoredSchema>> {
        let items = self
            .referrers
            .range((subject.clone(), version, (ContextName::DEFAULT, LOWEST_ID))..);
        items
            .take_while(move |it| it.0 == *subject && it.1 == version)
            .filter_map(|it| self.schemas.get(&it.2))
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
        let (context, options) = (
            ContextName::split(subject).0,
            self.effective_options(Some(subject)),
        );
        let latest = self.subject(subject).and_then(SubjectImage::latest);
        let versions = match self.subject(subject) {
            _ if level == CompatibilityLevel::None => Vec::new(),
            Some(subject) if level.is_transitive() || options.compatibility_group.is_some() => {
                subject.live_versions().collect()
            }
            _ => latest.into_iter().collect(),
        };
        let has_contract = latest
            .and_then(|it| self.schema(&context, it.id))
            .is_some_and(|it| it.definition.metadata.is_some() || it.definition.rule_set.is_some());
        // Nodes of earlier releases reject this part of the basis.
        let inherits = self.has_contexts && (has_contract || !options.is_empty());
        let resolve = |reference: &SchemaReference| {
            let entry = self.version(
                reference.subject.within(&context).as_str(),
                reference.version,
            )?;
            Some(entry.id)
        };
        RegistrationBasis {
            level,
            versions,
            references: references.iter().map(resolve).collect(),
            inherited: inherits.then(|| Box::new((options, latest))),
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

    /// Returns whether the registry has no schema or setting. It may have retired ids.
    pub fn is_empty(&self) -> bool {
        self.schemas.is_empty()
            && self.levels.is_empty()
            && self.modes.is_empty()
            && self.options.is_empty()
    }
}

#[cfg(test)]
mod schemas_test;
