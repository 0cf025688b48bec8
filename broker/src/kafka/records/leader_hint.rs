//! The tagged fields with which Produce and Fetch responses redirect a client to the current leader (KIP-951).

use std::collections::BTreeSet;

use bytes::Bytes;
use trimaran_metadata::{MetadataImage, PartitionState};
use trimaran_types::BrokerId;

use crate::kafka::Writer;
use crate::kafka::brokers::{kafka_address, wire_broker_id};

/// Encodes the value of a tagged field, or returns no bytes, which omits the field.
pub(super) fn tagged_field<T>(value: Option<T>, encode: impl FnOnce(&mut Writer, T)) -> Bytes {
    value.map_or_else(Bytes::new, |value| {
        let mut field = Writer::plain_flexible();
        encode(&mut field, value);
        field.into_bytes()
    })
}

/// The field `CurrentLeader`; omitted without a `state`.
pub(super) fn current_leader(state: Option<&PartitionState>) -> Bytes {
    tagged_field(state, |field, state| {
        field.i32(state.leader.map_or(-1, wire_broker_id));
        field.i32(state.leader_epoch.0);
        field.tags();
    })
}

/// The field `NodeEndpoints`; omitted if none of the leaders is in service.
pub(super) fn node_endpoints(image: &MetadataImage, leaders: &BTreeSet<BrokerId>) -> Bytes {
    let brokers = leaders.iter().filter_map(|id| image.brokers.get(*id));
    let brokers: Vec<_> = brokers
        .filter_map(|it| Some((it, kafka_address(it)?)))
        .collect();
    tagged_field(
        (!brokers.is_empty()).then_some(brokers),
        |field, brokers| {
            field.structs(brokers, |field, (broker, (host, port))| {
                field.i32(wire_broker_id(broker.broker_id));
                field.string(host);
                field.i32(port.into());
                field.nullable_string(broker.rack.as_deref());
            });
        },
    )
}
