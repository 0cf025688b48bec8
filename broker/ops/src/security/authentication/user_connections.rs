//! [`UserConnections`]: closes the connections of a deleted user or a revoked delegation token.
//!
//! One task for each listener follows the metadata, so a change of it wakes no connection.

use std::collections::HashMap;
use std::sync::{Arc, Once, Weak};

use parking_lot::Mutex;
use tokio::sync::watch;
use trimaran_metadata::MetadataImage;
use trimaran_security::delegation::DelegationTokenSet;
use trimaran_security::sasl::quoted;
use trimaran_security::users::UserSet;
use trimaran_transport::{Peer, WeakPeer};
use trimaran_types::Timestamp;

use crate::metadata::BrokerMetadata;

/// A credential in the cluster's metadata with which a client has logged in.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) enum StoredCredential {
    /// The name of a user with a password.
    User(String),
    /// The id of a token, and its expiry at the time of the login.
    DelegationToken(String, Timestamp),
}

impl StoredCredential {
    /// A token with an earlier expiry counts as revoked, because its sessions would outlast it. Their
    /// clients can log in again for the remaining time.
    fn is_revoked(&self, image: &MetadataImage) -> bool {
        match self {
            Self::User(name) => image.users.get(name).is_none(),
            Self::DelegationToken(id, expires_at) => {
                let token = image.delegation_tokens.get(id);
                token.is_none_or(|token| token.expires_at < *expires_at)
            }
        }
    }
}

/// The connections of one listener that have logged in with a stored credential.
#[derive(Debug)]
pub(super) struct UserConnections {
    table: Mutex<Table>,
    /// Starts the task at the first login, because a listener opens before there is any metadata.
    task_start: Once,
}

#[derive(Debug, Default)]
struct Table {
    next_id: u64,
    /// Spares a cluster without delegation tokens the check at every change of the metadata.
    has_had_token_login: bool,
    /// The handles are weak, because a connection owns its [`UserConnection`].
    by_credential: HashMap<StoredCredential, HashMap<u64, WeakPeer>>,
}

/// A connection's entry in the table, which is removed on drop.
#[derive(Debug)]
pub struct UserConnection {
    connections: Weak<UserConnections>,
    credential: StoredCredential,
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
        credential: StoredCredential,
        connection: &Peer,
    ) -> UserConnection {
        self.task_start.call_once(|| {
            tokio::spawn(follow_metadata(Arc::downgrade(self), metadata.images()));
        });
        let id = {
            let mut table = self.table.lock();
            table.next_id += 1;
            let id = table.next_id;
            table.has_had_token_login |=
                matches!(credential, StoredCredential::DelegationToken(..));
            let peers = table.by_credential.entry(credential.clone()).or_default();
            peers.insert(id, connection.downgrade());
            id
        };
        // The task may have processed the deletion while the password was being verified.
        if credential.is_revoked(&metadata.image()) {
            connection.close();
        }
        UserConnection {
            connections: Arc::downgrade(self),
            credential,
            id,
        }
    }

    fn close_revoked(&self, image: &MetadataImage) {
        // Release the lock before closing, because dropping a connection removes its entry.
        let revoked: Vec<_> = {
            let by_credential = &mut self.table.lock().by_credential;
            let is_revoked =
                |credential: &StoredCredential, _: &mut _| credential.is_revoked(image);
            by_credential.extract_if(is_revoked).collect()
        };
        for (credential, connections) in revoked {
            match credential {
                StoredCredential::User(user) => tracing::info!(
                    user = %quoted(&user),
                    connections = connections.len(),
                    "closing the connections of a deleted user"
                ),
                StoredCredential::DelegationToken(id, _) => tracing::info!(
                    token_id = %quoted(&id),
                    connections = connections.len(),
                    "closing the connections of a delegation token that was removed or expires earlier"
                ),
            }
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
        let by_credential = &mut connections.table.lock().by_credential;
        if let Some(peers) = by_credential.get_mut(&self.credential) {
            peers.remove(&self.id);
            if peers.is_empty() {
                by_credential.remove(&self.credential);
            }
        }
    }
}

async fn follow_metadata(
    connections: Weak<UserConnections>,
    mut images: watch::Receiver<Arc<MetadataImage>>,
) {
    let mut checked_users = UserSet::default();
    let mut checked_tokens = DelegationTokenSet::default();
    while let Some(connections) = connections.upgrade() {
        let image = Arc::clone(&images.borrow_and_update());
        let users = &image.users;
        let tokens = &image.delegation_tokens;
        // All empty sets are the same, even if an entry existed between two of them.
        let may_have_lost_tokens =
            tokens.is_empty() && connections.table.lock().has_had_token_login;
        if users.is_empty()
            || may_have_lost_tokens
            || !users.is_same(&checked_users)
            || !tokens.is_same(&checked_tokens)
        {
            connections.close_revoked(&image);
            checked_users.clone_from(users);
            checked_tokens.clone_from(tokens);
        }
        drop(image);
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
        let alice = StoredCredential::User("alice".to_owned());
        let [first, second] =
            [(); 2].map(|()| connections.register(&ops.metadata, alice.clone(), &Peer::default()));
        drop(first);
        assert_eq!(connections.table.lock().by_credential[&alice].len(), 1);
        drop(second);
        assert!(connections.table.lock().by_credential.is_empty());
    }
}
