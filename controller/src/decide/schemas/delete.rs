//! [`delete`]: deletes versions of a subject, softly or permanently.

use trimaran_api::controller::{SchemaOutcome, SchemaRejection, SchemaRejectionKind as Kind};
use trimaran_metadata::record::DeleteSubjectVersions;
use trimaran_metadata::{SchemasImage, SubjectImage, VersionEntry};
use trimaran_types::schemas::{SchemaVersion, SubjectName};

use super::{SchemaDecision, rejection, require_writable};
use crate::decide::Decision;

/// Deletes one version, or all versions if `version` is `None`.
pub(super) fn delete(
    registry: &SchemasImage,
    subject: &SubjectName,
    version: Option<SchemaVersion>,
    permanent: bool,
) -> SchemaDecision {
    let versions = registry.subject(subject.as_str()).ok_or_else(|| {
        let message = format!("subject '{subject}' does not exist");
        rejection(Kind::SubjectNotFound, message)
    })?;
    require_writable(registry, Some(subject))?;
    check_state(subject, versions, version, permanent)?;
    let entries = versions.deletable_versions(version, permanent);
    for entry in &entries {
        // A soft-deleted schema still resolves by id, so its references must outlive it.
        let remains = |(other, used): (&SubjectName, VersionEntry)| {
            let is_affected = other == subject && version.is_none_or(|it| it == used.version);
            !is_affected && (permanent || !used.deleted)
        };
        let mut referrers = registry.referenced_by(subject, entry.version);
        if let Some(id) = referrers
            .find(|it| registry.uses(it).any(remains))
            .map(|it| it.id)
        {
            let how = if permanent { " permanently" } else { "" };
            let message = format!(
                "schema {id} refers to version {} of subject '{subject}'; delete the versions of \
                 that schema{how} first",
                entry.version
            );
            return Err(rejection(Kind::StillReferenced, message));
        }
    }
    let record = DeleteSubjectVersions {
        subject: subject.clone(),
        version,
        permanent,
    };
    Ok(Decision {
        records: vec![record.into()],
        response: SchemaOutcome::Deleted(entries.iter().map(|entry| entry.version).collect()),
    })
}

/// Requires a live target for a soft deletion, and a soft-deleted one for a permanent deletion.
fn check_state(
    subject: &SubjectName,
    versions: &SubjectImage,
    version: Option<SchemaVersion>,
    permanent: bool,
) -> Result<(), SchemaRejection> {
    let (target, is_live, if_live, if_deleted) = match version {
        Some(version) => {
            let entry = versions.version(version).ok_or_else(|| {
                let message = format!("subject '{subject}' has no version {version}");
                rejection(Kind::VersionNotFound, message)
            })?;
            (
                format!("version {version} of subject '{subject}'"),
                !entry.deleted,
                Kind::VersionNotSoftDeleted,
                Kind::VersionSoftDeleted,
            )
        }
        None => (
            format!("subject '{subject}'"),
            versions.is_live(),
            Kind::SubjectNotSoftDeleted,
            Kind::SubjectSoftDeleted,
        ),
    };
    match (is_live, permanent) {
        (true, true) => Err(rejection(
            if_live,
            format!("{target} is not soft-deleted; delete it without permanent=true first"),
        )),
        (false, false) => Err(rejection(
            if_deleted,
            format!("{target} is already soft-deleted; pass permanent=true to remove it"),
        )),
        _ => Ok(()),
    }
}
