//! TRANSITION: unused; remove together with its re-exports in `rest/mod.rs`.
//!
//! Forwards changes of topic and broker settings to the controllers, and responds once this
//! broker's metadata includes them.

use std::collections::BTreeMap;

use trimaran_api::controller::{
    AlterBrokerConfigsRequest, AlterTopicConfigsRequest, BrokerConfigs, TopicStatus,
};
use trimaran_api::{ApiError, paths};
use trimaran_metadata::MetadataImage;
use trimaran_types::{BrokerId, TopicName};

use super::{Ops, admin};

/// Changes settings of a topic atomically, and returns once the change is committed.
pub(crate) async fn alter_topic_configs(
    service: &Ops,
    topic: &TopicName,
    request: &AlterTopicConfigsRequest,
) -> Result<(), ApiError> {
    let path = paths::fill(paths::TOPIC_CONFIGS, &[topic]);
    let changed: TopicStatus = admin::post(service, &path, request).await?;
    if !request.validate_only {
        let topic_configs = |image: &MetadataImage| to_owned_map(image.configs.topic(topic));
        service
            .wait_for_metadata(|image| topic_configs(image) == changed.configs)
            .await;
    }
    Ok(())
}

/// Changes settings of one broker or of all brokers atomically, and returns once the change is
/// committed.
pub(crate) async fn alter_broker_configs(
    service: &Ops,
    request: &AlterBrokerConfigsRequest,
) -> Result<(), ApiError> {
    let changed: BrokerConfigs = admin::post(service, paths::BROKER_CONFIGS, request).await?;
    if !request.validate_only {
        let broker = request.broker_id;
        service
            .wait_for_metadata(|image| dynamic_broker_configs(image, broker) == changed.configs)
            .await;
    }
    Ok(())
}

fn dynamic_broker_configs(
    image: &MetadataImage,
    broker: Option<BrokerId>,
) -> BTreeMap<String, String> {
    match broker {
        Some(id) => to_owned_map(image.configs.broker(id)),
        None => to_owned_map(image.configs.cluster()),
    }
}

fn to_owned_map<'a>(configs: impl Iterator<Item = (&'a str, &'a str)>) -> BTreeMap<String, String> {
    configs
        .map(|(name, value)| (name.to_owned(), value.to_owned()))
        .collect()
}
