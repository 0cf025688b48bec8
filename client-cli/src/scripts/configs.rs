//! `kafka-configs`: changes and describes the settings of topics, brokers and groups.

use std::collections::BTreeMap;

use trimaran_kafka_client::{Client, ClientError, Properties, Target, check};
use trimaran_kafka_wire::settings::describe_configs::{
    self, DescribeConfigsRequest, ResponseConfig,
};
use trimaran_kafka_wire::settings::incremental_alter_configs::{
    IncrementalAlterConfigsRequest, RequestConfig, RequestResource,
};
use trimaran_kafka_wire::settings::list_config_resources::ListConfigResourcesRequest;
use trimaran_types::KafkaError;

use super::topics::name_of;
use super::{Options, Result, Script, ScriptError, connect, split_setting, user_configs};

pub(super) const SCRIPT: Script = Script {
    name: "kafka-configs",
    commands: &[],
    options: "bootstrap-server= command-config= alter describe all add-config= add-config-file= \
              delete-config=* entity-type=* entity-name=* entity-default topic= broker= group= user= \
              client= broker-defaults user-defaults client-defaults",
    alternative: "'trimaran config', 'trimaran user', 'trimaran quota' or 'trimaran log-level'",
    run: |options| Box::pin(run(options)),
};

/// The resource types of the protocol.
pub(super) const TOPIC: i8 = 2;
const BROKER: i8 = 4;
const CLIENT_METRICS: i8 = 16;
const GROUP: i8 = 32;
/// The source of a setting that has its default.
pub(super) const DEFAULT_SOURCE: i8 = 5;
/// Kafka's names for the sources of a setting, by their code.
const SOURCES: [&str; 9] = [
    "UNKNOWN",
    "DYNAMIC_TOPIC_CONFIG",
    "DYNAMIC_BROKER_CONFIG",
    "DYNAMIC_DEFAULT_BROKER_CONFIG",
    "STATIC_BROKER_CONFIG",
    "DEFAULT_CONFIG",
    "DYNAMIC_BROKER_LOGGER_CONFIG",
    "DYNAMIC_CLIENT_METRICS_CONFIG",
    "DYNAMIC_GROUP_CONFIG",
];

/// An entity type in the singular, and a name. The empty name is the default, and `None` means all.
pub(super) type Entity<'a> = (&'a str, Option<&'a str>);
/// The new value of each setting, or `None` to delete it.
pub(super) type Changes = BTreeMap<String, Option<String>>;

async fn run(options: &Options) -> Result {
    let action = options.action(&["alter", "describe"])?;
    options.exclude(
        "describe",
        &["add-config", "add-config-file", "delete-config"],
    )?;
    options.exclude("add-config", &["add-config-file"])?;
    let (entities, changes) = (entities(options)?, changes(options)?);
    let is_client = |(kind, _): &Entity<'_>| matches!(*kind, "user" | "client");
    let resource = match entities[..] {
        [("topic", _)] => Some(TOPIC),
        [("broker", _)] => Some(BROKER),
        [("group", _)] => Some(GROUP),
        [("client-metric", _)] => Some(CLIENT_METRICS),
        [_] | [_, _] if entities.iter().all(is_client) => None,
        _ => {
            return usage(
                "the entity type must be topics, brokers, groups, client-metrics, or users and clients",
            );
        }
    };
    let (kind, name) = entities[0];
    let client = &mut connect(options)?;
    if action == "describe" {
        return match resource {
            Some(resource) => describe(client, resource, entities[0], options.has("all")).await,
            None => user_configs::describe(client, &entities).await,
        };
    }
    if entities.iter().any(|(_, name)| name.is_none()) || changes.is_empty() {
        return usage("--alter requires the name of each entity, and a setting to add or delete");
    }
    let name = name.unwrap_or_default();
    match resource {
        Some(resource) => alter(client, resource, name, changes).await?,
        None => user_configs::alter(client, &entities, changes).await?,
    }
    match name {
        "" => print_line!("Completed updating default config for {kind}s in the cluster."),
        _ => print_line!("Completed updating config for {kind} {name}."),
    }
    Ok(())
}

fn usage<T>(message: &str) -> Result<T> {
    Err(ScriptError::Usage(message.to_owned()))
}

fn entities(options: &Options) -> Result<Vec<Entity<'_>>> {
    let (mut kinds, mut names) = (Vec::new(), Vec::new());
    for (option, value) in &options.given {
        let kind = option.strip_suffix("-defaults").unwrap_or(option);
        match *option {
            "entity-name" | "topic" | "broker" | "group" | "user" | "client"
                if value.is_empty() =>
            {
                return usage("the name of an entity must not be empty; use --entity-default");
            }
            "entity-type" => kinds.push(value.strip_suffix('s').unwrap_or_default()),
            "entity-name" | "entity-default" => names.push(value.as_str()),
            _ if ["topic", "broker", "group", "user", "client"].contains(&kind) => {
                kinds.push(kind);
                names.push(value.as_str());
            }
            _ => {}
        }
    }
    if names.len() > kinds.len() {
        return usage("each entity name requires an --entity-type");
    }
    let names = names.into_iter().map(Some).chain(std::iter::repeat(None));
    Ok(kinds.into_iter().zip(names).collect())
}

fn changes(options: &Options) -> Result<Changes> {
    let file = options.value("add-config-file").map(Properties::read);
    let file = file.transpose()?.unwrap_or_default().0.into_iter();
    let mut changes: Changes = file.map(|(key, value)| (key, Some(value))).collect();
    let (mut is_in_list, added) = (false, options.value("add-config").unwrap_or_default());
    let is_separator = |character| {
        is_in_list = character == '[' || (is_in_list && character != ']');
        character == ',' && !is_in_list
    };
    for setting in added.split_terminator(is_separator) {
        let (key, value) = split_setting(setting)?;
        let value = value.replace(['[', ']'], "").trim().to_owned();
        changes.insert(key.to_owned(), Some(value));
    }
    let deleted = options.values("delete-config");
    let deleted = deleted.iter().flat_map(|it| it.split(','));
    changes.extend(deleted.map(|key| (key.trim().to_owned(), None)));
    Ok(changes)
}

/// Only a broker knows its own static settings.
fn target(resource_type: i8, name: &str) -> Target {
    match name.parse() {
        Ok(id) if resource_type == BROKER => Target::Broker(id),
        _ => Target::Any,
    }
}

async fn alter(client: &mut Client, resource_type: i8, name: &str, changes: Changes) -> Result {
    let configs = changes.into_iter().map(|(name, value)| RequestConfig {
        name,
        config_operation: value.is_none().into(),
        value,
    });
    let request = IncrementalAlterConfigsRequest {
        resources: vec![RequestResource {
            resource_type,
            resource_name: name.to_owned(),
            configs: configs.collect(),
        }],
        validate_only: false,
    };
    let target = target(resource_type, name);
    let altered = client.call(&target, &request, |response| {
        (response.responses.iter()).try_for_each(|it| check(it.error_code, &it.error_message))
    });
    Ok(altered.await.map(drop)?)
}

/// Returns all settings of a resource, ordered by name.
pub(super) async fn describe_resource(
    client: &mut Client,
    resource_type: i8,
    name: &str,
) -> std::result::Result<Vec<ResponseConfig>, ClientError> {
    let request = DescribeConfigsRequest {
        resources: vec![describe_configs::RequestResource {
            resource_type,
            resource_name: name.to_owned(),
            configuration_keys: None,
        }],
        include_synonyms: true,
        include_documentation: false,
    };
    let target = target(resource_type, name);
    let response = client.call(&target, &request, |response| {
        (response.results.iter()).try_for_each(|it| check(it.error_code, &it.error_message))
    });
    let results = response.await?.results.into_iter();
    let mut configs: Vec<_> = results.flat_map(|it| it.configs).collect();
    configs.sort_by(|a, b| a.name.cmp(&b.name));
    Ok(configs)
}

async fn describe(client: &mut Client, resource: i8, entity: Entity<'_>, all: bool) -> Result {
    let (kind, name) = entity;
    let names: Vec<String> = match (name, resource) {
        (Some(name), _) => vec![name.to_owned()],
        (None, TOPIC) => {
            let topics = client.metadata(None).await?.topics;
            topics.iter().map(|it| name_of(it).to_owned()).collect()
        }
        (None, BROKER) => {
            let brokers = client.metadata(Some(&[])).await?.brokers;
            let ids = brokers.iter().map(|it| it.node_id.to_string());
            ids.chain([String::new()]).collect()
        }
        (None, CLIENT_METRICS) => list_subscriptions(client).await?,
        (None, _) => return usage("--entity-name is required for groups"),
    };
    for name in names {
        let configs = match describe_resource(client, resource, &name).await {
            Err(error) if error.kafka_error() == Some(KafkaError::UnknownTopicOrPartition) => {
                print_line!("The {kind} '{name}' doesn't exist and doesn't have dynamic config.");
                continue;
            }
            configs => configs?,
        };
        match (name.as_str(), all) {
            ("", _) => print_line!("Default configs for {kind}s in the cluster are:"),
            (_, true) => print_line!("All configs for {kind} {name} are:"),
            (_, false) => print_line!("Dynamic configs for {kind} {name} are:"),
        }
        let level = if name.is_empty() { "default_" } else { "" };
        let source = kind.replace("client-metric", "client_metrics");
        let own = format!("dynamic_{level}{source}_config").to_ascii_uppercase();
        let is_shown = |it: &&ResponseConfig| all || source_name(it.config_source) == own;
        configs.iter().filter(is_shown).for_each(print_setting);
    }
    Ok(())
}

async fn list_subscriptions(client: &mut Client) -> Result<Vec<String>> {
    let request = ListConfigResourcesRequest {
        resource_types: vec![CLIENT_METRICS],
    };
    let response = client.call(&Target::Any, &request, |response| {
        check(response.error_code, &None)
    });
    let resources = response.await?.config_resources.into_iter();
    Ok(resources.map(|resource| resource.resource_name).collect())
}

fn source_name(code: i8) -> &'static str {
    let name = usize::try_from(code).ok().and_then(|it| SOURCES.get(it));
    name.copied().unwrap_or(SOURCES[0])
}

fn print_setting(config: &ResponseConfig) {
    let synonyms = config.synonyms.iter().map(|it| {
        let value = it.value.as_deref().unwrap_or("null");
        format!("{}:{}={value}", source_name(it.source), it.name)
    });
    print_line!(
        "  {}={} sensitive={} synonyms={{{}}}",
        config.name,
        config.value.as_deref().unwrap_or("null"),
        config.is_sensitive,
        synonyms.collect::<Vec<_>>().join(", ")
    );
}
