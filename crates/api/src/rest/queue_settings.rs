//! The bodies of `GET` and `PUT /v1/queues/{group}/settings`.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// The settings of a queue.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct QueueSettings {
    /// Every setting, sorted by name.
    pub settings: Vec<QueueSetting>,
}

/// One setting of a queue.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct QueueSetting {
    /// The name of the group setting, such as `share.delivery.count.limit`.
    pub name: String,
    /// The effective value.
    pub value: String,
    /// The value that applies if the group does not set one.
    pub default_value: String,
    /// Whether the group leaves the setting unset.
    pub is_default: bool,
    /// What the setting controls.
    pub description: String,
}

/// The settings to change, by name. A value is a string, a number or a boolean, and null restores
/// the default. Settings that are not listed stay unchanged.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct QueueSettingsUpdate(pub BTreeMap<String, serde_json::Value>);
