//! `DescribeConfigs` (32): the effective settings of topics, brokers and groups, with their sources and
//! the values that they override.

use std::collections::BTreeMap;

use futures_util::future::join_all;
use trimaran_api::rest::{ConfigSource, SettingData};
use trimaran_metadata::settings::{ValueType, about, broker_setting, value_type};

use super::config_resource::{ConfigResource, Owner};
use crate::http::setting_values::{TopicInheritance, UNLIMITED};
use crate::http::{Service, file_settings, setting_values};
use crate::kafka::{Answer, Context, Malformed, Reader, Refused, Request, Writer, told};

/// The settings that a group inherits from the broker, where they have the prefix `group.`.
const GROUP_SETTINGS: [&str; 2] = [
    "consumer.heartbeat.interval.ms",
    "consumer.session.timeout.ms",
];

struct Question {
    resources: Vec<(ConfigResource, Vec<String>)>,
    details: Details,
}

/// What is told of a setting beside its value.
#[derive(Clone, Copy)]
struct Details {
    synonyms: bool,
    documentation: bool,
}

fn read(body: &mut Reader, version: i16) -> Result<Question, Malformed> {
    let resources = body.structs(|body| {
        let resource = ConfigResource::read(body)?;
        let names = body.nullable_array(Reader::string)?;
        // No name is every name, as in Kafka.
        Ok((resource, names.unwrap_or_default()))
    })?;
    let details = Details {
        synonyms: body.bool()?,
        documentation: version >= 3 && body.bool()?,
    };
    Ok(Question { resources, details })
}

pub(crate) async fn answer(context: &Context, mut request: Request, reply: &mut Writer) -> Answer {
    let version = request.version;
    let Question { resources, details } = request.read(read)?;
    let found = resources.iter().map(|(resource, names)| async {
        let mut settings = if resource.is_group() {
            group_settings(&context.service)
        } else {
            settings(&context.service, resource.owner(context).await?).await
        };
        settings.retain(|setting| names.is_empty() || names.contains(&setting.name));
        Ok::<_, Refused>(settings)
    });
    let found = join_all(found).await;
    reply.i32(0);
    reply.structs(resources.iter().zip(&found), |reply, it| {
        let ((resource, _), found) = it;
        let (code, message) = told(found);
        reply.i16(code);
        reply.nullable_string(message);
        resource.write(reply);
        let settings = found.as_deref().unwrap_or_default();
        reply.structs(settings, |reply, setting| {
            write(reply, version, setting, details);
        });
    });
    reply.tags();
    Ok(())
}

async fn settings(service: &Service, owner: Owner) -> Vec<SettingData> {
    let image = service.image();
    match owner {
        Owner::Topic(name) => {
            // As in Kafka, the values are those of the responding broker's replicas.
            let inheritance = TopicInheritance {
                image: &image,
                broker: Some(service.broker_id()),
                file: service.file_settings(),
            };
            let mut settings = inheritance.resolve(image.configs.topic(&name));
            for setting in &mut settings {
                setting.value = Some(topic_value(setting).to_owned());
                // Kafka lists a default only as the value of a broker setting, and only if it is not null.
                setting.synonyms.retain(|synonym| {
                    synonym.source != ConfigSource::DefaultConfig
                        || (synonym.value.is_some() && broker_setting(&synonym.name).is_some())
                });
            }
            settings
        }
        Owner::AllBrokers => setting_values::of_cluster(&image),
        Owner::Broker(id) => {
            let file = match image.brokers.get(id) {
                Some(broker) => file_settings(service, broker).await,
                None => BTreeMap::new(),
            };
            let mut settings =
                setting_values::of_broker(&image, id, &file, service.default_settings());
            for setting in &mut settings {
                setting.synonyms.retain(|synonym| synonym.value.is_some());
            }
            settings
        }
    }
}

/// Groups have no settings of their own, so every group reports the broker's.
fn group_settings(service: &Service) -> Vec<SettingData> {
    let (file, defaults) = (service.file_settings(), service.default_settings());
    let of_broker =
        setting_values::of_broker(&service.image(), service.broker_id(), file, defaults);
    let inherited = of_broker.into_iter().filter_map(|setting| {
        let name = setting.name.strip_prefix("group.")?.to_owned();
        let is_inherited = GROUP_SETTINGS.contains(&name.as_str());
        is_inherited.then_some(SettingData { name, ..setting })
    });
    inherited.collect()
}

/// The value of a topic setting, which is never null in Kafka: no limit is the largest `long`.
pub(in crate::kafka) fn topic_value(setting: &SettingData) -> &str {
    setting.value.as_deref().unwrap_or(UNLIMITED)
}

fn write(reply: &mut Writer, version: i16, setting: &SettingData, details: Details) {
    reply.string(&setting.name);
    reply.nullable_string(setting.value.as_deref());
    reply.bool(setting.is_read_only);
    reply.i8(source_id(setting.source));
    reply.bool(setting.is_sensitive);
    let synonyms = &setting.synonyms[..];
    let synonyms = if details.synonyms { synonyms } else { &[] };
    reply.structs(synonyms, |reply, synonym| {
        reply.string(&synonym.name);
        reply.nullable_string(synonym.value.as_deref());
        reply.i8(source_id(synonym.source));
    });
    if version >= 3 {
        reply.i8(type_id(value_type(&setting.name)));
        let about = about::of(&setting.name).filter(|_| details.documentation);
        reply.nullable_string(about);
    }
}

/// The wire value of a source (`DescribeConfigsResponse.ConfigSource`).
pub(in crate::kafka) const fn source_id(source: ConfigSource) -> i8 {
    match source {
        ConfigSource::DynamicTopicConfig => 1,
        ConfigSource::DynamicBrokerConfig => 2,
        ConfigSource::DynamicDefaultBrokerConfig => 3,
        ConfigSource::StaticBrokerConfig => 4,
        ConfigSource::DefaultConfig => 5,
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
