//! Describes the effective settings of topics, brokers, groups and the cluster. Every list of
//! settings is sorted by name.

use std::collections::BTreeMap;

use futures_util::future::join_all;
use trimaran_api::paths;
use trimaran_api::rest::SettingData;
use trimaran_metadata::{BrokerRegistration, MetadataImage};
use trimaran_types::{BrokerId, TopicName};

use super::values::{self, TopicInheritance};
use super::{SettingsResource, unknown_broker};
use crate::ops::{OpResult, Ops, RequestContext};

/// The settings that a group inherits from the broker. Their broker names have the prefix `group.`.
const GROUP_SETTINGS: [&str; 2] = [
    "consumer.heartbeat.interval.ms",
    "consumer.session.timeout.ms",
];

/// Whose dynamic defaults a topic's description includes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum InheritedFrom {
    /// Only the defaults of the cluster.
    Cluster,
    /// This broker's defaults too, which gives the values that apply to its replicas.
    ThisBroker,
}

impl Ops {
    /// Lists the topics and the unfenced brokers.
    pub(crate) fn list_settings_resources(
        &self,
        _context: &RequestContext,
    ) -> Vec<SettingsResource> {
        let image = self.image();
        let topics = image.topics.iter();
        let topics = topics.map(|topic| SettingsResource::Topic(topic.name.clone()));
        let brokers = image.brokers.iter().filter(|broker| !broker.fenced);
        let brokers = brokers.map(|broker| SettingsResource::Broker(broker.broker_id));
        topics.chain(brokers).collect()
    }

    /// Describes every setting of a topic.
    ///
    /// # Errors
    /// Fails if the topic is unknown.
    pub(crate) async fn describe_topic_settings(
        &self,
        _context: &RequestContext,
        topic: &TopicName,
        inherited_from: InheritedFrom,
    ) -> OpResult<Vec<SettingData>> {
        let resolved = self.resolve_topic(topic).await?;
        let image = resolved.image();
        let inheritance = self.topic_inheritance(image, inherited_from);
        Ok(inheritance.resolve(image.configs.topic(topic)))
    }

    /// Describes every setting of every topic, with the defaults of the cluster.
    pub(crate) fn list_topic_settings(
        &self,
        _context: &RequestContext,
    ) -> Vec<(TopicName, Vec<SettingData>)> {
        let image = self.image();
        let inheritance = self.topic_inheritance(&image, InheritedFrom::Cluster);
        let names = image.topics.iter().map(|topic| &topic.name);
        names
            .map(|name| (name.clone(), inheritance.resolve(image.configs.topic(name))))
            .collect()
    }

    /// Describes every setting of a topic that is created with `overrides`. The topic need not
    /// exist, and the overrides keep their spelling.
    pub(crate) fn describe_new_topic_settings(
        &self,
        _context: &RequestContext,
        _topic: &TopicName,
        overrides: BTreeMap<&str, &str>,
    ) -> Vec<SettingData> {
        let image = self.image();
        let inheritance = self.topic_inheritance(&image, InheritedFrom::Cluster);
        inheritance.resolve(overrides.into_iter())
    }

    /// Describes every setting of a broker. The values of its configuration file are missing if the
    /// broker does not respond.
    ///
    /// # Errors
    /// Fails if the broker is not registered.
    pub(crate) async fn describe_broker_settings(
        &self,
        _context: &RequestContext,
        broker: BrokerId,
    ) -> OpResult<Vec<SettingData>> {
        let image = self.image();
        let registration = image.brokers.get(broker);
        let registration = registration.ok_or_else(|| unknown_broker(broker))?;
        Ok(self.broker_settings(&image, registration).await)
    }

    /// Describes every setting of every broker in service.
    pub(crate) async fn list_broker_settings(
        &self,
        _context: &RequestContext,
    ) -> Vec<(BrokerId, Vec<SettingData>)> {
        let image = self.image();
        let (mut ids, mut queries) = (Vec::new(), Vec::new());
        for broker in image.brokers.iter().filter(|broker| broker.is_active()) {
            ids.push(broker.broker_id);
            queries.push(self.broker_settings(&image, broker));
        }
        let settings = join_all(queries).await;
        ids.into_iter().zip(settings).collect()
    }

    /// Describes the settings that are set for all brokers.
    pub(crate) fn describe_cluster_settings(&self, _context: &RequestContext) -> Vec<SettingData> {
        values::describe_cluster(&self.image())
    }

    /// Describes the settings of a group. Groups have no settings of their own, so every group
    /// reports this broker's.
    pub(crate) fn describe_group_settings(
        &self,
        _context: &RequestContext,
        _group: &str,
    ) -> Vec<SettingData> {
        let (file, defaults) = (self.file_settings(), self.default_settings());
        let of_broker = values::describe_broker(&self.image(), self.broker_id(), file, defaults);
        let inherited = of_broker.into_iter().filter_map(|setting| {
            let name = setting.name.strip_prefix("group.")?.to_owned();
            let is_inherited = GROUP_SETTINGS.contains(&name.as_str());
            is_inherited.then_some(SettingData { name, ..setting })
        });
        inherited.collect()
    }

    /// Returns the settings from this broker's configuration file and command line, by name. They are
    /// not in the cluster metadata, so other brokers request them.
    pub(crate) fn local_file_settings(&self) -> BTreeMap<String, String> {
        self.file_settings().clone()
    }

    fn topic_inheritance<'a>(
        &'a self,
        image: &'a MetadataImage,
        inherited_from: InheritedFrom,
    ) -> TopicInheritance<'a> {
        TopicInheritance {
            image,
            broker: (inherited_from == InheritedFrom::ThisBroker).then(|| self.broker_id()),
            file: self.file_settings(),
        }
    }

    async fn broker_settings(
        &self,
        image: &MetadataImage,
        broker: &BrokerRegistration,
    ) -> Vec<SettingData> {
        let file = if broker.broker_id == self.broker_id() {
            self.local_file_settings()
        } else {
            let file = self.peers().query(broker, paths::FILE_SETTINGS).await;
            file.unwrap_or_default()
        };
        values::describe_broker(image, broker.broker_id, &file, self.default_settings())
    }
}
