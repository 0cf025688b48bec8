//! Dynamic settings of brokers and groups, which change while the brokers run.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use trimaran_types::BrokerId;

use super::ConfigEntry;

/// The body of `POST /v1/broker-configs`. The changes apply atomically (KIP-339).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AlterBrokerConfigsRequest {
    /// The broker to configure, or `None` for all brokers.
    #[serde(default)]
    pub broker_id: Option<BrokerId>,
    /// The new values. A null value unsets its setting, and settings that are not listed stay
    /// unchanged.
    pub configs: Vec<ConfigEntry>,
    /// Whether to validate the request without applying it.
    #[serde(default)]
    pub validate_only: bool,
    /// The configuration of the broker that sends the request. From `metadata.version` 12 the controller
    /// stores it and ignores `configs`; below, it applies only `configs`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub file: Option<BrokerFile>,
    /// Whether a client has requested the change. Unlike a starting broker, it can act on a rejection.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_from_client: bool,
}

/// The topic defaults and cluster settings in a broker's configuration.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BrokerFile {
    /// The broker.
    pub broker_id: BrokerId,
    /// The normalised values by the name of the cluster setting.
    pub values: BTreeMap<String, String>,
    /// The values that the broker has applied last, according to its own disk.
    #[serde(default)]
    pub previous: BTreeMap<String, String>,
}

/// The dynamic settings of one broker or of all brokers.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BrokerConfigs {
    /// The broker to which the settings apply, or `None` for all brokers.
    #[serde(default)]
    pub broker_id: Option<BrokerId>,
    /// The values by setting name.
    pub configs: BTreeMap<String, String>,
}

/// The body of `POST /v1/group-configs`. The changes apply atomically.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AlterGroupConfigsRequest {
    /// The id of the group, which need not exist.
    pub group: String,
    /// The new values. A null value unsets its setting, and settings that are not listed stay
    /// unchanged.
    pub configs: Vec<ConfigEntry>,
    /// Whether to validate the request without applying it.
    #[serde(default)]
    pub validate_only: bool,
}

/// The settings that are set on a group.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct GroupConfigs {
    /// The values by setting name.
    pub configs: BTreeMap<String, String>,
}

/// The body of `POST /v1/client-metrics-configs`. The changes apply atomically.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AlterSubscriptionRequest {
    /// The name of the client metrics subscription, which need not exist.
    pub name: String,
    /// The new values. A null value unsets its setting, and settings that are not listed stay
    /// unchanged.
    pub configs: Vec<ConfigEntry>,
    /// Whether to validate the request without applying it.
    #[serde(default)]
    pub validate_only: bool,
}

/// The settings of a client metrics subscription.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SubscriptionConfigs {
    /// The values by setting name.
    pub configs: BTreeMap<String, String>,
}
