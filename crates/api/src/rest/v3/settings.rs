//! v3 messages for describing and altering topic and broker settings.

use serde::{Deserialize, Serialize};
use trimaran_types::{BrokerId, ClusterId, TopicName};

use super::Metadata;
use crate::rest::lenient;

/// The source of a setting's value (Kafka's `ConfigSource`), in order of precedence.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum ConfigSource {
    /// Set on the topic.
    DynamicTopicConfig,
    /// Set on the group.
    DynamicGroupConfig,
    /// Set on the client metrics subscription.
    DynamicClientMetricsConfig,
    /// Set for one broker while it runs.
    DynamicBrokerConfig,
    /// Set for the whole cluster.
    DynamicDefaultBrokerConfig,
    /// Set in the broker's configuration file.
    StaticBrokerConfig,
    /// The built-in default.
    DefaultConfig,
}

/// The value of a setting from one source. A source with higher precedence may override it.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ConfigSynonym {
    /// The setting's name in that source.
    pub name: String,
    /// The value in that source.
    pub value: Option<String>,
    /// The source that defines this value.
    pub source: ConfigSource,
}

/// The fields common to topic, broker and cluster settings.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct SettingData {
    /// Kafka's name of the setting.
    pub name: String,
    /// The effective value; null means unlimited.
    pub value: Option<String>,
    /// Whether the setting has its built-in default.
    pub is_default: bool,
    /// Whether the setting cannot be changed through this API.
    pub is_read_only: bool,
    /// Whether its value is a secret.
    pub is_sensitive: bool,
    /// The source of the effective value.
    pub source: ConfigSource,
    /// The values from all sources, with the effective value first.
    pub synonyms: Vec<ConfigSynonym>,
    /// The closest value that can be honoured, if `value` cannot be. An extension to Confluent's
    /// API.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub honoured_value: Option<String>,
}

impl SettingData {
    /// Creates a non-sensitive setting. `synonyms` lists its values with the effective value first,
    /// and is empty if nothing is set.
    pub fn new(
        name: String,
        value: Option<String>,
        is_read_only: bool,
        synonyms: Vec<ConfigSynonym>,
    ) -> Self {
        let source = synonyms
            .first()
            .map_or(ConfigSource::DefaultConfig, |effective| effective.source);
        Self {
            name,
            value,
            is_default: source == ConfigSource::DefaultConfig,
            is_read_only,
            is_sensitive: false,
            source,
            synonyms,
            honoured_value: None,
        }
    }
}

/// A setting of a topic.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct TopicConfigData {
    /// `KafkaTopicConfig`.
    pub kind: String,
    /// The resource's URL and name.
    pub metadata: Metadata,
    /// The cluster id.
    pub cluster_id: ClusterId,
    /// The topic name.
    pub topic_name: TopicName,
    /// The setting itself.
    #[serde(flatten)]
    pub setting: SettingData,
}

/// A dynamic broker setting.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct BrokerConfigData {
    /// `KafkaBrokerConfig`, or `KafkaClusterConfig` for a cluster-wide setting.
    pub kind: String,
    /// The resource's URL and name.
    pub metadata: Metadata,
    /// The cluster.
    pub cluster_id: ClusterId,
    /// The broker id; absent for a cluster-wide setting.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub broker_id: Option<BrokerId>,
    /// `BROKER` for a cluster-wide setting; otherwise absent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub config_type: Option<String>,
    /// The setting itself.
    #[serde(flatten)]
    pub setting: SettingData,
}

/// Body of `PUT …/configs/{name}` for a topic, a broker or the cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct SetConfigBody {
    /// The new value. Numbers and booleans are converted to strings.
    #[serde(deserialize_with = "lenient::required_setting_value")]
    pub value: String,
}

/// Body of `POST …/configs:alter` for a topic, a broker or the cluster. The changes are applied
/// atomically.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct AlterConfigsBody {
    /// The changes.
    pub data: Vec<AlterConfigEntry>,
    /// Validates the request without applying it.
    #[serde(default, deserialize_with = "lenient::flag")]
    pub validate_only: bool,
}

/// One change of a setting.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct AlterConfigEntry {
    /// Kafka's name of the setting.
    pub name: String,
    /// The new value; omitted for `DELETE`. Numbers and booleans are converted to strings.
    #[serde(default, deserialize_with = "lenient::setting_value")]
    pub value: Option<String>,
    /// The operation to apply. Defaults to `SET`.
    #[serde(default, deserialize_with = "lenient::or_default")]
    pub operation: ConfigOperation,
}

/// The operation to apply to a setting.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum ConfigOperation {
    /// Sets the value.
    #[default]
    Set,
    /// Resets the setting to its default.
    Delete,
}
