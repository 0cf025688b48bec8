//! Lists subjects, versions and schemas. Each list has only the subjects that the caller may see.

use trimaran_metadata::{SchemasImage, SubjectImage, VersionEntry};
use trimaran_security::acl::Operation;
use trimaran_types::schemas::{SchemaId, SchemaVersion, SubjectName};

use super::lookup::{find_subject, select_version};
use super::{SchemaKey, SchemaOps, SubjectSchema, VersionSelector, subject_resource};
use crate::security::Access;
use crate::{OpResult, RequestContext};

/// Whether a list has the soft-deleted entries.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DeletedVersions {
    Exclude,
    Include,
    Only,
}

impl DeletedVersions {
    const fn admits(self, is_deleted: bool) -> bool {
        match self {
            Self::Exclude => !is_deleted,
            Self::Include => true,
            Self::Only => is_deleted,
        }
    }
}

/// Selects versions across subjects.
#[derive(Debug, Clone, Copy)]
pub struct SchemaSearch<'a> {
    pub subject_prefix: &'a str,
    pub deleted: DeletedVersions,
    /// Whether to select only the highest matching version of each subject.
    pub latest_only: bool,
    /// The number of matches to skip.
    pub offset: usize,
    /// The maximum number of matches to return.
    pub limit: usize,
}

impl SchemaOps {
    /// Returns the subjects on which the caller has Describe, sorted by name.
    ///
    /// # Errors
    /// Does not fail if the controllers are unavailable, but may then be outdated.
    pub async fn list_subjects(
        &self,
        context: &RequestContext,
        prefix: &str,
        deleted: DeletedVersions,
    ) -> OpResult<Vec<SubjectName>> {
        self.read_current(|schemas| {
            let access = self.authorizer.access(context);
            let subjects = visible_subjects(schemas, &access, Operation::Describe, prefix);
            let subjects = subjects.filter(|(_, versions)| deleted.admits(!versions.is_live()));
            Ok(subjects.map(|(name, _)| name.clone()).collect())
        })
        .await
    }

    /// Returns the version numbers of a subject in ascending order.
    ///
    /// # Errors
    /// Fails without Describe on the subject, or if it does not exist.
    pub async fn list_subject_versions(
        &self,
        context: &RequestContext,
        subject: &SubjectName,
        deleted: DeletedVersions,
    ) -> OpResult<Vec<SchemaVersion>> {
        let resource = subject_resource(subject);
        (self.authorizer.access(context)).require(Operation::Describe, resource)?;
        self.read_current(|schemas| {
            let versions = find_subject(schemas, subject, deleted.admits(true))?.versions();
            let entries = versions.iter().filter(|it| deleted.admits(it.deleted));
            Ok(entries.map(|entry| entry.version).collect())
        })
        .await
    }

    /// Returns the matching versions of the subjects on which the caller has Read.
    ///
    /// # Errors
    /// Does not fail if the controllers are unavailable, but may then be outdated.
    pub async fn search_schemas(
        &self,
        context: &RequestContext,
        search: SchemaSearch<'_>,
    ) -> OpResult<Vec<SubjectSchema>> {
        self.read_current(|schemas| {
            let (access, prefix) = (self.authorizer.access(context), search.subject_prefix);
            let subjects = visible_subjects(schemas, &access, Operation::Read, prefix);
            let matches = subjects.flat_map(|(name, versions)| {
                let mut entries = versions.versions();
                entries.retain(|entry| search.deleted.admits(entry.deleted));
                let skipped = match search.latest_only {
                    true => entries.len().saturating_sub(1),
                    false => 0,
                };
                entries.into_iter().skip(skipped).map(move |it| (name, it))
            });
            let page = matches.skip(search.offset).take(search.limit);
            page.map(|(name, entry)| SubjectSchema::new(schemas, name, entry))
                .collect()
        })
        .await
    }

    /// Returns the versions that have a schema, in the subjects on which the caller has Describe.
    ///
    /// # Errors
    /// Fails as [`SchemaOps::describe_schema`] does.
    pub async fn list_schema_uses(
        &self,
        context: &RequestContext,
        id: SchemaId,
        deleted: DeletedVersions,
    ) -> OpResult<Vec<(SubjectName, VersionEntry)>> {
        self.describe_schema(context, SchemaKey::Id(id)).await?;
        self.read_current(|schemas| {
            let access = self.authorizer.access(context);
            let uses = schemas.uses(id).filter(|(name, entry)| {
                deleted.admits(entry.deleted)
                    && access.is_visible(Operation::Describe, subject_resource(name))
            });
            Ok(uses.map(|(name, entry)| (name.clone(), entry)).collect())
        })
        .await
    }

    /// Returns the ids of the live schemas that refer to a version.
    ///
    /// # Errors
    /// Fails without Read on the subject, or if the version does not exist.
    pub async fn list_referrers(
        &self,
        context: &RequestContext,
        subject: &SubjectName,
        selector: VersionSelector,
    ) -> OpResult<Vec<SchemaId>> {
        let resource = subject_resource(subject);
        self.authorizer
            .access(context)
            .require(Operation::Read, resource)?;
        self.read_current(|schemas| {
            let version = select_version(schemas, subject, selector, true)?.version;
            let ids = schemas.referenced_by(subject, version);
            Ok(ids.filter(|id| schemas.is_live(*id)).collect())
        })
        .await
    }
}

fn visible_subjects<'a>(
    schemas: &'a SchemasImage,
    access: &Access<'_>,
    operation: Operation,
    prefix: &str,
) -> impl Iterator<Item = (&'a SubjectName, &'a SubjectImage)> {
    schemas.subjects().filter(move |(name, _)| {
        name.as_str().starts_with(prefix) && access.is_visible(operation, subject_resource(name))
    })
}
