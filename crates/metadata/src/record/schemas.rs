//! The records of the schema registry.

use serde::{Deserialize, Serialize};
use trimaran_types::schemas::{
    CompatibilityLevel, ContextName, RegistryMode, RegistryOptions, SchemaDefinition, SchemaGuid,
    SchemaId, SchemaVersion, SubjectName,
};

/// A schema received an id. The same entry adds the first version that uses it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Schema {
    /// The context of the id.
    #[serde(default, skip_serializing_if = "ContextName::is_default")]
    pub context: ContextName,

    /// The id.
    pub id: SchemaId,
    /// The fingerprint of the definition, or the GUID with which the schema was imported.
    pub guid: SchemaGuid,
    /// The type, text and references.
    pub definition: SchemaDefinition,
}

/// A version was added to a subject. The first version creates the subject.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SubjectVersion {
    /// The subject.
    pub subject: SubjectName,
    /// The version, which the subject does not have yet.
    pub version: SchemaVersion,
    /// The id of the version's schema.
    pub id: SchemaId,
    /// Whether the version is soft-deleted. Only snapshots set it.
    pub deleted: bool,
}

/// Versions of a subject were deleted.
///
/// A permanent deletion also retires the schemas that no other version uses. If it removes the last
/// version, it removes the subject's configuration and mode.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct DeleteSubjectVersions {
    /// The subject.
    pub subject: SubjectName,
    /// The version, or `None` for all versions.
    pub version: Option<SchemaVersion>,
    /// Whether soft-deleted versions are removed, instead of live ones being soft-deleted.
    pub permanent: bool,
}

/// An id belonged to a schema that was removed, so no other schema may receive it. Only snapshots
/// contain this record.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RetiredSchemaId {
    /// The context of the id.
    #[serde(default, skip_serializing_if = "ContextName::is_default")]
    pub context: ContextName,

    /// The id.
    pub id: SchemaId,
    /// The fingerprint of the removed schema, which an import may restore under this id.
    pub fingerprint: SchemaGuid,
}

/// A compatibility level was set or removed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SchemaCompatibility {
    /// The subject, which need not have versions, or `None` for the global level.
    pub subject: Option<SubjectName>,
    /// The level, or `None` to remove it.
    pub level: Option<CompatibilityLevel>,
}

/// A mode of the registry was set or removed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SchemaMode {
    /// The subject, which need not have versions, or `None` for the global mode.
    pub subject: Option<SubjectName>,
    /// The mode, or `None` to remove it.
    pub mode: Option<RegistryMode>,
}

/// The options of a subject or a context were replaced.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SchemaOptions {
    /// The subject or context, or `None` for the default context.
    pub subject: Option<SubjectName>,
    /// All its options.
    pub options: RegistryOptions,
}

/// Another registry has assigned ids, so only an import may use them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ReservedSchemaIds {
    /// The context of the id.
    #[serde(default, skip_serializing_if = "ContextName::is_default")]
    pub context: ContextName,
    /// The highest of the ids.
    pub highest: SchemaId,
}
