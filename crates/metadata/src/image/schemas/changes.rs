//! Replays the records of the schema registry, keeping its indexes and size consistent, and converts
//! the registry back to records.

use std::sync::Arc;

use trimaran_types::schemas::{SchemaDefinition, SchemaId, SubjectName};

use super::{SchemasImage, Setting, StoredSchema, VersionEntry, schema_fingerprint};
use crate::record::{
    DeleteSubjectVersions, MetadataRecord, RetiredSchemaId, Schema, SchemaCompatibility,
    SchemaMode, SubjectVersion,
};
use crate::replay::InvalidRecord;

/// The bytes that each schema, reference, version and setting counts in addition to its texts.
const ITEM_BYTES: usize = 128;
/// The bytes that a retired id counts.
const RETIRED_ID_BYTES: usize = 32;

fn definition_bytes(definition: &SchemaDefinition) -> usize {
    definition.text_bytes() + ITEM_BYTES * (1 + definition.references.len())
}

fn subject_item_bytes(subject: &SubjectName) -> usize {
    ITEM_BYTES + subject.as_str().len()
}

impl<T: Copy> Setting<T> {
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
        let subjects = subjects.map(|(subject, value)| (Some(subject.clone()), *value));
        let global = self.global.map(|value| (None, value));
        global.into_iter().chain(subjects)
    }
}

impl SchemasImage {
    pub(crate) fn add_schema(&mut self, record: &Schema) -> Result<(), InvalidRecord> {
        let (id, guid, definition) = (record.id, record.guid, record.definition.clone());
        let fingerprint = schema_fingerprint(&definition);
        let retired = self.retired_fingerprint(id);
        if self.schemas.contains_key(&id) || retired.is_some_and(|other| other != fingerprint) {
            return Err(InvalidRecord::SchemaIdTaken { id });
        }
        if self.retired.remove(&id).is_some() {
            self.bytes -= RETIRED_ID_BYTES;
        }
        self.bytes += definition_bytes(&definition);
        self.ids_by_guid.insert((guid, id));
        self.ids_by_fingerprint.insert((fingerprint, id));
        for reference in &definition.references {
            let subject = reference.subject.clone();
            self.referrers.insert((subject, reference.version, id));
        }
        let schema = StoredSchema {
            id,
            guid,
            definition,
        };
        self.schemas.insert(id, Arc::new(schema));
        Ok(())
    }

    pub(crate) fn add_version(&mut self, record: &SubjectVersion) -> Result<(), InvalidRecord> {
        let (version, id) = (record.version, record.id);
        if !self.schemas.contains_key(&id) {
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
        self.uses.insert((id, Some((subject, version))));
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
        }
        for entry in &entries {
            let used = Some((subject.clone(), entry.version));
            self.uses.remove(&(entry.id, used));
            self.bytes -= subject_item_bytes(subject);
        }
        for VersionEntry { id, .. } in entries {
            if self.uses(id).next().is_none() {
                self.retire_schema(id);
            }
        }
        Ok(())
    }

    /// Removes a schema, unless it is removed already, and keeps its id from being reused.
    fn retire_schema(&mut self, id: SchemaId) {
        let Some(schema) = self.schemas.remove(&id) else {
            return;
        };
        let fingerprint = schema_fingerprint(&schema.definition);
        self.ids_by_guid.remove(&(schema.guid, id));
        self.ids_by_fingerprint.remove(&(fingerprint, id));
        for reference in &schema.definition.references {
            let subject = reference.subject.clone();
            self.referrers.remove(&(subject, reference.version, id));
        }
        self.retired.insert(id, fingerprint);
        self.bytes = self.bytes - definition_bytes(&schema.definition) + RETIRED_ID_BYTES;
    }

    pub(crate) fn add_retired_id(&mut self, record: &RetiredSchemaId) -> Result<(), InvalidRecord> {
        let id = record.id;
        if self.schemas.contains_key(&id) || self.retired.contains_key(&id) {
            return Err(InvalidRecord::SchemaIdTaken { id });
        }
        self.retired.insert(id, record.fingerprint);
        self.bytes += RETIRED_ID_BYTES;
        Ok(())
    }

    /// Forgets the retired ids, which a snapshot below `metadata.version` 5 cannot hold.
    pub(crate) fn clear_retired_ids(&mut self) {
        self.bytes -= self.retired.len() * RETIRED_ID_BYTES;
        self.retired.clear();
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
                id: schema.id,
                guid: schema.guid,
                definition: schema.definition.clone(),
            }));
        }
        for (&id, &fingerprint) in &self.retired {
            records.push(RetiredSchemaId { id, fingerprint }.into());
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
