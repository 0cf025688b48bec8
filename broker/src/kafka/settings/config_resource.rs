//! [`ConfigResource`]: the topic or broker whose settings a request reads or changes.

use std::collections::BTreeSet;

use trimaran_api::controller::{AlterBrokerConfigsRequest, AlterTopicConfigsRequest, ConfigEntry};
use trimaran_metadata::settings::{CONTROLLER_SETTINGS, STATIC_BROKER_SETTINGS, broker_setting};
use trimaran_types::{BrokerId, KafkaError, TopicName};

use crate::kafka::{Context, DecodeError, Reader, ResponseError, Writer, error_code_and_message};
use crate::rest::{alter_broker_configs, alter_topic_configs, topic_exists};

/// Kafka's resource type ids (`ConfigResource.Type`).
pub(super) const TOPIC: i8 = 2;
pub(super) const BROKER: i8 = 4;
pub(super) const BROKER_LOGGER: i8 = 8;
pub(super) const CLIENT_METRICS: i8 = 16;
pub(super) const GROUP: i8 = 32;

/// A resource type and name as sent by the client, not yet validated.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct ConfigResource {
    kind: i8,
    name: String,
}

/// A resource that is known to exist.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum ResolvedResource {
    Topic(TopicName),
    Broker(BrokerId),
    AllBrokers,
}

impl ConfigResource {
    pub(super) fn read(body: &mut Reader) -> Result<Self, DecodeError> {
        Ok(Self {
            kind: body.i8()?,
            name: body.string()?,
        })
    }

    /// Writes the resource to a response exactly as the client sent it.
    pub(super) fn write(&self, reply: &mut Writer) {
        reply.i8(self.kind);
        reply.string(&self.name);
    }

    pub(super) const fn is_group(&self) -> bool {
        self.kind == GROUP && !self.name.is_empty()
    }

    /// Resolves the resource of a request that changes settings. Unlike [`ConfigResource::resolve`], this
    /// rejects the empty topic name as an invalid request, as Kafka does.
    pub(super) async fn owner_to_alter(
        &self,
        context: &Context,
    ) -> Result<ResolvedResource, ResponseError> {
        if self.kind == TOPIC && self.name.is_empty() {
            let message = "the topic name is empty; defaults for all topics are broker settings";
            return Err(ResponseError::new(KafkaError::InvalidRequest, message));
        }
        self.resolve(context).await
    }

    pub(super) async fn resolve(
        &self,
        context: &Context,
    ) -> Result<ResolvedResource, ResponseError> {
        let name = &self.name;
        match self.kind {
            TOPIC => {
                let topic = TopicName::new(name).map_err(|cause| {
                    ResponseError::new(KafkaError::InvalidTopicException, cause.to_string())
                })?;
                if topic_exists(&context.ops, &topic).await {
                    return Ok(ResolvedResource::Topic(topic));
                }
                let message = format!("topic '{name}' does not exist");
                Err(ResponseError::new(
                    KafkaError::UnknownTopicOrPartition,
                    message,
                ))
            }
            BROKER if name.is_empty() => Ok(ResolvedResource::AllBrokers),
            BROKER => {
                let image = context.ops.image();
                let id = name.parse().map(BrokerId).ok();
                let registered = id.filter(|id| image.brokers.get(*id).is_some());
                let message = format!("broker '{name}' does not exist");
                let registered = registered
                    .ok_or_else(|| ResponseError::new(KafkaError::InvalidRequest, message));
                registered.map(ResolvedResource::Broker)
            }
            kind => {
                let message = format!(
                    "resource type {kind} is not supported: settings can be set on topics (2) and \
                     brokers (4)"
                );
                Err(ResponseError::new(KafkaError::InvalidRequest, message))
            }
        }
    }
}

impl ResolvedResource {
    /// Applies the changes atomically and leaves other settings unchanged.
    pub(super) async fn alter(
        self,
        context: &Context,
        configs: Vec<ConfigEntry>,
        validate_only: bool,
    ) -> Result<(), ResponseError> {
        let broker_id = match self {
            Self::Topic(name) => {
                let request = AlterTopicConfigsRequest {
                    configs,
                    validate_only,
                };
                return Ok(alter_topic_configs(&context.ops, &name, &request).await?);
            }
            Self::Broker(id) => Some(id),
            Self::AllBrokers => None,
        };
        let request = AlterBrokerConfigsRequest {
            broker_id,
            configs,
            validate_only,
        };
        let altered = alter_broker_configs(&context.ops, &request).await;
        altered
            .map_err(ResponseError::from)
            .map_err(|mut rejection| {
                if rejection.error == KafkaError::InvalidConfig
                    && request.configs.iter().any(is_invalid_request)
                {
                    rejection.error = KafkaError::InvalidRequest;
                }
                rejection
            })
    }
}

/// Whether Kafka rejects this change of a broker setting with `INVALID_REQUEST` instead of
/// `INVALID_CONFIG`: the value is invalid, or the setting is read-only.
fn is_invalid_request(entry: &ConfigEntry) -> bool {
    let (name, value) = (entry.name.as_str(), entry.value.as_deref());
    match broker_setting(name) {
        Some(setting) => value.is_some_and(|value| setting.values.normalise(value).is_err()),
        None => STATIC_BROKER_SETTINGS.contains(&name) || CONTROLLER_SETTINGS.contains(&name),
    }
}

/// Rejects a null value. `names` are the settings that need a value and have none.
pub(super) fn check_no_null<'a>(
    mut names: impl Iterator<Item = &'a String>,
) -> Result<(), ResponseError> {
    names.next().map_or(Ok(()), |name| {
        let message = format!("'{name:.64}' has a null value");
        Err(ResponseError::new(KafkaError::InvalidRequest, message))
    })
}

/// Writes the response to `AlterConfigs` or `IncrementalAlterConfigs`.
pub(super) fn write_alter_response(
    reply: &mut Writer,
    resources: &[ConfigResource],
    altered: &[Result<(), ResponseError>],
) {
    reply.i32(0);
    reply.array(
        resources.iter().zip(altered),
        |reply, (resource, altered)| {
            let (code, message) = error_code_and_message(altered);
            reply.i16(code);
            reply.nullable_string(message);
            resource.write(reply);
            reply.tags();
        },
    );
    reply.tags();
}

/// Returns the resources that appear more than once.
pub(super) fn find_duplicates(resources: &[ConfigResource]) -> BTreeSet<&ConfigResource> {
    let mut seen = BTreeSet::new();
    let duplicates = resources.iter().filter(|resource| !seen.insert(*resource));
    duplicates.collect()
}

/// Rejects a resource that appears more than once in a request, because the result would be
/// ambiguous.
pub(super) fn check_unique_resource(
    duplicates: &BTreeSet<&ConfigResource>,
    resource: &ConfigResource,
) -> Result<(), ResponseError> {
    if duplicates.contains(resource) {
        let message = format!("the request lists resource '{}' twice", resource.name);
        return Err(ResponseError::new(KafkaError::InvalidRequest, message));
    }
    Ok(())
}

/// Rejects a list that contains the same setting more than once.
pub(super) fn check_unique_names<'a>(
    names: impl Iterator<Item = &'a str>,
) -> Result<(), ResponseError> {
    let mut seen = BTreeSet::new();
    for name in names {
        if !seen.insert(name) {
            let message = format!("the request changes '{name}' twice");
            return Err(ResponseError::new(KafkaError::InvalidRequest, message));
        }
    }
    Ok(())
}
