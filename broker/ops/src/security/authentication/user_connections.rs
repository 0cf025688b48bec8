//! [`UserConnections`]: closes the connections of a user who has been deleted.
//!
//! One task for each listener follows the metadata, so a change of it wakes no connection.

use std::collections::HashMap;
use std::sync::{Arc, Once, Weak};

use parking_lot::Mutex;
use tokio::sync::watch;
use trimaran_metadata::MetadataImage;
use trimaran_security::sasl::quoted;
use trimaran_security::users::UserSet;
use trimaran_transport::{Peer, WeakPeer};

use crate::metadata::BrokerMetadata;

/// The connections of one listener that have logged in with a password.
#[derive(Debug)]
pub(super) struct UserConnections {
    table: Mutex<Table>,
    /// Starts the task at the first login, because a listener opens before there is any metadata.
    task_start: Once,
}

#[derive(Debug, Default)]
struct Table {
    next_id: u64,
    /// The handles are weak, because a connection owns its [`UserConnection`].
    by_user: HashMap<String, HashMap<u64, WeakPeer>>,
}

/// A connection's entry in the table, which is removed on drop.
#[derive(Debug)]
pub struct UserConnection {
    connections: Weak<UserConnections>,
    user: String,
    id: u64,
}

impl Default for UserConnections {
    fn default() -> Self {
        Self {
            table: Mutex::default(),
            task_start: Once::new(),
        }
    }
}

impl UserConnections {
    pub(super) fn register(
        self: &Arc<Self>,
        metadata: &BrokerMetadata,
        user: &str,
        connection: &Peer,
    ) -> UserConnection {
        self.task_start.call_once(|| {
            tokio::spawn(follow_metadata(Arc::downgrade(self), metadata.images()));
        });
        let id = {
            let mut table = self.table.lock();
            table.next_id += 1;
            let id = table.next_id;
            let of_user = table.by_user.entry(user.to_owned()).or_default();
            of_user.insert(id, connection.downgrade());
            id
        };
        // The task may have processed the deletion while the password was being verified.
        if metadata.image().users.get(user).is_none() {
            connection.close();
        }
        UserConnection {
            connections: Arc::downgrade(self),
            user: user.to_owned(),
            id,
        }
    }

    fn close_deleted(&self, users: &UserSet) {
        // Release the lock before closing, because dropping a connection removes its entry.
        let deleted: Vec<_> = {
            let by_user = &mut self.table.lock().by_user;
            let is_deleted = |user: &String, _: &mut _| users.get(user).is_none();
            by_user.extract_if(is_deleted).collect()
        };
        for (user, connections) in deleted {
            tracing::info!(
                user = %quoted(&user),
                connections = connections.len(),
                "closing the connections of a deleted user"
            );
            for connection in connections.values().filter_map(WeakPeer::upgrade) {
                connection.close();
            }
        }
    }
}

impl Drop for UserConnection {
    fn drop(&mut self) {
        let Some(connections) = self.connections.upgrade() else {
            return;
        };
        let by_user = &mut connections.table.lock().by_user;
        if let Some(of_user) = by_user.get_mut(&self.user) {
            of_user.remove(&self.id);
            if of_user.is_empty() {
                by_user.remove(&self.user);
            }
        }
    }
}

async fn follow_metadata(
    connections: Weak<UserConnections>,
    mut images: watch::Receiver<Arc<MetadataImage>>,
) {
    let mut checked = UserSet::default();
    while let Some(connections) = connections.upgrade() {
        let users = images.borrow_and_update().users.clone();
        // All empty sets are the same, even if a user existed between two of them.
        if users.is_empty() || !users.is_same(&checked) {
            connections.close_deleted(&users);
            checked = users;
        }
        drop(connections);
        if images.changed().await.is_err() {
            return;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::test_broker::TestBroker;

    #[tokio::test]
    async fn entry_is_removed_when_its_connection_ends() {
        let broker = TestBroker::serving().await;
        broker.add_user("alice", "secret");
        let connections = Arc::new(UserConnections::default());
        let ops = broker.app.ops().unwrap();
        let [first, second] =
            [(); 2].map(|()| connections.register(&ops.metadata, "alice", &Peer::default()));
        drop(first);
        assert_eq!(connections.table.lock().by_user["alice"].len(), 1);
        drop(second);
        assert!(connections.table.lock().by_user.is_empty());
    }
}
