//! Decides which settings a backup saves for a topic, and which a restore gives it. Performs no I/O.
//!
//! A restored topic must keep the records that the old cluster kept, whatever the defaults of either
//! cluster and of their brokers are.

use std::collections::{BTreeMap, BTreeSet};

use trimaran_metadata::record::ConfigResourceType;
use trimaran_metadata::settings::{SettingClass, TOPIC_SETTINGS, TopicSetting, topic_setting};
use trimaran_metadata::{MetadataImage, MetadataRecord, TopicImage};

use super::document::SavedTopic;

fn retention_settings() -> impl Iterator<Item = &'static TopicSetting> {
    TOPIC_SETTINGS
        .iter()
        .filter(|setting| setting.class == SettingClass::Retention)
}

/// Returns the retention that a topic inherits. If its brokers differ, the value that keeps most records counts.
pub(super) fn inherited_retention(
    image: &MetadataImage,
    topic: &TopicImage,
) -> BTreeMap<String, String> {
    let brokers: BTreeSet<_> = topic
        .partitions()
        .flat_map(|(_, state)| &state.replicas)
        .collect();
    let own: BTreeSet<&str> = image
        .configs
        .topic(&topic.name)
        .map(|(key, _)| key)
        .collect();
    let inherited = retention_settings().filter(|setting| !own.contains(setting.name));
    let resolve = |setting: &TopicSetting| {
        let values = brokers.iter().filter_map(|broker| {
            image
                .effective_config_on_broker(**broker, &topic.name, setting.name)
                .or(setting.default)
        });
        let value = values.max_by_key(|value| value.parse().unwrap_or(u64::MAX))?;
        Some((setting.name.to_owned(), value.to_owned()))
    };
    inherited.filter_map(resolve).collect()
}

/// Returns the settings with which to create `topic` in the cluster of `image`. `records` are the backup's.
pub(super) fn restored_settings(
    topic: &SavedTopic,
    records: &[MetadataRecord],
    image: &MetadataImage,
) -> BTreeMap<String, String> {
    let mut settings = topic.configs.clone();
    settings.retain(|key, _| {
        topic_setting(key).is_none_or(|setting| setting.class != SettingClass::Placement)
    });
    for setting in retention_settings() {
        // The backups of earlier releases list only some of the inherited values.
        let inherited = topic.inherited.get(setting.name).map(String::as_str);
        let saved = inherited
            .or_else(|| cluster_value(records, setting))
            .or(setting.default);
        let on_brokers = image.brokers.iter().map(|broker| {
            image.effective_config_on_broker(broker.broker_id, &topic.name, setting.name)
        });
        let mut defaults = on_brokers.chain([image.effective_config(&topic.name, setting.name)]);
        if defaults.any(|value| value.or(setting.default) != saved)
            && let Some(saved) = saved
        {
            settings
                .entry(setting.name.to_owned())
                .or_insert_with(|| saved.to_owned());
        }
    }
    settings
}

fn cluster_value<'a>(records: &'a [MetadataRecord], setting: &TopicSetting) -> Option<&'a str> {
    records.iter().find_map(|record| match record {
        MetadataRecord::Config(config)
            if config.resource_type == ConfigResourceType::Broker
                && Some(config.name.as_str()) == setting.cluster_name =>
        {
            config.value.as_deref()
        }
        _ => None,
    })
}
