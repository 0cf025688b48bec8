//! Finds a schema by id, by GUID, by subject and version, by content, or by its metadata.

use std::fmt;
use std::sync::Arc;

use trimaran_api::rest::schemas::error_codes;
use trimaran_metadata::{SchemasImage, StoredSchema, SubjectImage, VersionEntry};
use trimaran_schemas::Schema;
use trimaran_security::LiteralJson;
use trimaran_security::acl::Operation;
use trimaran_types::schemas::{SchemaDefinition, SchemaGuid, SchemaId, SchemaVersion, SubjectName};

use super::parsing::SchemaCache;
use super::{
    SchemaOps, SchemaSubmission, SubjectSchema, registry_error, schema_not_found, stored_schema,
    subject_not_found, subject_resource,
};
use crate::{OpError, OpResult, RequestContext};

/// What a record carries to identify its schema.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum SchemaKey {
    Id(SchemaId),
    Guid(SchemaGuid),
}

impl SchemaKey {
    pub(super) fn find(self, schemas: &SchemasImage) -> Option<&Arc<StoredSchema>> {
        match self {
            Self::Id(id) => schemas.schema(id),
            Self::Guid(guid) => schemas.by_guid(guid),
        }
    }
}

impl fmt::Display for SchemaKey {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Id(id) => write!(formatter, "id {id}"),
            Self::Guid(guid) => write!(formatter, "GUID {guid}"),
        }
    }
}

/// Selects a version of a subject.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum VersionSelector {
    Latest,
    Number(SchemaVersion),
}

impl SchemaOps {
    /// Returns a schema, even if all its versions are soft-deleted.
    ///
    /// # Errors
    /// Fails with 40403 if it does not exist, or with a retriable error if that is uncertain.
    pub(crate) async fn resolve_schema(&self, key: SchemaKey) -> OpResult<Arc<StoredSchema>> {
        self.read_or_catch_up(|schemas| {
            let schema = key.find(schemas);
            schema.cloned().ok_or_else(|| schema_not_found(key))
        })
        .await
    }

    /// Returns the version under which a subject has a schema, preferring a live one.
    ///
    /// # Errors
    /// Fails with 40403 if there is none, or with a retriable error if that is uncertain.
    pub(crate) async fn resolve_version_with_id(
        &self,
        subject: &SubjectName,
        id: SchemaId,
    ) -> OpResult<VersionEntry> {
        self.read_or_catch_up(|schemas| {
            let entry = schemas.version_with_id(subject, id);
            entry.ok_or_else(|| unregistered_id(subject, id))
        })
        .await
    }

    /// Returns a version of a subject. Finding the latest one takes a round trip to the controllers,
    /// which concurrent callers share.
    ///
    /// # Errors
    /// Fails with 40401 or 40402 if it does not exist, or with a retriable error if that is uncertain.
    pub(crate) async fn resolve_subject_version(
        &self,
        subject: &SubjectName,
        selector: VersionSelector,
        include_deleted: bool,
    ) -> OpResult<SubjectSchema> {
        let read = |schemas: &SchemasImage| {
            let entry = select_version(schemas, subject, selector, include_deleted)?;
            SubjectSchema::new(schemas, subject, entry)
        };
        match selector {
            VersionSelector::Latest => self.read_current(read).await,
            VersionSelector::Number(_) => self.read_or_catch_up(read).await,
        }
    }

    /// Returns a schema by its id or GUID.
    ///
    /// # Errors
    /// Fails without Read on one of its subjects, or as `SchemaOps::resolve_schema` does.
    pub async fn describe_schema(
        &self,
        context: &RequestContext,
        key: SchemaKey,
    ) -> OpResult<Arc<StoredSchema>> {
        let schema = self.resolve_schema(key).await?;
        self.require_schema_read(context, &self.metadata.image().schemas, key, schema.id)?;
        Ok(schema)
    }

    /// Requires Read on one of the subjects of the schema `id`, which the caller selected by `key`.
    pub(super) fn require_schema_read(
        &self,
        context: &RequestContext,
        schemas: &SchemasImage,
        key: SchemaKey,
        id: SchemaId,
    ) -> OpResult<()> {
        let access = self.authorizer.access(context);
        let subjects = || schemas.uses(id).map(|(name, _)| subject_resource(name));
        if subjects().any(|subject| access.is_granted(Operation::Read, subject)) {
            return Ok(());
        }
        let first = subjects().next().ok_or_else(|| schema_not_found(key))?;
        // The audit log names the subject, but the caller must not learn it.
        access.require(Operation::Read, first).map_err(|denial| {
            let message = format!(
                "{} lacks the permission READ on a subject of the schema with the {key}; an \
                 administrator can grant it with `trimaran acl add`",
                context.principal
            );
            OpError { message, ..denial }
        })
    }

    /// Returns the version under which a subject has a schema, if the caller may see the subject.
    pub async fn find_visible_version(
        &self,
        context: &RequestContext,
        subject: &SubjectName,
        id: SchemaId,
    ) -> Option<VersionEntry> {
        let resource = subject_resource(subject);
        if !(self.authorizer.access(context)).is_visible(Operation::Describe, resource) {
            return None;
        }
        self.resolve_version_with_id(subject, id).await.ok()
    }

    /// Returns a version of a subject.
    ///
    /// # Errors
    /// Fails without Read on the subject, or as `SchemaOps::resolve_subject_version` does.
    pub async fn describe_subject_version(
        &self,
        context: &RequestContext,
        subject: &SubjectName,
        selector: VersionSelector,
        include_deleted: bool,
    ) -> OpResult<SubjectSchema> {
        let resource = subject_resource(subject);
        self.authorizer
            .access(context)
            .require(Operation::Read, resource)?;
        self.resolve_subject_version(subject, selector, include_deleted)
            .await
    }

    /// Returns the version of a subject that has the submitted schema, or else its normalised form,
    /// or else references to the types that it defines inline.
    ///
    /// # Errors
    /// Fails without Read on the subject, if the schema is invalid, or if no version has it.
    pub async fn look_up_schema(
        &self,
        context: &RequestContext,
        subject: &SubjectName,
        submission: SchemaSubmission,
        include_deleted: bool,
    ) -> OpResult<SubjectSchema> {
        self.authorize_submission(context, Operation::Read, subject, &submission)?;
        let caught_up = self.catch_up_with_registry().await;
        let subject = subject.clone();
        let result = self.run_schema_work(move |schemas, cache| {
            find_subject(schemas, &subject, include_deleted)?;
            let find = |definition: &SchemaDefinition| {
                let entry = schemas.find_version(subject.as_str(), definition);
                entry.filter(|entry| include_deleted || !entry.deleted)
            };
            let (schema, mut definition) = submission.parse(schemas)?;
            let entry = find(&definition).or_else(|| {
                // Serialisers do not normalise by default, but the tool that registered may have.
                definition.text = schema.normalized_text().into();
                definition.references.sort_unstable();
                find(&definition)
            });
            let entry = entry.or_else(|| {
                find_inlined(
                    schemas,
                    cache,
                    &subject,
                    &schema,
                    &definition,
                    include_deleted,
                )
            });
            let Some(entry) = entry else {
                let message = format!("subject '{subject}' has no version with this schema");
                return Err(registry_error(error_codes::SCHEMA_NOT_FOUND, message));
            };
            SubjectSchema::new(schemas, &subject, entry)
        });
        (result.await).map_err(|error| caught_up.err().unwrap_or(error))
    }

    /// Returns the highest version of a subject whose `metadata.properties` include `properties`.
    ///
    /// # Errors
    /// Fails without Read on the subject, or if no version has these properties.
    pub async fn latest_with_metadata(
        &self,
        context: &RequestContext,
        subject: &SubjectName,
        properties: Vec<(String, String)>,
        include_deleted: bool,
    ) -> OpResult<SubjectSchema> {
        let resource = subject_resource(subject);
        self.authorizer
            .access(context)
            .require(Operation::Read, resource)?;
        let caught_up = self.catch_up_with_registry().await;
        let subject = subject.clone();
        let result = self.run_schema_work(move |schemas, _| {
            let versions = find_subject(schemas, &subject, include_deleted)?.versions();
            let entry = versions.into_iter().rfind(|entry| {
                (include_deleted || !entry.deleted)
                    && stored_schema(schemas, entry.id)
                        .is_ok_and(|stored| has_properties(&stored.definition, &properties))
            });
            let Some(entry) = entry else {
                let message = format!("subject '{subject}' has no version with this metadata");
                return Err(registry_error(error_codes::SCHEMA_NOT_FOUND, message));
            };
            SubjectSchema::new(schemas, &subject, entry)
        });
        (result.await).map_err(|error| caught_up.err().unwrap_or(error))
    }
}

fn has_properties(definition: &SchemaDefinition, properties: &[(String, String)]) -> bool {
    let text = definition.metadata.as_deref().unwrap_or("null");
    serde_json::from_str::<LiteralJson>(text).is_ok_and(|LiteralJson(metadata)| {
        let actual = &metadata["properties"];
        actual.is_object() && (properties.iter()).all(|(key, value)| actual[key] == *value)
    })
}

/// Returns the highest version that equals an Avro schema without references once its own references
/// are inlined. Classes that Avro's Java library generates send their schema in that form.
pub(super) fn find_inlined(
    schemas: &SchemasImage,
    cache: &SchemaCache,
    subject: &SubjectName,
    schema: &Schema,
    definition: &SchemaDefinition,
    include_deleted: bool,
) -> Option<VersionEntry> {
    if !definition.references.is_empty() {
        return None;
    }
    let versions = schemas.subject(subject.as_str())?.versions();
    let text = schema.inlined_text()?;
    let is_match = |stored: &Arc<StoredSchema>| {
        let other = &stored.definition;
        !other.references.is_empty()
            && other.schema_type == definition.schema_type
            && other.metadata == definition.metadata
            && other.rule_set == definition.rule_set
            && (cache.get_or_parse(schemas, stored))
                .is_ok_and(|parsed| parsed.inlined_text().as_ref() == Some(&text))
    };
    versions.into_iter().rfind(|entry| {
        (include_deleted || !entry.deleted) && stored_schema(schemas, entry.id).is_ok_and(is_match)
    })
}

pub(super) fn unregistered_id(subject: &SubjectName, id: SchemaId) -> OpError {
    let message = format!("schema {id} is not registered under subject '{subject}'");
    registry_error(error_codes::SCHEMA_NOT_FOUND, message)
}

/// Returns a subject that has a live version, or with `include_deleted` any version.
pub(super) fn find_subject<'a>(
    schemas: &'a SchemasImage,
    subject: &SubjectName,
    include_deleted: bool,
) -> OpResult<&'a SubjectImage> {
    let versions = schemas.subject(subject.as_str());
    let versions = versions.filter(|versions| include_deleted || versions.is_live());
    versions.ok_or_else(|| subject_not_found(subject))
}

pub(super) fn select_version(
    schemas: &SchemasImage,
    subject: &SubjectName,
    selector: VersionSelector,
    include_deleted: bool,
) -> OpResult<VersionEntry> {
    let versions = find_subject(schemas, subject, include_deleted)?;
    let VersionSelector::Number(number) = selector else {
        let entry = versions.latest().or_else(|| versions.highest());
        return entry.ok_or_else(|| subject_not_found(subject));
    };
    let entry = versions.version(number);
    let entry = entry.filter(|entry| include_deleted || !entry.deleted);
    entry.ok_or_else(|| {
        let message =
            format!("version {number} of subject '{subject}' does not exist or is deleted");
        registry_error(error_codes::VERSION_NOT_FOUND, message)
    })
}
