//! Decides which settings a backup saves for a topic, and which a restore gives it. Performs no I/O.
//!
//! A restored topic must keep the records that the old cluster kept, whatever the defaults of either
//! cluster and of their brokers are.

use std::collections::{BTreeMap, BTreeSet};

use trimaran_metadata::record::ConfigResourceType;
use trimaran_metadata::settings::{
    MIN_INSYNC_REPLICAS, REMOTE_COPY_DISABLE, SettingClass, TOPIC_SETTINGS, TopicSetting,
    topic_setting,
};
use trimaran_metadata::{MetadataImage, MetadataRecord, TopicImage};
use trimaran_remote_log::Manifest;
use trimaran_types::{Timestamp, TopicName};

use super::document::SavedTopic;

fn retention_settings() -> impl Iterator<Item = &'static TopicSetting> {
    TOPIC_SETTINGS
        .iter()
        .filter(|setting| setting.class == SettingClass::Retention)
}

/// Returns the inherited values that a restore must not take from another cluster's defaults.
pub(super) fn inherited_settings(
    image: &MetadataImage,
    topic: &TopicImage,
) -> BTreeMap<String, String> {
    let mut inherited = inherited_retention(image, topic);
    if topic.has_kafka_min_isr
        && image
            .effective_config(&topic.name, MIN_INSYNC_REPLICAS)
            .is_none()
    {
        inherited.insert(MIN_INSYNC_REPLICAS.to_owned(), "1".to_owned());
    }
    inherited
}

/// Returns the retention that a topic inherits. If its brokers differ, the value that keeps most records counts.
fn inherited_retention(image: &MetadataImage, topic: &TopicImage) -> BTreeMap<String, String> {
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
    // Only a new topic gets Kafka's default, so a restored one needs it as a setting.
    if let Some(minimum) = topic.inherited.get(MIN_INSYNC_REPLICAS)
        && image.configs.cluster_value(MIN_INSYNC_REPLICAS).is_none()
    {
        settings.insert(MIN_INSYNC_REPLICAS.to_owned(), minimum.clone());
    }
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

/// Returns a warning for each retention limit that would delete restored records at once. It turns the limit off if
/// the operator has selected this topic by name, or would lose most of it, as with an old backup or a mistaken limit.
pub(super) fn suspend_retention(
    (name, is_requested): (&TopicName, bool),
    settings: &mut BTreeMap<String, String>,
    image: &MetadataImage,
    manifests: &[Option<Manifest>],
    now: Timestamp,
) -> Vec<String> {
    let value = |key: &str| {
        let own = settings.get(key).map(String::as_str);
        own.or_else(|| image.effective_config(name, key))
            .or_else(|| topic_setting(key)?.default)
    };
    if !value("cleanup.policy").is_some_and(|policy| policy.contains("delete")) {
        return Vec::new();
    }
    let is_frozen = value(REMOTE_COPY_DISABLE) == Some("true");
    let manifests = manifests.iter().flatten();
    let total: u64 = manifests.clone().map(Manifest::bytes).sum();
    let limit = |key: &str| value(key)?.parse::<u64>().ok();
    let by_age = limit("retention.ms").map(|age_ms| {
        let expired = manifests.clone().flat_map(|manifest| {
            manifest
                .segments
                .iter()
                .take_while(move |entry| entry.is_older_than(age_ms, now))
        });
        (
            "retention.ms",
            age_ms,
            expired.map(|entry| entry.bytes).sum::<u64>(),
        )
    });
    let by_size = limit("retention.bytes").map(|bytes| {
        // Retention keeps a segment that is partly within the limit.
        let kept = |manifest: &Manifest| {
            manifest
                .segments
                .first()
                .map_or(0, |first| first.bytes.saturating_sub(1))
                .saturating_add(bytes)
        };
        let over = manifests
            .clone()
            .filter(|manifest| manifest.bytes() > kept(manifest));
        (
            "retention.bytes",
            bytes,
            over.map(|manifest| manifest.bytes() - bytes).sum::<u64>(),
        )
    });
    let mut warnings = Vec::new();
    for (key, limit, deleted) in by_age
        .into_iter()
        .chain(by_size)
        .filter(|(.., deleted)| *deleted > 0)
    {
        let percent = (deleted * 100 / total).max(1);
        if !is_requested && deleted <= total / 2 {
            warnings.push(format!(
                "{key}={limit} deletes the oldest records of '{name}' as soon as it is restored, about {percent} % of it; \
                 a restore with --topic {name} --as NAME keeps them"
            ));
            continue;
        }
        settings.insert(key.to_owned(), "-1".to_owned());
        if is_frozen {
            settings.insert(format!("local.{key}"), "-2".to_owned());
        }
        warnings.push(format!(
            "{key}={limit} would delete about {percent} % of '{name}' at once, so it is turned off; to apply it: \
             trimaran config set --topic {name} {key}={limit}"
        ));
    }
    warnings
}

pub(super) fn cluster_value<'a>(
    records: &'a [MetadataRecord],
    setting: &TopicSetting,
) -> Option<&'a str> {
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

#[cfg(test)]
mod tests {
    use trimaran_remote_log::segment::{Origin, SegmentBuilder};
    use trimaran_remote_log::{ClusterIdentity, ManifestKind, RemoteSegment};
    use trimaran_types::{LeaderEpoch, Offset};

    use super::*;

    #[test]
    fn limit_that_deletes_restored_records_is_reported_or_turned_off() {
        let mut manifest = Manifest::empty(
            ClusterIdentity(String::new()),
            ManifestKind::Tiered,
            Offset::ZERO,
        );
        for uploaded_at in [10, 20, 30] {
            let upload = SegmentBuilder::new(Offset::ZERO, Origin::Unknown).finish(
                Vec::new(),
                LeaderEpoch(0),
                Timestamp(uploaded_at),
            );
            manifest.segments.push(RemoteSegment {
                bytes: 100,
                ..upload.segment
            });
        }
        let manifests = [Some(manifest)];
        let name = TopicName::new("t").unwrap();
        for (key, limit, is_requested, expected, percent) in [
            ("retention.ms", "35", true, "35", None),
            ("retention.ms", "25", false, "25", Some("33 %")),
            ("retention.ms", "25", true, "-1", Some("33 %")),
            ("retention.ms", "15", false, "-1", Some("66 %")),
            ("retention.bytes", "201", true, "201", None),
            ("retention.bytes", "200", false, "200", Some("33 %")),
            ("retention.bytes", "200", true, "-1", Some("33 %")),
            ("retention.bytes", "100", false, "-1", Some("66 %")),
        ] {
            let mut settings = BTreeMap::from([(key.to_owned(), limit.to_owned())]);
            let warnings = suspend_retention(
                (&name, is_requested),
                &mut settings,
                &MetadataImage::default(),
                &manifests,
                Timestamp(40),
            );
            assert_eq!(settings[key], expected);
            assert_eq!(warnings.len(), usize::from(percent.is_some()));
            assert!(
                percent.is_none_or(|it| warnings[0].contains(it)),
                "{warnings:?}"
            );
        }
    }
}
