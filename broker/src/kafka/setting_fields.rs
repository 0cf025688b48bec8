//! The fields with which `DescribeConfigs` and `CreateTopics` report a setting.

use trimaran_api::rest::{ConfigSource, SettingData};

use crate::ops::settings::UNLIMITED;

/// Returns the value of a topic setting. Kafka never reports null, so an unset limit is reported as the
/// largest `long`.
pub(super) fn topic_value(setting: &SettingData) -> &str {
    setting.value.as_deref().unwrap_or(UNLIMITED)
}

/// The wire value of a source (`DescribeConfigsResponse.ConfigSource`).
pub(super) const fn source_id(source: ConfigSource) -> i8 {
    match source {
        ConfigSource::DynamicTopicConfig => 1,
        ConfigSource::DynamicBrokerConfig => 2,
        ConfigSource::DynamicDefaultBrokerConfig => 3,
        ConfigSource::StaticBrokerConfig => 4,
        ConfigSource::DefaultConfig => 5,
    }
}
