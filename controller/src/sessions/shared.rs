//! [`BrokerSessions`]: the session table and the open session connections, each behind a briefly
//! held mutex.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;
use trimaran_api::rpc::Connector;
use trimaran_types::{BrokerEpoch, BrokerId};

use super::table::Sessions;
use crate::proposer::Proposer;
use crate::raft::{Clock, Published, RaftNode};

/// The state that heartbeat handlers, decisions and the session monitor share, and the handles with
/// which they fence brokers.
pub(crate) struct BrokerSessions {
    table: Mutex<Sessions>,
    elections_requested: Notify,
    pub(super) connections: Connections,
    pub(super) session_timeout: Duration,
    pub(super) proposer: Proposer,
    pub(super) published: Arc<Published>,
    pub(super) clock: Clock,
    pub(super) connector: Connector,
    /// Cancelled when the controller begins to shut down.
    pub(super) stopping: CancellationToken,
}

impl BrokerSessions {
    /// Creates the state without any sessions. A session expires `session_timeout` after the
    /// broker's last heartbeat.
    pub(crate) fn new(raft: &RaftNode, proposer: Proposer, session_timeout: Duration) -> Self {
        let timeout_ms = u64::try_from(session_timeout.as_millis()).unwrap_or(u64::MAX);
        Self {
            table: Mutex::new(Sessions::new(timeout_ms)),
            elections_requested: Notify::new(),
            connections: Connections::default(),
            session_timeout,
            proposer,
            published: Arc::clone(raft.published()),
            clock: raft.clock().clone(),
            connector: raft.connector().clone(),
            stopping: raft.stopping(),
        }
    }

    /// Locks the session table. The guard must not be held across an await.
    pub(crate) fn lock(&self) -> MutexGuard<'_, Sessions> {
        self.table.lock()
    }

    /// Requests leader elections and wakes the session monitor to run them.
    pub(crate) fn request_elections(&self) {
        self.lock().request_elections();
        self.elections_requested.notify_one();
    }

    /// Waits for an election request. Only the session monitor may call this.
    pub(super) async fn elections_requested(&self) {
        self.elections_requested.notified().await;
    }
}

pub(super) type RegistrationKey = (BrokerId, BrokerEpoch);

/// The number of open session connections for each broker registration.
#[derive(Debug, Default)]
pub(super) struct Connections {
    open: Mutex<BTreeMap<RegistrationKey, usize>>,
}

impl Connections {
    pub(super) fn add(&self, key: RegistrationKey) {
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
    pub(super) fn remove(&self, key: RegistrationKey) -> bool {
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
