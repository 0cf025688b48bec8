//! [`change_schemas`]: registers and deletes schemas, and sets compatibility levels and modes.
//!
//! The controller never parses schema text. A broker checks a schema against its own image, and the
//! controller accepts the schema only if the basis of that check is still current.

mod delete;
mod register;

use trimaran_api::controller::{
    RegistryConfig, SchemaChange, SchemaOutcome, SchemaRejection, SchemaRejectionKind,
};
use trimaran_metadata::record::{SchemaCompatibility, SchemaMode, SchemaOptions};
use trimaran_metadata::{MetadataImage, MetadataRecord, MetadataVersion, SchemasImage};
use trimaran_types::limits::SCHEMA_REGISTRY_BYTES_MAX;
use trimaran_types::schemas::{CompatibilityLevel, GLOBAL_SCOPE, RegistryMode, SubjectName};

use super::Decision;

type SchemaDecision = Result<Decision<SchemaOutcome>, SchemaRejection>;

/// Decides on `change`. A rejection is a response without records.
pub(crate) fn change_schemas(
    view: &MetadataImage,
    change: &SchemaChange,
) -> Decision<Result<SchemaOutcome, SchemaRejection>> {
    let (records, response) = match decide(view, change, SCHEMA_REGISTRY_BYTES_MAX) {
        Ok(decision) => (decision.records, Ok(decision.response)),
        Err(rejection) => (Vec::new(), Err(rejection)),
    };
    Decision { records, response }
}

fn decide(view: &MetadataImage, change: &SchemaChange, bytes_max: usize) -> SchemaDecision {
    let (registry, level) = (&view.schemas, view.metadata_version());
    let decision = match change {
        SchemaChange::ReadIndex => Ok(done(None)),
        _ if level < MetadataVersion::V5 => Err(not_permitted(format!(
            "the schema registry needs metadata.version 5, and the cluster is at {level}; once \
             every node has the new release: trimaran features upgrade"
        ))),
        SchemaChange::Register(request) => register::register(registry, request),
        SchemaChange::Delete {
            subject,
            version,
            permanent,
        } => return delete::delete(registry, subject, *version, *permanent),
        SchemaChange::SetLevel { subject, level } => set_level(registry, subject.as_ref(), *level),
        SchemaChange::SetMode {
            subject,
            mode,
            force,
        } => set_mode(registry, subject.as_ref(), *mode, *force),
        SchemaChange::Configure {
            subject,
            previous,
            config,
        } => configure(registry, subject.as_ref(), previous, config),
        SchemaChange::ReserveIds { context, highest } => {
            register::reserve_ids(registry, context, *highest)
        }
    }?;
    if decision
        .records
        .iter()
        .any(|it| it.metadata_version() > level)
    {
        return Err(not_permitted(format!(
            "the change needs a higher metadata.version than {level}: trimaran features upgrade"
        )));
    }
    check_growth(view, &decision.records, bytes_max)?;
    Ok(decision)
}

fn set_level(
    registry: &SchemasImage,
    subject: Option<&SubjectName>,
    level: Option<CompatibilityLevel>,
) -> SchemaDecision {
    require_writable(registry, subject)?;
    let is_changed = registry.level(subject.map(SubjectName::as_str)) != level;
    let subject = subject.cloned();
    let record = MetadataRecord::from(SchemaCompatibility { subject, level });
    Ok(done(is_changed.then_some(record)))
}

fn configure(
    registry: &SchemasImage,
    subject: Option<&SubjectName>,
    previous: &RegistryConfig,
    config: &RegistryConfig,
) -> SchemaDecision {
    let mut decision = set_level(registry, subject, config.level)?;
    let current = RegistryConfig::of(registry, subject);
    if current != *previous && current != *config {
        let message = format!(
            "the configuration of {} changed concurrently; try again",
            scope(subject)
        );
        return Err(rejection(SchemaRejectionKind::Conflict, message));
    }
    if current.options != config.options {
        let (subject, options) = (subject.cloned(), config.options.clone());
        decision
            .records
            .push(SchemaOptions { subject, options }.into());
    }
    Ok(decision)
}

fn set_mode(
    registry: &SchemasImage,
    subject: Option<&SubjectName>,
    mode: Option<RegistryMode>,
    force: bool,
) -> SchemaDecision {
    let name = subject.map(SubjectName::as_str);
    if registry.mode(name) == mode {
        return Ok(done(None));
    }
    let enters_import =
        mode == Some(RegistryMode::Import) && registry.effective_mode(name) != RegistryMode::Import;
    let has_live_versions = || match subject {
        Some(name) if !name.is_context() => registry
            .subject(name.as_str())
            .is_some_and(|it| it.is_live()),
        _ => registry.subjects().any(|(other, it)| {
            it.is_live()
                && (name == Some(GLOBAL_SCOPE) || other.context().scope().as_ref() == subject)
        }),
    };
    if enters_import && !force && has_live_versions() {
        return Err(not_permitted(format!(
            "{} has live versions, so it cannot enter IMPORT mode; delete them, or pass force=true",
            scope(subject)
        )));
    }
    let subject = subject.cloned();
    Ok(done(Some(SchemaMode { subject, mode }.into())))
}

/// Rejects growth beyond the limit. A registry that is above the limit may still shrink.
fn check_growth(
    view: &MetadataImage,
    records: &[MetadataRecord],
    bytes_max: usize,
) -> Result<(), SchemaRejection> {
    let before = view.schemas.bytes();
    // The proposer reports records that cannot be replayed.
    let after = view.replay_pending(records);
    let after = after.map_or(before, |image| image.schemas.bytes());
    if after <= before.max(bytes_max) {
        return Ok(());
    }
    let message = format!(
        "the schema registry would have {after} bytes, but the limit is {bytes_max}; permanently \
         delete the versions that are no longer used"
    );
    Err(rejection(SchemaRejectionKind::TooLarge, message))
}

fn require_writable(
    registry: &SchemasImage,
    subject: Option<&SubjectName>,
) -> Result<(), SchemaRejection> {
    let mode = registry.effective_mode(subject.map(SubjectName::as_str));
    if !mode.is_read_only() {
        return Ok(());
    }
    Err(not_permitted(format!(
        "{} is in {mode} mode; set the mode to READWRITE first",
        scope(subject)
    )))
}

fn scope(subject: Option<&SubjectName>) -> String {
    match subject {
        Some(subject) if subject.is_context() => format!("context '{}'", subject.context()),
        Some(subject) => format!("subject '{subject}'"),
        None => "the schema registry".to_owned(),
    }
}

fn done(record: Option<MetadataRecord>) -> Decision<SchemaOutcome> {
    Decision {
        records: record.into_iter().collect(),
        response: SchemaOutcome::Done,
    }
}

const fn rejection(kind: SchemaRejectionKind, message: String) -> SchemaRejection {
    SchemaRejection { kind, message }
}

const fn not_permitted(message: String) -> SchemaRejection {
    rejection(SchemaRejectionKind::NotPermitted, message)
}

#[cfg(test)]
mod schemas_test;
