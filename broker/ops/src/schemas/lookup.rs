//! Finds a schema by id, by GUID, by subject and version, by content, or by its metadata.

use std::fmt;
use std::sync::Arc;

use trimaran_api::rest::schemas::error_codes;
use trimaran_metadata::{SchemasImage, StoredSchema, SubjectImage, VersionEntry};
use trimaran_schemas::contract::Contract;
use trimaran_security::acl::Operation;
use trimaran_types::schemas::{
    ContextName, SchemaDefinition, SchemaGuid, SchemaId, SchemaVersion, SubjectName,
};

use super::matching::Versions;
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
    /// An id belongs to `context`. A GUID prefers it, but finds a schema in any context.
    pub(super) fn find<'a>(
        self,
        schemas: &'a SchemasImage,
        context: &ContextName,
    ) -> Option<&'a Arc<StoredSchema>> {
        match self {
            Self::Id(id) => schemas.schema(context, id),
            Self::Guid(guid) => schemas
                .by_guid(guid)
                .min_by_key(|it| it.context != *context),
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
    /// Returns the subject for which `subject` is an alias, or else `subject`.
    pub async fn resolve_alias(&self, subject: SubjectName) -> SubjectName {
        let is_plain = self.metadata.with_image(|image| {
            let schemas = &image.schemas;
            !schemas.has_contexts()
                || schemas.subject(subject.as_str()).is_some()
                    && schemas.resolve_alias(subject.clone()) == subject
        });
        if is_plain {
            return subject;
        }
        let resolved = self
            .read_current(|schemas| Ok(schemas.resolve_alias(subject.clone())))
            .await;
        resolved.unwrap_or(subject)
    }

    /// Returns the highest id that a context has assigned or reserved.
    ///
    /// # Errors
    /// Does not fail if the controllers are unavailable, but may then be outdated.
    pub async fn highest_id(&self, context: &ContextName) -> OpResult<SchemaId> {
        self.read_current(|schemas| Ok(schemas.highest_id(context)))
            .await
    }

    /// Returns a schema by its id or GUID, even if all its versions are soft-deleted. `scope` is a subject
    /// or a context, and selects the context of an id. The result includes the schema's version in that
    /// subject, if it has one that the caller may see.
    ///
    /// # Errors
    /// Fails without Read on one of its subjects, with 40403 if it does not exist, or with a retriable error
    /// if that is uncertain.
    pub async fn describe_schema(
        &self,
        context: &RequestContext,
        key: SchemaKey,
        scope: Option<&SubjectName>,
    ) -> OpResult<(Arc<StoredSchema>, Option<SubjectSchema>)> {
        let read = |schemas: &SchemasImage| {
            let scope = scope.map(|it| schemas.resolve_alias(it.clone()));
            let version = match (key, &scope) {
                (SchemaKey::Id(id), Some(scope)) => version_of_id(schemas, scope, id),
                _ => None,
            };
            let owner = version.as_ref().map(|it| &it.subject).or(scope.as_ref());
            let schema = key.find(
                schemas,
                &owner.map(SubjectName::context).unwrap_or_default(),
            );
            Ok((
                Arc::clone(schema.ok_or_else(|| schema_not_found(key))?),
                version,
            ))
        };
        let (schema, version) = match self.metadata.with_image(|image| read(&image.schemas)) {
            Ok((schema, version)) if version.as_ref().map(|it| &it.subject) == scope => {
                (schema, version)
            }
            _ => self.read_current(read).await?,
        };
        self.require_schema_read(context, &self.metadata.image().schemas, key, &schema)?;
        let access = self.authorizer.access(context);
        Ok((
            schema,
            version
                .filter(|it| access.is_visible(Operation::Describe, subject_resource(&it.subject))),
        ))
    }

    /// Requires Read on one of the subjects of `schema`, which the caller selected by `key`.
    pub(super) fn require_schema_read(
        &self,
        context: &RequestContext,
        schemas: &SchemasImage,
        key: SchemaKey,
        schema: &StoredSchema,
    ) -> OpResult<()> {
        let access = self.authorizer.access(context);
        let equal = || {
            schemas.by_guid(schema.guid).filter(|it| {
                matches!(key, SchemaKey::Guid(_))
                    || (&it.context, it.id) == (&schema.context, schema.id)
            })
        };
        let subjects = || {
            equal()
                .flat_map(|it| schemas.uses(it))
                .map(|(name, _)| subject_resource(name))
        };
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

    /// Returns a version of a subject, or else of its namesake in another context. Finding the latest one
    /// takes a round trip to the controllers, which concurrent callers share.
    ///
    /// # Errors
    /// Fails without Read on the subject, with 40401 or 40402 if it does not exist, or with a retriable
    /// error if that is uncertain.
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
        let read = |schemas: &SchemasImage, subject: &SubjectName| {
            let entry = select_version(schemas, subject, selector, include_deleted)?;
            SubjectSchema::new(schemas, subject, entry)
        };
        if selector != VersionSelector::Latest
            && let Ok(version) = self
                .metadata
                .with_image(|image| read(&image.schemas, subject))
        {
            return Ok(version);
        }
        self.read_current(|schemas| {
            read(schemas, subject).or_else(|error| {
                let others = self.readable_namesakes(context, schemas, subject);
                others
                    .iter()
                    .find_map(|it| read(schemas, it).ok())
                    .ok_or(error)
            })
        })
        .await
    }

    /// Returns the subjects of the same name in other contexts, on which the caller has Read.
    fn readable_namesakes(
        &self,
        context: &RequestContext,
        schemas: &SchemasImage,
        subject: &SubjectName,
    ) -> Vec<SubjectName> {
        let (access, others) = (
            self.authorizer.access(context),
            schemas.namesakes(subject).skip(1),
        );
        others
            .filter(|it| access.is_visible(Operation::Read, subject_resource(it)))
            .collect()
    }

    /// Returns the version of a subject that has the submitted schema, or else of its namesake in another
    /// context.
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
        let others = self.readable_namesakes(context, &self.metadata.image().schemas, &subject);
        let result = self.run_schema_work(move |schemas, cache| {
            let look_up = |subject| {
                Versions {
                    schemas,
                    cache,
                    subject,
                }
                .look_up(&submission, include_deleted)
            };
            look_up(&subject)
                .or_else(|error| others.iter().find_map(|it| look_up(it).ok()).ok_or(error))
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
                    && stored_schema(schemas, &subject, entry.id)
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
    let contract = Contract::of(definition);
    contract.metadata.is_some()
        && properties
            .iter()
            .all(|(key, value)| contract.property(key) == Some(value))
}

/// Returns the version that has an id: in a subject or one of its namesakes, or anywhere in a context.
pub(super) fn version_of_id(
    schemas: &SchemasImage,
    scope: &SubjectName,
    id: SchemaId,
) -> Option<SubjectSchema> {
    if scope.is_context() {
        let (subject, entry) = schemas.uses(schemas.schema(&scope.context(), id)?).next()?;
        return SubjectSchema::new(schemas, subject, entry).ok();
    }
    schemas
        .namesakes(scope)
        .find_map(|it| SubjectSchema::new(schemas, &it, schemas.version_with_id(&it, id)?).ok())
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
