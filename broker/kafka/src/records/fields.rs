//! Converts the fields that several of the record APIs have in common.

use std::collections::BTreeMap;
use std::time::Duration;

use trimaran_api::replica::Isolation;
use trimaran_broker_ops::RequestContext;
use trimaran_broker_ops::leaders::PartitionLeader;
use trimaran_broker_ops::topics::TopicRef;
use trimaran_kafka_wire::records::leader::{CurrentLeader, NodeEndpoint};
use trimaran_types::{KafkaError, TopicId};
use uuid::Uuid;

use crate::cluster::BrokerAddresses;
use crate::fields::wire_broker_id;

/// The replica id of an ordinary consumer.
pub(super) const CONSUMER_ID: i32 = -1;

/// Returns the topic that a request names by id (KIP-516) or by name.
pub(super) fn topic_ref(name: String, id: Uuid, is_by_id: bool) -> TopicRef {
    match is_by_id {
        true => TopicRef::Id(TopicId::from_uuid(id)),
        false => TopicRef::Name(name),
    }
}

/// Returns the name and id fields of a response, of which its version has only one.
pub(super) fn topic_fields(topic: TopicRef) -> (String, Uuid) {
    match topic {
        TopicRef::Name(name) => (name, Uuid::nil()),
        TopicRef::Id(id) => (String::new(), id.as_uuid()),
    }
}

/// Decodes `isolation.level`; `None` if the level is unknown.
pub(super) const fn decode_isolation(level: i8) -> Option<Isolation> {
    match level {
        0 => Some(Isolation::ReadUncommitted),
        1 => Some(Isolation::ReadCommitted),
        _ => None,
    }
}

/// Converts a time in milliseconds, treating negative values as 0.
pub(super) fn duration(ms: i32) -> Duration {
    Duration::from_millis(u64::try_from(ms).unwrap_or(0))
}

/// Maps a partition's error to a code that Kafka clients can recover from.
pub(super) const fn recoverable(error: KafkaError) -> KafkaError {
    match error {
        // Clients expect this error only from admin requests, and treat it as fatal elsewhere.
        KafkaError::ThrottlingQuotaExceeded => KafkaError::RequestTimedOut,
        error => error,
    }
}

/// Collects the addresses of the leaders to which a response redirects its client (KIP-951).
pub(super) struct LeaderHints<'a> {
    addresses: BrokerAddresses<'a>,
    endpoints: BTreeMap<i32, NodeEndpoint>,
}

impl<'a> LeaderHints<'a> {
    pub(super) fn new(caller: &'a RequestContext) -> Self {
        Self {
            addresses: BrokerAddresses::of(caller),
            endpoints: BTreeMap::new(),
        }
    }

    /// Returns the `current_leader` field of a partition, which is omitted without a `leader`.
    pub(super) fn add(&mut self, leader: Option<&PartitionLeader>) -> CurrentLeader {
        let Some(leader) = leader else {
            return CurrentLeader::default();
        };
        let node_id = leader.broker_id.map_or(-1, wire_broker_id);
        if let Some(broker) = &leader.registration
            && let Some((host, port)) = self.addresses.in_service(broker)
        {
            self.endpoints
                .entry(node_id)
                .or_insert_with(|| NodeEndpoint {
                    node_id,
                    host: host.to_owned(),
                    port: port.into(),
                    rack: broker.rack.clone(),
                });
        }
        CurrentLeader {
            leader_id: node_id,
            leader_epoch: leader.epoch.0,
        }
    }

    /// Returns the `node_endpoints` field, which lists the leaders that are in service.
    pub(super) fn into_endpoints(self) -> Vec<NodeEndpoint> {
        self.endpoints.into_values().collect()
    }
}
