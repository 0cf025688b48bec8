//! Converts the fields that the messages of several subjects share: broker ids,
//! partitions, authorised operations and settings.

use trimaran_api::rest::{ConfigSource, SettingData};
use trimaran_broker_ops::settings::UNLIMITED;
use trimaran_types::{BrokerId, PartitionIndex, TopicName, TopicPartition};

/// Converts a broker id to its wire type. Every valid `node.id` fits.
pub(super) fn wire_broker_id(id: BrokerId) -> i32 {
    i32::try_from(id.0).unwrap_or(i32::MAX)
}

/// Converts a list of broker ids to their wire type.
pub(super) fn wire_broker_ids(ids: &[BrokerId]) -> Vec<i32> {
    ids.iter().copied().map(wire_broker_id).collect()
}

/// Converts a partition index to its wire type. Every valid index fits.
pub(super) fn wire_partition_index(index: PartitionIndex) -> i32 {
    i32::try_from(index.0).unwrap_or(i32::MAX)
}

/// Converts a topic name and partition index from a request. Returns `None` if either is invalid.
pub(super) fn parse_partition(topic: &str, index: i32) -> Option<TopicPartition> {
    Some(TopicPartition {
        topic: TopicName::new(topic).ok()?,
        partition: PartitionIndex(u32::try_from(index).ok()?),
    })
}

/// The value of an authorized-operations field that the client did not request.
pub(super) const NO_OPERATIONS: i32 = i32::MIN;

/// Returns the value of an authorized-operations field.
pub(super) const fn operations_if(is_requested: bool, operations: i32) -> i32 {
    if is_requested {
        operations
    } else {
        NO_OPERATIONS
    }
}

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
        ConfigSource::DynamicClientMetricsConfig => 7,
        ConfigSource::DynamicGroupConfig => 8,
    }
}
