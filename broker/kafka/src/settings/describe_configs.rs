//! `DescribeConfigs` (32): the effective settings of topics, brokers and groups, with their sources and
//! the values that they override.

use trimaran_api::rest::{ConfigSource, ConfigSynonym, SettingData};
use trimaran_broker_ops::fan_out::join_bounded;
use trimaran_broker_ops::settings::{InheritedFrom, SettingsResource};
use trimaran_broker_ops::{Ops, RequestContext};
use trimaran_kafka_wire::settings::describe_configs::{
    DescribeConfigsRequest, DescribeConfigsResponse, RequestResource, ResponseConfig,
    ResponseResource, Synonym,
};
use trimaran_metadata::settings::{
    DIRECTORY_MOVE_RATE, ValueType, broker_setting, descriptions, value_type,
};
use trimaran_security::acl::Operation;

use super::config_resource::{BROKER_LOGGER, ConfigResource};
use super::loggers;
use crate::error::error_fields;
use crate::fields::{source_id, topic_value};
use crate::{Context, Request, ResponseError};

/// The wire value of the type of sensitive settings.
const PASSWORD_TYPE: i8 = 9;

/// The broker settings that Kafka describes only while they are set, and without a default.
const THROTTLES: [&str; 3] = [
    "follower.replication.throttled.rate",
    "leader.replication.throttled.rate",
    DIRECTORY_MOVE_RATE.name,
];

pub(super) async fn handle(
    context: &Context,
    request: Request<DescribeConfigsRequest>,
) -> DescribeConfigsResponse {
    let (body, caller) = (&request.body, &request.context);
    let results = body.resources.iter().map(|resource| async move {
        let result = match resource.resource_type {
            kind @ BROKER_LOGGER => {
                loggers::describe(
                    &context.ops,
                    caller,
                    ConfigResource {
                        kind,
                        name: &resource.resource_name,
                    },
                )
                .await
            }
            _ => describe(&context.ops, caller, resource)
                .await
                .map(|settings| settings.into_iter().map(|it| to_config(it, body)).collect()),
        };
        let (error_code, error_message) = error_fields(&result);
        // As in Kafka, an empty list selects all settings.
        let names = resource.configuration_keys.as_deref().unwrap_or_default();
        let mut settings = result.unwrap_or_default();
        settings.retain(|setting| names.is_empty() || names.contains(&setting.name));
        ResponseResource {
            error_code,
            error_message,
            resource_type: resource.resource_type,
            resource_name: resource.resource_name.clone(),
            configs: settings,
        }
    });
    DescribeConfigsResponse {
        results: join_bounded(results).await,
        ..Default::default()
    }
}

async fn describe(
    ops: &Ops,
    caller: &RequestContext,
    requested: &RequestResource,
) -> Result<Vec<SettingData>, ResponseError> {
    let resource = ConfigResource {
        kind: requested.resource_type,
        name: &requested.resource_name,
    };
    resource.authorize(ops, caller, Operation::DescribeConfigs)?;
    match resource.parse()? {
        SettingsResource::Topic(name) => {
            // As in Kafka, the values are those of the responding broker's replicas.
            let described =
                ops.settings
                    .describe_topic_settings(caller, &name, InheritedFrom::ThisBroker);
            let mut settings = described.await.map_err(|error| resource.error(error))?;
            for setting in &mut settings {
                setting.value = Some(topic_value(setting).to_owned());
                // Kafka lists a default among the synonyms only if it belongs to a broker setting and is
                // not null.
                setting.synonyms.retain(|synonym| {
                    synonym.source != ConfigSource::DefaultConfig
                        || (synonym.value.is_some() && broker_setting(&synonym.name).is_some())
                });
            }
            Ok(settings)
        }
        SettingsResource::Broker(id) => {
            let described = ops.settings.describe_broker_settings(caller, id);
            let mut settings = described.await.map_err(|error| resource.error(error))?;
            // As in Kafka, the synonyms of a sensitive setting are listed without their values.
            for setting in settings.iter_mut().filter(|setting| !setting.is_sensitive) {
                setting.synonyms.retain(|synonym| synonym.value.is_some());
            }
            settings.retain_mut(|setting| {
                if !THROTTLES.contains(&setting.name.as_str()) {
                    return true;
                }
                setting
                    .synonyms
                    .retain(|it| it.source != ConfigSource::DefaultConfig);
                !setting.synonyms.is_empty()
            });
            Ok(settings)
        }
        SettingsResource::Cluster => Ok(ops.settings.describe_cluster_defaults(caller)?),
        SettingsResource::Group(id) => Ok(ops.settings.describe_group_settings(caller, &id)?),
        SettingsResource::ClientMetrics(name) => {
            Ok(ops.settings.describe_subscription_settings(caller, &name)?)
        }
    }
}

fn to_config(setting: SettingData, request: &DescribeConfigsRequest) -> ResponseConfig {
    let to_synonym = |synonym: ConfigSynonym| Synonym {
        name: synonym.name,
        value: synonym.value,
        source: source_id(synonym.source),
    };
    let synonyms = setting.synonyms.into_iter();
    let synonyms = synonyms.filter(|_| request.include_synonyms);
    let documentation = descriptions::description(&setting.name);
    let documentation = documentation.filter(|_| request.include_documentation);
    ResponseConfig {
        config_type: match setting.is_sensitive {
            true => PASSWORD_TYPE,
            false => type_id(value_type(&setting.name)),
        },
        documentation: documentation.map(str::to_owned),
        name: setting.name,
        value: setting.value,
        read_only: setting.is_read_only,
        config_source: source_id(setting.source),
        is_sensitive: setting.is_sensitive,
        synonyms: synonyms.map(to_synonym).collect(),
    }
}

/// The wire value of a type (`DescribeConfigsResponse.ConfigType`).
const fn type_id(value_type: ValueType) -> i8 {
    match value_type {
        ValueType::Boolean => 1,
        ValueType::String => 2,
        ValueType::Int => 3,
        ValueType::Short => 4,
        ValueType::Long => 5,
        ValueType::Double => 6,
        ValueType::List => 7,
    }
}
