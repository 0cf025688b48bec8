//! The messages and error codes of Confluent's Schema Registry API.
//!
//! Unknown fields are ignored, as in Confluent's registry, except in a configuration.

use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use trimaran_types::schemas::SchemaType;

/// The media type of the API. Plain JSON is accepted too.
pub const MEDIA_TYPE: &str = "application/vnd.schemaregistry.v1+json";

/// The values of `error_code`. The first three digits are the HTTP status.
pub mod error_codes {
    /// The subject does not exist.
    pub const SUBJECT_NOT_FOUND: u32 = 40401;
    /// The subject has no such version.
    pub const VERSION_NOT_FOUND: u32 = 40402;
    /// No schema has this id, GUID or content.
    pub const SCHEMA_NOT_FOUND: u32 = 40403;
    /// The subject has no compatibility level of its own.
    pub const LEVEL_NOT_CONFIGURED: u32 = 40408;
    /// The subject has no mode of its own.
    pub const MODE_NOT_CONFIGURED: u32 = 40409;
    /// The schema is incompatible with a version of the subject.
    pub const INCOMPATIBLE_SCHEMA: u32 = 409;
    /// The schema or one of its references is invalid.
    pub const INVALID_SCHEMA: u32 = 42201;
    /// The version is neither a positive number nor `latest`.
    pub const INVALID_VERSION: u32 = 42202;
    /// The compatibility level is unknown.
    pub const INVALID_LEVEL: u32 = 42203;
    /// The mode is unknown.
    pub const INVALID_MODE: u32 = 42204;
    /// The mode or the state of the registry does not permit the operation.
    pub const OPERATION_NOT_PERMITTED: u32 = 42205;
    /// The subject name is invalid.
    pub const INVALID_SUBJECT: u32 = 42208;
    /// The schema exceeds a size limit.
    pub const SCHEMA_TOO_LARGE: u32 = 42209;
    /// The rule set is invalid.
    pub const INVALID_RULE_SET: u32 = 42210;
    /// The context still has subjects.
    pub const CONTEXT_NOT_EMPTY: u32 = 42211;
    /// A field or a parameter is invalid, or selects a feature that Trimaran lacks.
    pub const UNPROCESSABLE: u32 = 422;
}

/// A schema's reference to a version of another subject.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ReferenceData {
    /// The name by which the schema refers to it: an Avro full name, an import path or a `$ref`.
    pub name: String,
    /// The subject of the referenced schema.
    pub subject: String,
    /// The version in that subject. In a request, -1 selects the latest one.
    pub version: i32,
}

/// The body of a request to register, look up or check a schema.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct SchemaBody {
    /// The schema's text. A Protobuf schema may also be a base64 `FileDescriptorProto`. A
    /// registration without it changes only the metadata or rules of the latest version.
    #[serde(default, deserialize_with = "text_or_null")]
    pub schema: String,
    /// The format; default `AVRO`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub schema_type: Option<SchemaType>,
    /// The schemas that this one refers to.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub references: Option<Vec<ReferenceData>>,
    /// The id to assign, in the mode `IMPORT` only. A negative number means none, and so does zero
    /// without a version.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub id: Option<i32>,
    /// The version to assign. Outside the mode `IMPORT` it must be the next one, which is also what
    /// zero or a negative number means.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<i32>,
    /// The GUID to assign. It applies only together with `id`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub guid: Option<String>,
    /// Whether a soft-deleted version with this `id` and `version` stays deleted. Otherwise the
    /// import restores it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deleted: Option<bool>,
    /// Tags and properties; default: those of the latest version.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(deserialize_with = "super::lenient::optional_json")]
    pub metadata: Option<Value>,
    /// Rules for clients to execute; default: those of the latest version.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(deserialize_with = "super::lenient::optional_json")]
    pub rule_set: Option<Value>,
    /// Not supported; it must be empty.
    #[serde(default, skip_serializing)]
    #[cfg_attr(feature = "schema", schemars(skip))]
    pub schema_tags_to_add: Option<Vec<IgnoredAny>>,
    /// Not supported; it must be empty.
    #[serde(default, skip_serializing)]
    #[cfg_attr(feature = "schema", schemars(skip))]
    pub schema_tags_to_remove: Option<Vec<IgnoredAny>>,
    /// Not supported; it must be false.
    #[serde(default, skip_serializing)]
    #[cfg_attr(feature = "schema", schemars(skip))]
    pub propagate_schema_tags: Option<bool>,
}

fn text_or_null<'de, D: serde::Deserializer<'de>>(input: D) -> Result<String, D::Error> {
    Option::deserialize(input).map(Option::unwrap_or_default)
}

/// A registered schema.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct SchemaData {
    /// The subject. It is absent in the response to a lookup by id or GUID.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub subject: Option<String>,
    /// The version in the subject. It is absent in the response to a lookup by id or GUID.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<i32>,
    /// The id, which equal schemas share across subjects.
    #[serde(default)]
    pub id: i32,
    /// The hash of the schema, its references, its metadata and its rules, as a UUID.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub guid: Option<String>,
    /// The format.
    #[serde(default)]
    pub schema_type: SchemaType,
    /// The schemas that this one refers to.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub references: Vec<ReferenceData>,
    /// The tags and properties with which it was registered.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(deserialize_with = "super::lenient::optional_json")]
    pub metadata: Option<Value>,
    /// The rules with which it was registered.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(deserialize_with = "super::lenient::optional_json")]
    pub rule_set: Option<Value>,
    /// The canonical text, or with `format=serialized` a Protobuf schema's base64 descriptor.
    pub schema: String,
    /// Whether the version is soft-deleted. It is absent if false.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub deleted: bool,
    /// The highest id of the context, with `fetchMaxId=true`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_id: Option<i32>,
    /// The aliases of the subject, with `aliases=true`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub aliases: Vec<String>,
}

/// A version of a subject.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct SubjectVersionData {
    /// The subject.
    pub subject: String,
    /// The version.
    pub version: i32,
}

/// The result of a compatibility check.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct CompatibilityData {
    /// Whether the schema satisfies the subject's compatibility level.
    pub is_compatible: bool,
    /// The incompatibilities, each with its field and rule. Only `verbose=true` returns them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub messages: Option<Vec<String>>,
}

/// An id of a schema.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ContextIdData {
    /// The context of the id.
    pub context: String,
    /// The id.
    pub id: i32,
}

/// The configuration other than the compatibility level.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct OptionsData {
    /// The subject that this name stands for. It is not inherited.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub alias: Option<String>,
    /// Whether schemas are normalised although a request does not ask for that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub normalize: Option<bool>,
    /// Whether the property `confluent:reserved` is enforced.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub validate_fields: Option<bool>,
    /// Whether the names and defaults of new Avro schemas are checked, which they are by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub validate_new_schemas: Option<bool>,
    /// How strictly JSON Schemas are compared.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub compatibility_policy: Option<String>,
    /// A property of the metadata. Only versions with the same value must be compatible.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub compatibility_group: Option<String>,
    /// The metadata to which a new version adds its own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub default_metadata: Option<Value>,
    /// The metadata that is added to a new version's own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub override_metadata: Option<Value>,
    /// The rules to which a new version adds its own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub default_rule_set: Option<Value>,
    /// The rules that are added to a new version's own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub override_rule_set: Option<Value>,
}

/// A change of the configuration, and its result. An absent field is unchanged, and null removes it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct SetLevelBody {
    /// `NONE`, or `BACKWARD`, `FORWARD` or `FULL`, each optionally followed by `_TRANSITIVE`.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub compatibility: String,
    /// The other settings.
    #[serde(flatten)]
    pub options: OptionsData,
}

/// The configuration of a subject or a context.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct LevelData {
    /// The level, such as `BACKWARD`.
    pub compatibility_level: String,
    /// The other settings.
    #[serde(flatten)]
    pub options: OptionsData,
}

/// The mode of a subject or of the registry, in requests and responses.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ModeData {
    /// The mode, such as `READWRITE`, `READONLY` or `IMPORT`.
    #[serde(
        default,
        deserialize_with = "text_or_null",
        skip_serializing_if = "String::is_empty"
    )]
    pub mode: String,
    /// With the mode `IMPORT` of a context: the highest id of the source registry. From then on, only an
    /// import can use the ids up to it. The response omits it before `metadata.version` 9.
    #[serde(
        default,
        rename = "reservedId",
        skip_serializing_if = "Option::is_none"
    )]
    pub reserved_id: Option<i32>,
}
