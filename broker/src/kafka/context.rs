//! `Context`: the connection and broker state that request handlers use.

use std::net::SocketAddr;
use std::sync::Arc;

use parking_lot::Mutex;
use trimaran_transport::Peer;

use super::records::FetchSession;
use crate::ops::{App, Ops};

/// The state that is available to every handler on one connection.
#[derive(Debug)]
pub(super) struct Context {
    /// The broker's shared state, memory budgets and metrics.
    pub(super) app: Arc<App>,
    /// The broker's operations.
    pub(super) ops: Arc<Ops>,
    /// The client's end of the connection. Long polls end when the client disconnects.
    pub(super) peer: Peer,
    /// The client's address.
    pub(super) address: SocketAddr,
    /// The connection's fetch session. A running fetch takes it out and puts it back afterwards.
    pub(super) fetch_session: Mutex<Option<FetchSession>>,
}
