//! [`Listener`]: one port on every address that a host has.

use std::future::poll_fn;
use std::io;
use std::net::SocketAddr;
use std::task::Poll;

use tokio::net::TcpListener;

use crate::connection::Connection;
use crate::keepalive::enable_keepalive;

/// A port bound on one or more addresses. For example, `localhost` has an IPv4 and an IPv6 address.
#[derive(Debug)]
pub struct Listener {
    first: TcpListener,
    others: Vec<TcpListener>,
}

impl Listener {
    /// Returns `None` if `sockets` is empty.
    pub(crate) fn from_sockets(sockets: Vec<TcpListener>) -> Option<Self> {
        let mut sockets = sockets.into_iter();
        Some(Self {
            first: sockets.next()?,
            others: sockets.collect(),
        })
    }

    fn sockets(&self) -> impl Iterator<Item = &TcpListener> {
        std::iter::once(&self.first).chain(&self.others)
    }

    /// Returns the first bound address.
    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        self.first.local_addr()
    }

    /// Returns all bound addresses.
    pub fn addresses(&self) -> io::Result<Vec<SocketAddr>> {
        self.sockets().map(TcpListener::local_addr).collect()
    }

    /// Accepts the next connection on any address. This method is cancel safe.
    ///
    /// # Errors
    /// Returns the error of the `accept` system call.
    pub(crate) async fn accept(&self) -> io::Result<Connection> {
        let (stream, address) = poll_fn(|cx| {
            let mut accepted = self.sockets().map(|socket| socket.poll_accept(cx));
            accepted.find(Poll::is_ready).unwrap_or(Poll::Pending)
        })
        .await?;
        if let Err(error) = stream.set_nodelay(true) {
            tracing::debug!(%error, "cannot set TCP_NODELAY");
        }
        if let Err(error) = enable_keepalive(&stream) {
            tracing::debug!(%error, "cannot set SO_KEEPALIVE");
        }
        Ok(Connection::new(stream, address))
    }
}

impl From<TcpListener> for Listener {
    fn from(first: TcpListener) -> Self {
        let others = Vec::new();
        Self { first, others }
    }
}
