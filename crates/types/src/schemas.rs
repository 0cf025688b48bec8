//! The values of the schema registry: ids, subjects, references, compatibility levels and modes.
//!
//! They serialise as Confluent's API spells them.

use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::limits::SUBJECT_NAME_BYTES_MAX;

/// The maximum number of characters of an invalid value to include in an error.
const ECHOED_CHARACTERS_MAX: usize = 64;

/// The error for a string that is not a value of the expected kind.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("invalid {kind} {text:?}; expected {expected}")]
pub struct InvalidSchemaValue {
    kind: &'static str,
    text: String,
    expected: String,
}

impl InvalidSchemaValue {
    fn new(kind: &'static str, text: &str, expected: impl Into<String>) -> Self {
        Self {
            kind,
            text: text.chars().take(ECHOED_CHARACTERS_MAX).collect(),
            expected: expected.into(),
        }
    }
}

/// Defines enums that have the same names in `Display`, `FromStr` and serde.
macro_rules! named_enums {
    ($($(#[$about:meta])* $name:ident, $kind:literal {
        $($(#[$variant_about:meta])* $variant:ident = $text:literal,)*
    })*) => {$(
        $(#[$about])*
        #[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
        #[derive(
            Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize,
            Deserialize,
        )]
        pub enum $name {
            $($(#[$variant_about])* #[serde(rename = $text)] $variant,)*
        }

        impl $name {
            /// All values.
            pub const ALL: &'static [Self] = &[$(Self::$variant),*];

            /// Returns the name in Confluent's API.
            pub const fn name(self) -> &'static str {
                match self { $(Self::$variant => $text),* }
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.pad(self.name())
            }
        }

        impl FromStr for $name {
            type Err = InvalidSchemaValue;

            /// Parses a name in any case.
            fn from_str(text: &str) -> Result<Self, Self::Err> {
                let mut values = Self::ALL.iter().copied();
                values.find(|value| value.name().eq_ignore_ascii_case(text)).ok_or_else(|| {
                    let names = [$($text),*].join(", ");
                    InvalidSchemaValue::new($kind, text, format!("one of {names}"))
                })
            }
        }
    )*};
}

named_enums! {
    /// The language in which a schema is written.
    SchemaType, "schema type" {
        /// Apache Avro.
        #[default]
        Avro = "AVRO",
        /// Protocol Buffers.
        Protobuf = "PROTOBUF",
        /// JSON Schema.
        Json = "JSON",
    }

    /// The compatibility that a new version must have with the live versions of its subject.
    CompatibilityLevel, "compatibility level" {
        /// Any schema is accepted.
        None = "NONE",
        /// The new version can read the data of the latest one.
        #[default]
        Backward = "BACKWARD",
        /// The new version can read the data of all versions.
        BackwardTransitive = "BACKWARD_TRANSITIVE",
        /// The latest version can read the data of the new one.
        Forward = "FORWARD",
        /// All versions can read the data of the new one.
        ForwardTransitive = "FORWARD_TRANSITIVE",
        /// The new version and the latest one can read each other's data.
        Full = "FULL",
        /// The new version and every other one can read each other's data.
        FullTransitive = "FULL_TRANSITIVE",
    }

    /// How strictly the objects of JSON Schemas are compared.
    CompatibilityPolicy, "compatibility policy" {
        /// Data may have every property that its schema allows.
        #[default]
        Strict = "STRICT",
        /// Data has only the properties that its schema declares.
        Lenient = "LENIENT",
    }

    /// The changes that a subject, or the whole registry, accepts.
    RegistryMode, "mode" {
        /// Schemas can be registered, and the registry assigns their ids.
        #[default]
        ReadWrite = "READWRITE",
        /// Only the mode can be changed.
        ReadOnly = "READONLY",
        /// Only the mode can be changed. As the global mode, it overrides those of the subjects.
        ReadOnlyOverride = "READONLY_OVERRIDE",
        /// Schemas are registered with given ids, and without compatibility checks.
        Import = "IMPORT",
    }
}

impl CompatibilityLevel {
    /// Returns whether a new version must be able to read the data of earlier ones.
    pub const fn is_backward(self) -> bool {
        !matches!(self, Self::None | Self::Forward | Self::ForwardTransitive)
    }

    /// Returns whether earlier versions must be able to read the data of a new one.
    pub const fn is_forward(self) -> bool {
        !matches!(self, Self::None | Self::Backward | Self::BackwardTransitive)
    }

    /// Returns whether the check covers all live versions instead of only the latest.
    pub const fn is_transitive(self) -> bool {
        matches!(
            self,
            Self::BackwardTransitive | Self::ForwardTransitive | Self::FullTransitive
        )
    }
}

impl RegistryMode {
    /// Returns whether the mode rejects registrations, deletions and changes of the level.
    pub const fn is_read_only(self) -> bool {
        matches!(self, Self::ReadOnly | Self::ReadOnlyOverride)
    }
}

/// The id of a schema, which records carry. It is never negative, and never names two schemas.
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(inline))]
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct SchemaId(pub i32);

impl fmt::Display for SchemaId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// The number of a version within its subject, starting at 1.
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(inline))]
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct SchemaVersion(pub i32);

impl fmt::Display for SchemaVersion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// The 128-bit id of a schema, which record headers carry. Its text form is a hyphenated UUID.
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(inline))]
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct SchemaGuid(#[cfg_attr(feature = "schema", schemars(with = "String"))] pub [u8; 16]);

impl fmt::Display for SchemaGuid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        Uuid::from_bytes(self.0).fmt(f)
    }
}

impl FromStr for SchemaGuid {
    type Err = InvalidSchemaValue;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        Uuid::try_parse(text)
            .map(|uuid| Self(uuid.into_bytes()))
            .map_err(|_| InvalidSchemaValue::new("GUID", text, "a UUID"))
    }
}

impl TryFrom<String> for SchemaGuid {
    type Error = InvalidSchemaValue;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        text.parse()
    }
}

impl From<SchemaGuid> for String {
    fn from(guid: SchemaGuid) -> Self {
        guid.to_string()
    }
}

/// A name space with its own subjects, ids and settings. Its text form is `.` or `.NAME`.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct ContextName(Option<Arc<str>>);

impl ContextName {
    /// The context of the subjects that have no qualifier.
    pub const DEFAULT: Self = Self(None);

    /// Splits `:.CONTEXT:NAME`. Any other text is a name in the default context.
    pub fn split(text: &str) -> (Self, &str) {
        let Some(rest) = text.strip_prefix(":.") else {
            return (Self::DEFAULT, text);
        };
        let (context, name) = rest.split_once(':').unwrap_or((rest, ""));
        (Self((!context.is_empty()).then(|| context.into())), name)
    }

    /// Returns whether this is the default context.
    pub const fn is_default(&self) -> bool {
        self.0.is_none()
    }

    /// Returns the name of a subject as seen from this context. One in another context is unchanged.
    pub fn qualify(&self, subject: &str) -> String {
        let (own, name) = Self::split(subject);
        match own.0.as_ref().or(self.0.as_ref()) {
            Some(context) => format!(":.{context}:{name}"),
            None => name.to_owned(),
        }
    }

    /// Returns the owner of the context's settings, which is `None` for the default context.
    pub fn scope(&self) -> Option<SubjectName> {
        (!self.is_default()).then(|| SubjectName(self.qualify("").into()))
    }
}

impl fmt::Display for ContextName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, ".{}", self.0.as_deref().unwrap_or_default())
    }
}

/// The owner of the settings that apply to every context without its own.
pub const GLOBAL_SCOPE: &str = ":.__GLOBAL:";

/// The name of a subject: 1 to [`SUBJECT_NAME_BYTES_MAX`] bytes without control characters. It starts
/// with `:.CONTEXT:` outside the default context. That qualifier alone owns the context's settings.
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(inline))]
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct SubjectName(Arc<str>);

impl SubjectName {
    /// Validates `name`, and removes the qualifier of the default context (`:.:`) from it.
    ///
    /// # Errors
    /// Fails if the name is empty, too long or reserved, or contains a control character.
    pub fn new(name: &str) -> Result<Self, InvalidSchemaValue> {
        let subject = Self::new_scope(name)?;
        if subject.is_context() {
            return Err(InvalidSchemaValue::new(
                "subject",
                name,
                "a name after the context",
            ));
        }
        Ok(subject)
    }

    /// Works like [`new`](Self::new), but also accepts the qualifier of a context.
    ///
    /// # Errors
    /// Fails as [`new`](Self::new) does.
    pub fn new_scope(text: &str) -> Result<Self, InvalidSchemaValue> {
        let (name, local) = (
            ContextName::DEFAULT.qualify(text),
            ContextName::split(text).1,
        );
        let expected = if !(1..=SUBJECT_NAME_BYTES_MAX).contains(&name.len()) {
            format!("1 to {SUBJECT_NAME_BYTES_MAX} bytes")
        } else if name.chars().any(char::is_control) {
            "a name without control characters".to_owned()
        } else if local.starts_with(":.") || local.starts_with(":*:") {
            "a name in one context".to_owned()
        } else if matches!(local, "*" | "__GLOBAL" | "__EMPTY")
            || name.starts_with(GLOBAL_SCOPE) && !local.is_empty()
        {
            "a name that is not reserved".to_owned()
        } else {
            return Ok(Self(name.into()));
        };
        Err(InvalidSchemaValue::new("subject", text, expected))
    }

    /// Returns the subject's context.
    pub fn context(&self) -> ContextName {
        ContextName::split(&self.0).0
    }

    /// Returns whether this is only the qualifier of a context.
    pub fn is_context(&self) -> bool {
        ContextName::split(&self.0).1.is_empty()
    }

    /// Returns the subject that this name denotes in a reference or an alias within `context`.
    #[must_use]
    pub fn within(&self, context: &ContextName) -> Self {
        match context.is_default() {
            true => self.clone(),
            false => Self(context.qualify(&self.0).into()),
        }
    }

    /// Returns the name as a string slice.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl std::borrow::Borrow<str> for SubjectName {
    fn borrow(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for SubjectName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&self.0)
    }
}

impl FromStr for SubjectName {
    type Err = InvalidSchemaValue;

    fn from_str(name: &str) -> Result<Self, Self::Err> {
        Self::new(name)
    }
}

impl TryFrom<String> for SubjectName {
    type Error = InvalidSchemaValue;

    fn try_from(name: String) -> Result<Self, Self::Error> {
        Self::new_scope(&name)
    }
}

impl From<SubjectName> for String {
    fn from(name: SubjectName) -> Self {
        name.as_str().to_owned()
    }
}

/// A schema's reference to a version of a subject.
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct SchemaReference {
    /// The name that the schema uses: an Avro full name, an import path or a `$ref`.
    pub name: String,
    /// The subject of the referenced schema.
    pub subject: SubjectName,
    /// The version of the referenced schema.
    pub version: SchemaVersion,
}

/// The content of a schema. Two schemas are equal if their definitions are.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SchemaDefinition {
    /// The language of the text.
    pub schema_type: SchemaType,
    /// The canonical text. All clones share it.
    pub text: Arc<str>,
    /// The direct references, in the order in which they were registered.
    pub references: Vec<SchemaReference>,
    /// Confluent's `metadata` as compact JSON.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub metadata: Option<Arc<str>>,
    /// Confluent's `ruleSet` as compact JSON.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rule_set: Option<Arc<str>>,
}

impl SchemaDefinition {
    /// Returns the total length of the text, the metadata, the rules and the names in references.
    pub fn text_bytes(&self) -> usize {
        let optional = self.metadata.iter().chain(&self.rule_set);
        let references = self.references.iter();
        let references = references.map(|it| it.name.len() + it.subject.as_str().len());
        let others: usize = optional.map(|text| text.len()).chain(references).sum();
        self.text.len() + others
    }
}

/// The configuration of a subject or a context, other than its compatibility level. Metadata and
/// rules are compact JSON.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RegistryOptions {
    /// The subject that this name stands for. It is not inherited.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub alias: Option<SubjectName>,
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
    pub compatibility_policy: Option<CompatibilityPolicy>,
    /// A property of the metadata. Only versions with the same value must be compatible.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub compatibility_group: Option<Arc<str>>,
    /// The metadata to which a new version adds its own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub default_metadata: Option<Arc<str>>,
    /// The metadata that is added to a new version's own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub override_metadata: Option<Arc<str>>,
    /// The rules to which a new version adds its own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub default_rule_set: Option<Arc<str>>,
    /// The rules that are added to a new version's own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub override_rule_set: Option<Arc<str>>,
}

impl RegistryOptions {
    /// Returns whether no option is set.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    fn contract_parts(&self) -> impl Iterator<Item = &Arc<str>> {
        [
            &self.default_metadata,
            &self.override_metadata,
            &self.default_rule_set,
            &self.override_rule_set,
        ]
        .into_iter()
        .flatten()
    }

    /// Returns whether new versions receive metadata or rules from these options.
    pub fn has_contract(&self) -> bool {
        self.contract_parts().next().is_some()
    }

    /// Returns the total length of the texts.
    pub fn text_bytes(&self) -> usize {
        let texts = self
            .contract_parts()
            .chain(&self.compatibility_group)
            .map(|it| it.len());
        texts
            .chain(self.alias.iter().map(|it| it.as_str().len()))
            .sum()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn subject_names_are_validated_and_lose_the_default_context() {
        let longest = "x".repeat(SUBJECT_NAME_BYTES_MAX);
        for valid in ["orders-value", "google/type/date.proto", "é b", &longest] {
            assert_eq!(SubjectName::new(valid).unwrap().as_str(), valid);
        }
        assert_eq!(SubjectName::new(":.:a").unwrap().as_str(), "a");
        let too_long = format!("{longest}x");
        for invalid in ["", ":.:", ":.:*", "a\n", "__GLOBAL", &too_long] {
            assert!(SubjectName::new(invalid).is_err(), "{invalid:?}");
        }
    }

    #[test]
    fn subject_keeps_another_context_and_needs_a_name_in_it() {
        let subject = SubjectName::new(":.eu:a").unwrap();
        assert_eq!(subject.as_str(), ":.eu:a");
        assert_eq!(subject.context().to_string(), ".eu");
        assert!(SubjectName::new_scope(":.eu:").unwrap().is_context());
        for invalid in [":.eu:", ":.eu:*", ":.eu::.us:a", ":.__GLOBAL:a"] {
            assert!(SubjectName::new(invalid).is_err(), "{invalid:?}");
        }
    }

    #[test]
    fn guid_is_a_hyphenated_uuid() {
        let text = "00010203-0405-0607-0809-0a0b0c0d0e0f";
        let guid = SchemaGuid([0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15]);
        assert_eq!(text.parse(), Ok(guid));
        assert_eq!(serde_json::to_value(guid).unwrap(), text);
    }

    #[test]
    fn levels_parse_in_any_case_and_state_their_checks() {
        for level in CompatibilityLevel::ALL {
            let name = level.name();
            assert_eq!(name.to_lowercase().parse(), Ok(*level));
            let is_full = name.starts_with("FULL");
            assert_eq!(level.is_backward(), is_full || name.starts_with("BACK"));
            assert_eq!(level.is_forward(), is_full || name.starts_with("FOR"));
            assert_eq!(level.is_transitive(), name.ends_with("TRANSITIVE"));
        }
        assert_eq!(
            "xml".parse::<SchemaType>().unwrap_err().to_string(),
            "invalid schema type \"xml\"; expected one of AVRO, PROTOBUF, JSON"
        );
    }
}
