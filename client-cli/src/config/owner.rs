//! [`ConfigResource`]: the cluster, broker or topic whose settings are read or changed.

use clap::Args;
use reqwest::Method;
use serde::{Deserialize, Serialize};
use trimaran_api::controller::{BrokerState, BrokersResponse, ConfigEntry};
use trimaran_api::paths;
use trimaran_api::rest::{
    AlterConfigEntry, AlterConfigsBody, ConfigOperation, ConfigSource, ConfigSynonym, ResourceList,
    SettingData,
};
use trimaran_config::without_unit;
use trimaran_metadata::settings::{MAINTENANCE_SETTINGS, broker_setting, broker_settings};
use trimaran_types::{BrokerId, ClusterId, TopicName};

use crate::connection::Connection;
use crate::failure::Result;
use crate::output::notice;

/// Selects a broker or a topic. Without either, the cluster-wide settings are selected.
#[derive(Debug, Clone, Args)]
pub(crate) struct ResourceArguments {
    /// Use the settings of one broker, by node.id. They override the cluster-wide settings.
    #[arg(short, long, value_name = "N")]
    broker: Option<u32>,
    /// Use the settings of one topic.
    #[arg(short, long, value_name = "TOPIC", conflicts_with = "broker")]
    topic: Option<TopicName>,
}

/// A resource that has settings.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum ConfigResource {
    Cluster,
    Broker(BrokerId),
    Topic(TopicName),
}

/// An entry of a settings list, without its links.
#[derive(Debug, Serialize, Deserialize)]
struct ListedSetting {
    #[serde(flatten)]
    setting: SettingData,
}

impl From<ResourceArguments> for ConfigResource {
    fn from(arguments: ResourceArguments) -> Self {
        match (arguments.broker, arguments.topic) {
            (Some(broker), _) => Self::Broker(BrokerId(broker)),
            (None, Some(topic)) => Self::Topic(topic),
            (None, None) => Self::Cluster,
        }
    }
}

impl ConfigResource {
    /// Fetches the effective settings. For the cluster, returns only those that are set.
    pub(crate) async fn settings(&self, connection: &Connection) -> Result<Vec<SettingData>> {
        let path = self.path(connection.cluster_id().await?);
        let list: ResourceList<ListedSetting> = connection.get(&path, &[]).await?;
        Ok(list.data.into_iter().map(|listed| listed.setting).collect())
    }

    /// Fetches every setting, including unset ones. Unless it is a topic default, a setting that brokers
    /// may define in their files has no value until it is set for the cluster.
    pub(crate) async fn all_settings(&self, connection: &Connection) -> Result<Vec<SettingData>> {
        let mut settings = self.settings(connection).await?;
        if *self == Self::Cluster {
            let in_files = file_defaults(connection).await.unwrap_or_else(|_| {
                notice("note: could not read the topic defaults in the brokers' files");
                Vec::new()
            });
            for default in in_files {
                if settings.iter().all(|it| it.name != default.name) {
                    settings.push(default);
                }
            }
        }
        if !matches!(self, Self::Topic(_)) {
            for setting in broker_settings() {
                if settings
                    .iter()
                    .all(|existing| existing.name != setting.name)
                {
                    let (name, default) = (setting.name.to_owned(), built_in_default(setting.name));
                    settings.push(SettingData::new(name, default, false, Vec::new()));
                }
            }
        }
        settings.sort_by(|one, other| one.name.cmp(&other.name));
        Ok(settings)
    }

    /// Returns the source reported for values set on this resource.
    pub(super) const fn source(&self) -> ConfigSource {
        match self {
            Self::Cluster => ConfigSource::DynamicDefaultBrokerConfig,
            Self::Broker(_) => ConfigSource::DynamicBrokerConfig,
            Self::Topic(_) => ConfigSource::DynamicTopicConfig,
        }
    }

    /// Changes settings atomically. An entry without a value resets the setting.
    pub(crate) async fn alter(
        &self,
        connection: &Connection,
        entries: &[ConfigEntry],
        validate_only: bool,
    ) -> Result {
        let path = format!("{}:alter", self.path(connection.cluster_id().await?));
        let change = |entry: &ConfigEntry| AlterConfigEntry {
            name: entry.name.clone(),
            value: entry.value.clone(),
            operation: match entry.value {
                Some(_) => ConfigOperation::Set,
                None => ConfigOperation::Delete,
            },
        };
        let body = AlterConfigsBody {
            data: entries.iter().map(change).collect(),
            validate_only,
        };
        connection
            .send_mutation(Method::POST, &path, Some(&body))
            .await
    }

    fn path(&self, cluster: ClusterId) -> String {
        match self {
            Self::Cluster => format!("v3/clusters/{cluster}/broker-configs"),
            Self::Broker(id) => format!("v3/clusters/{cluster}/brokers/{id}/configs"),
            Self::Topic(name) => format!("v3/clusters/{cluster}/topics/{name}/configs"),
        }
    }
}

/// Fetches the topic defaults that the cluster has from the brokers' files. Every broker reports the same.
async fn file_defaults(connection: &Connection) -> Result<Vec<SettingData>> {
    let listed: BrokersResponse = connection.get(paths::BROKERS, &[]).await?;
    let mut brokers = listed.brokers.iter();
    let active = brokers.find(|it| it.state == BrokerState::Active);
    let Some(broker) = active.or(listed.brokers.first()) else {
        return Ok(Vec::new());
    };
    let broker = ConfigResource::Broker(broker.broker_id);
    let in_file = |setting: SettingData| {
        broker_setting(&setting.name)?.topic_setting?;
        let mut synonyms = setting.synonyms;
        let is_static = |it: &ConfigSynonym| {
            it.source == ConfigSource::StaticBrokerConfig && it.name == setting.name
        };
        synonyms.drain(..synonyms.iter().position(is_static)?);
        let value = synonyms[0].value.clone();
        Some(SettingData::new(setting.name, value, false, synonyms))
    };
    let settings = broker.settings(connection).await?;
    Ok(settings.into_iter().filter_map(in_file).collect())
}

/// Returns the built-in default of a maintenance or topic setting, given its broker-level name.
pub(super) fn built_in_default(name: &str) -> Option<String> {
    for (setting, default) in MAINTENANCE_SETTINGS {
        if setting.name == name {
            return Some(default.to_owned());
        }
    }
    let setting = broker_setting(name)?.topic_setting?;
    setting.default.map(str::to_owned)
}

/// Parses `NAME=VALUE`. The value may contain `=`, and a duration or size may have a unit.
pub(crate) fn config_entry(text: &str) -> Result<ConfigEntry, String> {
    match text.split_once('=') {
        Some((name, value)) if !name.trim().is_empty() => {
            let plain = without_unit(name.trim(), value)?;
            if plain != value {
                crate::units::warn_about_setting(value);
            }
            Ok(ConfigEntry {
                name: name.trim().to_owned(),
                value: Some(plain),
            })
        }
        _ => Err("expected NAME=VALUE, for instance retention.ms=3600000".to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_setting_is_split_at_its_first_equals() {
        let entry = config_entry("a.b=c=d").unwrap();
        assert_eq!(
            (entry.name.as_str(), entry.value.as_deref()),
            ("a.b", Some("c=d"))
        );
        assert_eq!(config_entry("a=").unwrap().value.as_deref(), Some(""));
        let entry = config_entry("retention.ms=7d").unwrap();
        assert_eq!(entry.value.as_deref(), Some("604800000"));
        assert!(
            config_entry("retention.ms=soon")
                .unwrap_err()
                .contains("10s")
        );
        assert!(config_entry("=x").is_err());
        assert!(config_entry("x").is_err());
    }
}
