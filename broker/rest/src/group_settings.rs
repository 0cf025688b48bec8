//! `/v1/queues/{group}/settings`: describes and changes the settings of a queue.

use serde_json::Value;
use trimaran_api::ApiError;
use trimaran_api::controller::ConfigEntry;
use trimaran_api::rest::SettingData;
use trimaran_api::rest::queue_settings::{QueueSetting, QueueSettings, QueueSettingsUpdate};
use trimaran_broker_ops::settings::SettingsResource;
use trimaran_broker_ops::{Ops, RequestContext};
use trimaran_broker_rest_common::json::json_response;
use trimaran_broker_rest_common::params::PathParams;
use trimaran_broker_rest_common::strict_body::StrictBody;
use trimaran_broker_rest_common::{Caller, HttpResult};
use trimaran_metadata::settings::{
    descriptions, group_setting, is_consumer_setting, is_streams_setting,
};
use trimaran_security::acl::{Operation, Resource};
use trimaran_types::KafkaError;

/// Returns every setting of a queue. The group need not exist.
pub(super) async fn get(Caller { ops, context, .. }: Caller, path: PathParams) -> HttpResult {
    describe(&ops, &context, &path.group)
}

/// Changes the listed settings atomically, and returns all settings once this broker's metadata
/// includes the change.
pub(super) async fn update(
    Caller { ops, context, .. }: Caller,
    path: PathParams,
    StrictBody(body): StrictBody<QueueSettingsUpdate>,
) -> HttpResult {
    let group = &path.group;
    // AlterConfigs implies DescribeConfigs unless an ACL denies it. That denial must precede the
    // change.
    for operation in [Operation::AlterConfigs, Operation::DescribeConfigs] {
        ops.authorizer
            .reject_if_denied(&context, operation, Resource::group(group))?;
    }
    let entries = to_config_entries(body)?;
    let resource = SettingsResource::Group(group.to_owned());
    let altered = ops
        .settings
        .alter_settings(&context, &resource, entries, false);
    altered.await?;
    describe(&ops, &context, group)
}

fn describe(ops: &Ops, context: &RequestContext, group: &str) -> HttpResult {
    let settings = ops
        .settings
        .describe_group_settings(context, group)?
        .into_iter();
    let settings = settings.filter_map(to_queue_setting).collect();
    json_response(&QueueSettings { settings })
}

/// Returns `None` for the settings of consumer and streams groups, which do not apply to queues.
fn to_queue_setting(setting: SettingData) -> Option<QueueSetting> {
    if is_consumer_setting(&setting.name) || is_streams_setting(&setting.name) {
        return None;
    }
    let definition = group_setting(&setting.name)?;
    let description = descriptions::description(definition.name).unwrap_or_default();
    Some(QueueSetting {
        name: setting.name,
        value: setting.value.unwrap_or_default(),
        default_value: definition.default.to_owned(),
        is_default: setting.is_default,
        description: description.to_owned(),
    })
}

fn to_config_entries(update: QueueSettingsUpdate) -> Result<Vec<ConfigEntry>, ApiError> {
    let to_entry = |(name, value): (String, Value)| {
        let value = match value {
            Value::Null => None,
            Value::String(text) => Some(text),
            Value::Bool(flag) => Some(flag.to_string()),
            // Rust formats a float without a trailing `.0` or an exponent: `3e4` becomes 30000.
            Value::Number(number) => Some(match number.as_f64() {
                Some(float) if number.is_f64() => float.to_string(),
                _ => number.to_string(),
            }),
            Value::Array(_) | Value::Object(_) => {
                let message = format!(
                    "the value of '{name:.64}' must be a string, a number, a boolean or null"
                );
                return Err(ApiError::kafka(KafkaError::InvalidConfig, message));
            }
        };
        Ok(ConfigEntry { name, value })
    };
    update.0.into_iter().map(to_entry).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn values(json: &str) -> Result<Vec<Option<String>>, ApiError> {
        let entries = to_config_entries(serde_json::from_str(json).unwrap())?;
        Ok(entries.into_iter().map(|entry| entry.value).collect())
    }

    #[test]
    fn scalars_are_converted_to_text_and_null_unsets() {
        let actual = values(r#"{"a":"x","b":7,"c":3e4,"d":true,"e":null}"#).unwrap();
        let expected = [Some("x"), Some("7"), Some("30000"), Some("true"), None];
        assert_eq!(actual, expected.map(|value| value.map(str::to_owned)));
    }

    #[test]
    fn arrays_and_objects_are_rejected() {
        for json in [r#"{"a":[1]}"#, r#"{"a":{}}"#] {
            let error = values(json).unwrap_err();
            assert_eq!(error.body.kafka_error, Some(KafkaError::InvalidConfig));
        }
    }
}
