//! [`SimulatedNetwork`]: replaces the operating system's sockets and name lookups in a simulation.
//!
//! Simulated connections are plaintext, and have neither socket options nor file descriptors.

use std::fmt;
use std::future::poll_fn;
use std::io::{self, ErrorKind, IoSlice};
use std::net::{IpAddr, SocketAddr};
use std::pin::Pin;
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll, Wake, Waker, ready};

use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

static NETWORK: OnceLock<&'static dyn SimulatedNetwork> = OnceLock::new();

/// A network that connects the nodes of one process. Each call acts for the node that is running.
pub trait SimulatedNetwork: Sync {
    /// Resolves a host name. `host` is never an IP address.
    ///
    /// # Errors
    /// Fails if the name is unknown.
    fn lookup(&self, host: &str) -> io::Result<IpAddr>;

    /// Listens on `address`, whose IP address is the node's own, loopback or unspecified.
    fn bind(
        &self,
        address: SocketAddr,
    ) -> BoxFuture<'static, io::Result<Box<dyn SimulatedListener>>>;

    /// Connects to `address`. The caller applies the timeout. `ConnectionRefused` must mean that the
    /// host is reachable and nothing listens, because nodes take it as proof of a crash.
    fn connect(
        &self,
        address: SocketAddr,
    ) -> BoxFuture<'static, io::Result<Box<dyn SimulatedStream>>>;
}

/// A listener of a [`SimulatedNetwork`].
pub trait SimulatedListener: Send + Sync {
    /// Returns the bound address.
    fn local_addr(&self) -> io::Result<SocketAddr>;

    /// Accepts the next connection. The future must be cancel safe.
    fn accept(&self) -> BoxFuture<'_, io::Result<Box<dyn SimulatedStream>>>;
}

/// A connection of a [`SimulatedNetwork`]. A completed write must need no flush.
pub trait SimulatedStream: AsyncRead + AsyncWrite + Send + Unpin {
    /// Returns the address of this end.
    fn local_addr(&self) -> io::Result<SocketAddr>;

    /// Returns the address of the other end.
    fn peer_addr(&self) -> io::Result<SocketAddr>;
}

impl fmt::Debug for dyn SimulatedListener {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("SimulatedListener")
    }
}

/// Routes all listeners, connections and name lookups of this process through `network`.
///
/// # Panics
/// Panics if a network is already installed.
pub fn install_network(network: &'static dyn SimulatedNetwork) {
    let is_first = NETWORK.set(network).is_ok();
    assert!(is_first, "a simulated network is already installed");
}

/// Returns the simulated network, or `None` in production.
pub(crate) fn network() -> Option<&'static dyn SimulatedNetwork> {
    NETWORK.get().copied()
}

/// Connects to a host of the simulated network, for a client that has its own sockets otherwise.
/// Returns `None` in production.
pub async fn connect_simulated(
    host: &str,
    port: u16,
) -> Option<io::Result<Box<dyn SimulatedStream>>> {
    let network = network()?;
    Some(match resolve(network, host) {
        Ok(ip) => network.connect(SocketAddr::new(ip, port)).await,
        Err(error) => Err(error),
    })
}

/// Resolves `host`, which is a name or an IP address with optional brackets.
pub(crate) fn resolve(network: &dyn SimulatedNetwork, host: &str) -> io::Result<IpAddr> {
    let literal = host.trim_matches(['[', ']']).parse::<IpAddr>();
    literal.or_else(|_| network.lookup(host))
}

/// Returns the error for a connection that a simulated network cannot carry.
pub(crate) fn unsupported_error() -> io::Error {
    io::Error::new(
        ErrorKind::Unsupported,
        "a simulated network carries only plaintext between nodes and their clients; configure \
         neither TLS nor an identity provider",
    )
}

/// A simulated stream that several tasks can use at once, as they can a TCP socket.
pub(crate) struct SimulatedSocket {
    state: Mutex<SocketState>,
    waiters: Arc<Waiters>,
}

struct SocketState {
    stream: Box<dyn SimulatedStream>,
    /// The byte that [`SimulatedSocket::has_data`] has read ahead.
    peeked: Option<u8>,
    is_write_closed: bool,
    is_read_closed: bool,
}

/// The tasks that wait for a socket. A stream stores only the latest waker, so it is given one that
/// wakes them all.
#[derive(Default)]
struct Waiters(Mutex<Vec<Waker>>);

impl Wake for Waiters {
    fn wake(self: Arc<Self>) {
        let wakers = std::mem::take(&mut *self.0.lock());
        wakers.into_iter().for_each(Waker::wake);
    }
}

impl SimulatedSocket {
    pub(crate) fn new(stream: Box<dyn SimulatedStream>) -> Self {
        let state = Mutex::new(SocketState {
            stream,
            peeked: None,
            is_write_closed: false,
            is_read_closed: false,
        });
        let waiters = Arc::default();
        Self { state, waiters }
    }

    pub(crate) fn local_addr(&self) -> io::Result<SocketAddr> {
        self.state.lock().stream.local_addr()
    }

    /// Registers the calling task, and runs `poll` with the waker of all waiting tasks.
    fn poll_with<T>(
        &self,
        cx: &Context<'_>,
        poll: impl FnOnce(&mut SocketState, &mut Context<'_>) -> Poll<T>,
    ) -> Poll<T> {
        let mut wakers = self.waiters.0.lock();
        if !wakers.iter().any(|waker| waker.will_wake(cx.waker())) {
            wakers.push(cx.waker().clone());
        }
        drop(wakers);
        let waker = Waker::from(Arc::clone(&self.waiters));
        poll(&mut self.state.lock(), &mut Context::from_waker(&waker))
    }

    /// Waits for data without consuming it. Returns false if the stream ends or fails first.
    pub(crate) async fn has_data(&self) -> bool {
        let peek = |state: &mut SocketState, cx: &mut Context<'_>| {
            if state.peeked.is_none() && !state.is_read_closed {
                let mut byte = [0];
                let mut buffer = ReadBuf::new(&mut byte);
                let read = ready!(Pin::new(&mut state.stream).poll_read(cx, &mut buffer));
                state.peeked = buffer.filled().first().copied();
                state.is_read_closed = read.is_err() || state.peeked.is_none();
            }
            Poll::Ready(state.peeked.is_some())
        };
        poll_fn(|cx| self.poll_with(cx, peek)).await
    }

    pub(crate) fn poll_read(
        &self,
        cx: &Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        self.poll_with(cx, |state, cx| {
            if state.is_read_closed || buffer.remaining() == 0 {
                return Poll::Ready(Ok(()));
            }
            match state.peeked.take() {
                Some(byte) => buffer.put_slice(&[byte]),
                None => ready!(Pin::new(&mut state.stream).poll_read(cx, buffer))?,
            }
            Poll::Ready(Ok(()))
        })
    }

    /// Joins `pieces`, so that they travel in one simulated packet.
    pub(crate) fn poll_write(
        &self,
        cx: &Context<'_>,
        pieces: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.poll_with(cx, |state, cx| {
            if state.is_write_closed {
                return Poll::Ready(Err(ErrorKind::BrokenPipe.into()));
            }
            let stream = Pin::new(&mut state.stream);
            if let [piece] = pieces {
                return stream.poll_write(cx, piece);
            }
            let pieces: Vec<&[u8]> = pieces.iter().map(|piece| &**piece).collect();
            stream.poll_write(cx, &pieces.concat())
        })
    }

    /// Closes the write half. As with TCP, this succeeds if the connection has already ended.
    pub(crate) fn poll_shutdown(&self, cx: &Context<'_>) -> Poll<io::Result<()>> {
        self.poll_with(cx, |state, cx| {
            if !state.is_write_closed {
                let _ = ready!(Pin::new(&mut state.stream).poll_shutdown(cx));
                state.is_write_closed = true;
            }
            Poll::Ready(Ok(()))
        })
    }

    /// Closes both halves, and wakes the tasks that wait for either.
    pub(crate) fn close(&self) {
        // If the shutdown is pending, the other end sees the close when the socket is dropped.
        let _ = self.poll_shutdown(&Context::from_waker(Waker::noop()));
        let mut state = self.state.lock();
        (state.is_read_closed, state.is_write_closed) = (true, true);
        drop(state);
        Arc::clone(&self.waiters).wake();
    }
}

impl fmt::Debug for SimulatedSocket {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("SimulatedSocket")
    }
}
