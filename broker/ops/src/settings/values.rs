//! Computes the settings of topics, brokers, groups and the cluster: each effective value, its
//! source, and the values that it overrides.

use std::collections::BTreeMap;

use trimaran_api::rest::{ConfigSource, ConfigSynonym, SettingData};
use trimaran_config::is_sensitive;
use trimaran_data_plane::partition::honoured_value;
use trimaran_metadata::settings::{
    DIRECTORY_MOVE_RATE, GROUP_SETTINGS, MAINTENANCE_SETTINGS, MIN_INSYNC_REPLICAS, TOPIC_SETTINGS,
    TopicSetting, broker_setting, broker_settings, default_replication_factor, has_broker_default,
    limited_replication_factor,
};
use trimaran_metadata::{ListenerEndpoint, MetadataImage};
use trimaran_types::BrokerId;

/// The places that a topic inherits settings from.
pub(super) struct TopicInheritance<'a> {
    /// The metadata, with the defaults of the cluster and of each broker.
    pub(super) image: &'a MetadataImage,
    /// The broker whose own defaults override the cluster's, if the view is that of one broker.
    pub(super) broker: Option<BrokerId>,
    /// The settings in this broker's configuration file.
    pub(super) file: &'a BTreeMap<String, String>,
}

impl TopicInheritance<'_> {
    /// Describes every setting of a topic, sorted by name. `overrides` holds the values set on the topic,
    /// and `default_min_isr` is its default of `min.insync.replicas`, which depends on its replicas.
    pub(super) fn resolve<'a>(
        &self,
        default_min_isr: usize,
        overrides: impl Iterator<Item = (&'a str, &'a str)>,
    ) -> Vec<SettingData> {
        let mut values = SettingValues::default();
        for (name, value) in overrides {
            values.add(name, Some(value), ConfigSource::DynamicTopicConfig);
        }
        for setting in TOPIC_SETTINGS.iter().filter(|it| !it.is_internal()) {
            let synonyms = values.0.entry(setting.name.to_owned()).or_default();
            synonyms.extend(self.inherited(setting));
            if let Some(default) = synonyms
                .last_mut()
                .filter(|_| setting.name == MIN_INSYNC_REPLICAS)
            {
                default.value = Some(default_min_isr.to_string());
            }
        }
        let described = values.0.iter().map(|(name, synonyms)| {
            let honoured = honoured_value(|key| values.effective(key), name);
            let value = values.effective(name).map(str::to_owned);
            SettingData {
                honoured_value: honoured.map(|value| value.to_string()),
                ..SettingData::new(name.clone(), value, false, synonyms.clone())
            }
        });
        described.collect()
    }

    /// The values that a topic inherits for `setting`, in order of precedence.
    fn inherited(&self, setting: &TopicSetting) -> impl Iterator<Item = ConfigSynonym> {
        let name = setting.cluster_name.unwrap_or(setting.name);
        let of_broker = self.broker.and_then(|broker| {
            let mut configs = self.image.configs.broker(broker);
            configs.find_map(|(key, value)| (key == name).then_some(value))
        });
        let mut dynamic = self.image.configs.cluster();
        let of_cluster = dynamic.find_map(|(key, value)| (key == name).then_some(value));
        let of_file = self.image.configs.file_defaults().get(name);
        let of_file = of_file.or_else(|| self.file.get(name)).map(String::as_str);
        let configured = [
            (of_broker, ConfigSource::DynamicBrokerConfig),
            (of_cluster, ConfigSource::DynamicDefaultBrokerConfig),
            (of_file, ConfigSource::StaticBrokerConfig),
        ];
        let default = synonym(name, setting.default, ConfigSource::DefaultConfig);
        configured
            .into_iter()
            .filter(|(value, _)| value.is_some())
            .map(move |(value, source)| synonym(name, value, source))
            .chain([default])
    }
}

fn synonym(name: &str, value: Option<&str>, source: ConfigSource) -> ConfigSynonym {
    ConfigSynonym {
        name: name.to_owned(),
        value: value.map(str::to_owned),
        source,
    }
}

/// Describes every setting of a broker, sorted by name. `file` holds the values from its
/// configuration file and `defaults` the defaults of broker-only settings.
pub(crate) fn describe_broker(
    image: &MetadataImage,
    broker: BrokerId,
    file: &BTreeMap<String, String>,
    defaults: &BTreeMap<String, String>,
) -> Vec<SettingData> {
    let mut values = SettingValues::default();
    for (name, value) in image.configs.broker(broker) {
        values.add(name, Some(value), ConfigSource::DynamicBrokerConfig);
    }
    values.add_cluster(image);
    let file_defaults = image.configs.file_defaults();
    let own = file
        .iter()
        .filter(|(name, _)| !file_defaults.contains_key(*name));
    for (name, value) in file_defaults.iter().chain(own) {
        let visible = (!is_sensitive(name)).then_some(value.as_str());
        values.add(name, visible, ConfigSource::StaticBrokerConfig);
    }
    for setting in broker_settings() {
        if let Some(topic_level) = setting.topic_setting {
            values.add(
                setting.name,
                topic_level.default,
                ConfigSource::DefaultConfig,
            );
        }
    }
    for (name, value) in defaults {
        values.add(name, Some(value), ConfigSource::DefaultConfig);
    }
    for (name, value) in FIXED_DEFAULTS {
        values.add(name, *value, ConfigSource::DefaultConfig);
    }
    for (setting, default) in MAINTENANCE_SETTINGS {
        values.add(setting.name, Some(default), ConfigSource::DefaultConfig);
    }
    values.add_computed_defaults(image, broker);
    values.add_kafka_names();
    values.into_setting_data()
}

/// Defaults that reading the configuration file does not record. As in Kafka, the times in hours and
/// minutes keep their defaults when the same time is set in milliseconds, which takes precedence.
const FIXED_DEFAULTS: &[(&str, Option<&str>)] = &[
    ("broker.rack", None),
    ("cordoned.log.dirs", Some("")),
    ("follower.replication.throttled.rate", Some(UNLIMITED)),
    ("leader.replication.throttled.rate", Some(UNLIMITED)),
    ("log.retention.hours", Some("168")),
    ("log.retention.minutes", None),
    ("log.roll.hours", Some("168")),
    ("log.roll.jitter.hours", Some("0")),
    (DIRECTORY_MOVE_RATE.name, Some(UNLIMITED)),
    ("replica.selector.class", None),
];

/// Kafka's spelling of an unlimited `long`.
pub const UNLIMITED: &str = "9223372036854775807";

/// Describes the settings that are set for all brokers, sorted by name.
pub(super) fn describe_cluster(image: &MetadataImage) -> Vec<SettingData> {
    let mut values = SettingValues::default();
    values.add_cluster(image);
    values.into_setting_data()
}

/// Describes every setting that can be set on a group, sorted by name.
pub(super) fn describe_group(
    image: &MetadataImage,
    group: &str,
    file: &BTreeMap<String, String>,
) -> Vec<SettingData> {
    let overrides: BTreeMap<&str, &str> = image.configs.group(group).collect();
    let described = GROUP_SETTINGS.iter().map(|setting| {
        let name = setting.name;
        let own = overrides.get(name).copied();
        let mut synonyms = Vec::new();
        if own.is_some() {
            synonyms.push(synonym(name, own, ConfigSource::DynamicGroupConfig));
        }
        let key = format!("group.{name}");
        let of_file = file.get(&key).map(String::as_str);
        synonyms
            .extend(of_file.map(|it| synonym(&key, Some(it), ConfigSource::StaticBrokerConfig)));
        synonyms.push(synonym(
            if has_broker_default(name) { &key } else { name },
            Some(setting.default),
            ConfigSource::DefaultConfig,
        ));
        let value = own.or(of_file).unwrap_or(setting.default).to_owned();
        SettingData::new(name.to_owned(), Some(value), false, synonyms)
    });
    described.collect()
}

/// Describes every setting of a client metrics subscription, sorted by name. As in Kafka, a default is
/// not among the synonyms.
pub(super) fn describe_subscription(image: &MetadataImage, subscription: &str) -> Vec<SettingData> {
    let overrides: BTreeMap<&str, &str> = image.configs.subscription(subscription).collect();
    let described = trimaran_telemetry::settings::DEFAULTS.map(|(name, default)| {
        let own = overrides.get(name).copied();
        let synonyms = own.map(|_| synonym(name, own, ConfigSource::DynamicClientMetricsConfig));
        let value = own.unwrap_or(default).to_owned();
        SettingData::new(
            name.to_owned(),
            Some(value),
            false,
            Vec::from_iter(synonyms),
        )
    });
    described.into()
}

/// The values of each setting, highest precedence first.
#[derive(Default)]
struct SettingValues(BTreeMap<String, Vec<ConfigSynonym>>);

impl SettingValues {
    fn add(&mut self, name: &str, value: Option<&str>, source: ConfigSource) {
        let values = self.0.entry(name.to_owned()).or_default();
        values.push(synonym(name, value, source));
    }

    fn add_cluster(&mut self, image: &MetadataImage) {
        for (name, value) in image.configs.cluster() {
            self.add(name, Some(value), ConfigSource::DynamicDefaultBrokerConfig);
        }
    }

    fn effective(&self, name: &str) -> Option<&str> {
        self.0.get(name)?.first()?.value.as_deref()
    }

    /// Adds the defaults that depend on the cluster or on the broker's registration.
    fn add_computed_defaults(&mut self, image: &MetadataImage, broker: BrokerId) {
        let built_in = limited_replication_factor(image, None).to_string();
        let internal = default_replication_factor(image).to_string();
        let mut defaults = vec![
            ("default.replication.factor", Some(&built_in)),
            ("offsets.topic.replication.factor", Some(&internal)),
            ("transaction.state.log.replication.factor", Some(&internal)),
        ];
        if let Some(registration) = image.brokers.get(broker) {
            let (client, inter_node) = (
                &registration.client_address,
                &registration.inter_node_address,
            );
            self.add_named_listeners(&registration.listeners);
            defaults.extend([
                ("advertised.listeners.client", Some(client)),
                ("advertised.listeners.inter_node", Some(inter_node)),
                (
                    "advertised.listeners.kafka",
                    registration.kafka_address.as_ref(),
                ),
            ]);
        }
        for (name, value) in defaults {
            self.add(name, value.map(String::as_str), ConfigSource::DefaultConfig);
        }
    }

    /// Adds the advertised addresses of a broker's named Kafka listeners, if it has any.
    fn add_named_listeners(&mut self, listeners: &[ListenerEndpoint]) {
        let kafka = listeners.iter().filter(|it| !it.protocol.is_http());
        let entries: Vec<String> = kafka
            .map(|it| format!("{}://{}", it.name, it.address))
            .collect();
        if !entries.is_empty() {
            let list = entries.join(",");
            self.add(
                "advertised.listeners",
                Some(&list),
                ConfigSource::DefaultConfig,
            );
        }
    }

    /// Repeats settings under the names that Kafka's tools look for.
    fn add_kafka_names(&mut self) {
        for (kafka_name, name) in [
            ("advertised.listeners", "advertised.listeners.kafka"),
            ("broker.id", "node.id"),
            ("listeners", "listeners.kafka"),
            ("transaction.state.log.min.isr", "min.insync.replicas"),
        ] {
            // The lists of a broker with named listeners are already complete.
            if self.0.contains_key(kafka_name) {
                continue;
            }
            let Some(effective) = self.0.get(name).and_then(|values| values.first()) else {
                continue;
            };
            let (mut value, source) = (effective.value.clone(), effective.source);
            if kafka_name.ends_with("listeners") {
                value = value.as_deref().map(kafka_listener);
            }
            self.add(kafka_name, value.as_deref(), source);
        }
    }

    fn into_setting_data(self) -> Vec<SettingData> {
        let describe = |(name, synonyms): (String, Vec<ConfigSynonym>)| {
            let effective_value = synonyms.first().and_then(|first| first.value.clone());
            let definition = broker_setting(&name);
            let topic_level = definition.and_then(|definition| definition.topic_setting);
            let honoured = topic_level.and_then(|topic_level| {
                let lookup = |key: &str| {
                    effective_value
                        .as_deref()
                        .filter(|_| key == topic_level.name)
                };
                honoured_value(lookup, topic_level.name)
            });
            SettingData {
                honoured_value: honoured.map(|value| value.to_string()),
                is_sensitive: is_sensitive(&name),
                ..SettingData::new(name, effective_value, definition.is_none(), synonyms)
            }
        };
        self.0.into_iter().map(describe).collect()
    }
}

/// A listener address in Kafka's form, `PLAINTEXT://host:port`.
fn kafka_listener(address: &str) -> String {
    if address.contains("://") {
        address.to_owned()
    } else if address.parse::<u16>().is_ok() {
        format!("PLAINTEXT://localhost:{address}")
    } else {
        format!("PLAINTEXT://{}", address.trim_start_matches('*'))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sensitive_setting_is_null_in_every_field() {
        let file = [
            ("bootstrap.admin.password", "hunter2"),
            ("bootstrap.admin.user", "admin"),
        ];
        let file = file.map(|(name, value)| (name.to_owned(), value.to_owned()));
        let (image, defaults) = (MetadataImage::default(), BTreeMap::new());
        let settings = describe_broker(&image, BrokerId(1), &file.into(), &defaults);
        let setting = |name: &str| settings.iter().find(|it| it.name == name).unwrap();
        let password = setting("bootstrap.admin.password");
        assert!(password.is_sensitive && password.value.is_none());
        assert_eq!(password.source, ConfigSource::StaticBrokerConfig);
        assert!(!setting("bootstrap.admin.user").is_sensitive);
        assert!(!format!("{settings:?}").contains("hunter2"));
    }

    #[test]
    fn default_of_a_group_setting_has_the_name_of_the_broker_setting_if_there_is_one() {
        let settings = describe_group(&MetadataImage::default(), "g", &BTreeMap::new());
        for (name, default_name) in [
            (
                "consumer.session.timeout.ms",
                "group.consumer.session.timeout.ms",
            ),
            (
                "share.delivery.count.limit",
                "group.share.delivery.count.limit",
            ),
            ("share.isolation.level", "share.isolation.level"),
        ] {
            let setting = settings.iter().find(|it| it.name == name).unwrap();
            let names: Vec<_> = setting.synonyms.iter().map(|it| &it.name).collect();
            assert_eq!(names, [default_name]);
        }
    }
}
