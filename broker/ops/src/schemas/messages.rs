//! Converts the messages of Confluent's API, which come from a client or from the source of a mirror.

use std::sync::Arc;

use serde::de::DeserializeOwned;
use serde_json::Value;
use trimaran_api::ApiError;
use trimaran_api::controller::RegistryConfig;
use trimaran_api::rest::schemas::{ReferenceData, SchemaBody, error_codes};
use trimaran_schemas::contract::{Contract, ContractPart, Metadata, RuleSet};
use trimaran_security::LiteralJson;
use trimaran_types::schemas::{
    InvalidSchemaValue, SchemaGuid, SchemaId, SchemaVersion, SubjectName,
};

use super::{
    ConfigChange, ImportedIdentity, SchemaSubmission, SubmittedReference, VersionSelector,
};

/// The maximum size of one field's JSON.
const FIELD_BYTES_MAX: usize = 64 * 1024;

/// Returns the id, version and GUID that a body asks for.
///
/// # Errors
/// Fails if the GUID is malformed.
pub fn imported_identity(body: &SchemaBody) -> Result<ImportedIdentity, ApiError> {
    // Go clients send 0 for fields that they have not set, so the id 0 counts only with a version.
    let version = body.version.filter(|it| *it > 0).map(SchemaVersion);
    let id_min = i32::from(version.is_none());
    let id = body.id.filter(|id| *id >= id_min).map(SchemaId);
    let guid = body.guid.as_deref().filter(|_| id.is_some());
    let guid = guid.map(str::parse::<SchemaGuid>).transpose();
    Ok(ImportedIdentity {
        is_latest: body.version == Some(-1),
        is_deleted: body.deleted == Some(true),
        is_mirrored: false,
        id,
        version,
        guid: guid
            .map_err(|error| ApiError::new(error_codes::INVALID_SCHEMA, error.to_string()))?,
    })
}

/// Returns the schema in a body.
///
/// # Errors
/// Fails if the schema is missing, or if a field is malformed or unsupported.
pub fn submission(body: SchemaBody, normalize: bool) -> Result<SchemaSubmission, ApiError> {
    let mut edits = [&body.schema_tags_to_add, &body.schema_tags_to_remove]
        .into_iter()
        .flatten();
    if edits.any(|it| !it.is_empty()) || body.propagate_schema_tags == Some(true) {
        let message = "`schemaTagsToAdd`, `schemaTagsToRemove` and `propagateSchemaTags` are not \
                       supported; put the tags into the schema or into `metadata.tags`";
        return Err(unprocessable(message.to_owned()));
    }
    // A misspelt `schema` must not succeed as a copy of the latest version.
    if body.schema.trim().is_empty() && body.metadata.is_none() && body.rule_set.is_none() {
        let message = "invalid request body: `schema` is missing or empty";
        return Err(ApiError::new(
            error_codes::INVALID_SCHEMA,
            message.to_owned(),
        ));
    }
    let references = body.references.into_iter().flatten().map(reference);
    Ok(SchemaSubmission {
        schema_type: body.schema_type.unwrap_or_default(),
        text: body.schema.into(),
        references: references.collect::<Result<_, _>>()?,
        contract: Contract {
            metadata: contract_part("metadata", body.metadata)?,
            rule_set: contract_part("ruleSet", body.rule_set)?,
        },
        normalize,
    })
}

/// Converts metadata or rules. Clients could not read a schema with a malformed part.
fn contract_part<T: ContractPart>(
    field: &str,
    value: Option<Value>,
) -> Result<Option<T>, ApiError> {
    let malformed = |cause: &str| {
        ApiError::new(
            error_codes::INVALID_SCHEMA,
            format!("invalid request body: `{field}` {cause:.300}"),
        )
    };
    let part: T = match value {
        None => return Ok(None),
        Some(Value::Object(members)) => serde_json::from_value(members.into())
            .map_err(|error| malformed(&format!("is malformed: {error}")))?,
        Some(_) => return Err(malformed("must be an object or null")),
    };
    part.validate().map_err(|cause| {
        ApiError::new(
            error_codes::INVALID_RULE_SET,
            format!("invalid `{field}`: {cause}"),
        )
    })?;
    Ok(Some(part))
}

/// Returns the error for an invalid or unsupported field.
pub fn unprocessable(message: String) -> ApiError {
    ApiError::new(error_codes::UNPROCESSABLE, message)
}

fn reference(data: ReferenceData) -> Result<SubmittedReference, ApiError> {
    let invalid = |error: ApiError| {
        let message = format!(
            "invalid reference '{:.200}': {}",
            data.name, error.body.message
        );
        ApiError::new(error_codes::INVALID_SCHEMA, message)
    };
    Ok(SubmittedReference {
        subject: subject(&data.subject).map_err(invalid)?,
        version: version(&data.version.to_string()).map_err(invalid)?,
        name: data.name,
    })
}

/// Parses the name of a subject.
///
/// # Errors
/// Fails if the name is invalid.
pub fn subject(text: &str) -> Result<SubjectName, ApiError> {
    SubjectName::new(text)
        .map_err(|error| ApiError::new(error_codes::INVALID_SUBJECT, error.to_string()))
}

/// Parses a version number or `latest`.
///
/// # Errors
/// Fails for any other text.
pub fn version(text: &str) -> Result<VersionSelector, ApiError> {
    match text.parse::<i32>() {
        Ok(-1) => Ok(VersionSelector::Latest),
        Ok(number @ 1..) => Ok(VersionSelector::Number(SchemaVersion(number))),
        _ if text.eq_ignore_ascii_case("latest") => Ok(VersionSelector::Latest),
        _ => Err(ApiError::new(
            error_codes::INVALID_VERSION,
            format!("invalid version '{text:.64}'; expected a positive 32-bit integer or 'latest'"),
        )),
    }
}

/// A field of a configuration. Null removes its setting.
#[derive(Debug, Clone, Copy)]
pub struct ConfigField<'a> {
    pub name: &'a str,
    pub json: &'a str,
}

impl ConfigField<'_> {
    /// Returns the change that sets this field.
    ///
    /// # Errors
    /// Fails if the field is unsupported, or its value is invalid.
    pub fn change(self) -> Result<Box<ConfigChange>, ApiError> {
        fn set<T: Clone + Send + Sync + 'static>(
            value: T,
            place: fn(&mut RegistryConfig) -> &mut T,
        ) -> Box<ConfigChange> {
            Box::new(move |config| *place(config) = value.clone())
        }
        Ok(match self.name {
            "compatibility" => set(self.parsed(error_codes::INVALID_LEVEL)?, |it| &mut it.level),
            "alias" if self.json == r#""""# => set(None, |it| &mut it.options.alias),
            "alias" => set(self.parsed(error_codes::INVALID_SUBJECT)?, |it| {
                &mut it.options.alias
            }),
            "normalize" => set(self.value()?, |it| &mut it.options.normalize),
            "validateFields" => set(self.value()?, |it| &mut it.options.validate_fields),
            "validateNewSchemas" => set(self.value()?, |it| &mut it.options.validate_new_schemas),
            "compatibilityPolicy" => set(self.parsed(error_codes::INVALID_LEVEL)?, |it| {
                &mut it.options.compatibility_policy
            }),
            "compatibilityGroup" => set(self.value()?, |it| &mut it.options.compatibility_group),
            "defaultMetadata" => set(self.part::<Metadata>()?, |it| {
                &mut it.options.default_metadata
            }),
            "overrideMetadata" => set(self.part::<Metadata>()?, |it| {
                &mut it.options.override_metadata
            }),
            "defaultRuleSet" => set(self.part::<RuleSet>()?, |it| {
                &mut it.options.default_rule_set
            }),
            "overrideRuleSet" => set(self.part::<RuleSet>()?, |it| {
                &mut it.options.override_rule_set
            }),
            // Clients send these values for the features that they do not use.
            _ if matches!(self.json, "null" | "false" | r#""""#) => Box::new(|_| {}),
            name => {
                return Err(unprocessable(format!(
                    "the configuration field `{name:.64}` is not supported"
                )));
            }
        })
    }

    fn value<T: DeserializeOwned>(self) -> Result<Option<T>, ApiError> {
        let Self { name, json } = self;
        if json.len() > FIELD_BYTES_MAX {
            return Err(unprocessable(format!(
                "`{name}` exceeds {FIELD_BYTES_MAX} bytes"
            )));
        }
        // Confluent's registry accepts a boolean in a string.
        let unquoted = |error| serde_json::from_str(json.trim_matches('"')).map_err(|_| error);
        serde_json::from_str(json)
            .or_else(unquoted)
            .map_err(|error| unprocessable(format!("invalid `{name}`: {error}")))
    }

    fn parsed<T: std::str::FromStr<Err = InvalidSchemaValue>>(
        self,
        error_code: u32,
    ) -> Result<Option<T>, ApiError> {
        let parsed = self
            .value::<String>()?
            .map(|it| it.parse::<T>())
            .transpose();
        parsed.map_err(|error| ApiError::new(error_code, error.to_string()))
    }

    fn part<T: ContractPart>(self) -> Result<Option<Arc<str>>, ApiError> {
        let value = self.value::<LiteralJson>()?.map(|it| it.0);
        Ok(contract_part::<T>(self.name, value)?.map(|it| it.to_stored()))
    }
}
