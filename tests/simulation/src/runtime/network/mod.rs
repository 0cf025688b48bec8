//! The simulated network: [`tcp`] models it, and this module offers it as streams and listeners.
//!
//! Turmoil's TCP does not fit. It can hold packets only in both directions, loses bytes of an open
//! stream in a one-way partition, and reports an unreachable host as a refused connection, on which
//! a controller fences a broker at once.

mod tcp;
#[cfg(test)]
mod tcp_test;

use std::cell::RefCell;
use std::future::poll_fn;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use futures_util::future::BoxFuture;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use trimaran_transport::{SimulatedListener, SimulatedNetwork, SimulatedStream};

use super::Machine;
use tcp::SocketId;
pub(crate) use tcp::{Network, Traffic};

/// The time after which a node's outgoing connection fails if its peer is unreachable. It equals
/// the `TCP_USER_TIMEOUT` that the transport crate sets.
const NODE_TIMEOUT: Duration = Duration::from_secs(8);

thread_local! {
    static NETWORK: RefCell<Network> = RefCell::default();
}

pub(super) fn install() {
    trimaran_transport::install_network(&NodeNetwork);
}

/// Calls `action` with the network. The action must not use or drop a stream.
pub(crate) fn with<T>(action: impl FnOnce(&mut Network) -> T) -> T {
    NETWORK.with_borrow_mut(action)
}

/// Opens a client's connection from the current machine. Like a real attempt, it takes minutes to
/// fail if the host is unreachable.
///
/// # Errors
/// Fails if the host is unknown or unreachable, or if nothing listens on the port.
pub(crate) async fn connect(host: &str, port: u16) -> io::Result<Stream> {
    let ip = with(|network| network.lookup(host))?;
    Stream::connect(SocketAddr::new(ip, port), tcp::DEFAULT_TIMEOUT).await
}

fn current_host() -> usize {
    let machine = Machine::current().expect("only a process uses the network");
    machine.index
}

/// One end of a connection.
#[derive(Debug)]
pub(crate) struct Stream {
    socket: SocketId,
}

impl Stream {
    async fn connect(address: SocketAddr, timeout: Duration) -> io::Result<Self> {
        let socket = with(|network| network.connect(current_host(), address, timeout))?;
        // The stream exists before the wait, so that a cancelled attempt closes its socket.
        let stream = Self { socket };
        poll_fn(|context| with(|network| network.poll_connect(socket, context.waker()))).await?;
        Ok(stream)
    }
}

impl Drop for Stream {
    fn drop(&mut self) {
        with(|network| network.close(self.socket));
    }
}

impl AsyncRead for Stream {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        with(|network| network.poll_read(self.socket, context.waker(), buffer))
    }
}

impl AsyncWrite for Stream {
    fn poll_write(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        with(|network| network.poll_write(self.socket, context.waker(), bytes))
    }

    fn poll_flush(self: Pin<&mut Self>, _context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _context: &mut Context<'_>) -> Poll<io::Result<()>> {
        with(|network| network.shut_down(self.socket));
        Poll::Ready(Ok(()))
    }
}

impl SimulatedStream for Stream {
    fn local_addr(&self) -> io::Result<SocketAddr> {
        Ok(with(|network| network.addresses(self.socket))?.0)
    }

    fn peer_addr(&self) -> io::Result<SocketAddr> {
        Ok(with(|network| network.addresses(self.socket))?.1)
    }
}

struct Listener {
    host: usize,
    address: SocketAddr,
}

impl Drop for Listener {
    fn drop(&mut self) {
        with(|network| network.unbind(self.host, self.address.port()));
    }
}

impl SimulatedListener for Listener {
    fn local_addr(&self) -> io::Result<SocketAddr> {
        Ok(self.address)
    }

    fn accept(&self) -> BoxFuture<'_, io::Result<Box<dyn SimulatedStream>>> {
        let (host, port) = (self.host, self.address.port());
        Box::pin(async move {
            let accepted =
                poll_fn(|context| with(|network| network.poll_accept(host, port, context.waker())));
            let socket = accepted.await;
            Ok(Box::new(Stream { socket }) as Box<dyn SimulatedStream>)
        })
    }
}

/// The network as the transport crate uses it.
struct NodeNetwork;

impl SimulatedNetwork for NodeNetwork {
    fn lookup(&self, host: &str) -> io::Result<IpAddr> {
        with(|network| network.lookup(host))
    }

    fn bind(
        &self,
        address: SocketAddr,
    ) -> BoxFuture<'static, io::Result<Box<dyn SimulatedListener>>> {
        Box::pin(async move {
            let host = current_host();
            with(|network| network.bind(host, address.port()))?;
            Ok(Box::new(Listener { host, address }) as Box<dyn SimulatedListener>)
        })
    }

    fn connect(
        &self,
        address: SocketAddr,
    ) -> BoxFuture<'static, io::Result<Box<dyn SimulatedStream>>> {
        Box::pin(async move {
            let stream = Stream::connect(address, NODE_TIMEOUT).await?;
            Ok(Box::new(stream) as Box<dyn SimulatedStream>)
        })
    }
}
