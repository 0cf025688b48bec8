//! Checks a schema against versions of a subject, in the directions that a level requires.

use trimaran_metadata::{SchemasImage, VersionEntry};
use trimaran_schemas::{Incompatibility, Schema};
use trimaran_security::acl::Operation;
use trimaran_types::schemas::{CompatibilityLevel, SubjectName};

use super::lookup::select_version;
use super::parsing::SchemaCache;
use super::{SchemaOps, SchemaSubmission, VersionSelector, stored_schema};
use crate::{OpResult, RequestContext};

/// The maximum number of incompatibilities that a check reports.
const MESSAGES_MAX: usize = 100;

impl SchemaOps {
    /// Returns the reasons why a schema violates the subject's level, or nothing if it is compatible.
    /// Without a selector, the level determines the versions to check against.
    ///
    /// # Errors
    /// Fails without Read on the subject, if the schema is invalid, or if a version that is selected
    /// by its number does not exist.
    pub async fn check_schema_compatibility(
        &self,
        context: &RequestContext,
        subject: &SubjectName,
        selector: Option<VersionSelector>,
        submission: SchemaSubmission,
    ) -> OpResult<Vec<String>> {
        self.authorize_submission(context, Operation::Read, subject, &submission)?;
        // A verdict on outdated versions would mislead, so this check does not fall back to them.
        self.catch_up_with_registry().await?;
        let subject = subject.clone();
        self.run_schema_work(move |schemas, cache| {
            let level = schemas.effective_level(Some(subject.as_str()));
            let live = schemas.subject(subject.as_str());
            let versions: Vec<VersionEntry> = match selector {
                Some(number @ VersionSelector::Number(_)) => {
                    vec![select_version(schemas, &subject, number, false)?]
                }
                None if level.is_transitive() => {
                    live.into_iter().flat_map(|it| it.live_versions()).collect()
                }
                _ => live.and_then(|it| it.latest()).into_iter().collect(),
            };
            let (schema, _) = submission.parse(schemas)?;
            violations(schemas, cache, &schema, level, &versions)
        })
        .await
    }
}

/// Describes how `schema` is incompatible with the newest of the ascending `versions` with which it
/// violates `level`.
pub(super) fn violations(
    schemas: &SchemasImage,
    cache: &SchemaCache,
    schema: &Schema,
    level: CompatibilityLevel,
    versions: &[VersionEntry],
) -> OpResult<Vec<String>> {
    let mut messages = Vec::new();
    for entry in versions.iter().rev() {
        if level == CompatibilityLevel::None || !messages.is_empty() {
            break;
        }
        let existing = cache.get_or_parse(schemas, stored_schema(schemas, entry.id)?)?;
        let version = entry.version;
        if level.is_backward() {
            let direction = format!("the new schema cannot read data of version {version}");
            messages.extend(describe(&direction, schema.incompatibilities(&existing)));
        }
        if level.is_forward() {
            let direction = format!("version {version} cannot read data of the new schema");
            messages.extend(describe(&direction, existing.incompatibilities(schema)));
        }
    }
    messages.truncate(MESSAGES_MAX);
    Ok(messages)
}

fn describe(direction: &str, found: Vec<Incompatibility>) -> impl Iterator<Item = String> {
    found.into_iter().take(MESSAGES_MAX).map(move |it| {
        let (rule, message) = (it.rule, it.message);
        match it.path.as_str() {
            "" => format!("{direction}: {message} ({rule})"),
            path => format!("{direction}: at {path}, {message} ({rule})"),
        }
    })
}
