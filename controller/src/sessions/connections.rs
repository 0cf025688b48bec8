//! [`Connections`]: tracks the brokers' session connections and handles their loss.
//!
//! A session connection is a streaming response that never ends. When a broker process dies, its
//! operating system closes the connection, and the controller probes the broker's listener. A
//! refused connection proves that the process is dead, so it is fenced immediately. Any other
//! result is left to the session timeout, but a new incarnation may register until the next
//! heartbeat.
//!
//! A newly active controller has no connections. A broker that died with the previous controller
//! never opens one, so the session monitor probes every broker that does not connect.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use trimaran_types::{BrokerEpoch, BrokerId};

use super::fencing::{Cause, fence};
use crate::node::Node;
use crate::probe::is_refused;

const RETRY_DELAY: Duration = Duration::from_millis(10);
/// The maximum wait for a broker process to exit. A process with thousands of open files exits
/// slowly, and its listener accepts connections until then.
const PROCESS_EXIT_TIMEOUT: Duration = Duration::from_secs(2);
/// The maximum number of attempts to fence a broker after transient failures.
const FENCE_ATTEMPTS_MAX: usize = 5;

type RegistrationKey = (BrokerId, BrokerEpoch);

/// The number of open session connections for each broker registration.
#[derive(Debug, Default)]
pub(crate) struct Connections {
    open: Mutex<BTreeMap<RegistrationKey, usize>>,
}

impl Connections {
    fn add(&self, key: RegistrationKey) {
        let mut open = self.open.lock();
        let count = open.entry(key).or_insert(0);
        *count = count.saturating_add(1);
    }

    /// Returns whether the registration has an open connection, whose loss would reveal that the
    /// broker died.
    pub(super) fn is_connected(&self, key: RegistrationKey) -> bool {
        let open = self.open.lock();
        open.contains_key(&key)
    }

    /// Removes one connection. Returns true if none remain.
    fn remove(&self, key: RegistrationKey) -> bool {
        let mut open = self.open.lock();
        match open.get_mut(&key) {
            Some(count) if *count > 1 => {
                *count -= 1;
                false
            }
            _ => {
                open.remove(&key);
                true
            }
        }
    }
}

/// A guard for one open session connection. Dropping it reports that the connection has closed.
pub(crate) struct SessionGuard {
    node: Weak<Node>,
    key: RegistrationKey,
    is_armed: bool,
}

impl SessionGuard {
    /// Records a new connection from a registered broker.
    pub(crate) fn open(node: &Arc<Node>, broker: BrokerId, epoch: BrokerEpoch) -> Self {
        node.connections().add((broker, epoch));
        Self {
            node: Arc::downgrade(node),
            key: (broker, epoch),
            is_armed: true,
        }
    }

    /// Marks the connection as closed by this controller, so that the broker is not probed.
    pub(crate) fn disarm(&mut self) {
        self.is_armed = false;
    }
}

impl Drop for SessionGuard {
    fn drop(&mut self) {
        let Some(node) = self.node.upgrade() else {
            return;
        };
        let was_last = node.connections().remove(self.key);
        if !was_last || !self.is_armed || node.stopping().is_cancelled() {
            return;
        }
        let (broker, epoch) = self.key;
        let image = node.published().image();
        let is_current = image
            .brokers
            .get(broker)
            .is_some_and(|registered| registered.broker_epoch == epoch);
        if is_current {
            node.sessions().lock().record_lost_connection(broker);
        }
        if let Ok(runtime) = tokio::runtime::Handle::try_current() {
            runtime.spawn(probe_and_fence(node, self.key));
        }
    }
}

/// Probes a broker whose session connection broke or was never opened, and fences it if its process
/// has died.
pub(super) async fn probe_and_fence(node: Arc<Node>, (broker, epoch): RegistrationKey) {
    let started_at = Instant::now();
    let mut attempts = 0;
    while attempts < FENCE_ATTEMPTS_MAX {
        let image = node.published().image();
        let Some(registration) = image.brokers.get(broker) else {
            return;
        };
        if registration.broker_epoch != epoch || registration.fenced {
            return;
        }
        if !is_refused(&registration.inter_node_address).await {
            // A live broker soon sends a heartbeat or reconnects.
            let has_lost_connection = node.sessions().lock().has_lost_connection(broker);
            if has_lost_connection
                && !node.connections().is_connected((broker, epoch))
                && started_at.elapsed() < PROCESS_EXIT_TIMEOUT
            {
                tokio::time::sleep(RETRY_DELAY).await;
                continue;
            }
            tracing::debug!(%broker, "broker has no session connection but is still listening");
            return;
        }
        attempts += 1;
        tracing::warn!(
            %broker,
            "a broker's process has ended: its connection broke, and it refuses new ones"
        );
        match fence(&node, broker, epoch, Cause::ConnectionRefused).await {
            Ok(()) => return,
            Err(error) => tracing::warn!(
                %broker,
                %error,
                "cannot fence a broker whose process has ended; trying again"
            ),
        }
        if node.proposer().active_term().is_none() {
            return;
        }
        tokio::time::sleep(RETRY_DELAY).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn remove_reports_only_the_last_connection() {
        let connections = Connections::default();
        let key = (BrokerId(1), BrokerEpoch(2));
        connections.add(key);
        connections.add(key);
        assert!(!connections.remove(key));
        assert!(connections.remove(key));
        assert!(
            connections.remove(key),
            "an unknown connection must count as the last one"
        );
    }
}
