//! Lists subjects, versions and schemas. Each list has only the subjects that the caller may see.

use std::collections::{BTreeMap, BTreeSet};

use trimaran_api::rest::schemas::error_codes;
use trimaran_metadata::{SchemasImage, SubjectImage, VersionEntry};
use trimaran_schemas::contract::{ContractPart as _, RuleSet};
use trimaran_security::acl::Operation;
use trimaran_types::schemas::{ContextName, SchemaGuid, SchemaId, SubjectName};

use super::lookup::{find_subject, select_version};
use super::{
    SchemaKey, SchemaOps, SubjectSchema, VersionSelector, registry_error, subject_resource,
};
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
    /// Whether the prefix also selects the subjects for which the matching aliases stand.
    pub aliases: bool,
    /// Selects the versions that have a rule of this type.
    pub rule_type: Option<&'a str>,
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
            let subjects = visible_subjects(schemas, &access, Operation::Describe, |it| {
                has_prefix(it, prefix)
            });
            let subjects = subjects.filter(|(_, versions)| deleted.admits(!versions.is_live()));
            Ok(subjects.map(|(name, _)| name.clone()).collect())
        })
        .await
    }

    /// Returns the versions of a subject in ascending order.
    ///
    /// # Errors
    /// Fails without Describe on the subject, or if it does not exist.
    pub async fn list_subject_versions(
        &self,
        context: &RequestContext,
        subject: &SubjectName,
        deleted: DeletedVersions,
    ) -> OpResult<Vec<VersionEntry>> {
        let resource = subject_resource(subject);
        (self.authorizer.access(context)).require(Operation::Describe, resource)?;
        self.read_current(|schemas| {
            let versions = find_subject(schemas, subject, deleted.admits(true))?.versions();
            let entries = versions.iter().filter(|it| deleted.admits(it.deleted));
            Ok(entries.copied().collect())
        })
        .await
    }

    /// Returns the matching versions of the subjects on which the caller has Read, with their aliases.
    ///
    /// # Errors
    /// Does not fail if the controllers are unavailable, but may then be outdated.
    pub async fn search_schemas(
        &self,
        context: &RequestContext,
        search: SchemaSearch<'_>,
    ) -> OpResult<Vec<(SubjectSchema, Vec<String>)>> {
        let (schemas, subjects) = self
            .read_current(|schemas| {
                let (access, prefix) = (self.authorizer.access(context), search.subject_prefix);
                let mut aliases: BTreeMap<SubjectName, Vec<String>> = BTreeMap::new();
                for (alias, target) in schemas.aliases().take_while(|_| search.aliases) {
                    if has_prefix(alias, prefix)
                        && access.is_visible(Operation::Describe, subject_resource(alias))
                    {
                        aliases.entry(target).or_default().push(alias.to_string());
                    }
                }
                let subjects = visible_subjects(schemas, &access, Operation::Read, |it| {
                    has_prefix(it, prefix) || aliases.contains_key(it)
                });
                let subjects = subjects.map(|(name, versions)| {
                    (
                        name.clone(),
                        versions.clone(),
                        aliases.get(name).cloned().unwrap_or_default(),
                    )
                });
                Ok((schemas.clone(), subjects.collect::<Vec<_>>()))
            })
            .await?;
        let SchemaSearch {
            deleted,
            latest_only,
            offset,
            limit,
            ..
        } = search;
        let rule_type = search.rule_type.map(str::to_owned);
        self.run_schema_work(move |_, _| {
            let matches = subjects.iter().flat_map(|(name, versions, aliases)| {
                let mut entries = versions.versions();
                entries.retain(|entry| deleted.admits(entry.deleted));
                let skipped = match latest_only {
                    true => entries.len().saturating_sub(1),
                    false => 0,
                };
                let versions = entries
                    .into_iter()
                    .skip(skipped)
                    .flat_map(|it| SubjectSchema::new(&schemas, name, it));
                versions.map(move |it| (it, aliases))
            });
            let matches = matches.filter(|(version, _)| {
                rule_type.as_ref().is_none_or(|name| {
                    RuleSet::from_stored(version.schema.definition.rule_set.as_deref())
                        .is_some_and(|it| it.has_type(name))
                })
            });
            Ok(matches
                .skip(offset)
                .take(limit)
                .map(|(it, aliases)| (it, aliases.clone()))
                .collect())
        })
        .await
    }

    /// Returns the default context, and those with a subject on which the caller has Describe.
    ///
    /// # Errors
    /// Fails as [`SchemaOps::list_subjects`] does.
    pub async fn list_contexts(&self, context: &RequestContext) -> OpResult<BTreeSet<ContextName>> {
        let subjects = self
            .list_subjects(context, ":*:", DeletedVersions::Include)
            .await?;
        Ok(subjects
            .iter()
            .map(SubjectName::context)
            .chain([ContextName::DEFAULT])
            .collect())
    }

    /// Checks that a context has no subjects that the caller may see. Without any, it does not exist.
    ///
    /// # Errors
    /// Fails if it has one.
    pub async fn require_empty_context(
        &self,
        context: &RequestContext,
        scope: &SubjectName,
    ) -> OpResult<()> {
        let name = scope.context();
        if !self.list_contexts(context).await?.contains(&name) {
            return Ok(());
        }
        Err(registry_error(
            error_codes::CONTEXT_NOT_EMPTY,
            format!("context '{name}' has subjects; delete them permanently"),
        ))
    }

    /// Returns the ids of a schema that have a subject on which the caller has Describe.
    ///
    /// # Errors
    /// Fails as [`SchemaOps::describe_schema`] does.
    pub async fn list_ids(
        &self,
        context: &RequestContext,
        guid: SchemaGuid,
    ) -> OpResult<Vec<(ContextName, SchemaId)>> {
        self.describe_schema(context, SchemaKey::Guid(guid), None)
            .await?;
        self.read_current(|schemas| {
            let access = self.authorizer.access(context);
            let visible = schemas.by_guid(guid).filter(|it| {
                schemas
                    .uses(it)
                    .any(|(name, _)| access.is_visible(Operation::Describe, subject_resource(name)))
            });
            Ok(visible.map(|it| (it.context.clone(), it.id)).collect())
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
        scope: Option<&SubjectName>,
        deleted: DeletedVersions,
    ) -> OpResult<Vec<(SubjectName, VersionEntry)>> {
        let (schema, _) = self
            .describe_schema(context, SchemaKey::Id(id), scope)
            .await?;
        self.read_current(|schemas| {
            let access = self.authorizer.access(context);
            let uses = schemas.uses(&schema).filter(|(name, entry)| {
                deleted.admits(entry.deleted)
                    && access.is_visible(Operation::Describe, subject_resource(name))
            });
            Ok(uses.map(|(name, entry)| (name.clone(), entry)).collect())
        })
        .await
    }

    /// Returns the ids of the schemas that refer to a version.
    ///
    /// # Errors
    /// Fails without Read on the subject, or if the version does not exist.
    pub async fn list_referrers(
        &self,
        context: &RequestContext,
        subject: &SubjectName,
        selector: VersionSelector,
        deleted: DeletedVersions,
    ) -> OpResult<Vec<SchemaId>> {
        let resource = subject_resource(subject);
        self.authorizer
            .access(context)
            .require(Operation::Read, resource)?;
        self.read_current(|schemas| {
            let version = select_version(schemas, subject, selector, true)?.version;
            let referrers = schemas.referenced_by(subject, version);
            Ok(referrers
                .filter(|it| deleted.admits(!schemas.is_live(it)))
                .map(|it| it.id)
                .collect())
        })
        .await
    }
}

fn visible_subjects<'a>(
    schemas: &'a SchemasImage,
    access: &Access<'_>,
    operation: Operation,
    selects: impl Fn(&SubjectName) -> bool,
) -> impl Iterator<Item = (&'a SubjectName, &'a SubjectImage)> {
    schemas.subjects().filter(move |(name, _)| {
        selects(name) && access.is_visible(operation, subject_resource(name))
    })
}

/// A prefix selects subjects of one context, unless it starts with `:*:`.
fn has_prefix(subject: &SubjectName, prefix: &str) -> bool {
    let (context, name) = ContextName::split(subject.as_str());
    match (prefix.strip_prefix(":*:"), ContextName::split(prefix)) {
        (Some(prefix), _) => name.starts_with(prefix),
        (None, (selected, prefix)) => context == selected && name.starts_with(prefix),
    }
}
