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

const RETRY_PAUSE: Duration = Duration::from_millis(10);
/// A process with thousands of open files takes a while to end, and its listener takes connections until then.
const ENDING_MAX: Duration = Duration::from_secs(2);
/// A fencing that fails for a moment is tried again, while it is still due.
const FENCE_TRIES_MAX: usize = 5;

type Key = (BrokerId, BrokerEpoch);

/// How many session connections each registration has.
#[derive(Debug, Default)]
pub(crate) struct Connections {
    open: Mutex<BTreeMap<Key, usize>>,
}

impl Connections {
    fn add(&self, key: Key) {
        let mut open = self.open.lock();
        let count = open.entry(key).or_insert(0);
        *count = count.saturating_add(1);
    }

    /// Whether the registration has a connection, so that its end would be seen.
    pub(super) fn has(&self, key: Key) -> bool {
        let open = self.open.lock();
        open.contains_key(&key)
    }

    /// Takes one away; true when it was the last.
    fn remove(&self, key: Key) -> bool {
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

/// One open session connection. Dropping it is how its end is noticed.
pub(crate) struct SessionGuard {
    node: Weak<Node>,
    key: Key,
    is_armed: bool,
}

impl SessionGuard {
    /// Notes a new connection of a registered broker.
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
            node.sessions().lock().lost_connection(broker);
        }
        if let Ok(runtime) = tokio::runtime::Handle::try_current() {
            runtime.spawn(probe_and_fence(node, self.key));
        }
    }
}

/// Fences the broker if its process is gone: its connection broke, or it never had one here.
pub(super) async fn probe_and_fence(node: Arc<Node>, (broker, epoch): Key) {
    let began = Instant::now();
    let mut tries = 0;
    while tries < FENCE_TRIES_MAX {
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
                && !node.connections().has((broker, epoch))
                && began.elapsed() < ENDING_MAX
            {
                tokio::time::sleep(RETRY_PAUSE).await;
                continue;
            }
            tracing::debug!(%broker, "a broker without a session connection still listens");
            return;
        }
        tries += 1;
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
        tokio::time::sleep(RETRY_PAUSE).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_connection_counts() {
        let connections = Connections::default();
        let key = (BrokerId(1), BrokerEpoch(2));
        connections.add(key);
        connections.add(key);
        assert!(!connections.remove(key));
        assert!(connections.remove(key));
        assert!(
            connections.remove(key),
            "an unknown one is no reason to keep silent"
        );
    }
}
