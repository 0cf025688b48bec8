//! [`BrokersImage`]: the registered brokers.

use std::sync::Arc;

use imbl::OrdMap;
use serde::Serialize;
use trimaran_types::{BrokerEpoch, BrokerId, DirectoryId, IncarnationId};

use crate::record::{ChangeOrigin, FenceReason, ListenerEndpoint};

/// The registered brokers, by id.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
#[serde(transparent)]
pub struct BrokersImage {
    by_id: OrdMap<BrokerId, Arc<BrokerRegistration>>,
}

/// The registration of one broker.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct BrokerRegistration {
    /// The id of the broker.
    pub broker_id: BrokerId,
    /// Identifies one run of the broker's process.
    pub incarnation_id: IncarnationId,
    /// Identifies this registration.
    pub broker_epoch: BrokerEpoch,
    /// The address for HTTP clients, as `host:port`.
    pub client_address: String,
    /// The address for other nodes, as `host:port`.
    pub inter_node_address: String,
    /// The address for Kafka clients, or `None` if the broker does not serve the Kafka protocol.
    pub kafka_address: Option<String>,
    /// The named client listeners. The list is empty below `metadata.version` 4, and until the broker
    /// has completed its registration after the upgrade.
    pub listeners: Vec<ListenerEndpoint>,
    /// The broker's failure domain.
    pub rack: Option<String>,
    /// The broker's log directories that have not failed.
    pub directories: Vec<DirectoryId>,
    /// Whether the broker is fenced, and therefore out of service.
    pub fenced: bool,
    /// Whether the broker is transferring its leaderships in order to stop.
    pub in_controlled_shutdown: bool,
    /// The reason and time of the last state change.
    pub last_change: RegistrationLastChange,
}

/// The reason and time of a registration's last state change.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub struct RegistrationLastChange {
    /// The reason for the change.
    pub reason: FenceReason,
    /// The time and log position of the change.
    #[serde(flatten)]
    pub origin: ChangeOrigin,
}

impl BrokerRegistration {
    /// Returns whether the broker may be a leader or ISR member: it is neither fenced nor shutting
    /// down (KIP-631).
    pub const fn is_active(&self) -> bool {
        !self.fenced && !self.in_controlled_shutdown
    }

    /// Returns this broker's address for a Kafka client that uses the listener `listener_name`, or
    /// `None` if the broker has no such listener. A registration without named listeners has one
    /// address for all Kafka clients.
    pub fn kafka_address_for(&self, listener_name: &str) -> Option<&str> {
        if self.listeners.is_empty() {
            return self.kafka_address.as_deref();
        }
        let listener = self.listener(listener_name)?;
        (!listener.protocol.is_http()).then_some(listener.address.as_str())
    }

    /// Returns this broker's address for an HTTP client that uses the listener `listener_name`, or
    /// `None` if the broker has no such listener. A registration without named listeners has one
    /// address for all HTTP clients.
    pub fn http_address_for(&self, listener_name: &str) -> Option<&str> {
        if self.listeners.is_empty() {
            return Some(&self.client_address);
        }
        let listener = self.listener(listener_name)?;
        listener
            .protocol
            .is_http()
            .then_some(listener.address.as_str())
    }

    fn listener(&self, name: &str) -> Option<&ListenerEndpoint> {
        let mut listeners = self.listeners.iter();
        listeners.find(|listener| listener.name.eq_ignore_ascii_case(name))
    }
}

impl BrokersImage {
    /// Returns the registration of a broker.
    pub fn get(&self, id: BrokerId) -> Option<&BrokerRegistration> {
        self.by_id.get(&id).map(Arc::as_ref)
    }

    /// Returns whether the broker is registered and may be a leader or ISR member.
    pub fn is_active(&self, id: BrokerId) -> bool {
        self.get(id).is_some_and(BrokerRegistration::is_active)
    }

    /// Iterates over the registrations in order of broker id.
    pub fn iter(&self) -> impl Iterator<Item = &BrokerRegistration> {
        self.by_id.values().map(Arc::as_ref)
    }

    /// Returns the number of registered brokers.
    pub fn len(&self) -> usize {
        self.by_id.len()
    }

    /// Returns whether no broker is registered.
    pub fn is_empty(&self) -> bool {
        self.by_id.is_empty()
    }

    pub(crate) const fn map(&self) -> &OrdMap<BrokerId, Arc<BrokerRegistration>> {
        &self.by_id
    }

    pub(crate) fn insert(&mut self, registration: BrokerRegistration) {
        self.by_id
            .insert(registration.broker_id, Arc::new(registration));
    }

    pub(crate) fn remove(&mut self, id: BrokerId) {
        self.by_id.remove(&id);
    }

    pub(crate) fn get_mut(&mut self, id: BrokerId) -> Option<&mut BrokerRegistration> {
        self.by_id.get_mut(&id).map(Arc::make_mut)
    }
}
