//! Converts Kafka's dynamic settings into metadata records.

use std::collections::BTreeSet;

use trimaran_metadata::MetadataRecord;
use trimaran_metadata::record::{Config, ConfigResourceType};
use trimaran_metadata::settings::{
    CORDONED, InvalidValue, REMOTE_STORAGE_ENABLE, SettingScope, broker_setting, group_setting,
    removed_setting, topic_setting, topic_setting_by_cluster_name,
};
use trimaran_telemetry::settings as subscription;
use trimaran_types::BrokerId;

use crate::error::{ImportError, Result};
use crate::internal_topics::SHARE_STATE_TOPIC;
use crate::kraft::{
    BROKER_RESOURCE, CLIENT_METRICS_RESOURCE, GROUP_RESOURCE, KafkaMetadata, TOPIC_RESOURCE,
};
use crate::report::ImportReport;
use crate::source::Volume;

/// The resource that a setting will belong to, and its normalised value.
type Conversion = (
    ConfigResourceType,
    String,
    std::result::Result<String, InvalidValue>,
);

/// Returns the records of the settings that Trimaran has, and lists the others in `report`.
///
/// # Errors
/// Fails if a topic setting or topic default has a value that Trimaran rejects, because the default in
/// its place could delete or hide records.
pub(crate) fn convert(
    metadata: &KafkaMetadata,
    volume: &Volume,
    node_id: BrokerId,
    report: &mut ImportReport,
) -> Result<Vec<MetadataRecord>> {
    if let Some(topic) = tiered_topic(metadata) {
        let reason = format!(
            "topic {topic} uses tiered storage, so the volume lacks its older records; copy it with a \
             mirror instead"
        );
        return Err(ImportError::unsupported(&volume.metadata_directory, reason));
    }
    let topics: BTreeSet<&str> = metadata
        .topics
        .values()
        .map(|it| it.name.as_str())
        .collect();
    let kafka_node = volume.node_id.to_string();
    let mut records = Vec::new();
    // The cluster's values sort before the broker's, which replace them.
    for ((kind, resource, name), value) in &metadata.configs {
        let conversion = match *kind {
            TOPIC_RESOURCE if resource == SHARE_STATE_TOPIC => continue,
            TOPIC_RESOURCE if topics.contains(resource.as_str()) => of_topic(resource, name, value),
            BROKER_RESOURCE if resource.is_empty() => of_broker(None, name, value),
            BROKER_RESOURCE if *resource == kafka_node => of_broker(Some(node_id), name, value),
            CLIENT_METRICS_RESOURCE => continue,
            GROUP_RESOURCE if !resource.is_empty() => group_setting(name).map(|it| {
                (
                    ConfigResourceType::Group,
                    resource.clone(),
                    it.normalise(value),
                )
            }),
            _ => None,
        };
        let setting = format!("the setting {name} of {}", describe(*kind, resource));
        let affects_topics =
            *kind == TOPIC_RESOURCE || topic_setting_by_cluster_name(name).is_some();
        match conversion {
            Some((resource_type, resource_name, Ok(value))) => {
                let config = Config {
                    resource_type,
                    resource_name,
                    name: name.clone(),
                    value: Some(value),
                };
                records.push(config.into());
            }
            Some((.., Err(error))) if affects_topics => {
                let reason = format!("{setting} is {error}; change it in Kafka");
                return Err(ImportError::unsupported(&volume.metadata_directory, reason));
            }
            Some((.., Err(error))) => report.skipped.push(format!("{setting}: it is {error}")),
            // The value is not shown, because it may be a password.
            None => report
                .skipped
                .push(format!("{setting}: Trimaran has no such dynamic setting")),
        }
    }
    records.extend(subscriptions(metadata, &mut report.skipped));
    report.settings = records.len();
    Ok(records)
}

/// Converts the client metrics subscriptions. One with an invalid setting is skipped entirely, because
/// it would match every client without its patterns.
fn subscriptions(metadata: &KafkaMetadata, skipped: &mut Vec<String>) -> Vec<MetadataRecord> {
    let mut configs = Vec::new();
    let mut invalid = BTreeSet::new();
    for ((kind, resource, name), value) in &metadata.configs {
        if *kind != CLIENT_METRICS_RESOURCE {
            continue;
        }
        let validated = subscription::validate_name(resource);
        match validated.and_then(|()| subscription::normalise(name, value)) {
            Ok(value) => configs.push(Config {
                resource_type: ConfigResourceType::ClientMetrics,
                resource_name: resource.clone(),
                name: name.clone(),
                value: Some(value),
            }),
            Err(error) => {
                invalid.insert(resource);
                let resource = describe(*kind, resource);
                skipped.push(format!("{resource}: {error}"));
            }
        }
    }
    configs.retain(|config| !invalid.contains(&config.resource_name));
    configs.into_iter().map(MetadataRecord::from).collect()
}

fn tiered_topic(metadata: &KafkaMetadata) -> Option<&str> {
    let mut configs = metadata.configs.iter();
    configs.find_map(|((kind, topic, name), value)| {
        let is_on = name == REMOTE_STORAGE_ENABLE && value.trim().eq_ignore_ascii_case("true");
        (*kind == TOPIC_RESOURCE && is_on).then_some(topic.as_str())
    })
}

fn of_topic(topic: &str, name: &str, value: &str) -> Option<Conversion> {
    let value = match topic_setting(name) {
        Some(setting) => setting.values.normalise(value),
        None => Ok(removed_setting(name)?.normalise(value)?),
    };
    Some((ConfigResourceType::Topic, topic.to_owned(), value))
}

/// A setting that must be the same on all brokers becomes the cluster's. The cordoned directories are
/// paths of Kafka.
fn of_broker(broker: Option<BrokerId>, name: &str, value: &str) -> Option<Conversion> {
    let setting = broker_setting(name).filter(|it| it.name != CORDONED.name)?;
    let broker = broker.filter(|_| setting.reach == SettingScope::OneBroker);
    let resource = broker.map(|it| it.to_string()).unwrap_or_default();
    Some((
        ConfigResourceType::Broker,
        resource,
        setting.values.normalise(value),
    ))
}

fn describe(kind: i8, name: &str) -> String {
    match kind {
        TOPIC_RESOURCE => format!("topic {name}"),
        BROKER_RESOURCE if name.is_empty() => "the cluster".to_owned(),
        BROKER_RESOURCE => format!("broker {name}"),
        GROUP_RESOURCE => format!("group {name:?}"),
        _ => format!("client metrics {name:?}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn subscription_with_an_unsupported_pattern_is_skipped_entirely() {
        let mut metadata = KafkaMetadata::default();
        for (resource, name, value) in [
            ("kept", "metrics", "*"),
            ("skipped", "metrics", "*"),
            ("skipped", "match", "client_id=(?!test).*"),
        ] {
            let key = (CLIENT_METRICS_RESOURCE, resource.into(), name.into());
            metadata.configs.insert(key, value.to_owned());
        }
        let mut skipped = Vec::new();
        let records = subscriptions(&metadata, &mut skipped);
        assert!(
            matches!(&records[..], [MetadataRecord::Config(config)] if config.resource_name == "kept")
        );
        assert_eq!(skipped.len(), 1);
    }

    #[test]
    fn topic_with_tiered_storage_is_found_in_any_spelling() {
        let mut metadata = KafkaMetadata::default();
        for (value, expected) in [("false", None), (" TRUE", Some("t"))] {
            let key = (TOPIC_RESOURCE, "t".into(), REMOTE_STORAGE_ENABLE.into());
            metadata.configs.insert(key, value.to_owned());
            assert_eq!(tiered_topic(&metadata), expected);
        }
    }
}
