//! Data contracts: the `metadata` and the `ruleSet` of a schema, with the rules by which Confluent's
//! registry validates and merges them. Clients execute the rules; the registry only keeps them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde::de::{DeserializeOwned, Error as _};
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::value::RawValue;
use trimaran_types::schemas::{RegistryOptions, SchemaDefinition, SchemaVersion};

const VERSION_PROPERTY: &str = "confluent:version";
const RESERVED_PROPERTY: &str = "confluent:reserved";
const RULE_NAME_CHARACTERS_MAX: usize = 256;

/// Tags and properties.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, expecting = "an object")]
pub struct Metadata {
    #[serde(
        deserialize_with = "nullable",
        skip_serializing_if = "BTreeMap::is_empty"
    )]
    tags: BTreeMap<String, BTreeSet<String>>,
    #[serde(
        deserialize_with = "scalars",
        skip_serializing_if = "BTreeMap::is_empty"
    )]
    properties: BTreeMap<String, String>,
    #[serde(
        deserialize_with = "nullable",
        skip_serializing_if = "BTreeSet::is_empty"
    )]
    sensitive: BTreeSet<String>,
}

/// The rules of a schema.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase", expecting = "an object")]
pub struct RuleSet {
    #[serde(deserialize_with = "nullable", skip_serializing_if = "Vec::is_empty")]
    migration_rules: Vec<Rule>,
    #[serde(deserialize_with = "nullable", skip_serializing_if = "Vec::is_empty")]
    domain_rules: Vec<Rule>,
    #[serde(deserialize_with = "nullable", skip_serializing_if = "Vec::is_empty")]
    encoding_rules: Vec<Rule>,
    #[serde(skip_serializing_if = "Option::is_none")]
    enable_at: Option<Environment>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase", expecting = "a rule")]
struct Rule {
    #[serde(deserialize_with = "nullable")]
    name: String,
    #[serde(
        deserialize_with = "nullable",
        skip_serializing_if = "String::is_empty"
    )]
    doc: String,
    #[serde(deserialize_with = "nullable")]
    kind: RuleKind,
    #[serde(deserialize_with = "nullable")]
    mode: RuleMode,
    #[serde(rename = "type")]
    executor: Option<String>,
    #[serde(
        deserialize_with = "nullable",
        skip_serializing_if = "BTreeSet::is_empty"
    )]
    tags: BTreeSet<String>,
    #[serde(
        deserialize_with = "scalars",
        skip_serializing_if = "BTreeMap::is_empty"
    )]
    params: BTreeMap<String, String>,
    #[serde(
        deserialize_with = "nullable",
        skip_serializing_if = "String::is_empty"
    )]
    expr: String,
    #[serde(
        deserialize_with = "nullable",
        skip_serializing_if = "String::is_empty"
    )]
    on_success: String,
    #[serde(
        deserialize_with = "nullable",
        skip_serializing_if = "String::is_empty"
    )]
    on_failure: String,
    #[serde(deserialize_with = "nullable")]
    disabled: bool,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
enum RuleKind {
    #[default]
    Transform,
    Condition,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
enum RuleMode {
    Upgrade,
    Downgrade,
    UpDown,
    Write,
    Read,
    #[default]
    WriteRead,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
enum Environment {
    All,
    Client,
    Gateway,
    Server,
    None,
}

fn nullable<'de, D: Deserializer<'de>, T: Deserialize<'de> + Default>(
    input: D,
) -> Result<T, D::Error> {
    Option::deserialize(input).map(Option::unwrap_or_default)
}

/// Reads a map of strings. Numbers and booleans become strings, as they do in Confluent's registry.
fn scalars<'de, D: Deserializer<'de>>(input: D) -> Result<BTreeMap<String, String>, D::Error> {
    let values: BTreeMap<String, Box<RawValue>> = nullable(input)?;
    let convert = |(key, value): (String, Box<RawValue>)| match value.get().as_bytes()[0] {
        b'"' => Ok((
            key,
            serde_json::from_str(value.get()).map_err(D::Error::custom)?,
        )),
        b'{' | b'[' | b'n' => Err(D::Error::custom(format!(
            "the value of '{key:.64}' must be a string"
        ))),
        _ => Ok((key, value.get().to_owned())),
    };
    values.into_iter().map(convert).collect()
}

/// One of the two parts of a [`Contract`].
pub trait ContractPart: Serialize + DeserializeOwned {
    /// Returns this part with the entries of `other`, which replace those of the same name.
    #[must_use]
    fn merged(self, other: Self) -> Self;

    /// Checks the conditions that the structure does not express.
    fn validate(&self) -> Result<(), String> {
        Ok(())
    }

    /// Reads a stored part. An earlier release may have stored one that no client can read, which
    /// counts as absent.
    fn from_stored(text: Option<&str>) -> Option<Self> {
        serde_json::from_str(text?).ok()
    }

    /// Returns the JSON that the registry stores. Equal parts have the same text.
    fn to_stored(&self) -> Arc<str> {
        serde_json::to_string(self)
            .expect("all keys are strings")
            .into()
    }
}

impl ContractPart for Metadata {
    fn merged(mut self, other: Self) -> Self {
        self.tags.extend(other.tags);
        self.properties.extend(other.properties);
        self.sensitive.extend(other.sensitive);
        self
    }
}

impl ContractPart for RuleSet {
    fn merged(self, other: Self) -> Self {
        let merge = |mut rules: Vec<Rule>, others: Vec<Rule>| {
            let names: BTreeSet<&str> = others.iter().map(|it| it.name.as_str()).collect();
            rules.retain(|it| !names.contains(it.name.as_str()));
            rules.extend(others);
            rules
        };
        Self {
            migration_rules: merge(self.migration_rules, other.migration_rules),
            domain_rules: merge(self.domain_rules, other.domain_rules),
            encoding_rules: merge(self.encoding_rules, other.encoding_rules),
            enable_at: other.enable_at.or(self.enable_at),
        }
    }

    fn validate(&self) -> Result<(), String> {
        let mut names = BTreeSet::new();
        for (index, rule) in self.rules().enumerate() {
            let problem = match names.insert(&rule.name) {
                true => rule.problem(index < self.migration_rules.len()),
                false => Some("has the name of another rule"),
            };
            if let Some(problem) = problem {
                return Err(format!("the rule '{:.64}' {problem}", rule.name));
            }
        }
        Ok(())
    }
}

impl RuleSet {
    fn rules(&self) -> impl Iterator<Item = &Rule> {
        self.migration_rules
            .iter()
            .chain(&self.domain_rules)
            .chain(&self.encoding_rules)
    }

    /// Returns whether a rule has this `type`.
    pub fn has_type(&self, name: &str) -> bool {
        self.rules().any(|it| it.executor.as_deref() == Some(name))
    }
}

impl Rule {
    fn problem(&self, is_migration: bool) -> Option<&'static str> {
        use RuleMode::{Downgrade, UpDown, Upgrade, WriteRead};
        let has_valid_name = self
            .name
            .starts_with(|it: char| it.is_alphabetic() || it == '_')
            && self
                .name
                .chars()
                .all(|it| it.is_alphanumeric() || it == '_' || it == '-')
            && self.name.chars().count() <= RULE_NAME_CHARACTERS_MAX;
        let has_two_actions = self.on_success.contains(',') || self.on_failure.contains(',');
        Some(
            match (
                is_migration,
                matches!(self.mode, Upgrade | Downgrade | UpDown),
            ) {
                _ if !has_valid_name => "needs a name of up to 256 letters, digits, '_' and '-'",
                _ if self.executor.is_none() => "has no type",
                (true, false) => "needs the mode UPGRADE, DOWNGRADE or UPDOWN",
                (false, true) => "needs the mode WRITE, READ or WRITEREAD",
                _ if has_two_actions && !matches!(self.mode, UpDown | WriteRead) => {
                    "has two actions, which needs the mode WRITEREAD or UPDOWN"
                }
                _ => return None,
            },
        )
    }
}

/// The metadata and the rules of a schema. An absent part is inherited, and an empty one is not.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Contract {
    /// The tags and properties.
    pub metadata: Option<Metadata>,
    /// The rules.
    pub rule_set: Option<RuleSet>,
}

impl Contract {
    /// Returns the contract of a stored schema.
    pub fn of(definition: &SchemaDefinition) -> Self {
        Self {
            metadata: Metadata::from_stored(definition.metadata.as_deref()),
            rule_set: RuleSet::from_stored(definition.rule_set.as_deref()),
        }
    }

    /// Returns the contract of a new version: each part is this one or else the previous version's,
    /// between the configured default and override.
    #[must_use]
    pub fn completed(self, previous: Self, options: &RegistryOptions) -> Self {
        fn layered<T: ContractPart>(
            default: Option<&str>,
            own: Option<T>,
            forced: Option<&str>,
        ) -> Option<T> {
            [T::from_stored(default), own, T::from_stored(forced)]
                .into_iter()
                .flatten()
                .reduce(T::merged)
        }
        Self {
            metadata: layered(
                options.default_metadata.as_deref(),
                self.metadata.or(previous.metadata),
                options.override_metadata.as_deref(),
            ),
            rule_set: layered(
                options.default_rule_set.as_deref(),
                self.rule_set.or(previous.rule_set),
                options.override_rule_set.as_deref(),
            ),
        }
    }

    /// Returns a property of the metadata.
    pub fn property(&self, name: &str) -> Option<&str> {
        self.metadata
            .as_ref()?
            .properties
            .get(name)
            .map(String::as_str)
    }

    /// Returns the names that `confluent:reserved` forbids for fields.
    pub fn reserved_fields(&self) -> BTreeSet<&str> {
        let names = self
            .property(RESERVED_PROPERTY)
            .unwrap_or_default()
            .split(',');
        names.map(str::trim).filter(|it| !it.is_empty()).collect()
    }

    /// Returns whether the metadata has the property `confluent:version`.
    pub fn has_version(&self) -> bool {
        self.property(VERSION_PROPERTY).is_some()
    }

    /// Sets `confluent:version`, which gives an otherwise equal schema an id of its own.
    pub fn set_version(&mut self, version: SchemaVersion) {
        let properties = &mut self.metadata.get_or_insert_default().properties;
        properties.insert(VERSION_PROPERTY.to_owned(), version.to_string());
    }

    /// Returns whether a lookup with this contract finds `stored`, which belongs to `version`. Either
    /// side may omit `confluent:version`.
    pub fn matches(&self, mut stored: Self, version: SchemaVersion) -> bool {
        match (self.has_version(), stored.has_version()) {
            (true, false) => stored.set_version(version),
            (false, true) => {
                stored.metadata.take_if(|it| {
                    it.properties.remove(VERSION_PROPERTY);
                    self.metadata.is_none() && *it == Metadata::default()
                });
            }
            _ => {}
        }
        *self == stored
    }
}
