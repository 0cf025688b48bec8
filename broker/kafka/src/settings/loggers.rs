//! Describes and changes this broker's log levels, which are the settings of its logger resource
//! (KIP-412).

use trimaran_api::rest::nodes::LogLevelChanges;
use trimaran_broker_ops::cluster::NodeId;
use trimaran_broker_ops::settings::{SettingEdit, SettingOperation};
use trimaran_broker_ops::{Ops, RequestContext};
use trimaran_kafka_wire::settings::describe_configs::ResponseConfig;
use trimaran_security::acl::Operation;
use trimaran_types::KafkaError;

use super::config_resource::ConfigResource;
use crate::ResponseError;

/// Kafka's `DYNAMIC_BROKER_LOGGER_CONFIG`.
const SOURCE: i8 = 6;

pub(super) async fn describe(
    ops: &Ops,
    caller: &RequestContext,
    resource: ConfigResource<'_>,
) -> Result<Vec<ResponseConfig>, ResponseError> {
    resource.authorize(ops, caller, Operation::DescribeConfigs)?;
    let levels = ops
        .cluster
        .log_levels(caller, own_node(ops, resource)?)
        .await?
        .levels;
    Ok(levels
        .into_iter()
        .map(|(name, level)| ResponseConfig {
            name,
            value: Some(level),
            config_source: SOURCE,
            documentation: Some(String::new()),
            ..Default::default()
        })
        .collect())
}

pub(super) async fn alter(
    ops: &Ops,
    caller: &RequestContext,
    resource: ConfigResource<'_>,
    edits: Result<Vec<SettingEdit>, ResponseError>,
    validate_only: bool,
) -> Result<(), ResponseError> {
    resource.authorize(ops, caller, Operation::AlterConfigs)?;
    let (node, mut changes) = (own_node(ops, resource)?, LogLevelChanges::default());
    for SettingEdit { name, operation } in edits? {
        let level = match operation {
            SettingOperation::Set(level) => Some(level),
            SettingOperation::Delete if name != "root" => None,
            _ => {
                return Err(ResponseError::new(
                    KafkaError::InvalidRequest,
                    "a log level can only be set, or deleted for a logger other than root",
                ));
            }
        };
        changes.levels.insert(name, level);
    }
    ops.cluster
        .change_log_levels(caller, node, &changes, validate_only)
        .await?;
    Ok(())
}

fn own_node(ops: &Ops, resource: ConfigResource<'_>) -> Result<NodeId, ResponseError> {
    let id = ops.metadata.broker_id();
    if resource.name.parse() == Ok(id.0) {
        return Ok(NodeId::Broker(id));
    }
    Err(ResponseError::new(
        KafkaError::InvalidRequest,
        format!(
            "the request names the loggers of '{:.64}', but this is broker {id}",
            resource.name
        ),
    ))
}
