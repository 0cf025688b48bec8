//! Replays the records of the schema registry, keeping its indexes and size consistent, and converts
//! the registry back to records.

use std::sync::Arc;

use trimaran_types::schemas::{ContextName, RegistryOptions, SchemaDefinition, SubjectName};

use super::{
    NO_FINGERPRINT, SchemasImage, ScopedId, Setting, StoredSchema, VersionEntry, schema_fingerprint,
};
use crate::MetadataVersion;
use crate::record::{
    DeleteSubjectVersions, MetadataRecord, ReservedSchemaIds, RetiredSchemaId, Schema,
    SchemaCompatibility, SchemaMode, SchemaOptions, SubjectVersion,
};
use crate::replay::InvalidRecord;

/// The bytes that each schema, reference, version and setting counts in addition to its texts.
const ITEM_BYTES: usize = 128;
/// The bytes that a retired id counts.
const RETIRED_ID_BYTES: usize = 32;
/// The bytes that the reserved ids of a context count, including its name.
const RESERVATION_BYTES: usize = 1024;

fn definition_bytes(definition: &SchemaDefinition) -> usize {
    definition.text_bytes() + ITEM_BYTES * (1 + definition.references.len())
}

fn subject_item_bytes(subject: &SubjectName) -> usize {
    ITEM_BYTES + subject.as_str().len()
}

impl<T: Clone> Setting<T> {
    /// Sets or removes a value, and adjusts the registry's size in `bytes`.
    fn set(&mut self, subject: Option<&SubjectName>, value: Option<T>, bytes: &mut usize) {
        let Some(subject) = subject else {
            self.global = value;
            return;
        };
        if self.subjects.remove(subject).is_some() {
            *bytes -= subject_item_bytes(subject);
        }
        if let Some(value) = value {
            self.subjects.insert(subject.clone(), value);
            *bytes += subject_item_bytes(subject);
        }
    }

    fn values(&self) -> impl Iterator<Item = (Option<SubjectName>, T)> {
        let subjects = self.subjects.iter();
        let subjects = subjects.map(|(subject, value)| (Some(subject.clone()), value.clone()));
        let global = self.global.clone().map(|value| (None, value));
        global.into_iter().chain(subjects)
    }
}

/// Returns whether `record` differs from a stored schema only in where its references point. A standby redirects them
/// when it moves the versions that a diverged schema needs (ADR 0065).
fn moves_references(old: &StoredSchema, record: &Schema) -> bool {
    let mut moved = old.definition.clone();
    for (own, new) in moved
        .references
        .iter_mut()
        .zip(&record.definition.references)
    {
        (own.subject, own.version) = (new.subject.clone(), new.version);
    }
    old.guid == record.guid && moved == record.definition && moved != old.definition
}

impl SchemasImage {
    pub(crate) fn add_schema(&mut self, record: &Schema) -> Result<(), InvalidRecord> {
        let (id, guid, definition) = (record.id, record.guid, record.definition.clone());
        let fingerprint = schema_fingerprint(&definition);
        let (context, key) = (record.context.clone(), (record.context.clone(), id));
        let retired = self.retired_fingerprint(&context, id);
        if self
            .schemas
            .get(&key)
            .is_some_and(|old| moves_references(old, record))
        {
            self.retire_schema(key.clone());
        }
        if self.schemas.contains_key(&key) || retired.is_some_and(|other| other != fingerprint) {
            return Err(InvalidRecord::SchemaIdTaken { id });
        }
        if self.retired.remove(&key).is_some() {
            self.bytes -= RETIRED_ID_BYTES;
        }
        self.bytes += definition_bytes(&definition);
        self.ids_by_guid.insert((guid, key.clone()));
        self.ids_by_fingerprint.insert((fingerprint, key.clone()));
        for reference in &definition.references {
            let subject = reference.subject.within(&context);
            self.referrers
                .insert((subject, reference.version, key.clone()));
        }
        let schema = StoredSchema {
            context,
            id,
            guid,
            definition,
        };
        self.schemas.insert(key, Arc::new(schema));
        Ok(())
    }

    pub(crate) fn add_version(&mut self, record: &SubjectVersion) -> Result<(), InvalidRecord> {
        let (version, id) = (record.version, record.id);
        let key = (record.subject.context(), id);
        if !self.schemas.contains_key(&key) {
            return Err(InvalidRecord::UnknownSchema { id });
        }
        // All versions share the allocation of the subject's name.
        let existing = self.subjects.get_key_value(&record.subject);
        let subject = existing.map_or(&record.subject, |(name, _)| name).clone();
        if self.version(subject.as_str(), version).is_some() {
            return Err(InvalidRecord::SubjectVersionExists { subject, version });
        }
        let versions = self.subjects.entry(subject.clone()).or_default();
        if record.deleted {
            versions.deleted.insert(version, id);
        } else {
            versions.live.insert(version, id);
        }
        self.bytes += subject_item_bytes(&subject);
        self.uses.insert((key, Some((subject, version))));
        Ok(())
    }

    pub(crate) fn delete_versions(
        &mut self,
        record: &DeleteSubjectVersions,
    ) -> Result<(), InvalidRecord> {
        let subject = &record.subject;
        let nothing_to_delete = || InvalidRecord::NoVersionToDelete {
            subject: subject.clone(),
        };
        let versions = self.subjects.get_mut(subject);
        let versions = versions.ok_or_else(nothing_to_delete)?;
        let entries = versions.deletable_versions(record.version, record.permanent);
        if entries.is_empty() {
            return Err(nothing_to_delete());
        }
        if !record.permanent {
            for entry in entries {
                versions.live.remove(&entry.version);
                versions.deleted.insert(entry.version, entry.id);
            }
            return Ok(());
        }
        for entry in &entries {
            versions.deleted.remove(&entry.version);
        }
        if versions.highest().is_none() {
            self.subjects.remove(subject);
            self.levels.set(Some(subject), None, &mut self.bytes);
            self.modes.set(Some(subject), None, &mut self.bytes);
            self.set_options(&SchemaOptions {
                subject: Some(subject.clone()),
                options: RegistryOptions::default(),
            });
        }
        for entry in &entries {
            let used = Some((subject.clone(), entry.version));
            self.uses.remove(&((subject.context(), entry.id), used));
            self.bytes -= subject_item_bytes(subject);
        }
        for VersionEntry { id, .. } in entries {
            if self
                .schema(&subject.context(), id)
                .is_some_and(|it| self.uses(it).next().is_none())
            {
                self.retire_schema((subject.context(), id));
            }
        }
        Ok(())
    }

    /// Removes a schema, unless it is removed already, and keeps its id from being reused.
    fn retire_schema(&mut self, id: ScopedId) {
        let Some(schema) = self.schemas.remove(&id) else {
            return;
        };
        let fingerprint = schema_fingerprint(&schema.definition);
        self.ids_by_guid.remove(&(schema.guid, id.clone()));
        self.ids_by_fingerprint.remove(&(fingerprint, id.clone()));
        for reference in &schema.definition.references {
            let subject = reference.subject.within(&schema.context);
            self.referrers
                .remove(&(subject, reference.version, id.clone()));
        }
        self.retired.insert(id, fingerprint);
        self.bytes = self.bytes - definition_bytes(&schema.definition) + RETIRED_ID_BYTES;
    }

    pub(crate) fn add_retired_id(&mut self, record: &RetiredSchemaId) -> Result<(), InvalidRecord> {
        let id = (record.context.clone(), record.id);
        if self.schemas.contains_key(&id) || self.retired.contains_key(&id) {
            return Err(InvalidRecord::SchemaIdTaken { id: record.id });
        }
        self.retired.insert(id, record.fingerprint);
        self.bytes += RETIRED_ID_BYTES;
        Ok(())
    }

    /// Removes what a snapshot at `level` cannot hold. The ids that were reserved in the default
    /// context stay unassigned.
    pub(crate) fn set_metadata_version(&mut self, level: MetadataVersion) {
        self.has_contexts = level >= MetadataVersion::V9;
        if self.has_contexts {
            return;
        }
        self.bytes -=
            self.retired.len() * RETIRED_ID_BYTES + self.reserved.len() * RESERVATION_BYTES;
        let (context, reserved) = (ContextName::DEFAULT, std::mem::take(&mut self.reserved));
        if let Some(&highest) = reserved.get(&context)
            && highest > self.highest_id(&context)
        {
            self.retired.insert((context, highest), NO_FINGERPRINT);
        }
        let retired = std::mem::take(&mut self.retired).into_iter();
        self.retired = retired
            .filter(|((context, _), _)| context.is_default() && level >= MetadataVersion::V5)
            .collect();
        self.bytes += self.retired.len() * RETIRED_ID_BYTES;
    }

    pub(crate) fn reserve_ids(&mut self, record: &ReservedSchemaIds) {
        if self
            .reserved
            .insert(record.context.clone(), record.highest)
            .is_none()
        {
            self.bytes += RESERVATION_BYTES;
        }
    }

    pub(crate) fn set_options(&mut self, record: &SchemaOptions) {
        let subject = record.subject.as_ref();
        let previous = self.options.get(subject.map(SubjectName::as_str));
        self.bytes = self.bytes + record.options.text_bytes()
            - previous.map_or(0, RegistryOptions::text_bytes);
        let options = Some(record.options.clone()).filter(|it| !it.is_empty());
        self.options.set(subject, options, &mut self.bytes);
    }

    pub(crate) fn set_level(&mut self, record: &SchemaCompatibility) {
        let subject = record.subject.as_ref();
        self.levels.set(subject, record.level, &mut self.bytes);
    }

    pub(crate) fn set_mode(&mut self, record: &SchemaMode) {
        let subject = record.subject.as_ref();
        self.modes.set(subject, record.mode, &mut self.bytes);
    }

    /// Appends the records that rebuild the registry.
    pub(crate) fn append_records(&self, records: &mut Vec<MetadataRecord>) {
        for schema in self.schemas() {
            records.push(MetadataRecord::from(Schema {
                context: schema.context.clone(),
                id: schema.id,
                guid: schema.guid,
                definition: schema.definition.clone(),
            }));
        }
        for ((context, id), fingerprint) in self.retired.clone() {
            records.push(
                RetiredSchemaId {
                    context,
                    id,
                    fingerprint,
                }
                .into(),
            );
        }
        for (context, highest) in self.reserved.clone() {
            records.push(ReservedSchemaIds { context, highest }.into());
        }
        for (subject, options) in self.options.values() {
            records.push(SchemaOptions { subject, options }.into());
        }
        for (subject, versions) in self.subjects() {
            records.extend(versions.versions().into_iter().map(|entry| {
                MetadataRecord::from(SubjectVersion {
                    subject: subject.clone(),
                    version: entry.version,
                    id: entry.id,
                    deleted: entry.deleted,
                })
            }));
        }
        for (subject, level) in self.levels.values() {
            let level = Some(level);
            records.push(SchemaCompatibility { subject, level }.into());
        }
        for (subject, mode) in self.modes.values() {
            let mode = Some(mode);
            records.push(SchemaMode { subject, mode }.into());
        }
    }
}
