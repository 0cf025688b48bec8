//! [`BrokerAddresses`]: the addresses of brokers on the listener that a client connected to.

use trimaran_broker_ops::RequestContext;
use trimaran_metadata::{BrokerRegistration, BrokersImage, PartitionState};
use trimaran_types::BrokerId;

use crate::fields::wire_broker_id;

/// Selects the addresses that one client is given. A broker that lacks the client's listener has no
/// address, because its other listeners may be unreachable or use another security protocol.
#[derive(Debug, Clone, Copy)]
pub(crate) struct BrokerAddresses<'a> {
    listener_name: &'a str,
}

impl<'a> BrokerAddresses<'a> {
    pub(crate) fn of(caller: &'a RequestContext) -> Self {
        let listener_name = caller.listener_name();
        Self { listener_name }
    }

    /// Returns a broker's host and port, even if the broker is fenced.
    pub(crate) fn registered(self, broker: &BrokerRegistration) -> Option<(&str, u16)> {
        let address = broker.kafka_address_for(self.listener_name)?;
        let (host, port) = address.rsplit_once(':')?;
        Some((host.trim_matches(['[', ']']), port.parse().ok()?))
    }

    /// Returns a broker's host and port, unless the broker is fenced.
    pub(crate) fn in_service(self, broker: &BrokerRegistration) -> Option<(&str, u16)> {
        self.registered(broker).filter(|_| !broker.fenced)
    }

    /// Returns whether the client can connect to a broker.
    pub(crate) fn is_reachable(self, brokers: &BrokersImage, id: BrokerId) -> bool {
        let broker = brokers.get(id);
        broker.is_some_and(|broker| self.in_service(broker).is_some())
    }

    /// Returns whether a broker serves Kafka clients, but only on other listeners.
    pub(crate) fn lacks_listener(self, brokers: &BrokersImage, id: BrokerId) -> bool {
        brokers.get(id).is_some_and(|broker| {
            broker.kafka_address.is_some() && self.registered(broker).is_none()
        })
    }

    /// Returns the wire ids of the replicas whose broker is unreachable or whose log directory has
    /// failed.
    pub(crate) fn offline_replicas(
        self,
        brokers: &BrokersImage,
        state: &PartitionState,
    ) -> Vec<i32> {
        let is_online = |id: BrokerId| {
            let placement = brokers.get(id).zip(state.directory_of(id));
            placement.is_some_and(|(broker, directory)| {
                self.in_service(broker).is_some() && broker.directories.contains(&directory)
            })
        };
        let offline = state.replicas.iter().copied().filter(|id| !is_online(*id));
        offline.map(wire_broker_id).collect()
    }
}
