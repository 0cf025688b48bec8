//! `/config`: the compatibility level and the options of a subject or a context.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde_json::value::RawValue;
use trimaran_api::controller::RegistryConfig;
use trimaran_api::rest::schemas::{LevelData, OptionsData, SetLevelBody};
use trimaran_broker_ops::schemas::messages::ConfigField;
use trimaran_broker_rest_common::json::json_response;
use trimaran_broker_rest_common::params::{PathParams, QueryArgs};
use trimaran_broker_rest_common::{Caller, HttpResult};
use trimaran_security::LiteralJson;
use trimaran_types::schemas::RegistryOptions;

use super::request::{self, RegistryBody, flag};

/// Returns a configuration.
pub(super) async fn describe(
    Caller { ops, context, .. }: Caller,
    path: PathParams,
    query: QueryArgs,
) -> HttpResult {
    let subject = request::scope(&path.subject)?;
    let inherit = flag(&query, "defaultToGlobal");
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
        .filter(|level| level.get() != "null")
    {
        body.entry("compatibility".to_owned()).or_insert(level);
    }
    let changes = body.iter().map(|(name, json)| {
        ConfigField {
            name,
            json: json.get(),
        }
        .change()
    });
    let changes = changes.collect::<Result<Vec<_>, _>>()?;
    let change = move |config: &mut RegistryConfig| changes.iter().for_each(|apply| apply(config));
    let config = ops
        .schemas
        .alter_registry_config(&context, subject.as_ref(), Some(&change))
        .await?;
    json_response(&SetLevelBody {
        compatibility: config
            .level
            .map(|level| level.to_string())
            .unwrap_or_default(),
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

fn options_data(options: RegistryOptions) -> OptionsData {
    let json = |text: Option<Arc<str>>| Some(serde_json::from_str::<LiteralJson>(&text?).ok()?.0);
    OptionsData {
        alias: options.alias.map(|alias| alias.to_string()),
        normalize: options.normalize,
        validate_fields: options.validate_fields,
        validate_new_schemas: options.validate_new_schemas,
        compatibility_policy: options
            .compatibility_policy
            .map(|policy| policy.to_string()),
        compatibility_group: options.compatibility_group.map(|group| group.to_string()),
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
