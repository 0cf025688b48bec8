//! [`SharedSessions`]: the sessions behind a lock that is held for moments only.

use std::sync::Arc;

use parking_lot::{Mutex, MutexGuard};
use tokio::sync::Notify;

use super::Sessions;

/// The sessions, for heartbeats, decisions and the session monitor alike. Cheap to clone.
#[derive(Debug, Clone)]
pub(crate) struct SharedSessions {
    sessions: Arc<Mutex<Sessions>>,
    elections_requested: Arc<Notify>,
}

impl SharedSessions {
    /// Shares `sessions`.
    pub(crate) fn new(sessions: Sessions) -> Self {
        Self {
            sessions: Arc::new(Mutex::new(sessions)),
            elections_requested: Arc::new(Notify::new()),
        }
    }

    /// Exclusive access; never held across an await.
    pub(crate) fn lock(&self) -> MutexGuard<'_, Sessions> {
        self.sessions.lock()
    }

    /// Elections are to be made; the session monitor makes them at once.
    pub(crate) fn request_elections(&self) {
        self.lock().request_elections();
        self.elections_requested.notify_one();
    }

    /// Waits for an election request. Only the session monitor may call this.
    pub(crate) async fn elections_requested(&self) {
        self.elections_requested.notified().await;
    }
}
