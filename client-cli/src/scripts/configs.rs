//! `kafka-configs`: changes and describes the settings of topics, brokers, loggers and groups.

use std::collections::{BTreeMap, BTreeSet};

use trimaran_kafka_client::{Client, ClientError, Properties, Target, check};
use trimaran_kafka_wire::settings::describe_configs::{
    self, DescribeConfigsRequest, ResponseConfig,
};
use trimaran_kafka_wire::settings::incremental_alter_configs::{
    IncrementalAlterConfigsRequest, RequestConfig, RequestResource,
};
use trimaran_kafka_wire::settings::list_config_resources::ListConfigResourcesRequest;
use trimaran_types::KafkaError;

use super::groups::list_all as list_groups;
use super::topics::name_of;
use super::{Options, Result, Script, ScriptError, connect, split_setting, user_configs};

pub(super) const SCRIPT: Script = Script {
    name: "kafka-configs",
    commands: &[],
    options: "bootstrap-server= command-config= alter describe all add-config= add-config-file= \
              delete-config=* entity-type=* entity-name=* entity-default topic= broker= group= user= \
              client= ip= broker-logger= client-metrics= broker-defaults user-defaults client-defaults \
              ip-defaults",
    alternative: "'trimaran config', 'trimaran user', 'trimaran quota' or 'trimaran log-level'",
    run: |options| Box::pin(run(options)),
};

/// The resource types of the protocol.
pub(super) const TOPIC: i8 = 2;
const BROKER: i8 = 4;
const BROKER_LOGGER: i8 = 8;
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
    let resource = match entities[..] {
        [("topic", _)] => Some(TOPIC),
        [("broker", _)] => Some(BROKER),
        [("broker-logger", Some(_))] => Some(BROKER_LOGGER),
        [("broker-logger", None)] => return usage("broker-loggers requires --entity-name"),
        [("group", _)] => Some(GROUP),
        [("client-metric", _)] => Some(CLIENT_METRICS),
        [("user" | "client" | "ip", _)]
        | [("user", _), ("client", _)]
        | [("client", _), ("user", _)] => None,
        _ => {
            return usage(
                "the entity type must be topics, brokers, broker-loggers, groups, client-metrics, ips, \
                 or users and clients",
            );
        }
    };
    let (kind, name) = entities[0];
    match (resource, name) {
        (None, _) | (_, None) | (Some(BROKER), Some("")) => {}
        (_, Some("")) => return usage("only brokers, users, clients and ips have a default"),
        (Some(BROKER | BROKER_LOGGER), Some(id)) if id.parse::<i32>().is_err() => {
            return usage("the name of a broker must be its id");
        }
        _ => {}
    }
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
    // Kafka's order decides which of two entities the confirmation names.
    const SHORTHANDS: [&str; 12] = [
        "topic",
        "client",
        "user",
        "broker",
        "broker-logger",
        "ip",
        "client-metrics",
        "group",
        "client-defaults",
        "user-defaults",
        "broker-defaults",
        "ip-defaults",
    ];
    let (mut kinds, mut names) = (Vec::new(), Vec::new());
    let mut given: Vec<_> = options.given.iter().collect();
    given.sort_by_key(|(option, _)| SHORTHANDS.iter().position(|it| it == option));
    for (option, value) in given {
        let (is_shorthand, is_default) = (SHORTHANDS.contains(option), option.contains("-default"));
        if is_shorthand {
            options.exclude(option, &["entity-type", "entity-name", "entity-default"])?;
            kinds.push(option.trim_end_matches("-defaults").trim_end_matches('s'));
        } else if *option == "entity-type" {
            kinds.push(value.strip_suffix('s').unwrap_or_default());
        }
        if is_shorthand || is_default || *option == "entity-name" {
            if value.is_empty() && !is_default {
                return usage("the name of an entity must not be empty; use --entity-default");
            }
            names.push(value.as_str());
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

/// Only a broker knows its own static settings and loggers.
fn target(resource_type: i8, name: &str) -> Target {
    match name.parse() {
        Ok(id) if matches!(resource_type, BROKER | BROKER_LOGGER) => Target::Broker(id),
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
    let names = match name {
        Some(name) if all || may_exist(client, resource, name).await? => vec![name.to_owned()],
        Some(name) => {
            print_line!("The {kind} '{name}' doesn't exist and doesn't have dynamic config.");
            return Ok(());
        }
        None => list_names(client, resource).await?.0,
    };
    for name in names {
        let configs = describe_resource(client, resource, &name).await?;
        match (name.as_str(), all) {
            ("", _) => print_line!("Default configs for {kind}s in the cluster are:"),
            (_, true) => print_line!("All configs for {kind} {name} are:"),
            (_, false) => print_line!("Dynamic configs for {kind} {name} are:"),
        }
        let level = if name.is_empty() { "default_" } else { "" };
        let source = kind.replace("metric", "metrics").replace('-', "_");
        let own = format!("dynamic_{level}{source}_config").to_ascii_uppercase();
        let is_shown = |it: &&ResponseConfig| all || source_name(it.config_source) == own;
        configs.iter().filter(is_shown).for_each(print_setting);
    }
    Ok(())
}

async fn may_exist(client: &mut Client, resource: i8, name: &str) -> Result<bool> {
    let (names, is_complete) = list_names(client, resource).await?;
    Ok(!is_complete || names.iter().any(|it| it == name))
}

/// Returns the names of all resources of a type, and whether the list is known to be complete.
async fn list_names(client: &mut Client, resource: i8) -> Result<(Vec<String>, bool)> {
    let names = match resource {
        TOPIC => {
            let topics = client.metadata(None).await?.topics;
            topics.iter().map(|it| name_of(it).to_owned()).collect()
        }
        BROKER | BROKER_LOGGER => {
            let brokers = client.metadata(Some(&[])).await?.brokers;
            let ids = brokers.iter().map(|it| it.node_id.to_string());
            ids.chain([String::new()]).collect()
        }
        GROUP => return list_group_names(client).await,
        _ => list_configured(client, resource).await?,
    };
    Ok((names, true))
}

/// A group may have settings before it exists. Listing those needs a permission on the cluster.
async fn list_group_names(client: &mut Client) -> Result<(Vec<String>, bool)> {
    let mut names: BTreeSet<String> = list_groups(client).await?.into_keys().collect();
    let is_complete = match list_configured(client, GROUP).await {
        Ok(configured) => {
            names.extend(configured);
            true
        }
        Err(ClientError::Unsupported(_)) => false,
        Err(error) if error.kafka_error() == Some(KafkaError::ClusterAuthorizationFailed) => false,
        Err(error) => return Err(error.into()),
    };
    Ok((names.into_iter().collect(), is_complete))
}

async fn list_configured(
    client: &mut Client,
    resource: i8,
) -> std::result::Result<Vec<String>, ClientError> {
    let request = ListConfigResourcesRequest {
        resource_types: vec![resource],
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
