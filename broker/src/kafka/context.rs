//! [`Context`]: what the answer to any request may need.

use std::net::SocketAddr;
use std::sync::Arc;

use parking_lot::Mutex;
use trimaran_listener::Peer;

use super::fetch::Session;
use crate::http::{App, Service};

/// What the answer to any request may need.
#[derive(Debug)]
pub(super) struct Context {
    /// The broker's state, bounds and counts.
    pub(super) app: Arc<App>,
    /// What it works with.
    pub(super) service: Arc<Service>,
    /// Whoever asks: a long wait ends when it goes.
    pub(super) peer: Peer,
    /// Where it asks from.
    pub(super) address: SocketAddr,
    /// The fetch session of this connection, between two fetches.
    pub(super) fetch_session: Mutex<Option<Session>>,
}
