//! Converts the fields that the messages of several subjects share: broker ids and addresses,
//! partitions, authorised operations and settings.

use trimaran_api::rest::{ConfigSource, SettingData};
use trimaran_metadata::{BrokerRegistration, BrokersImage, PartitionState};
use trimaran_types::{BrokerId, PartitionIndex, TopicName, TopicPartition};

use crate::ops::settings::UNLIMITED;

/// Converts a broker id to its wire type. Every valid `node.id` fits.
pub(super) fn wire_broker_id(id: BrokerId) -> i32 {
    i32::try_from(id.0).unwrap_or(i32::MAX)
}

/// Converts a list of broker ids to their wire type.
pub(super) fn wire_broker_ids(ids: &[BrokerId]) -> Vec<i32> {
    ids.iter().copied().map(wire_broker_id).collect()
}

/// Returns the host and port of a broker's Kafka listener, or `None` if the broker is fenced.
pub(super) fn kafka_address(broker: &BrokerRegistration) -> Option<(&str, u16)> {
    registered_address(broker).filter(|_| !broker.fenced)
}

/// Returns the host and port of a broker's Kafka listener, even if the broker is fenced.
pub(super) fn registered_address(broker: &BrokerRegistration) -> Option<(&str, u16)> {
    let (host, port) = broker.kafka_address.as_deref()?.rsplit_once(':')?;
    Some((host.trim_matches(['[', ']']), port.parse().ok()?))
}

/// Returns whether Kafka clients can connect to a broker.
pub(super) fn is_reachable(brokers: &BrokersImage, broker: BrokerId) -> bool {
    brokers.get(broker).and_then(kafka_address).is_some()
}

/// Returns the wire ids of the replicas whose broker is unreachable or whose log directory has
/// failed.
pub(super) fn offline_replicas(brokers: &BrokersImage, state: &PartitionState) -> Vec<i32> {
    let is_online = |id: BrokerId| {
        let placement = brokers.get(id).zip(state.directory_of(id));
        placement.is_some_and(|(broker, directory)| {
            kafka_address(broker).is_some() && broker.directories.contains(&directory)
        })
    };
    let offline = state.replicas.iter().copied().filter(|id| !is_online(*id));
    offline.map(wire_broker_id).collect()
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

/// Every operation on a topic, as a bit set of Kafka's `AclOperation` codes: read, write, create, delete, alter,
/// describe, describe configs and alter configs. Without an authorizer, all of them are allowed.
pub(super) const TOPIC_OPERATIONS: i32 = 0b1101_1111_1000;

/// Every operation on the cluster: create, alter, describe, cluster action, describe configs, alter configs and
/// idempotent write.
pub(super) const CLUSTER_OPERATIONS: i32 = 0b1_1111_1010_0000;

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
    }
}
