//! The list of connected clients, which shows who still connects without TLS or without a login.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use parking_lot::Mutex;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;
use tokio::time::Instant;
use trimaran_api::paths;
use trimaran_api::rest::clients::{Client, ClientInstance, ClientList};
use trimaran_security::Principal;
use trimaran_security::acl::{Operation, Resource};
use trimaran_types::ClientInstanceId;

use super::SecurityOps;
use crate::{OpResult, RequestContext};

/// How long a client stays in the list after its last connection has closed.
const RETENTION: Duration = Duration::from_secs(3_600);
/// The most clients without an open connection that are remembered.
const CLOSED_CLIENTS_MAX: usize = 10_000;
/// Longer client ids are truncated.
const CLIENT_ID_BYTES_MAX: usize = 200;

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct ClientKey {
    listener: String,
    is_tls: bool,
    address: IpAddr,
    principal: Principal,
    client_id: String,
}

#[derive(Debug)]
struct Connections {
    open: u32,
    closed_at: Instant,
}

/// The clients of this broker. Those with open connections are bounded by the connection limits.
#[derive(Debug, Default)]
pub struct ClientRegistry {
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    clients: BTreeMap<ClientKey, Connections>,
    closed_count: usize,
    /// When a client was last forgotten before its time.
    truncated_at: Option<Instant>,
}

impl State {
    /// Forgets the older half of the clients without connections.
    fn forget_oldest(&mut self) {
        let closed = self.clients.values().filter(|client| client.open == 0);
        let mut times: Vec<Instant> = closed.map(|client| client.closed_at).collect();
        let middle = times.len() / 2;
        let (_, &mut limit, _) = times.select_nth_unstable(middle);
        (self.clients).retain(|_, client| client.open > 0 || client.closed_at > limit);
        self.closed_count = times.iter().filter(|time| **time > limit).count();
        self.truncated_at = Some(limit);
    }
}

impl ClientRegistry {
    /// Adds the gauge of open connections to a metrics page.
    pub(crate) fn register_metrics(&self, registry: &mut Registry) {
        let gauges = Family::<[(&str, String); 2], Gauge>::default();
        for (key, connections) in &self.state.lock().clients {
            let labels = [
                ("listener", key.listener.clone()),
                ("tls", key.is_tls.to_string()),
            ];
            gauges
                .get_or_create(&labels)
                .inc_by(connections.open.into());
        }
        let help = "Open connections of clients that have sent a request";
        registry.register("client_connections", help, gauges);
    }
}

/// An open connection in the list. Dropping it marks the connection as closed.
#[derive(Debug)]
pub struct ListedConnection {
    registry: Arc<ClientRegistry>,
    key: ClientKey,
}

impl ListedConnection {
    /// Returns the principal under which the connection is listed.
    pub const fn principal(&self) -> &Principal {
        &self.key.principal
    }
}

impl Drop for ListedConnection {
    fn drop(&mut self) {
        let state = &mut *self.registry.state.lock();
        if let Some(connections) = state.clients.get_mut(&self.key) {
            connections.open -= 1;
            connections.closed_at = Instant::now();
            state.closed_count += usize::from(connections.open == 0);
        }
        if state.closed_count > CLOSED_CLIENTS_MAX {
            state.forget_oldest();
        }
    }
}

pub(super) fn truncated_client_id(client_id: &str) -> String {
    client_id[..client_id.floor_char_boundary(CLIENT_ID_BYTES_MAX)].to_owned()
}

/// Keeps the latest report of an instance that has pushed to several brokers, and sorts by client id.
fn merge_instances(instances: &mut Vec<ClientInstance>) {
    instances.sort_by_key(|instance| instance.reported_ms_ago);
    let mut seen = BTreeSet::new();
    instances.retain(|instance| seen.insert((instance.instance_id, instance.principal.clone())));
    instances.sort_by_cached_key(|instance| (instance.client_id.clone(), instance.instance_id));
}

impl SecurityOps {
    /// Adds the caller's connection to the list. Returns `None` for a request without a connection.
    pub fn list_connection(
        &self,
        context: &RequestContext,
        client_id: &str,
    ) -> Option<ListedConnection> {
        let key = ClientKey {
            listener: context.listener_name().to_owned(),
            is_tls: context.connection.is_tls(),
            address: context.peer_address?.ip().to_canonical(),
            principal: context.principal.clone(),
            client_id: truncated_client_id(client_id),
        };
        let state = &mut *self.clients.state.lock();
        if let Some(connections) = state.clients.get_mut(&key) {
            state.closed_count -= usize::from(connections.open == 0);
            connections.open += 1;
        } else {
            let closed_at = Instant::now();
            (state.clients).insert(key.clone(), Connections { open: 1, closed_at });
        }
        let registry = Arc::clone(&self.clients);
        Some(ListedConnection { registry, key })
    }

    /// Lists the clients of all brokers in service, or only the `selected` instance with its series.
    ///
    /// # Errors
    /// Fails unless the caller may describe the cluster.
    pub async fn list_clients(
        &self,
        context: &RequestContext,
        selected: Option<ClientInstanceId>,
    ) -> OpResult<ClientList> {
        (self.authorizer.access(context)).require(Operation::Describe, Resource::CLUSTER)?;
        let image = self.metadata.image();
        let others = image.brokers.iter();
        let others = others
            .filter(|broker| broker.is_active() && broker.broker_id != self.metadata.broker_id());
        let path = &match selected {
            Some(id) => format!("{}?instance={id}", paths::CLIENTS),
            None => paths::CLIENTS.to_owned(),
        };
        let lists = join_all(others.map(|broker| async move {
            let list = self.peers.query::<ClientList>(broker, path).await;
            list.ok_or(broker.broker_id)
        }));
        let mut all = self.local_clients(selected);
        for list in lists.await {
            match list {
                Ok(list) => {
                    all.clients.extend(list.clients);
                    all.truncated |= list.truncated;
                    all.instances.extend(list.instances);
                    all.instances_truncated |= list.instances_truncated;
                }
                Err(broker_id) => all.unreachable_brokers.push(broker_id),
            }
        }
        all.clients.sort_by_key(|client| client.broker_id);
        merge_instances(&mut all.instances);
        Ok(all)
    }

    /// Lists the clients of this broker, for another broker that has checked the permission.
    pub fn local_clients(&self, selected: Option<ClientInstanceId>) -> ClientList {
        let broker_id = self.metadata.broker_id();
        let (instances, instances_truncated) = self.telemetry.list(broker_id, selected);
        let state = self.clients.state.lock();
        let clients = state.clients.iter().filter_map(|(key, connections)| {
            let closed_for = match connections.open {
                0 => connections.closed_at.elapsed(),
                _ => Duration::ZERO,
            };
            (closed_for < RETENTION && selected.is_none()).then(|| Client {
                broker_id,
                listener: key.listener.clone(),
                address: key.address.to_string(),
                principal: key.principal.to_string(),
                client_id: key.client_id.clone(),
                tls: key.is_tls,
                connections: connections.open,
                closed_ms_ago: closed_for.as_millis() as u64,
            })
        });
        ClientList {
            clients: clients.collect(),
            unreachable_brokers: Vec::new(),
            truncated: state
                .truncated_at
                .is_some_and(|time| time.elapsed() < RETENTION),
            instances,
            instances_truncated,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::subjects::Ops;
    use crate::test_broker::{TestBroker, user_context};

    fn connect(ops: &Ops, client_id: &str) -> Option<ListedConnection> {
        let mut context = user_context("alice");
        context.peer_address = "192.0.2.1:4711".parse().ok();
        ops.security.list_connection(&context, client_id)
    }

    #[tokio::test(start_paused = true)]
    async fn client_is_listed_until_an_hour_after_its_last_connection() {
        let broker = TestBroker::serving().await;
        let ops = broker.app.ops().unwrap();
        let listed = || {
            let clients = ops.security.local_clients(None).clients;
            Vec::from_iter(clients.iter().map(|it| (it.connections, it.closed_ms_ago)))
        };
        let connections = [connect(ops, "app"), connect(ops, "app")];
        tokio::time::advance(RETENTION * 2).await;
        assert_eq!(listed(), [(2, 0)]);
        drop(connections);
        tokio::time::advance(Duration::from_secs(5)).await;
        assert_eq!(listed(), [(0, 5_000)]);
        tokio::time::advance(RETENTION).await;
        assert_eq!(listed(), []);
    }

    #[test]
    fn instance_that_moved_to_another_broker_is_listed_with_its_latest_report() {
        let report = |broker, principal: &str, reported_ms_ago| ClientInstance {
            instance_id: ClientInstanceId::from_uuid(uuid::Uuid::from_u128(7)),
            broker_id: trimaran_types::BrokerId(broker),
            address: String::new(),
            principal: principal.to_owned(),
            client_id: String::new(),
            software_name: String::new(),
            software_version: String::new(),
            reported_ms_ago,
            terminated: false,
            summary: Default::default(),
            metrics: Vec::new(),
            omitted_metrics: 0,
        };
        let mut instances = vec![report(1, "a", 9), report(2, "a", 1), report(3, "b", 5)];
        merge_instances(&mut instances);
        assert_eq!(instances, [report(2, "a", 1), report(3, "b", 5)]);
    }

    #[tokio::test]
    async fn changing_client_ids_neither_grow_the_list_nor_displace_open_connections() {
        let broker = TestBroker::serving().await;
        let ops = broker.app.ops().unwrap();
        let _open = connect(ops, "steady");
        for number in 0..3 * CLOSED_CLIENTS_MAX {
            connect(ops, &number.to_string());
        }
        let list = ops.security.local_clients(None);
        assert!(list.truncated && list.clients.len() <= CLOSED_CLIENTS_MAX + 1);
        assert!(
            list.clients
                .iter()
                .any(|client| client.client_id == "steady")
        );
    }
}
