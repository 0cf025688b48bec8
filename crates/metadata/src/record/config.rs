//! The [`Config`] record, which sets or removes a configuration value.

use serde::{Deserialize, Serialize};

/// A configuration value was set, or removed when `value` is null (Kafka's `ConfigRecord`).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Config {
    /// The type of the configured resource.
    pub resource_type: ConfigResourceType,
    /// The topic name, broker id, group id or subscription name. An empty name selects the default for all brokers.
    pub resource_name: String,
    /// The configuration key.
    pub name: String,
    /// The value as text; null removes it.
    pub value: Option<String>,
}

/// The type of resource that a configuration value applies to.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ConfigResourceType {
    /// One topic.
    Topic,
    /// One broker, or the default for all brokers.
    Broker,
    /// One group. This type needs version 1 of the record, and `metadata.version` 6.
    Group,
    /// One client metrics subscription. This type needs version 2 of the record, and `metadata.version` 11.
    ClientMetrics,
}
