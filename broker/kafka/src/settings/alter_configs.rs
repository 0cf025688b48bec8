//! `IncrementalAlterConfigs` (44), which changes individual settings (KIP-339), and `AlterConfigs`
//! (33), with which old clients replace all dynamic settings of a resource. Each resource succeeds
//! or fails by itself.

use std::collections::{BTreeMap, BTreeSet};

use trimaran_broker_ops::fan_out::join_changes;
use trimaran_broker_ops::settings::{SettingEdit, SettingOperation, SettingsResource};
use trimaran_broker_ops::{Ops, RequestContext};
use trimaran_kafka_wire::settings::alter_configs::{
    AlterConfigsRequest, AlterConfigsResponse, ResponseResource,
};
use trimaran_kafka_wire::settings::incremental_alter_configs::{
    IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse, RequestConfig,
};
use trimaran_security::acl::Operation;
use trimaran_types::KafkaError;

use super::config_resource::{BROKER_LOGGER, ConfigResource, TOPIC};
use super::loggers;
use crate::error::error_fields;
use crate::{Context, Request, ResponseError};

/// Kafka's operation ids (`AlterConfigOp.OpType`).
const SET: i8 = 0;
const DELETE: i8 = 1;
const APPEND: i8 = 2;
const SUBTRACT: i8 = 3;

pub(super) async fn replace(
    context: &Context,
    request: Request<AlterConfigsRequest>,
) -> AlterConfigsResponse {
    let (ops, body, caller) = (&context.ops, &request.body, &request.context);
    let resources = body.resources.iter().map(|it| ConfigResource {
        kind: it.resource_type,
        name: &it.resource_name,
    });
    let resources: Vec<_> = resources.collect();
    let duplicates = &find_duplicates(&resources);
    let pairs = resources.iter().zip(&body.resources);
    let changes = pairs.map(|(&resource, requested)| {
        let configs = requested.configs.iter();
        let names = configs.clone().map(|it| (&*it.name, it.value.is_none()));
        let target = validate(resource, duplicates, names)
            .and_then(|()| authorize_target(ops, caller, resource));
        let settings = configs.filter_map(|it| Some((it.name.clone(), it.value.clone()?)));
        let settings: BTreeMap<_, _> = settings.collect();
        async move {
            let target = target?;
            let replaced =
                ops.settings
                    .replace_settings(caller, &target, settings, body.validate_only);
            replaced.await.map_err(|error| resource.error(error))
        }
    });
    let results = join_changes(changes).await;
    AlterConfigsResponse {
        responses: to_responses(&resources, &results),
        ..Default::default()
    }
}

pub(super) async fn incremental(
    context: &Context,
    request: Request<IncrementalAlterConfigsRequest>,
) -> IncrementalAlterConfigsResponse {
    let (ops, body, caller) = (&context.ops, &request.body, &request.context);
    let resources = body.resources.iter().map(|it| ConfigResource {
        kind: it.resource_type,
        name: &it.resource_name,
    });
    let resources: Vec<_> = resources.collect();
    let duplicates = &find_duplicates(&resources);
    let pairs = resources.iter().zip(&body.resources);
    let changes = pairs.map(|(&resource, requested)| {
        let configs = requested.configs.iter();
        let lacks_value = |it: &RequestConfig| it.config_operation != DELETE && it.value.is_none();
        let names = configs.clone().map(|it| (&*it.name, lacks_value(it)));
        let validated = validate(resource, duplicates, names);
        // An unknown resource takes precedence over an unknown operation. Without edits, the
        // operation only checks that the resource exists.
        let (edits, parsed) = match configs.map(to_edit).collect::<Result<Vec<_>, _>>() {
            Ok(edits) => (edits, Ok(())),
            Err(error) => (Vec::new(), Err(error)),
        };
        async move {
            validated?;
            if resource.kind == BROKER_LOGGER {
                return loggers::alter(
                    ops,
                    caller,
                    resource,
                    parsed.map(|()| edits),
                    body.validate_only,
                )
                .await;
            }
            let target = authorize_target(ops, caller, resource)?;
            let edited = ops
                .settings
                .edit_settings(caller, &target, edits, body.validate_only);
            edited.await.map_err(|error| resource.error(error))?;
            parsed
        }
    });
    let results = join_changes(changes).await;
    IncrementalAlterConfigsResponse {
        responses: to_responses(&resources, &results),
        ..Default::default()
    }
}

fn to_edit(config: &RequestConfig) -> Result<SettingEdit, ResponseError> {
    let name = config.name.clone();
    let operand = config.value.clone().unwrap_or_default();
    let operation = match config.config_operation {
        SET => SettingOperation::Set(operand),
        DELETE => SettingOperation::Delete,
        APPEND => SettingOperation::Append(operand),
        SUBTRACT => SettingOperation::Subtract(operand),
        operation => {
            return Err(invalid_request(format!(
                "'{name:.64}' has the operation {operation}; expected 0 (set), 1 (delete), 2 (append) \
                 or 3 (subtract)"
            )));
        }
    };
    Ok(SettingEdit { name, operation })
}

/// Returns the resources that appear more than once.
fn find_duplicates<'a>(resources: &[ConfigResource<'a>]) -> BTreeSet<ConfigResource<'a>> {
    let mut seen = BTreeSet::new();
    let resources = resources.iter().copied();
    resources.filter(|it| !seen.insert(*it)).collect()
}

/// Makes the checks that precede the permission in Kafka. `settings` has the name of each setting to
/// change, and whether its value is null although one is required.
fn validate<'a>(
    resource: ConfigResource<'a>,
    duplicates: &BTreeSet<ConfigResource<'a>>,
    settings: impl Iterator<Item = (&'a str, bool)>,
) -> Result<(), ResponseError> {
    if duplicates.contains(&resource) {
        let message = format!("the request lists resource '{}' twice", resource.name);
        return Err(invalid_request(message));
    }
    let (mut seen, mut first_null) = (BTreeSet::new(), None);
    for (name, lacks_value) in settings {
        if !seen.insert(name) {
            return Err(invalid_request(format!(
                "the request changes '{name}' twice"
            )));
        }
        first_null = first_null.or(lacks_value.then_some(name));
    }
    if let Some(name) = first_null {
        return Err(invalid_request(format!(
            "Null value not supported for : {name:.64}"
        )));
    }
    Ok(())
}

/// Checks the permission to change a resource's settings, and then its name.
fn authorize_target(
    ops: &Ops,
    caller: &RequestContext,
    resource: ConfigResource<'_>,
) -> Result<SettingsResource, ResponseError> {
    resource.authorize(ops, caller, Operation::AlterConfigs)?;
    // Kafka reports the empty name as an invalid request here, but as an invalid topic in
    // `DescribeConfigs`.
    if resource.kind == TOPIC && resource.name.is_empty() {
        let message = "the topic name is empty; defaults for all topics are broker settings";
        return Err(invalid_request(message));
    }
    resource.parse()
}

fn invalid_request(message: impl Into<String>) -> ResponseError {
    ResponseError::new(KafkaError::InvalidRequest, message)
}

fn to_responses(
    resources: &[ConfigResource<'_>],
    results: &[Result<(), ResponseError>],
) -> Vec<ResponseResource> {
    let responses = resources.iter().zip(results).map(|(resource, result)| {
        let (error_code, error_message) = error_fields(result);
        ResponseResource {
            error_code,
            error_message,
            resource_type: resource.kind,
            resource_name: resource.name.to_owned(),
        }
    });
    responses.collect()
}
