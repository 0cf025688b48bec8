//! The messages with which an application manages its topics under `/v1`, and finds the API's routes.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::Value;
use trimaran_types::TopicName;

/// Body of `PUT /v1/topics/{topic}`. An omitted field has the cluster's default, or the value of an existing topic.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct TopicBody {
    /// The number of partitions.
    #[cfg_attr(feature = "schema", schemars(range(min = 1)))]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub partitions: Option<u32>,
    /// The number of replicas of each partition.
    #[cfg_attr(feature = "schema", schemars(range(min = 1)))]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replication_factor: Option<u16>,
    /// The topic's own settings, such as `retention.ms`. A value is a string, a number or a boolean.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub settings: BTreeMap<String, Value>,
}

/// Body of `PATCH /v1/topics/{topic}`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct TopicChangeBody {
    /// The new number of partitions, which cannot be lower.
    #[cfg_attr(feature = "schema", schemars(range(min = 1)))]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub partitions: Option<u32>,
    /// The settings to change. Null restores the cluster's default.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub settings: BTreeMap<String, Value>,
}

/// A topic after a request to create or change it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct TopicOutline {
    /// The name.
    pub topic: TopicName,
    /// The number of partitions.
    pub partitions: usize,
    /// The number of replicas of the first partition.
    pub replication_factor: usize,
    /// The requested settings that an existing topic may lack, because the caller may not read its settings.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unchecked_settings: Vec<String>,
}

/// Response to `GET /v1`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ApiIndex {
    /// The main routes.
    pub routes: Vec<IndexedRoute>,
}

/// A starting point of the API.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct IndexedRoute {
    /// The method.
    pub method: String,
    /// The path, with its parameters in braces.
    pub path: String,
    /// What the route does.
    pub summary: String,
}
