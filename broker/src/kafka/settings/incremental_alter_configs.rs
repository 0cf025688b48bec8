//! `IncrementalAlterConfigs` (44): changes individual settings and leaves the others unchanged
//! (KIP-339).

use futures_util::future::join_all;
use trimaran_api::controller::ConfigEntry;
use trimaran_metadata::MetadataImage;
use trimaran_metadata::settings::{
    SettingScope, ValueType, broker_setting, removed_setting, topic_setting,
    topic_setting_by_cluster_name, value_type,
};
use trimaran_types::KafkaError;

use super::config_resource::{
    ConfigResource, ResolvedResource, check_no_null, check_unique_names, check_unique_resource,
    find_duplicates, write_alter_response,
};
use crate::kafka::{Context, DecodeError, HandlerResult, Reader, Request, ResponseError, Writer};

/// Kafka's operation ids (`AlterConfigOp.OpType`).
const SET: i8 = 0;
const DELETE: i8 = 1;
const APPEND: i8 = 2;
const SUBTRACT: i8 = 3;

struct Change {
    name: String,
    operation: i8,
    value: Option<String>,
}

fn read_resource(body: &mut Reader) -> Result<(ConfigResource, Vec<Change>), DecodeError> {
    let resource = ConfigResource::read(body)?;
    let changes = body.structs(|body| {
        Ok(Change {
            name: body.string()?,
            operation: body.i8()?,
            value: body.nullable_string()?,
        })
    })?;
    Ok((resource, changes))
}

pub(super) async fn handle(
    context: &Context,
    mut request: Request,
    reply: &mut Writer,
) -> HandlerResult {
    let body = &mut request.body;
    let (resources, changes): (Vec<_>, Vec<_>) = body.structs(read_resource)?.into_iter().unzip();
    let validate_only = body.bool()?;
    body.tags()?;
    let repeated = find_duplicates(&resources);
    let altered = resources.iter().zip(&changes).map(|(resource, changes)| {
        let repeated = &repeated;
        async move {
            check_unique_resource(repeated, resource)?;
            check_unique_names(changes.iter().map(|change| change.name.as_str()))?;
            let nulls = changes
                .iter()
                .filter(|it| it.operation != DELETE && it.value.is_none());
            check_no_null(nulls.map(|change| &change.name))?;
            let owner = resource.owner_to_alter(context).await?;
            let image = context.ops.image();
            let changes = changes.iter().filter(|change| !is_no_op(&owner, change));
            let entries = changes.map(|change| to_config_entry(&image, &owner, change));
            let entries = entries.collect::<Result<Vec<_>, ResponseError>>()?;
            if entries.is_empty() {
                return Ok(());
            }
            owner.alter(context, entries, validate_only).await
        }
    });
    let altered: Vec<Result<(), ResponseError>> = join_all(altered).await;
    write_alter_response(reply, &resources, &altered);
    Ok(())
}

/// Whether the change deletes a setting that the resource cannot have. Kafka accepts that, and its tools
/// delete throttle settings after every reassignment.
fn is_no_op(owner: &ResolvedResource, change: &Change) -> bool {
    let name = change.name.as_str();
    let can_be_set = match owner {
        ResolvedResource::Topic(_) => {
            topic_setting(name).is_some() || removed_setting(name).is_some()
        }
        ResolvedResource::Broker(_) => {
            broker_setting(name).is_some_and(|it| it.reach == SettingScope::OneBroker)
        }
        ResolvedResource::AllBrokers => broker_setting(name).is_some(),
    };
    change.operation == DELETE && !can_be_set
}

/// The value of the setting after the change.
fn to_config_entry(
    image: &MetadataImage,
    owner: &ResolvedResource,
    change: &Change,
) -> Result<ConfigEntry, ResponseError> {
    let name = change.name.clone();
    let value = match change.operation {
        DELETE => None,
        SET => change.value.clone(),
        APPEND | SUBTRACT => {
            let mut list = current_list(image, owner, &name)?;
            let operand = change.value.as_deref().unwrap_or_default();
            check_operand_size(&name, operand)?;
            for element in operand.trim_end_matches(',').split(',').map(str::trim) {
                if change.operation == SUBTRACT {
                    list.retain(|existing| *existing != element);
                } else if !list.contains(&element) {
                    list.push(element);
                }
            }
            Some(list.join(","))
        }
        operation => {
            let message = format!(
                "'{name:.64}' has the operation {operation}; expected 0 (set), 1 (delete), 2 (append) \
                 or 3 (subtract)"
            );
            return Err(ResponseError::new(KafkaError::InvalidRequest, message));
        }
    };
    Ok(ConfigEntry { name, value })
}

/// The list that an append or a subtraction starts from. As in Kafka, that is the resource's own value or
/// else the built-in default, never an inherited value.
fn current_list<'a>(
    image: &'a MetadataImage,
    owner: &ResolvedResource,
    name: &str,
) -> Result<Vec<&'a str>, ResponseError> {
    if value_type(name) != ValueType::List {
        let message =
            format!("'{name:.64}' is not a list, so it cannot be appended to or subtracted from");
        return Err(ResponseError::new(KafkaError::InvalidConfig, message));
    }
    let matching = |(key, value): (&str, &'a str)| (key == name).then_some(value);
    let own = match owner {
        ResolvedResource::Topic(topic) => image.configs.topic(topic).find_map(matching),
        ResolvedResource::Broker(id) => image.configs.broker(*id).find_map(matching),
        ResolvedResource::AllBrokers => image.configs.cluster().find_map(matching),
    };
    let setting = topic_setting(name).or_else(|| topic_setting_by_cluster_name(name));
    let list = own.or_else(|| setting?.default).unwrap_or_default();
    Ok(list.split(',').filter(|it| !it.is_empty()).collect())
}

/// Rejects an operand that is longer than any value, before the quadratic work of merging the lists.
fn check_operand_size(name: &str, operand: &str) -> Result<(), ResponseError> {
    if i16::try_from(operand.len()).is_ok() {
        return Ok(());
    }
    let message = format!("the value of {name} is longer than {} bytes", i16::MAX);
    Err(ResponseError::new(KafkaError::InvalidConfig, message))
}
