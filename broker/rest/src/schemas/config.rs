//! `/config`: the compatibility level and the options of a subject or a context.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::de::DeserializeOwned;
use serde_json::value::RawValue;
use trimaran_api::ApiError;
use trimaran_api::controller::RegistryConfig;
use trimaran_api::rest::schemas::{LevelData, OptionsData, SetLevelBody, error_codes};
use trimaran_broker_ops::schemas::ConfigChange;
use trimaran_broker_ops::schemas::contract::{ContractPart, Metadata, RuleSet};
use trimaran_security::LiteralJson;
use trimaran_types::schemas::{InvalidSchemaValue, RegistryOptions};

use super::request::{self, RegistryBody, flag, unprocessable};
use crate::cluster_changes::json_response;
use crate::params::{PathParams, QueryArgs};
use crate::{Caller, HttpResult};

/// The maximum size of one field's JSON.
const FIELD_BYTES_MAX: usize = 64 * 1024;

/// Returns a configuration.
pub(super) async fn describe(
    Caller { ops, context, .. }: Caller,
    path: PathParams,
    query: QueryArgs,
) -> HttpResult {
    let (subject, inherit) = (
        request::scope(&path.subject)?,
        flag(&query, "defaultToGlobal"),
    );
    config_response(
        ops.schemas
            .describe_registry_config(&context, subject.as_ref(), inherit)
            .await?,
    )
}

/// Changes the fields that the body has.
pub(super) async fn update(
    Caller { ops, context, .. }: Caller,
    path: PathParams,
    RegistryBody(mut body): RegistryBody<BTreeMap<String, Box<RawValue>>>,
) -> HttpResult {
    let subject = request::scope(&path.subject)?;
    // Some clients send the field of the response to a GET, alone or beside the other one.
    if let Some(level) = body
        .remove("compatibilityLevel")
        .filter(|it| it.get() != "null")
    {
        body.entry("compatibility".to_owned()).or_insert(level);
    }
    let changes = body.iter().map(|(name, json)| {
        Field {
            name,
            json: json.get(),
        }
        .change()
    });
    let changes = changes.collect::<Result<Vec<_>, _>>()?;
    let change = move |config: &mut RegistryConfig| changes.iter().for_each(|it| it(config));
    let config = ops
        .schemas
        .alter_registry_config(&context, subject.as_ref(), Some(&change))
        .await?;
    json_response(&SetLevelBody {
        compatibility: config.level.map(|it| it.to_string()).unwrap_or_default(),
        options: options_data(config.options),
    })
}

/// Removes a configuration, and returns it.
pub(super) async fn remove(Caller { ops, context, .. }: Caller, path: PathParams) -> HttpResult {
    let subject = request::scope(&path.subject)?;
    config_response(
        ops.schemas
            .alter_registry_config(&context, subject.as_ref(), None)
            .await?,
    )
}

/// A field of a request. Null removes its setting.
#[derive(Clone, Copy)]
struct Field<'a> {
    name: &'a str,
    json: &'a str,
}

impl Field<'_> {
    fn change(self) -> Result<Box<ConfigChange>, ApiError> {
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
        Ok(request::contract_part::<T>(self.name, value)?.map(|it| it.to_stored()))
    }
}

fn options_data(options: RegistryOptions) -> OptionsData {
    let json = |text: Option<Arc<str>>| Some(serde_json::from_str::<LiteralJson>(&text?).ok()?.0);
    OptionsData {
        alias: options.alias.map(|it| it.to_string()),
        normalize: options.normalize,
        validate_fields: options.validate_fields,
        validate_new_schemas: options.validate_new_schemas,
        compatibility_policy: options.compatibility_policy.map(|it| it.to_string()),
        compatibility_group: options.compatibility_group.map(|it| it.to_string()),
        default_metadata: json(options.default_metadata),
        override_metadata: json(options.override_metadata),
        default_rule_set: json(options.default_rule_set),
        override_rule_set: json(options.override_rule_set),
    }
}

fn config_response(config: RegistryConfig) -> HttpResult {
    json_response(&LevelData {
        compatibility_level: config.level.unwrap_or_default().to_string(),
        options: options_data(config.options),
    })
}
