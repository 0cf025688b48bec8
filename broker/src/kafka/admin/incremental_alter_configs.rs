//! `IncrementalAlterConfigs` (44): settings are changed one by one, and the others stay (KIP-339).

use futures_util::future::join_all;
use trimaran_api::controller::ConfigEntry;
use trimaran_metadata::MetadataImage;
use trimaran_metadata::settings::{
    Reach, ValueType, broker_setting, foreign_setting, topic_setting, topic_setting_of_cluster,
    value_type,
};
use trimaran_types::KafkaError;

use super::config_resource::{
    ConfigResource, Owner, check_names, check_no_null, check_once, repeated, write_altered,
};
use crate::kafka::{Answer, Context, Malformed, Reader, Refused, Request, Writer};

/// Kafka's numbers of what can be done to a setting (`AlterConfigOp.OpType`).
const SET: i8 = 0;
const DELETE: i8 = 1;
const APPEND: i8 = 2;
const SUBTRACT: i8 = 3;

struct Change {
    name: String,
    operation: i8,
    value: Option<String>,
}

fn read(body: &mut Reader) -> Result<(ConfigResource, Vec<Change>), Malformed> {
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

pub(crate) async fn answer(context: &Context, mut request: Request, reply: &mut Writer) -> Answer {
    let body = &mut request.body;
    let (resources, changes): (Vec<_>, Vec<_>) = body.structs(read)?.into_iter().unzip();
    let validate_only = body.bool()?;
    body.tags()?;
    let repeated = repeated(&resources);
    let altered = resources.iter().zip(&changes).map(|(resource, changes)| {
        let repeated = &repeated;
        async move {
            check_once(repeated, resource)?;
            check_names(changes.iter().map(|change| change.name.as_str()))?;
            let nulls = changes
                .iter()
                .filter(|it| it.operation != DELETE && it.value.is_none());
            check_no_null(nulls.map(|change| &change.name))?;
            let owner = resource.owner_to_alter(context).await?;
            let image = context.service.image();
            let changes = changes.iter().filter(|change| !is_no_op(&owner, change));
            let entries = changes.map(|change| entry(&image, &owner, change));
            let entries = entries.collect::<Result<Vec<_>, Refused>>()?;
            if entries.is_empty() {
                return Ok(());
            }
            owner.alter(context, entries, validate_only).await
        }
    });
    let altered: Vec<Result<(), Refused>> = join_all(altered).await;
    write_altered(reply, &resources, &altered);
    Ok(())
}

/// Whether the change deletes a setting that the resource cannot have. Kafka accepts that, and its tools
/// delete throttle settings after every reassignment.
fn is_no_op(owner: &Owner, change: &Change) -> bool {
    let name = change.name.as_str();
    let can_be_set = match owner {
        Owner::Topic(_) => topic_setting(name).is_some() || foreign_setting(name).is_some(),
        Owner::Broker(_) => broker_setting(name).is_some_and(|it| it.reach == Reach::OneBroker),
        Owner::AllBrokers => broker_setting(name).is_some(),
    };
    change.operation == DELETE && !can_be_set
}

/// The value of the setting after the change.
fn entry(image: &MetadataImage, owner: &Owner, change: &Change) -> Result<ConfigEntry, Refused> {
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
            return Err(Refused::new(KafkaError::InvalidRequest, message));
        }
    };
    Ok(ConfigEntry { name, value })
}

/// The list that an append or a subtraction starts from. As in Kafka, that is the resource's own value or
/// else the built-in default, never an inherited value.
fn current_list<'a>(
    image: &'a MetadataImage,
    owner: &Owner,
    name: &str,
) -> Result<Vec<&'a str>, Refused> {
    if value_type(name) != ValueType::List {
        let message =
            format!("'{name:.64}' is not a list, so it cannot be appended to or subtracted from");
        return Err(Refused::new(KafkaError::InvalidConfig, message));
    }
    let matching = |(key, value): (&str, &'a str)| (key == name).then_some(value);
    let own = match owner {
        Owner::Topic(topic) => image.configs.topic(topic).find_map(matching),
        Owner::Broker(id) => image.configs.broker(*id).find_map(matching),
        Owner::AllBrokers => image.configs.cluster().find_map(matching),
    };
    let setting = topic_setting(name).or_else(|| topic_setting_of_cluster(name));
    let list = own.or_else(|| setting?.default).unwrap_or_default();
    Ok(list.split(',').filter(|it| !it.is_empty()).collect())
}

/// Rejects an operand that is longer than any value, before the quadratic work of merging the lists.
fn check_operand_size(name: &str, operand: &str) -> Result<(), Refused> {
    if i16::try_from(operand.len()).is_ok() {
        return Ok(());
    }
    let message = format!("the value of {name} is longer than {} bytes", i16::MAX);
    Err(Refused::new(KafkaError::InvalidConfig, message))
}
