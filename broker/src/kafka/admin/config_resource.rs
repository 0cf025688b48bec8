//! [`ConfigResource`]: whose settings a message is about.

use std::collections::BTreeSet;

use trimaran_api::controller::{AlterBrokerConfigsRequest, AlterTopicConfigsRequest, ConfigEntry};
use trimaran_metadata::settings::{AT_START, OF_CONTROLLERS, broker_setting};
use trimaran_types::{BrokerId, KafkaError, TopicName};

use crate::http::{alter_broker_configs, alter_topic_configs, is_topic};
use crate::kafka::{Context, Malformed, Reader, Refused, Writer, told};

/// Kafka's numbers of what can have settings (`ConfigResource.Type`).
pub(super) const TOPIC: i8 = 2;
pub(super) const BROKER: i8 = 4;
pub(super) const BROKER_LOGGER: i8 = 8;
pub(super) const CLIENT_METRICS: i8 = 16;
pub(super) const GROUP: i8 = 32;

/// Somebody with settings, as a client names it.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct ConfigResource {
    kind: i8,
    name: String,
}

/// Somebody with settings who is there.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Owner {
    Topic(TopicName),
    Broker(BrokerId),
    AllBrokers,
}

impl ConfigResource {
    pub(super) fn read(body: &mut Reader) -> Result<Self, Malformed> {
        Ok(Self {
            kind: body.i8()?,
            name: body.string()?,
        })
    }

    /// In an answer it is named as it was asked for.
    pub(super) fn write(&self, reply: &mut Writer) {
        reply.i8(self.kind);
        reply.string(&self.name);
    }

    pub(super) const fn is_group(&self) -> bool {
        self.kind == GROUP && !self.name.is_empty()
    }

    /// Resolves the resource of a request that changes settings. Unlike [`ConfigResource::owner`], this
    /// rejects the empty topic name as an invalid request, as Kafka does.
    pub(super) async fn owner_to_alter(&self, context: &Context) -> Result<Owner, Refused> {
        if self.kind == TOPIC && self.name.is_empty() {
            let message = "the topic name is empty; defaults for all topics are broker settings";
            return Err(Refused::new(KafkaError::InvalidRequest, message));
        }
        self.owner(context).await
    }

    pub(super) async fn owner(&self, context: &Context) -> Result<Owner, Refused> {
        let name = &self.name;
        match self.kind {
            TOPIC => {
                let topic = TopicName::new(name).map_err(|cause| {
                    Refused::new(KafkaError::InvalidTopicException, cause.to_string())
                })?;
                if is_topic(&context.service, &topic).await {
                    return Ok(Owner::Topic(topic));
                }
                let message = format!("there is no topic '{name}'");
                Err(Refused::new(KafkaError::UnknownTopicOrPartition, message))
            }
            BROKER if name.is_empty() => Ok(Owner::AllBrokers),
            BROKER => {
                let image = context.service.image();
                let id = name.parse().map(BrokerId).ok();
                let known = id.filter(|id| image.brokers.get(*id).is_some());
                let message = format!("there is no broker '{name}'");
                let known = known.ok_or_else(|| Refused::new(KafkaError::InvalidRequest, message));
                known.map(Owner::Broker)
            }
            kind => {
                let message = format!(
                    "resource type {kind} is not supported: settings can be set on topics (2) and \
                     brokers (4)"
                );
                Err(Refused::new(KafkaError::InvalidRequest, message))
            }
        }
    }
}

impl Owner {
    /// Changes settings, all or none; the others stay.
    pub(super) async fn alter(
        self,
        context: &Context,
        configs: Vec<ConfigEntry>,
        validate_only: bool,
    ) -> Result<(), Refused> {
        let broker_id = match self {
            Self::Topic(name) => {
                let request = AlterTopicConfigsRequest {
                    configs,
                    validate_only,
                };
                return Ok(alter_topic_configs(&context.service, &name, &request).await?);
            }
            Self::Broker(id) => Some(id),
            Self::AllBrokers => None,
        };
        let request = AlterBrokerConfigsRequest {
            broker_id,
            configs,
            validate_only,
        };
        let altered = alter_broker_configs(&context.service, &request).await;
        altered.map_err(Refused::from).map_err(|mut rejection| {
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
        Some(setting) => value.is_some_and(|value| setting.values.kept_form(value).is_err()),
        None => AT_START.contains(&name) || OF_CONTROLLERS.contains(&name),
    }
}

/// Rejects a null value. `names` are the settings that need a value and have none.
pub(super) fn check_no_null<'a>(
    mut names: impl Iterator<Item = &'a String>,
) -> Result<(), Refused> {
    names.next().map_or(Ok(()), |name| {
        let message = format!("'{name:.64}' has a null value");
        Err(Refused::new(KafkaError::InvalidRequest, message))
    })
}

/// The answer to both ways of changing settings.
pub(super) fn write_altered(
    reply: &mut Writer,
    resources: &[ConfigResource],
    altered: &[Result<(), Refused>],
) {
    reply.i32(0);
    reply.array(
        resources.iter().zip(altered),
        |reply, (resource, altered)| {
            let (code, message) = told(altered);
            reply.i16(code);
            reply.nullable_string(message);
            resource.write(reply);
            reply.tags();
        },
    );
    reply.tags();
}

/// Those that a request names more than once.
pub(super) fn repeated(resources: &[ConfigResource]) -> BTreeSet<&ConfigResource> {
    let mut seen = BTreeSet::new();
    let again = resources.iter().filter(|one| !seen.insert(*one));
    again.collect()
}

/// Nobody may be changed twice by one request: which change would hold?
pub(super) fn check_once(
    repeated: &BTreeSet<&ConfigResource>,
    one: &ConfigResource,
) -> Result<(), Refused> {
    if repeated.contains(one) {
        let message = format!("the request names '{}' twice", one.name);
        return Err(Refused::new(KafkaError::InvalidRequest, message));
    }
    Ok(())
}

/// The same of a setting.
pub(super) fn check_names<'a>(names: impl Iterator<Item = &'a str>) -> Result<(), Refused> {
    let mut seen = BTreeSet::new();
    for name in names {
        if !seen.insert(name) {
            let message = format!("the request changes '{name}' twice");
            return Err(Refused::new(KafkaError::InvalidRequest, message));
        }
    }
    Ok(())
}
