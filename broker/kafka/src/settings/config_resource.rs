//! How requests identify the resources that have settings, and `ListConfigResources` (74), which
//! lists them. A group is listed if it has settings.

use trimaran_broker_ops::settings::SettingsResource;
use trimaran_broker_ops::{OpError, Ops, Reason, RequestContext};
use trimaran_kafka_wire::settings::list_config_resources::{
    ConfigResource as ListedResource, ListConfigResourcesRequest, ListConfigResourcesResponse,
};
use trimaran_security::acl::{Operation, Resource};
use trimaran_types::{BrokerId, KafkaError, TopicName};

use crate::{Context, Request, ResponseError};

/// Kafka's resource type ids (`ConfigResource.Type`).
pub(super) const TOPIC: i8 = 2;
const BROKER: i8 = 4;
pub(super) const BROKER_LOGGER: i8 = 8;
const CLIENT_METRICS: i8 = 16;
const GROUP: i8 = 32;
const KNOWN_TYPES: [i8; 5] = [TOPIC, BROKER, BROKER_LOGGER, CLIENT_METRICS, GROUP];

/// The first version of `ListConfigResources` that lists more than client metrics.
const ALL_TYPES_FROM: i16 = 1;

/// A resource type and name as sent by the client, not yet validated.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct ConfigResource<'a> {
    pub(super) kind: i8,
    pub(super) name: &'a str,
}

impl ConfigResource<'_> {
    /// Rejects a caller without the permission for `operation`. Kafka reports this before it
    /// validates the name.
    pub(super) fn authorize(
        self,
        ops: &Ops,
        caller: &RequestContext,
        operation: Operation,
    ) -> Result<(), ResponseError> {
        let resource = match self.kind {
            TOPIC => Resource::topic(self.name),
            GROUP => Resource::group(self.name),
            BROKER | BROKER_LOGGER | CLIENT_METRICS => Resource::CLUSTER,
            // `parse` rejects every other type.
            _ => return Ok(()),
        };
        Ok(ops
            .authorizer
            .reject_if_denied(caller, operation, resource)?)
    }

    /// Validates the type and the name; the operations validate group ids. The resource may still
    /// not exist.
    pub(super) fn parse(self) -> Result<SettingsResource, ResponseError> {
        match self.kind {
            TOPIC => match TopicName::new(self.name) {
                Ok(name) => Ok(SettingsResource::Topic(name)),
                Err(cause) => {
                    let code = KafkaError::InvalidTopicException;
                    Err(ResponseError::new(code, cause.to_string()))
                }
            },
            BROKER if self.name.is_empty() => Ok(SettingsResource::Cluster),
            BROKER => match self.name.parse() {
                Ok(id) => Ok(SettingsResource::Broker(BrokerId(id))),
                Err(_) => Err(self.not_found("broker", KafkaError::InvalidRequest)),
            },
            GROUP => Ok(SettingsResource::Group(self.name.to_owned())),
            CLIENT_METRICS => Ok(SettingsResource::ClientMetrics(self.name.to_owned())),
            kind => {
                let message = format!(
                    "resource type {kind} is not supported: settings can be set on topics (2), \
                     brokers (4), client metrics (16) and groups (32)"
                );
                Err(ResponseError::new(KafkaError::InvalidRequest, message))
            }
        }
    }

    /// Converts the error of an operation on this resource.
    pub(super) fn error(self, error: OpError) -> ResponseError {
        match error.reason {
            Some(Reason::UnknownTopic) => self.not_found("topic", error.code),
            Some(Reason::NotFound) => self.not_found("broker", error.code),
            _ => error.into(),
        }
    }

    fn not_found(self, noun: &str, code: KafkaError) -> ResponseError {
        ResponseError::new(code, format!("{noun} '{}' does not exist", self.name))
    }
}

pub(super) async fn list(
    context: &Context,
    request: Request<ListConfigResourcesRequest>,
) -> ListConfigResourcesResponse {
    let mut response = ListConfigResourcesResponse::default();
    let types = match request.version {
        ..ALL_TYPES_FROM => &[CLIENT_METRICS],
        _ => request.body.resource_types.as_slice(),
    };
    let resources = match context.ops.settings.list_config_resources(&request.context) {
        Ok(resources) => resources,
        Err(denial) => {
            response.error_code = denial.code.into();
            return response;
        }
    };
    if !types.iter().all(|kind| KNOWN_TYPES.contains(kind)) {
        response.error_code = KafkaError::UnsupportedVersion.into();
    } else {
        let resources = resources
            .into_iter()
            .map(to_listed_resource)
            .flat_map(|it| {
                let logger = (it.resource_type == BROKER).then(|| ListedResource {
                    resource_type: BROKER_LOGGER,
                    ..it.clone()
                });
                std::iter::once(it).chain(logger)
            });
        // An empty list selects every type.
        let selected = resources.filter(|it| types.is_empty() || types.contains(&it.resource_type));
        response.config_resources = selected.collect();
    }
    response
}

fn to_listed_resource(resource: SettingsResource) -> ListedResource {
    let (resource_type, resource_name) = match resource {
        SettingsResource::Topic(name) => (TOPIC, name.to_string()),
        SettingsResource::Broker(id) => (BROKER, id.to_string()),
        SettingsResource::Cluster => (BROKER, String::new()),
        SettingsResource::Group(id) => (GROUP, id),
        SettingsResource::ClientMetrics(name) => (CLIENT_METRICS, name),
    };
    ListedResource {
        resource_name,
        resource_type,
    }
}
