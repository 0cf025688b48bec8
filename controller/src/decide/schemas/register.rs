//! [`register`]: gives a schema its id and its version in a subject.

use trimaran_api::controller::{
    RegisterSchema, SchemaOutcome, SchemaRejection, SchemaRejectionKind as Kind,
};
use trimaran_metadata::record::{
    DeleteSubjectVersions, ReservedSchemaIds, Schema, SchemaCompatibility, SchemaMode,
    SchemaOptions, SubjectVersion,
};
use trimaran_metadata::{
    MetadataRecord, SchemasImage, StoredSchema, VersionEntry, schema_fingerprint,
};
use trimaran_types::limits::IMPORTED_SCHEMA_ID_MAX;
use trimaran_types::schemas::{
    ContextName, RegistryMode, SchemaGuid, SchemaId, SchemaVersion, SubjectName,
};

use super::{SchemaDecision, done, not_permitted, rejection, require_writable};
use crate::decide::Decision;
use crate::decide::budget::RecordBudget;

/// Adds a version, or returns the existing one if the request repeats an earlier registration. An
/// import of a soft-deleted version restores it.
pub(super) fn register(registry: &SchemasImage, request: &RegisterSchema) -> SchemaDecision {
    if let Some(entry) = existing_version(registry, request)
        && let Some(schema) = registry.schema(&request.subject.context(), entry.id)
    {
        let mut records = Vec::new();
        if entry.deleted {
            check_mode(registry, request)?;
            records = restoration(registry, &request.subject, entry.version, schema);
        }
        return Ok(Decision {
            records,
            response: SchemaOutcome::Registered {
                id: entry.id,
                guid: schema.guid,
                version: entry.version,
                created: entry.deleted,
            },
        });
    }
    let is_import = check_mode(registry, request)?;
    check_references(registry, request, is_import)?;
    let (subject, definition) = (&request.subject, &request.definition);
    if registry.registration_basis(subject.as_str(), &definition.references) != request.basis {
        let message =
            format!("subject '{subject}' changed while the schema was checked; try again");
        return Err(rejection(Kind::Conflict, message));
    }
    let version = assign_version(registry, request, is_import)?;
    let (id, guid) = match request.id {
        Some(id) => (id, imported_guid(registry, request, id)?),
        None => assign_id(registry, request)?,
    };
    let mut records = Vec::new();
    if registry.schema(&request.subject.context(), id).is_none() {
        records.push(MetadataRecord::from(Schema {
            context: subject.context(),
            id,
            guid,
            definition: definition.clone(),
        }));
    }
    records.push(MetadataRecord::from(SubjectVersion {
        subject: subject.clone(),
        version,
        id,
        deleted: false,
    }));
    let mut budget = RecordBudget::half_entry();
    if !records.iter().all(|record| budget.try_reserve(record)) {
        let message = "the schema is too large to store; split it into schemas with references";
        return Err(rejection(Kind::TooLarge, message.to_owned()));
    }
    let response = SchemaOutcome::Registered {
        id,
        guid,
        version,
        created: true,
    };
    Ok(Decision { records, response })
}

/// Returns the records that make a soft-deleted version live. They remove the version and add it again,
/// together with what the removal takes along: an unshared schema, and the settings of an empty subject.
fn restoration(
    registry: &SchemasImage,
    subject: &SubjectName,
    version: SchemaVersion,
    schema: &StoredSchema,
) -> Vec<MetadataRecord> {
    let mut records = vec![MetadataRecord::from(DeleteSubjectVersions {
        subject: subject.clone(),
        version: Some(version),
        permanent: true,
    })];
    if registry.uses(schema).nth(1).is_none() {
        records.push(MetadataRecord::from(Schema {
            context: schema.context.clone(),
            id: schema.id,
            guid: schema.guid,
            definition: schema.definition.clone(),
        }));
    }
    records.push(MetadataRecord::from(SubjectVersion {
        subject: subject.clone(),
        version,
        id: schema.id,
        deleted: false,
    }));
    let (name, owner) = (Some(subject.as_str()), || Some(subject.clone()));
    if let level @ Some(_) = registry.level(name) {
        records.push(
            SchemaCompatibility {
                subject: owner(),
                level,
            }
            .into(),
        );
    }
    if let mode @ Some(_) = registry.mode(name) {
        records.push(
            SchemaMode {
                subject: owner(),
                mode,
            }
            .into(),
        );
    }
    if let Some(options) = registry.options(name).filter(|it| !it.is_empty()) {
        records.push(
            SchemaOptions {
                subject: owner(),
                options,
            }
            .into(),
        );
    }
    records
}

/// Returns the version that has the requested schema. It may be soft-deleted only if the request names
/// both id and version.
fn existing_version(registry: &SchemasImage, request: &RegisterSchema) -> Option<VersionEntry> {
    let subject = &request.subject;
    let entry = match (request.version, request.id) {
        (Some(version), _) => registry.version(subject.as_str(), version),
        (None, Some(id)) => registry.version_with_id(subject, id),
        (None, None) => registry.find_version(subject.as_str(), &request.definition),
    }?;
    let is_exact = request.id.is_some() && request.version.is_some();
    let is_same = request.id.is_none_or(|id| id == entry.id)
        && registry
            .schema(&request.subject.context(), entry.id)?
            .definition
            == request.definition;
    (is_same && (is_exact || !entry.deleted)).then_some(entry)
}

/// Checks that the subject's mode permits the request, and returns whether it is an import.
fn check_mode(registry: &SchemasImage, request: &RegisterSchema) -> Result<bool, SchemaRejection> {
    let subject = &request.subject;
    require_writable(registry, Some(subject))?;
    let is_import = request.is_mirrored
        || registry.effective_mode(Some(subject.as_str())) == RegistryMode::Import;
    match (is_import, request.id) {
        (true, None) => Err(not_permitted(format!(
            "subject '{subject}' is in IMPORT mode; give the schema's id, or set the mode to \
             READWRITE"
        ))),
        (false, Some(_)) => Err(not_permitted(format!(
            "subject '{subject}' is not in IMPORT mode; omit the id, or set the mode to IMPORT"
        ))),
        _ => Ok(is_import),
    }
}

/// Requires every referenced version to exist, which also rules out cycles. An imported schema may
/// refer to a soft-deleted version, because it may be soft-deleted at its source too.
fn check_references(
    registry: &SchemasImage,
    request: &RegisterSchema,
    is_import: bool,
) -> Result<(), SchemaRejection> {
    for reference in &request.definition.references {
        let (subject, version) = (
            reference.subject.within(&request.subject.context()),
            reference.version,
        );
        let entry = registry.version(subject.as_str(), version);
        if entry.is_none_or(|entry| entry.deleted && !is_import) {
            let message = format!(
                "the schema refers to version {version} of subject '{subject}', which does not \
                 exist or is deleted; register the referenced schema first"
            );
            return Err(rejection(Kind::ReferenceNotFound, message));
        }
    }
    Ok(())
}

fn assign_version(
    registry: &SchemasImage,
    request: &RegisterSchema,
    is_import: bool,
) -> Result<SchemaVersion, SchemaRejection> {
    let subject = &request.subject;
    let highest = registry
        .subject(subject.as_str())
        .and_then(|it| it.highest());
    let next = highest.map_or(0, |entry| entry.version.0).checked_add(1);
    let message = match (request.version, next.map(SchemaVersion)) {
        (Some(version), _) if version.0 < 1 => {
            format!("invalid version {version}; versions start at 1")
        }
        (Some(version), _) if is_import => {
            if registry.version(subject.as_str(), version).is_none() {
                return Ok(version);
            }
            return Err(not_permitted(format!(
                "version {version} of subject '{subject}' has another schema or id; delete it \
                 permanently first, or import into another subject"
            )));
        }
        (Some(version), Some(next)) if version != next => format!(
            "the next version of subject '{subject}' is {next}, not {version}; omit the version"
        ),
        (_, Some(next)) => return Ok(next),
        (_, None) => {
            format!("subject '{subject}' has no version numbers left; use another subject")
        }
    };
    Err(rejection(Kind::InvalidVersion, message))
}

/// Returns the ids of an equal schema, preferring one that the subject had before, or else new ones.
fn assign_id(
    registry: &SchemasImage,
    request: &RegisterSchema,
) -> Result<(SchemaId, SchemaGuid), SchemaRejection> {
    let definition = &request.definition;
    let earlier = registry.find_version(request.subject.as_str(), definition);
    let earlier = earlier.and_then(|entry| registry.schema(&request.subject.context(), entry.id));
    if let Some(schema) = earlier.or_else(|| {
        registry
            .by_definition(&request.subject.context(), definition)
            .next()
    }) {
        return Ok((schema.id, schema.guid));
    }
    let id = registry
        .next_id(&request.subject.context())
        .ok_or_else(|| {
            let message =
                "the schema registry has no ids left; import the schema with an unused id";
            rejection(Kind::TooLarge, message.to_owned())
        })?;
    let guid = default_guid(request);
    check_guid(registry, request, guid)?;
    Ok((id, guid))
}

/// Checks that `id` has never named another schema, and returns the GUID of the imported schema.
fn imported_guid(
    registry: &SchemasImage,
    request: &RegisterSchema,
    id: SchemaId,
) -> Result<SchemaGuid, SchemaRejection> {
    let fingerprint = schema_fingerprint(&request.definition);
    let message = match (
        registry.schema(&request.subject.context(), id),
        registry.retired_fingerprint(&request.subject.context(), id),
    ) {
        (Some(schema), _) if schema.definition == request.definition => return Ok(schema.guid),
        (Some(_), _) => format!("id {id} belongs to another schema; import with an unused id"),
        (None, Some(retired)) if retired != fingerprint => format!(
            "id {id} belonged to another schema, and old records may still carry it; import with \
             an unused id"
        ),
        _ if !(0..=IMPORTED_SCHEMA_ID_MAX).contains(&id.0) => {
            format!("invalid id {id}; expected 0 to {IMPORTED_SCHEMA_ID_MAX}")
        }
        _ => {
            let guid = request.guid.unwrap_or_else(|| default_guid(request));
            return check_guid(registry, request, guid).map(|()| guid);
        }
    };
    Err(rejection(Kind::IdMismatch, message))
}

/// Equal definitions in two contexts share a GUID, unless they have references, which may differ there.
fn default_guid(request: &RegisterSchema) -> SchemaGuid {
    let mut definition = request.definition.clone();
    for reference in &mut definition.references {
        reference
            .name
            .insert_str(0, &request.subject.context().qualify(""));
    }
    schema_fingerprint(&definition)
}

/// Keeps the ids up to `highest` from being assigned.
pub(super) fn reserve_ids(
    registry: &SchemasImage,
    context: &ContextName,
    highest: SchemaId,
) -> SchemaDecision {
    if highest.0 > IMPORTED_SCHEMA_ID_MAX {
        let message = format!("invalid id {highest}; expected 0 to {IMPORTED_SCHEMA_ID_MAX}");
        return Err(rejection(Kind::IdMismatch, message));
    }
    let record = ReservedSchemaIds {
        context: context.clone(),
        highest,
    };
    Ok(done(
        (highest > registry.highest_id(context)).then(|| record.into()),
    ))
}

fn check_guid(
    registry: &SchemasImage,
    request: &RegisterSchema,
    guid: SchemaGuid,
) -> Result<(), SchemaRejection> {
    match registry.by_guid(guid).next() {
        Some(other) if other.definition != request.definition => {
            let message = format!(
                "GUID {guid} belongs to another schema, which has id {}; import with another GUID",
                other.id
            );
            Err(rejection(Kind::IdMismatch, message))
        }
        _ => Ok(()),
    }
}
