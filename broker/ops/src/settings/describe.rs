//! Describes the effective settings of topics, brokers, groups and the cluster. Every list of
//! settings is sorted by name. The caller needs DescribeConfigs on the topic or the group, and on
//! the cluster for the settings of brokers.

use std::collections::BTreeMap;

use futures_util::future::join_all;
use trimaran_api::controller::CreateTopicResponse;
use trimaran_api::paths;
use trimaran_api::rest::SettingData;
use trimaran_metadata::{BrokerRegistration, MIN_INSYNC_REPLICAS_DEFAULT, MetadataImage};
use trimaran_security::acl::{Operation, Resource};
use trimaran_types::{BrokerId, TopicName};

use super::values::{self, TopicInheritance};
use super::{
    SettingsOps, SettingsResource, check_group_id, check_subscription_name, unknown_broker,
};
use crate::{OpResult, RequestContext};

/// Whose dynamic defaults a topic's description includes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum InheritedFrom {
    /// Only the defaults of the cluster.
    Cluster,
    /// This broker's defaults too, which gives the values that apply to its replicas.
    ThisBroker,
}

impl SettingsOps {
    /// Lists the topics, the unfenced brokers, the groups that have settings and the client metrics
    /// subscriptions.
    ///
    /// # Errors
    /// Fails if the caller lacks the permission on the cluster.
    pub fn list_config_resources(
        &self,
        context: &RequestContext,
    ) -> OpResult<Vec<SettingsResource>> {
        self.require_describe_configs(context, Resource::CLUSTER)?;
        let image = self.metadata.image();
        let topics = image.topics.iter();
        let topics = topics.map(|topic| SettingsResource::Topic(topic.name.clone()));
        let brokers = image.brokers.iter().filter(|broker| !broker.fenced);
        let brokers = brokers.map(|broker| SettingsResource::Broker(broker.broker_id));
        let groups = image.configs.group_ids();
        let groups = groups.map(|id| SettingsResource::Group(id.to_owned()));
        let subscriptions = image.configs.subscription_names();
        let subscriptions =
            subscriptions.map(|name| SettingsResource::ClientMetrics(name.to_owned()));
        Ok(topics
            .chain(brokers)
            .chain(groups)
            .chain(subscriptions)
            .collect())
    }

    /// Describes every setting of a topic.
    ///
    /// # Errors
    /// Fails if the caller lacks the permission, or if the topic is unknown.
    pub async fn describe_topic_settings(
        &self,
        context: &RequestContext,
        topic: &TopicName,
        inherited_from: InheritedFrom,
    ) -> OpResult<Vec<SettingData>> {
        self.require_describe_configs(context, Resource::topic(topic.as_str()))?;
        let resolved = self.topics.resolve_topic(topic).await?;
        let image = resolved.image();
        let inheritance = self.topic_inheritance(image, inherited_from);
        let default_min_isr = resolved.topic().default_min_insync_replicas();
        Ok(inheritance.resolve(default_min_isr, image.configs.topic(topic)))
    }

    /// Describes every setting of every topic that the caller may see, with the defaults of the cluster.
    pub fn list_topic_settings(
        &self,
        context: &RequestContext,
    ) -> Vec<(TopicName, Vec<SettingData>)> {
        let image = self.metadata.image();
        let inheritance = self.topic_inheritance(&image, InheritedFrom::Cluster);
        let access = self.authorizer.access(context);
        (image.topics.iter())
            .filter(|topic| {
                access.is_visible(
                    Operation::DescribeConfigs,
                    Resource::topic(topic.name.as_str()),
                )
            })
            .map(|topic| {
                let overrides = image.configs.topic(&topic.name);
                let settings = inheritance.resolve(topic.default_min_insync_replicas(), overrides);
                (topic.name.clone(), settings)
            })
            .collect()
    }

    /// Describes every setting of a topic that is created with `overrides`. The topic need not
    /// exist, and the overrides keep their spelling. The caller checks the permission.
    pub fn describe_new_topic_settings(
        &self,
        _context: &RequestContext,
        created: &CreateTopicResponse,
        overrides: BTreeMap<&str, &str>,
    ) -> Vec<SettingData> {
        let image = self.metadata.image();
        let inheritance = self.topic_inheritance(&image, InheritedFrom::Cluster);
        let default_min_isr = match created.topic.partitions.first() {
            Some(first) if !created.has_kafka_min_isr => {
                first.replicas.len().min(MIN_INSYNC_REPLICAS_DEFAULT)
            }
            _ => 1,
        };
        inheritance.resolve(default_min_isr, overrides.into_iter())
    }

    /// Describes every setting of a broker. The values of its configuration file are missing if the
    /// broker does not respond.
    ///
    /// # Errors
    /// Fails if the caller lacks the permission, or if the broker is not registered.
    pub async fn describe_broker_settings(
        &self,
        context: &RequestContext,
        broker: BrokerId,
    ) -> OpResult<Vec<SettingData>> {
        self.require_describe_configs(context, Resource::CLUSTER)?;
        let image = self.metadata.image();
        let registration = image.brokers.get(broker);
        let registration = registration.ok_or_else(|| unknown_broker(broker))?;
        Ok(self.broker_settings(&image, registration).await)
    }

    /// Describes every setting of every broker in service.
    ///
    /// # Errors
    /// Fails if the caller lacks the permission.
    pub async fn describe_all_broker_settings(
        &self,
        context: &RequestContext,
    ) -> OpResult<Vec<(BrokerId, Vec<SettingData>)>> {
        self.require_describe_configs(context, Resource::CLUSTER)?;
        let image = self.metadata.image();
        let (mut ids, mut queries) = (Vec::new(), Vec::new());
        for broker in image.brokers.iter().filter(|broker| broker.is_active()) {
            ids.push(broker.broker_id);
            queries.push(self.broker_settings(&image, broker));
        }
        let settings = join_all(queries).await;
        Ok(ids.into_iter().zip(settings).collect())
    }

    /// Describes the settings that are set for all brokers.
    ///
    /// # Errors
    /// Fails if the caller lacks the permission.
    pub fn describe_cluster_defaults(
        &self,
        context: &RequestContext,
    ) -> OpResult<Vec<SettingData>> {
        self.require_describe_configs(context, Resource::CLUSTER)?;
        Ok(values::describe_cluster(&self.metadata.image()))
    }

    /// Describes the settings of a group. The group need not exist. The settings of the consumer
    /// protocol cannot be set on a group, so every group reports this broker's.
    ///
    /// # Errors
    /// Fails if the caller lacks the permission, or if the group id is invalid.
    pub fn describe_group_settings(
        &self,
        context: &RequestContext,
        group: &str,
    ) -> OpResult<Vec<SettingData>> {
        self.require_describe_configs(context, Resource::group(group))?;
        check_group_id(group)?;
        let image = self.metadata.image();
        Ok(values::describe_group(&image, group, &self.file_settings))
    }

    /// Describes the settings of a client metrics subscription, which need not exist.
    ///
    /// # Errors
    /// Fails if the caller lacks the permission, or if the name is invalid.
    pub fn describe_subscription_settings(
        &self,
        context: &RequestContext,
        name: &str,
    ) -> OpResult<Vec<SettingData>> {
        self.require_describe_configs(context, Resource::CLUSTER)?;
        check_subscription_name(name)?;
        Ok(values::describe_subscription(&self.metadata.image(), name))
    }

    /// Returns the settings from this broker's configuration file and command line, by name. They are
    /// not in the cluster metadata, so other brokers request them. Sensitive values are placeholders.
    pub fn local_file_settings(&self) -> BTreeMap<String, String> {
        BTreeMap::clone(&self.file_settings)
    }

    fn require_describe_configs(
        &self,
        context: &RequestContext,
        resource: Resource<'_>,
    ) -> OpResult<()> {
        self.authorizer
            .access(context)
            .require(Operation::DescribeConfigs, resource)
    }

    fn topic_inheritance<'a>(
        &'a self,
        image: &'a MetadataImage,
        inherited_from: InheritedFrom,
    ) -> TopicInheritance<'a> {
        TopicInheritance {
            image,
            broker: (inherited_from == InheritedFrom::ThisBroker)
                .then(|| self.metadata.broker_id()),
            file: &self.file_settings,
        }
    }

    async fn broker_settings(
        &self,
        image: &MetadataImage,
        broker: &BrokerRegistration,
    ) -> Vec<SettingData> {
        let file = if broker.broker_id == self.metadata.broker_id() {
            self.local_file_settings()
        } else {
            let file = self.peers.query(broker, paths::FILE_SETTINGS).await;
            file.unwrap_or_default()
        };
        values::describe_broker(image, broker.broker_id, &file, &self.default_settings)
    }
}

#[cfg(test)]
mod tests {
    use trimaran_types::KafkaError;

    use super::*;
    use crate::test_broker::{TestBroker, user_context};

    #[tokio::test]
    async fn settings_need_describe_configs_on_their_resource() {
        let broker = TestBroker::enforcing().await;
        let (ops, alice) = (broker.app.ops().unwrap(), user_context("alice"));
        let topic = TopicName::new("t").unwrap();
        let errors = async || {
            let of_topic =
                ops.settings
                    .describe_topic_settings(&alice, &topic, InheritedFrom::Cluster);
            let results = [
                of_topic.await,
                ops.settings.describe_group_settings(&alice, "g"),
                ops.settings
                    .describe_broker_settings(&alice, BrokerId(1))
                    .await,
                ops.settings.describe_cluster_defaults(&alice),
            ];
            results.map(|result| result.err().map(|error| error.code))
        };
        let expected = [
            KafkaError::TopicAuthorizationFailed,
            KafkaError::GroupAuthorizationFailed,
            KafkaError::ClusterAuthorizationFailed,
            KafkaError::ClusterAuthorizationFailed,
        ];
        assert_eq!(errors().await, expected.map(Some));
        assert!(ops.settings.list_topic_settings(&alice).is_empty());
        for resource in [
            Resource::topic("t"),
            Resource::group("g"),
            Resource::CLUSTER,
        ] {
            broker.allow("alice", Operation::DescribeConfigs, resource);
        }
        assert_eq!(errors().await, [None; 4]);
        assert_eq!(ops.settings.list_topic_settings(&alice).len(), 1);
    }
}
