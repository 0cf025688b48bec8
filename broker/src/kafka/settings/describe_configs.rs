//! `DescribeConfigs` (32): the effective settings of topics, brokers and groups, with their sources and
//! the values that they override.

use std::collections::BTreeMap;

use futures_util::future::join_all;
use trimaran_api::rest::{ConfigSource, SettingData};
use trimaran_metadata::settings::{ValueType, broker_setting, descriptions, value_type};

use super::config_resource::{ConfigResource, ResolvedResource};
use crate::kafka::setting_fields::{source_id, topic_value};
use crate::kafka::{
    Context, DecodeError, HandlerResult, Reader, Request, ResponseError, Writer,
    error_code_and_message,
};
use crate::rest::setting_values::TopicInheritance;
use crate::rest::{Ops, file_settings, setting_values};

/// The settings that a group inherits from the broker. Their broker names have the prefix `group.`.
const GROUP_SETTINGS: [&str; 2] = [
    "consumer.heartbeat.interval.ms",
    "consumer.session.timeout.ms",
];

struct DescribeConfigsRequest {
    resources: Vec<(ConfigResource, Vec<String>)>,
    include: IncludeOptions,
}

/// The optional fields to include with each setting.
#[derive(Clone, Copy)]
struct IncludeOptions {
    synonyms: bool,
    documentation: bool,
}

fn read_request(body: &mut Reader, version: i16) -> Result<DescribeConfigsRequest, DecodeError> {
    let resources = body.structs(|body| {
        let resource = ConfigResource::read(body)?;
        let names = body.nullable_array(Reader::string)?;
        // As in Kafka, an empty list selects all settings.
        Ok((resource, names.unwrap_or_default()))
    })?;
    let include = IncludeOptions {
        synonyms: body.bool()?,
        documentation: version >= 3 && body.bool()?,
    };
    Ok(DescribeConfigsRequest { resources, include })
}

pub(super) async fn handle(
    context: &Context,
    mut request: Request,
    reply: &mut Writer,
) -> HandlerResult {
    let version = request.version;
    let DescribeConfigsRequest { resources, include } = request.read(read_request)?;
    let results = resources.iter().map(|(resource, names)| async {
        let mut settings = if resource.is_group() {
            group_settings(&context.ops)
        } else {
            settings(&context.ops, resource.resolve(context).await?).await
        };
        settings.retain(|setting| names.is_empty() || names.contains(&setting.name));
        Ok::<_, ResponseError>(settings)
    });
    let results = join_all(results).await;
    reply.i32(0);
    reply.structs(resources.iter().zip(&results), |reply, it| {
        let ((resource, _), result) = it;
        let (code, message) = error_code_and_message(result);
        reply.i16(code);
        reply.nullable_string(message);
        resource.write(reply);
        let settings = result.as_deref().unwrap_or_default();
        reply.structs(settings, |reply, setting| {
            write_setting(reply, version, setting, include);
        });
    });
    reply.tags();
    Ok(())
}

async fn settings(service: &Ops, resource: ResolvedResource) -> Vec<SettingData> {
    let image = service.image();
    match resource {
        ResolvedResource::Topic(name) => {
            // As in Kafka, the values are those of the responding broker's replicas.
            let inheritance = TopicInheritance {
                image: &image,
                broker: Some(service.broker_id()),
                file: service.file_settings(),
            };
            let mut settings = inheritance.resolve(image.configs.topic(&name));
            for setting in &mut settings {
                setting.value = Some(topic_value(setting).to_owned());
                // Kafka lists a default among the synonyms only if it belongs to a broker setting and is
                // not null.
                setting.synonyms.retain(|synonym| {
                    synonym.source != ConfigSource::DefaultConfig
                        || (synonym.value.is_some() && broker_setting(&synonym.name).is_some())
                });
            }
            settings
        }
        ResolvedResource::AllBrokers => setting_values::describe_cluster(&image),
        ResolvedResource::Broker(id) => {
            let file = match image.brokers.get(id) {
                Some(broker) => file_settings(service, broker).await,
                None => BTreeMap::new(),
            };
            let mut settings =
                setting_values::describe_broker(&image, id, &file, service.default_settings());
            for setting in &mut settings {
                setting.synonyms.retain(|synonym| synonym.value.is_some());
            }
            settings
        }
    }
}

/// Groups have no settings of their own, so every group reports the broker's.
fn group_settings(service: &Ops) -> Vec<SettingData> {
    let (file, defaults) = (service.file_settings(), service.default_settings());
    let of_broker =
        setting_values::describe_broker(&service.image(), service.broker_id(), file, defaults);
    let inherited = of_broker.into_iter().filter_map(|setting| {
        let name = setting.name.strip_prefix("group.")?.to_owned();
        let is_inherited = GROUP_SETTINGS.contains(&name.as_str());
        is_inherited.then_some(SettingData { name, ..setting })
    });
    inherited.collect()
}

fn write_setting(reply: &mut Writer, version: i16, setting: &SettingData, include: IncludeOptions) {
    reply.string(&setting.name);
    reply.nullable_string(setting.value.as_deref());
    reply.bool(setting.is_read_only);
    reply.i8(source_id(setting.source));
    reply.bool(setting.is_sensitive);
    let synonyms = &setting.synonyms[..];
    let synonyms = if include.synonyms { synonyms } else { &[] };
    reply.structs(synonyms, |reply, synonym| {
        reply.string(&synonym.name);
        reply.nullable_string(synonym.value.as_deref());
        reply.i8(source_id(synonym.source));
    });
    if version >= 3 {
        reply.i8(type_id(value_type(&setting.name)));
        let documentation =
            descriptions::description(&setting.name).filter(|_| include.documentation);
        reply.nullable_string(documentation);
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
