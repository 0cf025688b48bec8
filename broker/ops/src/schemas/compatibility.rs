//! Checks a schema against versions of a subject, in the directions that a level requires.

use trimaran_metadata::VersionEntry;
use trimaran_schemas::Incompatibility;
use trimaran_security::acl::Operation;
use trimaran_types::schemas::{CompatibilityLevel, SubjectName};

use super::lookup::select_version;
use super::matching::Versions;
use super::parsing::{Candidate, parse_error};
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
            let versions = Versions {
                schemas,
                cache,
                subject: &subject,
            };
            let live = schemas
                .subject(subject.as_str())
                .into_iter()
                .flat_map(|it| it.live_versions());
            let entries: Vec<VersionEntry> = match selector {
                Some(number @ VersionSelector::Number(_)) => {
                    vec![select_version(schemas, &subject, number, false)?]
                }
                Some(VersionSelector::Latest) => versions.latest().into_iter().collect(),
                None => live.collect(),
            };
            let mut candidate = submission.parse_for(schemas, &subject)?;
            versions.inherit(&mut candidate)?;
            violations(versions, &candidate, level, &entries)
        })
        .await
    }
}

/// Describes how the candidate is incompatible with the newest of the ascending `entries` with which it
/// violates `level`, and how it violates the reserved fields. Fails if it is not valid as a new schema.
pub(super) fn violations(
    versions: Versions<'_>,
    candidate: &Candidate,
    level: CompatibilityLevel,
    entries: &[VersionEntry],
) -> OpResult<Vec<String>> {
    let Versions {
        schemas,
        cache,
        subject,
    } = versions;
    let (schema, options) = (
        &candidate.schema,
        schemas.effective_options(Some(subject.as_str())),
    );
    if options.validate_new_schemas != Some(false) {
        schema.check_names().map_err(parse_error)?;
        schema.check_defaults().map_err(parse_error)?;
    }
    let mut messages = match options.validate_fields {
        Some(true) => reserved_field_violations(versions, candidate),
        _ => Vec::new(),
    };
    let policy = options.compatibility_policy.unwrap_or_default();
    let is_in_group = |entry: &&VersionEntry| {
        options.compatibility_group.as_ref().is_none_or(|name| {
            versions.contract(Some(**entry)).property(name) == candidate.contract.property(name)
        })
    };
    let count = if level.is_transitive() { usize::MAX } else { 1 };
    for entry in entries.iter().rev().filter(is_in_group).take(count) {
        if level == CompatibilityLevel::None || !messages.is_empty() {
            break;
        }
        let existing = cache.get_or_parse(schemas, stored_schema(schemas, subject, entry.id)?)?;
        let version = entry.version;
        if level.is_backward() {
            let direction = format!("the new schema cannot read data of version {version}");
            messages.extend(describe(
                &direction,
                schema.incompatibilities_under(policy, &existing),
            ));
        }
        if level.is_forward() {
            let direction = format!("version {version} cannot read data of the new schema");
            messages.extend(describe(
                &direction,
                existing.incompatibilities_under(policy, schema),
            ));
        }
    }
    messages.truncate(MESSAGES_MAX);
    Ok(messages)
}

fn reserved_field_violations(versions: Versions<'_>, candidate: &Candidate) -> Vec<String> {
    let (previous, reserved) = (
        versions.contract(versions.latest()),
        candidate.contract.reserved_fields(),
    );
    let released = previous
        .reserved_fields()
        .into_iter()
        .filter(|it| !reserved.contains(it));
    let released = released.map(|it| {
        format!("the name '{it:.200}' must stay in confluent:reserved (RESERVED_FIELD_REMOVED)")
    });
    let used = candidate
        .schema
        .top_level_fields()
        .into_iter()
        .filter(|it| reserved.contains(it.as_str()) || it.starts_with("$$"));
    let used = used.map(|it| {
        format!("the name '{it:.200}' is reserved (FIELD_CONFLICTS_WITH_RESERVED_FIELD)")
    });
    released.chain(used).take(MESSAGES_MAX).collect()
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
