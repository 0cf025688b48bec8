//! Reads and changes settings: those of topics under `/topics/{topic}/configs`, those of one broker
//! under `/brokers/{broker}/configs`, and the cluster-wide ones under `/broker-configs`.

use axum::http::StatusCode;
use axum::response::IntoResponse;
use futures_util::StreamExt as _;
use trimaran_api::ApiError;
use trimaran_api::controller::ConfigEntry;
use trimaran_api::rest::{
    AlterConfigEntry, AlterConfigsBody, AlterTopicsConfigsBody, BrokerConfigData, ConfigOperation,
    SetConfigBody, SettingData, TopicConfigChanges, TopicConfigData, TopicConfigFailure,
    TopicConfigFailures,
};
use trimaran_broker_ops::settings::{InheritedFrom, SettingsResource};
use trimaran_broker_rest_common::cluster_request::{ClusterPath, ClusterRequest};
use trimaran_broker_rest_common::json::json_with_status;
use trimaran_broker_rest_common::params::topic_name;
use trimaran_broker_rest_common::{Caller, HttpResult};
use trimaran_metadata::settings::{
    STATIC_BROKER_SETTINGS, broker_setting, group_setting, removed_setting, topic_setting,
};
use trimaran_types::{BrokerId, KafkaError, TopicName};

use super::clusters::resolve_broker;
use super::links::Links;
use super::response::list;

const BROKER_LIST_KIND: &str = "KafkaBrokerConfigList";
const TOPIC_LIST_KIND: &str = "KafkaTopicConfigList";
/// Number of topics that are changed concurrently. The controllers combine concurrent changes into
/// one log entry.
const TOPIC_CONCURRENCY: usize = 16;

/// Lists every setting of a topic with its effective value.
pub(crate) async fn configs(request: ClusterPath) -> HttpResult {
    let caller = &request.caller;
    let (name, settings) = describe_topic(&request).await?;
    let settings = settings.into_iter();
    let data = settings.map(|setting| to_topic_config_data(caller, &name, setting));
    let subpath = format!("/topics/{name}/configs");
    Ok(list(caller, TOPIC_LIST_KIND, &subpath, data)?)
}

/// Lists the settings of all topics whose settings the caller may describe.
pub(crate) async fn all_topic_configs(request: ClusterPath) -> HttpResult {
    let caller = &request.caller;
    let topics = caller.ops.settings.list_topic_settings(&caller.context);
    let data = topics.into_iter().flat_map(|(name, settings)| {
        let settings = settings.into_iter();
        settings.map(move |setting| to_topic_config_data(caller, &name, setting))
    });
    Ok(list(caller, TOPIC_LIST_KIND, "/topics/-/configs", data)?)
}

/// Returns one setting of a topic.
pub(crate) async fn config(request: ClusterPath) -> HttpResult {
    let (name, settings) = describe_topic(&request).await?;
    let key = request.path.name.as_str();
    let Some(setting) = settings.into_iter().find(|setting| setting.name == key) else {
        let truncated: String = key.chars().take(64).collect();
        let message = format!("Config {truncated} cannot be found for TOPIC {name}.");
        return Err(ApiError::new(404, message).into());
    };
    let data = to_topic_config_data(&request.caller, &name, setting);
    Ok(json_with_status(StatusCode::OK, &data)?)
}

/// Sets one setting, and responds once the change is committed.
pub(crate) async fn set_topic_config(mut request: ClusterRequest) -> HttpResult {
    let name = request.topic()?;
    let changes = ConfigChanges::read_set(&mut request).await?;
    apply_changes(&request.caller, SettingsResource::Topic(name), changes).await
}

/// Resets one setting to its default, and responds once the change is committed.
pub(crate) async fn reset_topic_config(request: ClusterRequest) -> HttpResult {
    let name = request.topic()?;
    let changes = ConfigChanges::reset(&request);
    apply_changes(&request.caller, SettingsResource::Topic(name), changes).await
}

/// Changes several settings atomically, and responds once the change is committed.
pub(crate) async fn batch_alter_topic_configs(mut request: ClusterRequest) -> HttpResult {
    let name = request.topic()?;
    let changes = ConfigChanges::read_alter(&mut request).await?;
    apply_changes(&request.caller, SettingsResource::Topic(name), changes).await
}

/// Changes settings of several topics, atomically per topic. If any topic fails, the response is
/// 207 and lists the failures.
pub(crate) async fn alter_topics(mut request: ClusterRequest) -> HttpResult {
    let body: AlterTopicsConfigsBody = request.read_body().await?;
    let validate_only = body.validate_only;
    let caller = &request.caller;
    let outcomes = futures_util::stream::iter(body.data)
        .map(|topic| async move {
            let topic_name = topic.topic_name.clone();
            let error = apply_topic_entry(caller, topic, validate_only)
                .await
                .err()?;
            Some(TopicConfigFailure {
                topic_name,
                error_code: error.body.error_code,
                message: error.body.message,
            })
        })
        .buffered(TOPIC_CONCURRENCY);
    let failures: Vec<_> = outcomes.filter_map(std::future::ready).collect().await;
    if failures.is_empty() {
        return Ok(StatusCode::NO_CONTENT.into_response());
    }
    Ok(json_with_status(
        StatusCode::MULTI_STATUS,
        &TopicConfigFailures { failures },
    )?)
}

async fn apply_topic_entry(
    caller: &Caller,
    topic: TopicConfigChanges,
    validate_only: bool,
) -> Result<(), ApiError> {
    let name = topic_name(&topic.topic_name)?;
    let changes = ConfigChanges {
        entries: to_config_entries(topic.configs)?,
        validate_only,
    };
    changes.apply(caller, &SettingsResource::Topic(name)).await
}

/// Describes the settings of the topic that the path names.
async fn describe_topic(request: &ClusterPath) -> Result<(TopicName, Vec<SettingData>), ApiError> {
    let ops = &request.caller.ops;
    let context = &request.caller.context;
    let name = topic_name(&request.path.topic)?;
    let settings = ops
        .settings
        .describe_topic_settings(context, &name, InheritedFrom::Cluster)
        .await?;
    Ok((name, settings))
}

fn to_topic_config_data(
    caller: &Caller,
    topic: &TopicName,
    setting: SettingData,
) -> TopicConfigData {
    let key = &setting.name;
    let subpath = format!("/topics/{topic}/configs/{key}");
    let crn = format!("/topic={topic}/config={key}");
    TopicConfigData {
        kind: "KafkaTopicConfig".to_owned(),
        metadata: Links(caller).resource(&subpath, &crn),
        cluster_id: caller.ops.metadata.cluster_id(),
        topic_name: topic.clone(),
        setting,
    }
}

/// Lists the settings of one broker.
pub(crate) async fn broker_configs(request: ClusterPath) -> HttpResult {
    let (scope, settings) = describe_broker(&request).await?;
    list_response(&request.caller, BROKER_LIST_KIND, scope, settings)
}

/// Lists the settings of every broker in service.
pub(crate) async fn all_broker_configs(request: ClusterPath) -> HttpResult {
    let caller = &request.caller;
    let brokers = caller
        .ops
        .settings
        .describe_all_broker_settings(&caller.context)
        .await?;
    let data = brokers.into_iter().flat_map(|(id, settings)| {
        let settings = settings.into_iter();
        settings.map(move |setting| to_broker_config_data(caller, ConfigScope::Broker(id), setting))
    });
    Ok(list(caller, BROKER_LIST_KIND, "/brokers/-/configs", data)?)
}

/// Returns one setting of one broker.
pub(crate) async fn broker_config(request: ClusterPath) -> HttpResult {
    let (scope, settings) = describe_broker(&request).await?;
    single_response(&request.caller, scope, settings, &request.path.name)
}

/// Lists the cluster-wide settings.
pub(crate) async fn cluster_configs(request: ClusterPath) -> HttpResult {
    let caller = &request.caller;
    let settings = caller
        .ops
        .settings
        .describe_cluster_defaults(&caller.context)?;
    list_response(
        caller,
        "KafkaClusterConfigList",
        ConfigScope::Cluster,
        settings,
    )
}

/// Returns one cluster-wide setting.
pub(crate) async fn cluster_config(request: ClusterPath) -> HttpResult {
    let caller = &request.caller;
    let settings = caller
        .ops
        .settings
        .describe_cluster_defaults(&caller.context)?;
    single_response(caller, ConfigScope::Cluster, settings, &request.path.name)
}

/// Sets one setting of one broker.
pub(crate) async fn set_broker_config(mut request: ClusterRequest) -> HttpResult {
    let broker = target_broker(&request)?;
    let changes = ConfigChanges::read_set(&mut request).await?;
    apply_changes(&request.caller, broker, changes).await
}

/// Unsets one setting of one broker.
pub(crate) async fn reset_broker_config(request: ClusterRequest) -> HttpResult {
    let broker = target_broker(&request)?;
    let changes = ConfigChanges::reset(&request);
    apply_changes(&request.caller, broker, changes).await
}

/// Changes several settings of one broker atomically.
pub(crate) async fn batch_alter_broker_configs(mut request: ClusterRequest) -> HttpResult {
    let broker = target_broker(&request)?;
    let changes = ConfigChanges::read_alter(&mut request).await?;
    apply_changes(&request.caller, broker, changes).await
}

/// Sets one cluster-wide setting.
pub(crate) async fn set_cluster_config(mut request: ClusterRequest) -> HttpResult {
    let changes = ConfigChanges::read_set(&mut request).await?;
    apply_changes(&request.caller, SettingsResource::Cluster, changes).await
}

/// Unsets one cluster-wide setting.
pub(crate) async fn reset_cluster_config(request: ClusterRequest) -> HttpResult {
    apply_changes(
        &request.caller,
        SettingsResource::Cluster,
        ConfigChanges::reset(&request),
    )
    .await
}

/// Changes several cluster-wide settings atomically.
pub(crate) async fn batch_alter_cluster_configs(mut request: ClusterRequest) -> HttpResult {
    let changes = ConfigChanges::read_alter(&mut request).await?;
    apply_changes(&request.caller, SettingsResource::Cluster, changes).await
}

/// Describes the settings of the broker that the path names.
async fn describe_broker(
    request: &ClusterPath,
) -> Result<(ConfigScope, Vec<SettingData>), ApiError> {
    let caller = &request.caller;
    let id = resolve_broker(caller, &request.path)?.broker_id;
    let settings = caller
        .ops
        .settings
        .describe_broker_settings(&caller.context, id);
    Ok((ConfigScope::Broker(id), settings.await?))
}

/// Returns the registered broker that the path names.
fn target_broker(request: &ClusterRequest) -> Result<SettingsResource, ApiError> {
    let broker = resolve_broker(&request.caller, &request.path)?;
    Ok(SettingsResource::Broker(broker.broker_id))
}

async fn apply_changes(
    caller: &Caller,
    resource: SettingsResource,
    changes: ConfigChanges,
) -> HttpResult {
    changes.apply(caller, &resource).await?;
    Ok(StatusCode::NO_CONTENT.into_response())
}

fn list_response(
    caller: &Caller,
    kind: &str,
    scope: ConfigScope,
    settings: Vec<SettingData>,
) -> HttpResult {
    let settings = settings.into_iter();
    let data = settings.map(|setting| to_broker_config_data(caller, scope, setting));
    Ok(list(caller, kind, &scope.path(), data)?)
}

fn single_response(
    caller: &Caller,
    scope: ConfigScope,
    settings: Vec<SettingData>,
    name: &str,
) -> HttpResult {
    let Some(setting) = settings.into_iter().find(|setting| setting.name == name) else {
        let truncated: String = name.chars().take(64).collect();
        let message = match scope {
            ConfigScope::Broker(id) => {
                format!("Config {truncated} cannot be found for BROKER {id}.")
            }
            ConfigScope::Cluster => {
                format!("Config {truncated} cannot be found for CLUSTER BROKER.")
            }
        };
        return Err(ApiError::new(404, message).into());
    };
    Ok(json_with_status(
        StatusCode::OK,
        &to_broker_config_data(caller, scope, setting),
    )?)
}

/// Whose broker settings a request reads.
#[derive(Debug, Clone, Copy)]
enum ConfigScope {
    Broker(BrokerId),
    Cluster,
}

impl ConfigScope {
    fn path(self) -> String {
        match self {
            Self::Broker(id) => format!("/brokers/{id}/configs"),
            Self::Cluster => "/broker-configs".to_owned(),
        }
    }

    /// Returns the part of the setting's resource name (CRN) that follows the cluster's.
    fn crn(self, name: &str) -> String {
        match self {
            Self::Broker(id) => format!("/broker={id}/config={name}"),
            Self::Cluster => format!("/broker-config={name}"),
        }
    }
}

fn to_broker_config_data(
    caller: &Caller,
    scope: ConfigScope,
    setting: SettingData,
) -> BrokerConfigData {
    let (broker_id, config_type, kind) = match scope {
        ConfigScope::Broker(id) => (Some(id), None, "KafkaBrokerConfig"),
        ConfigScope::Cluster => (None, Some("BROKER".to_owned()), "KafkaClusterConfig"),
    };
    let name = &setting.name;
    let subpath = format!("{}/{name}", scope.path());
    BrokerConfigData {
        kind: kind.to_owned(),
        metadata: Links(caller).resource(&subpath, &scope.crn(name)),
        cluster_id: caller.ops.metadata.cluster_id(),
        broker_id,
        config_type,
        setting,
    }
}

/// Setting changes that are applied atomically.
#[derive(Debug, Clone, PartialEq, Eq)]
struct ConfigChanges {
    entries: Vec<ConfigEntry>,
    validate_only: bool,
}

impl ConfigChanges {
    /// Parses `DELETE …/configs/{name}`, which resets a setting to its default.
    fn reset(request: &ClusterRequest) -> Self {
        Self::single(&request.path.name, None)
    }

    /// Parses `PUT …/configs/{name}`.
    async fn read_set(request: &mut ClusterRequest) -> Result<Self, ApiError> {
        let body: SetConfigBody = request.read_body().await?;
        Ok(Self::single(&request.path.name, Some(body.value)))
    }

    /// Parses `POST …/configs:alter`.
    async fn read_alter(request: &mut ClusterRequest) -> Result<Self, ApiError> {
        let body: AlterConfigsBody = request.read_body().await?;
        Ok(Self {
            entries: to_config_entries(body.data)?,
            validate_only: body.validate_only,
        })
    }

    fn single(name: &str, value: Option<String>) -> Self {
        let name = name.to_owned();
        Self {
            entries: vec![ConfigEntry { name, value }],
            validate_only: false,
        }
    }

    /// Applies the changes, and returns once they are committed and in this broker's metadata. A
    /// setting that does not exist gives 404, as it does on reads and in Confluent's API.
    async fn apply(self, caller: &Caller, resource: &SettingsResource) -> Result<(), ApiError> {
        let has_unknown_name = self
            .entries
            .iter()
            .any(|entry| !is_known(resource, &entry.name));
        let ops = &caller.ops;
        let context = &caller.context;
        let altered =
            ops.settings
                .alter_settings(context, resource, self.entries, self.validate_only);
        altered.await.map_err(|error| match error.code {
            KafkaError::InvalidConfig if has_unknown_name => ApiError::from(error).with_code(404),
            _ => error.into(),
        })
    }
}

/// Returns whether this kind of resource has a setting of this name, even one that cannot be set.
fn is_known(resource: &SettingsResource, name: &str) -> bool {
    match resource {
        SettingsResource::Topic(_) => {
            topic_setting(name).is_some() || removed_setting(name).is_some()
        }
        SettingsResource::Broker(_) | SettingsResource::Cluster => {
            broker_setting(name).is_some() || STATIC_BROKER_SETTINGS.contains(&name)
        }
        SettingsResource::Group(_) => group_setting(name).is_some(),
        // Only the Kafka protocol changes subscriptions.
        SettingsResource::ClientMetrics(_) => false,
    }
}

/// Converts the entries of an alter request into the controllers' format.
fn to_config_entries(changes: Vec<AlterConfigEntry>) -> Result<Vec<ConfigEntry>, ApiError> {
    let entry = |change: AlterConfigEntry| {
        let name = change.name;
        let value = match (change.operation, change.value) {
            (ConfigOperation::Delete, _) => None,
            (ConfigOperation::Set, Some(value)) => Some(value),
            (ConfigOperation::Set, None) => {
                let message = format!("cannot set '{name}': it has no value");
                return Err(ApiError::kafka(KafkaError::InvalidConfig, message));
            }
        };
        Ok(ConfigEntry { name, value })
    };
    changes.into_iter().map(entry).collect()
}
