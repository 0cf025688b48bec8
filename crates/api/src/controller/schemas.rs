//! Changes to the schema registry.

use serde::{Deserialize, Serialize};
use trimaran_metadata::{RegistrationBasis, SchemasImage};
use trimaran_types::schemas::{
    CompatibilityLevel, ContextName, RegistryMode, RegistryOptions, SchemaDefinition, SchemaGuid,
    SchemaId, SchemaVersion, SubjectName,
};

/// Body of `POST /v1/schemas`. Repeating a change whose outcome is unknown has no further effect.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum SchemaChange {
    /// Adds a version to a subject, unless a live version has the same schema.
    Register(RegisterSchema),
    /// Deletes one version or all versions of a subject.
    Delete {
        /// The subject.
        subject: SubjectName,
        /// The version, or `None` for all versions.
        version: Option<SchemaVersion>,
        /// Whether to remove versions that are soft-deleted, instead of soft-deleting live ones.
        permanent: bool,
    },
    /// Sets or removes a compatibility level.
    SetLevel {
        /// The subject, or `None` for the global level.
        subject: Option<SubjectName>,
        /// The new level, or `None` to restore the default.
        level: Option<CompatibilityLevel>,
    },
    /// Sets or removes a mode.
    SetMode {
        /// The subject, or `None` for the global mode.
        subject: Option<SubjectName>,
        /// The new mode, or `None` to restore the default.
        mode: Option<RegistryMode>,
        /// Whether to enter `IMPORT` although live versions exist.
        force: bool,
    },
    /// Replaces a level and the options together.
    Configure {
        /// The subject or context, or `None` for the default context.
        subject: Option<SubjectName>,
        /// The configuration from which the broker derived the new one. It must still be current.
        previous: Box<RegistryConfig>,
        /// The new configuration.
        config: Box<RegistryConfig>,
    },
    /// Keeps ids from being assigned, so that only an import can use them.
    ReserveIds {
        /// The context of the ids.
        context: ContextName,
        /// The highest of the ids.
        highest: SchemaId,
    },
    /// Changes nothing. The index in the response covers every change that was acknowledged before
    /// the request.
    ReadIndex,
}

impl SchemaChange {
    /// Returns whether the change can assign a schema id.
    pub const fn issues_ids(&self) -> bool {
        matches!(self, Self::Register(_))
    }
}

/// The configuration of a subject or a context.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RegistryConfig {
    /// The compatibility level.
    pub level: Option<CompatibilityLevel>,
    /// The other settings.
    pub options: RegistryOptions,
}

impl RegistryConfig {
    /// Returns what has been set for a subject or context, or for the default context if it is `None`.
    pub fn of(schemas: &SchemasImage, subject: Option<&SubjectName>) -> Self {
        let name = subject.map(SubjectName::as_str);
        Self {
            level: schemas.level(name),
            options: schemas.options(name).unwrap_or_default(),
        }
    }
}

/// A schema that a broker has parsed and checked.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RegisterSchema {
    /// The subject.
    pub subject: SubjectName,
    /// The schema.
    pub definition: SchemaDefinition,
    /// The state against which the broker checked the schema. It must still be current.
    pub basis: RegistrationBasis,
    /// The id to keep. The mode `IMPORT` requires it, and otherwise only a mirror may give it.
    pub id: Option<SchemaId>,
    /// The version to keep, or `None` for the next one. Outside `IMPORT` it must be the next one.
    pub version: Option<SchemaVersion>,
    /// The GUID to keep, or `None` to derive it from the definition. It applies only with `id`.
    pub guid: Option<SchemaGuid>,
    /// Whether a mirror imports the version, which it may also do in the mode `READWRITE`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_mirrored: bool,
}

/// The response to a [`SchemaChange`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SchemaChanged {
    /// The outcome. A rejection is not an HTTP error, because the broker needs its index too.
    pub result: Result<SchemaOutcome, SchemaRejection>,
    /// An image includes the change, or the cause of the rejection, once its position has reached
    /// this index.
    pub index: u64,
}

/// The outcome of an accepted [`SchemaChange`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum SchemaOutcome {
    /// The schema is a version of the subject. It is live, unless the request repeats the import of
    /// a version that has been soft-deleted since.
    Registered {
        /// The schema's id.
        id: SchemaId,
        /// The schema's GUID.
        guid: SchemaGuid,
        /// The version.
        version: SchemaVersion,
        /// Whether this request added or restored the version.
        created: bool,
    },
    /// These versions were deleted, in ascending order.
    Deleted(Vec<SchemaVersion>),
    /// The level or mode has the requested value, or the request only read the index.
    Done,
}

/// The reason why the active controller rejected a [`SchemaChange`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[error("{message}")]
pub struct SchemaRejection {
    /// The kind of the problem.
    pub kind: SchemaRejectionKind,
    /// The cause and the remedy.
    pub message: String,
}

/// The kinds of [`SchemaRejection`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum SchemaRejectionKind {
    /// The basis of a registration is outdated. The broker must check the schema again.
    Conflict,
    /// The subject has no versions.
    SubjectNotFound,
    /// The subject does not have the version.
    VersionNotFound,
    /// All versions of the subject are soft-deleted already.
    SubjectSoftDeleted,
    /// The subject has live versions, so it cannot be deleted permanently.
    SubjectNotSoftDeleted,
    /// The version is soft-deleted already.
    VersionSoftDeleted,
    /// The version is live, so it cannot be deleted permanently.
    VersionNotSoftDeleted,
    /// A reference names a version that does not exist or is soft-deleted.
    ReferenceNotFound,
    /// The requested version is not positive, or not the next one.
    InvalidVersion,
    /// The mode or `metadata.version` forbids the change, or an imported version is in use.
    NotPermitted,
    /// Another schema refers to a version that would be deleted.
    StillReferenced,
    /// An imported id or GUID is invalid or belongs to another schema.
    IdMismatch,
    /// The schema or the registry would exceed its limit.
    TooLarge,
}

impl SchemaRejectionKind {
    /// Returns the `error_code` of Confluent's API, whose first three digits are the HTTP status.
    /// A conflict counts as a timeout, because a client sees it only if all retries conflict.
    pub const fn error_code(self) -> u32 {
        match self {
            Self::SubjectNotFound => 40401,
            Self::VersionNotFound => 40402,
            Self::SubjectSoftDeleted => 40404,
            Self::SubjectNotSoftDeleted => 40405,
            Self::VersionSoftDeleted => 40406,
            Self::VersionNotSoftDeleted => 40407,
            Self::ReferenceNotFound | Self::InvalidVersion => 42201,
            Self::NotPermitted | Self::IdMismatch => 42205,
            Self::StillReferenced => 42206,
            Self::TooLarge => 42209,
            Self::Conflict => 50002,
        }
    }
}
