//! [`Listener`]: one port on every address that a host has.

use std::future::poll_fn;
use std::io;
use std::net::SocketAddr;
use std::task::Poll;

use socket2::SockRef;
use tokio::net::TcpListener;

use crate::SocketBuffers;
use crate::connection::Connection;
use crate::keepalive::enable_keepalive;
use crate::simulated::SimulatedListener;

/// A port bound on one or more addresses. For example, `localhost` has an IPv4 and an IPv6 address.
#[derive(Debug)]
pub struct Listener(Sockets);

#[derive(Debug)]
enum Sockets {
    /// At least one socket.
    Tcp(Vec<TcpListener>),
    Simulated(Box<dyn SimulatedListener>),
}

impl Listener {
    /// Returns `None` if `sockets` is empty.
    pub(crate) fn from_sockets(sockets: Vec<TcpListener>) -> Option<Self> {
        (!sockets.is_empty()).then_some(Self(Sockets::Tcp(sockets)))
    }

    pub(crate) fn simulated(listener: Box<dyn SimulatedListener>) -> Self {
        Self(Sockets::Simulated(listener))
    }

    /// Returns the first bound address.
    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        match &self.0 {
            Sockets::Tcp(sockets) => sockets[0].local_addr(),
            Sockets::Simulated(listener) => listener.local_addr(),
        }
    }

    /// Returns all bound addresses.
    pub fn addresses(&self) -> io::Result<Vec<SocketAddr>> {
        match &self.0 {
            Sockets::Tcp(sockets) => sockets.iter().map(TcpListener::local_addr).collect(),
            Sockets::Simulated(listener) => Ok(vec![listener.local_addr()?]),
        }
    }

    /// Sets the buffers of the connections that arrive from now on.
    ///
    /// # Errors
    /// Fails if a socket option cannot be set.
    pub fn set_buffers(&self, buffers: SocketBuffers) -> io::Result<()> {
        if let Sockets::Tcp(sockets) = &self.0 {
            for socket in sockets {
                buffers.apply(&SockRef::from(socket))?;
            }
        }
        Ok(())
    }

    /// Accepts the next connection on any address. This method is cancel safe.
    ///
    /// # Errors
    /// Returns the error of the `accept` system call.
    pub(crate) async fn accept(&self) -> io::Result<Connection> {
        let sockets = match &self.0 {
            Sockets::Tcp(sockets) => sockets,
            Sockets::Simulated(listener) => return Connection::simulated(listener.accept().await?),
        };
        let (stream, address) = poll_fn(|cx| {
            let mut accepted = sockets.iter().map(|socket| socket.poll_accept(cx));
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
    fn from(socket: TcpListener) -> Self {
        Self(Sockets::Tcp(vec![socket]))
    }
}
