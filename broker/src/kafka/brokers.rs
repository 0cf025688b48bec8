//! How messages identify brokers and give their addresses.

use trimaran_metadata::{BrokerRegistration, BrokersImage, PartitionState};
use trimaran_types::BrokerId;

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
