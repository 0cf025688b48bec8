//! [`SharedSessions`]: the session table, protected by a briefly held mutex.

use std::sync::Arc;

use parking_lot::{Mutex, MutexGuard};
use tokio::sync::Notify;

use super::Sessions;

/// The session table shared by heartbeat handlers, decisions and the session monitor. Cheap to
/// clone.
#[derive(Debug, Clone)]
pub(crate) struct SharedSessions {
    sessions: Arc<Mutex<Sessions>>,
    elections_requested: Arc<Notify>,
}

impl SharedSessions {
    /// Wraps `sessions` for shared access.
    pub(crate) fn new(sessions: Sessions) -> Self {
        Self {
            sessions: Arc::new(Mutex::new(sessions)),
            elections_requested: Arc::new(Notify::new()),
        }
    }

    /// Locks the session table. The guard must not be held across an await.
    pub(crate) fn lock(&self) -> MutexGuard<'_, Sessions> {
        self.sessions.lock()
    }

    /// Requests leader elections and wakes the session monitor to run them.
    pub(crate) fn request_elections(&self) {
        self.lock().request_elections();
        self.elections_requested.notify_one();
    }

    /// Waits for an election request. Only the session monitor may call this.
    pub(crate) async fn elections_requested(&self) {
        self.elections_requested.notified().await;
    }
}
