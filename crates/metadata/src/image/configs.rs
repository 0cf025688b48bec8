//! [`ConfigsImage`]: the explicitly set settings of topics, brokers, groups and the cluster, as text.
//!
//! Each layer is stored apart, and a value resolves from the first that has it: the topic, the broker,
//! the cluster, the brokers' files. It contains no built-in defaults. The controller validated each key and value before it wrote
//! the record.

use std::collections::BTreeMap;

use imbl::OrdMap;
use serde::Serialize;
use trimaran_types::{BrokerId, TopicName};

use crate::record::FileDefaults;
use crate::settings::topic_setting;

/// The default of `min.insync.replicas`. With three replicas, the failure of one broker neither
/// loses records nor blocks writes.
pub const MIN_INSYNC_REPLICAS_DEFAULT: usize = 2;

type Values = OrdMap<String, String>;

/// The explicitly set settings of topics, brokers, groups and the cluster.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct ConfigsImage {
    topics: OrdMap<TopicName, Values>,
    brokers: OrdMap<BrokerId, Values>,
    cluster: Values,
    /// The values of the brokers' files that apply to the whole cluster.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    file_defaults: BTreeMap<String, String>,
    /// The values in each broker's file, from which the controller chooses `file_defaults`.
    #[serde(skip_serializing_if = "OrdMap::is_empty")]
    broker_files: OrdMap<BrokerId, BTreeMap<String, String>>,
    #[serde(skip_serializing_if = "OrdMap::is_empty")]
    groups: OrdMap<String, Values>,
    #[serde(skip_serializing_if = "OrdMap::is_empty")]
    client_metrics: OrdMap<String, Values>,
}

/// The resource that a setting applies to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum ConfigResource {
    Topic(TopicName),
    Broker(BrokerId),
    Cluster,
    Group(String),
    ClientMetrics(String),
}

/// Returns the name of the broker setting that holds the default of a topic setting.
fn cluster_key(topic_key: &str) -> &str {
    let cluster_name = topic_setting(topic_key).and_then(|setting| setting.cluster_name);
    cluster_name.unwrap_or(topic_key)
}

impl ConfigsImage {
    /// Iterates over a topic's own settings in order of key.
    pub fn topic(&self, name: &TopicName) -> impl Iterator<Item = (&str, &str)> {
        key_value_pairs(self.topics.get(name))
    }

    /// Iterates over one broker's own settings in order of key.
    pub fn broker(&self, id: BrokerId) -> impl Iterator<Item = (&str, &str)> {
        key_value_pairs(self.brokers.get(&id))
    }

    /// Returns the values of the brokers' files that apply to the whole cluster. Below `metadata.version`
    /// 12 there are none, because [`Self::cluster`] includes them.
    pub const fn file_defaults(&self) -> &BTreeMap<String, String> {
        &self.file_defaults
    }

    /// Returns the topic defaults in the file of each broker that has any, from `metadata.version` 12.
    pub const fn broker_files(&self) -> &OrdMap<BrokerId, BTreeMap<String, String>> {
        &self.broker_files
    }

    /// Returns the cluster's dynamic value of the broker setting `key`, or else that of the files.
    pub fn cluster_value(&self, key: &str) -> Option<&str> {
        let dynamic = self.cluster.get(key);
        dynamic
            .or_else(|| self.file_defaults.get(key))
            .map(String::as_str)
    }

    /// Iterates over the dynamic cluster-wide settings in order of key.
    pub fn cluster(&self) -> impl Iterator<Item = (&str, &str)> {
        key_value_pairs(Some(&self.cluster))
    }

    /// Iterates over a group's settings in order of key.
    pub fn group<'a>(&'a self, group: &str) -> impl Iterator<Item = (&'a str, &'a str)> + use<'a> {
        key_value_pairs(self.groups.get(group))
    }

    /// Iterates over the ids of the groups that have settings, in order.
    pub fn group_ids(&self) -> impl Iterator<Item = &str> {
        self.groups.keys().map(String::as_str)
    }

    /// Returns the number of groups that have settings.
    pub fn group_count(&self) -> usize {
        self.groups.len()
    }

    /// Iterates over the settings of a client metrics subscription in order of key.
    pub fn subscription<'a>(
        &'a self,
        name: &str,
    ) -> impl Iterator<Item = (&'a str, &'a str)> + use<'a> {
        key_value_pairs(self.client_metrics.get(name))
    }

    /// Iterates over the names of the client metrics subscriptions, in order.
    pub fn subscription_names(&self) -> impl Iterator<Item = &str> {
        self.client_metrics.keys().map(String::as_str)
    }

    /// Returns whether both images have the same client metrics subscriptions.
    pub fn has_same_subscriptions(&self, other: &Self) -> bool {
        self.client_metrics == other.client_metrics
    }

    /// Returns the topic's own value, or else the cluster-wide value.
    pub(super) fn effective_topic_value(&self, topic: &TopicName, key: &str) -> Option<&str> {
        self.topic_value(topic.as_str(), key)
            .or_else(|| self.cluster_value(cluster_key(key)))
    }

    /// Returns the topic's own value, or else the broker's, or else the cluster-wide value.
    pub(super) fn effective_topic_value_on_broker(
        &self,
        broker: BrokerId,
        topic: &TopicName,
        key: &str,
    ) -> Option<&str> {
        self.topic_value(topic.as_str(), key)
            .or_else(|| self.effective_broker_value(broker, cluster_key(key)))
    }

    /// Returns the broker's own value, or else the cluster-wide value.
    pub(super) fn effective_broker_value(&self, broker: BrokerId, key: &str) -> Option<&str> {
        let own = self.brokers.get(&broker).and_then(|values| values.get(key));
        own.map(String::as_str).or_else(|| self.cluster_value(key))
    }

    /// Returns the topic's own value.
    pub fn topic_value(&self, topic: &str, key: &str) -> Option<&str> {
        let own = self.topics.get(topic)?.get(key);
        own.map(String::as_str)
    }

    pub(super) fn cluster_default<'a>(&'a self, topic_key: &'a str) -> (&'a str, Option<&'a str>) {
        let key = cluster_key(topic_key);
        (key, self.cluster_value(key))
    }

    pub(crate) const fn topics_map(&self) -> &OrdMap<TopicName, Values> {
        &self.topics
    }

    pub(crate) const fn brokers_map(&self) -> &OrdMap<BrokerId, Values> {
        &self.brokers
    }

    pub(crate) const fn groups_map(&self) -> &OrdMap<String, Values> {
        &self.groups
    }

    pub(crate) const fn subscriptions_map(&self) -> &OrdMap<String, Values> {
        &self.client_metrics
    }

    pub(crate) const fn cluster_map(&self) -> &Values {
        &self.cluster
    }

    pub(crate) fn set(&mut self, resource: &ConfigResource, key: &str, value: Option<&str>) {
        match resource {
            ConfigResource::Cluster => set_value(&mut self.cluster, key, value),
            ConfigResource::Topic(name) => {
                set_resource_value(&mut self.topics, name.clone(), key, value);
            }
            ConfigResource::Broker(id) => set_resource_value(&mut self.brokers, *id, key, value),
            ConfigResource::Group(id) => {
                set_resource_value(&mut self.groups, id.clone(), key, value);
            }
            ConfigResource::ClientMetrics(name) => {
                set_resource_value(&mut self.client_metrics, name.clone(), key, value);
            }
        }
    }

    pub(crate) fn set_file_defaults(&mut self, record: &FileDefaults) {
        let values = record.values.clone();
        match record.broker_id {
            None => self.file_defaults = values,
            Some(id) if values.is_empty() => drop(self.broker_files.remove(&id)),
            Some(id) => drop(self.broker_files.insert(id, values)),
        }
    }

    /// Turns the files' values into dynamic ones, as earlier releases store them. No effective value changes.
    pub(crate) fn merge_file_defaults(&mut self) {
        for (key, value) in std::mem::take(&mut self.file_defaults) {
            self.cluster.entry(key).or_insert(value);
        }
        self.broker_files.clear();
    }

    pub(crate) fn remove_topic(&mut self, name: &TopicName) {
        self.topics.remove(name);
    }

    pub(crate) fn remove_broker(&mut self, id: BrokerId) {
        self.brokers.remove(&id);
        self.broker_files.remove(&id);
    }
}

fn key_value_pairs(values: Option<&Values>) -> impl Iterator<Item = (&str, &str)> {
    values
        .into_iter()
        .flat_map(|values| values.iter().map(|(k, v)| (k.as_str(), v.as_str())))
}

fn set_value(values: &mut Values, key: &str, value: Option<&str>) {
    match value {
        Some(value) => values.insert(key.to_owned(), value.to_owned()),
        None => values.remove(key),
    };
}

/// Sets or removes one value of a resource. A resource without values is removed from the map, so
/// that images with the same values compare equal.
fn set_resource_value<K: Ord + Clone>(
    resources: &mut OrdMap<K, Values>,
    resource: K,
    key: &str,
    value: Option<&str>,
) {
    let mut values = resources.get(&resource).cloned().unwrap_or_default();
    set_value(&mut values, key, value);
    if values.is_empty() {
        resources.remove(&resource);
    } else {
        resources.insert(resource, values);
    }
}
