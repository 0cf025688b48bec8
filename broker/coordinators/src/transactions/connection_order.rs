//! [`ConnectionOrder`]: detects an `EndTxn` that may be a delayed duplicate from an earlier transaction.
//!
//! Before KIP-890, all transactions of a producer share one epoch. When an `EndTxn` times out, the client repeats it
//! on a new connection and continues. If the original arrives later, its fields are those of a request to end the
//! current transaction. Only its connection differs: that is older than the one which the producer now uses.
//!
//! Clients with a connection pool and proxies also send valid requests on older connections. The coordinator
//! therefore rejects such a request once, with a retriable error, and accepts the retry on that connection. A client
//! that has abandoned the connection never retries there. See `docs/adr/0034-delayed-end-txn.md`.

use std::collections::{BTreeSet, HashMap};
use std::time::Instant;

use trimaran_coordinator::TransactionalId;

/// Maximum number of connections tracked per transaction. Evicting one costs its client another retry.
const CONNECTIONS_MAX: usize = 32;

/// Identifies a client connection by the time at which the listener accepted it, so newer ones compare greater.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct ConnectionId(pub Instant);

/// The connections in use by each ongoing transaction that may follow another one in the same producer epoch.
#[derive(Debug, Default)]
pub(super) struct ConnectionOrder(HashMap<TransactionalId, BTreeSet<ConnectionId>>);

impl ConnectionOrder {
    /// Starts to check the ongoing transaction of `id`: connections older than `connection` are suspect.
    pub(super) fn track(&mut self, id: TransactionalId, connection: ConnectionId) {
        self.0.insert(id, BTreeSet::from([connection]));
    }

    /// Stops checking `id`, whose transaction has ended.
    pub(super) fn remove(&mut self, id: &TransactionalId) {
        self.0.remove(id);
    }

    /// Records that the producer uses `connection` in its ongoing transaction.
    pub(super) fn record_use(&mut self, id: &TransactionalId, connection: ConnectionId) {
        let Some(used) = self.0.get_mut(id) else {
            return;
        };
        if used.len() >= CONNECTIONS_MAX && !used.contains(&connection) {
            used.pop_first();
        }
        used.insert(connection);
    }

    /// Whether an `EndTxn` on `connection` may end the ongoing transaction. After one rejection, it may.
    pub(super) fn admit_end(&mut self, id: &TransactionalId, connection: ConnectionId) -> bool {
        let is_suspect = self.0.get(id).is_some_and(|used| {
            !used.contains(&connection) && used.last().is_some_and(|newest| connection < *newest)
        });
        if is_suspect {
            self.record_use(id, connection);
        }
        !is_suspect
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    fn connections(count: u64) -> Vec<ConnectionId> {
        let start = Instant::now();
        let connection = |index| ConnectionId(start + Duration::from_millis(index));
        (0..count).map(connection).collect()
    }

    #[test]
    fn each_older_connection_that_the_transaction_has_not_used_is_rejected_once() {
        let (id, connections) = (TransactionalId::new("tx").unwrap(), connections(5));
        let mut order = ConnectionOrder::default();
        assert!(order.admit_end(&id, connections[0]), "not tracked");
        order.track(id.clone(), connections[1]);
        order.record_use(&id, connections[3]);
        let admit_all = |order: &mut ConnectionOrder| -> Vec<bool> {
            let all = connections.iter();
            all.map(|it| order.admit_end(&id, *it)).collect()
        };
        assert_eq!(admit_all(&mut order), [false, true, false, true, true]);
        assert_eq!(admit_all(&mut order), [true; 5]);
        // A retry counts for one transaction only.
        order.track(id.clone(), connections[3]);
        assert_eq!(admit_all(&mut order), [false, false, false, true, true]);
    }

    #[test]
    fn the_retry_is_admitted_when_the_connection_limit_is_reached() {
        let (id, connections) = (TransactionalId::new("tx").unwrap(), connections(100));
        let mut order = ConnectionOrder::default();
        order.track(id.clone(), connections[99]);
        for connection in connections[..99].iter().rev() {
            assert!(!order.admit_end(&id, *connection));
            assert!(order.admit_end(&id, *connection));
        }
        assert_eq!(order.0[&id].len(), CONNECTIONS_MAX);
    }
}
