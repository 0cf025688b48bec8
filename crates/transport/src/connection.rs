//! [`Connection`]: an accepted connection, and [`Peer`], through which handlers identify its client
//! and detect that the client has closed it.
//!
//! A client that has closed its write half may be waiting for a response or may have disconnected,
//! and TCP cannot distinguish the two. The handler therefore stops waiting but still sends a
//! response.

use std::convert::Infallible;
use std::future::pending;
use std::io::{self, ErrorKind, IoSlice};
use std::net::{Shutdown, SocketAddr};
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::task::{Context, Poll, ready};
use std::time::Instant;

use axum::extract::FromRequestParts;
use axum::http::request::Parts;
use parking_lot::Mutex;
use socket2::SockRef;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::sync::{Semaphore, oneshot};
use tokio_util::sync::CancellationToken;
use trimaran_certificates::CertificateInfo;

use crate::attachments::Attachments;
use crate::reserve::has_reserved_descriptor;
use crate::simulated::{SimulatedSocket, SimulatedStream};
use crate::tls::{HANDSHAKE_RECORD, TlsSession};

/// The client of a request. A request without a connection, as in tests, has a peer that never
/// closes. The socket stays open until all handles are dropped, or one of them closes it.
#[derive(Debug, Clone, Default)]
pub struct Peer {
    connection: Option<Arc<Shared>>,
    /// The request's stream, if the connection uses HTTP/2.
    stream: Option<Arc<StreamState>>,
}

/// What the handler of an HTTP/2 request observes in place of the socket.
#[derive(Debug, Default)]
pub(crate) struct StreamState {
    closed: CancellationToken,
    /// The callers of [`Peer::flushed`].
    flush_waiters: Mutex<Vec<oneshot::Sender<()>>>,
}

impl StreamState {
    pub(crate) fn close(&self) {
        self.closed.cancel();
        self.flush_waiters.lock().clear();
    }

    pub(crate) fn take_flush_waiters(&self) -> Vec<oneshot::Sender<()>> {
        std::mem::take(&mut self.flush_waiters.lock())
    }
}

/// The part of a connection that its [`Peer`] handles share.
#[derive(Debug)]
struct Shared {
    socket: Socket,
    address: SocketAddr,
    accepted_at: Instant,
    /// Set by a successful handshake, before any handler sees the connection.
    tls: OnceLock<Box<TlsState>>,
    /// The first byte that a client without TLS sent.
    first_byte: OnceLock<u8>,
    /// Set by [`Peer::close`], so that data which has already arrived is not read.
    is_closed: AtomicBool,
    /// Whether the connection belongs to its listener's reserve.
    is_reserved: AtomicBool,
    attachments: Attachments,
    /// The callers of [`Peer::flushed`].
    flush_waiters: Mutex<Vec<oneshot::Sender<()>>>,
}

#[derive(Debug)]
enum Socket {
    Tcp(OwnedWriteHalf),
    Simulated(Box<SimulatedSocket>),
}

#[derive(Debug)]
struct TlsState {
    /// Only [`Peer::close`] competes with the connection's task for this lock.
    session: Mutex<TlsSession>,
    certificate: Option<CertificateInfo>,
}

impl Shared {
    /// Returns the socket, unless it is simulated.
    fn stream(&self) -> Option<&TcpStream> {
        match &self.socket {
            Socket::Tcp(socket) => Some(socket.as_ref()),
            Socket::Simulated(_) => None,
        }
    }

    fn send_close_notify(&self) {
        if let (Some(tls), Some(stream)) = (self.tls.get(), self.stream()) {
            tls.session.lock().close(stream);
        }
    }
}

/// A handle that does not keep the socket or the attachments of a connection alive.
#[derive(Debug, Clone, Default)]
pub struct WeakPeer(Weak<Shared>);

impl WeakPeer {
    /// Returns the peer, unless its connection is gone.
    pub fn upgrade(&self) -> Option<Peer> {
        let connection = Some(self.0.upgrade()?);
        Some(Peer {
            connection,
            stream: None,
        })
    }
}

impl Peer {
    /// Returns the peer of one stream of this connection.
    pub(crate) fn for_stream(&self, stream: &Arc<StreamState>) -> Self {
        Self {
            connection: self.connection.clone(),
            stream: Some(Arc::clone(stream)),
        }
    }

    /// Returns when the listener accepted the connection. One task accepts all connections, so
    /// these times reflect the order in which they were accepted.
    pub fn accepted_at(&self) -> Option<Instant> {
        self.connection.as_ref().map(|shared| shared.accepted_at)
    }

    /// Returns the client's address.
    pub fn address(&self) -> Option<SocketAddr> {
        self.connection.as_ref().map(|shared| shared.address)
    }

    /// Returns the listener's address to which the client connected.
    pub fn local_address(&self) -> Option<SocketAddr> {
        match &self.connection.as_ref()?.socket {
            Socket::Tcp(socket) => socket.local_addr().ok(),
            Socket::Simulated(socket) => socket.local_addr().ok(),
        }
    }

    /// Returns whether the connection uses TLS.
    pub fn is_tls(&self) -> bool {
        self.tls().is_some()
    }

    /// Returns the client's certificate, if it presented one. The handshake has verified it.
    pub fn certificate(&self) -> Option<&CertificateInfo> {
        self.tls()?.certificate.as_ref()
    }

    /// Returns the socket, unless the connection uses TLS or is simulated.
    pub(crate) fn plaintext_socket(&self) -> Option<&TcpStream> {
        let shared = self.connection.as_ref().filter(|_| !self.is_tls())?;
        shared.stream()
    }

    fn tls(&self) -> Option<&TlsState> {
        Some(&**self.connection.as_ref()?.tls.get()?)
    }

    pub(crate) fn sent_tls_to_plaintext_listener(&self) -> bool {
        let first_byte = self.connection.as_ref().and_then(|it| it.first_byte.get());
        first_byte == Some(&HANDSHAKE_RECORD)
    }

    /// Returns the connection's value of type `T`, which the first call creates and which is dropped
    /// with the connection. Returns `None` if there is no connection.
    pub fn attachment<T: Default + Send + Sync + 'static>(&self) -> Option<&T> {
        Some(self.connection.as_ref()?.attachments.get_or_default())
    }

    /// Returns a handle for a table of connections.
    pub fn downgrade(&self) -> WeakPeer {
        let shared = self.connection.as_ref().map(Arc::downgrade);
        WeakPeer(shared.unwrap_or_default())
    }

    /// Ends the connection now. Further reads return the end of the stream, and writes fail.
    pub fn close(&self) {
        let Some(shared) = &self.connection else {
            return;
        };
        shared.is_closed.store(true, Ordering::Relaxed);
        shared.send_close_notify();
        let stream: &TcpStream = match &shared.socket {
            Socket::Tcp(socket) => socket.as_ref(),
            Socket::Simulated(socket) => return socket.close(),
        };
        if let Err(error) = SockRef::from(stream).shutdown(Shutdown::Both) {
            tracing::trace!(%error, "the connection had already ended");
        }
    }

    /// Runs `work`, or cancels it and returns `None` when the client closes its write half.
    pub async fn while_open<T>(&self, work: impl Future<Output = T>) -> Option<T> {
        tokio::select! {
            biased;
            done = work => Some(done),
            () = self.wait_for_close() => None,
        }
    }

    /// Returns whether the client is known to have closed its write half.
    pub fn has_closed(&self) -> bool {
        let closed = std::pin::pin!(tokio::task::unconstrained(self.wait_for_close()));
        closed
            .poll(&mut Context::from_waker(std::task::Waker::noop()))
            .is_ready()
    }

    /// Returns whether the data that a response body is yielding reaches the socket of a client that is still
    /// connected. Only that body may call it, just before it yields the data.
    pub fn flushed(&self) -> impl Future<Output = bool> + Send + use<> {
        let (sender, receiver) = oneshot::channel();
        let has_connection = self.connection.is_some();
        if let Some(shared) = self.connection.as_ref().filter(|_| !self.has_closed()) {
            let of_stream = self.stream.as_ref().map(|stream| &stream.flush_waiters);
            of_stream
                .unwrap_or(&shared.flush_waiters)
                .lock()
                .push(sender);
        }
        async move { !has_connection || receiver.await.is_ok() }
    }

    async fn wait_for_close(&self) {
        if let Some(stream) = &self.stream {
            return stream.closed.cancelled().await;
        }
        let Some(shared) = &self.connection else {
            return pending().await;
        };
        let has_data = match &shared.socket {
            // With TLS, the end of the stream follows close_notify, which a peek would take for a
            // request. No socket is registered for priority data, so only a close ends this wait.
            #[cfg(target_os = "linux")]
            Socket::Tcp(socket) if self.is_tls() => {
                let _ = socket.ready(tokio::io::Interest::PRIORITY).await;
                false
            }
            Socket::Tcp(socket) => matches!(socket.as_ref().peek(&mut [0]).await, Ok(1..)),
            Socket::Simulated(socket) => socket.has_data().await,
        };
        // Further data is a pipelined request, so the client is still connected.
        if has_data {
            pending::<()>().await;
        }
    }
}

impl<S: Sync> FromRequestParts<S> for Peer {
    type Rejection = Infallible;

    async fn from_request_parts(request: &mut Parts, _: &S) -> Result<Self, Infallible> {
        Ok(request.extensions.get().cloned().unwrap_or_default())
    }
}

/// A TCP connection, with or without TLS, that shares its socket with the [`Peer`] handles of its requests.
#[derive(Debug)]
pub(crate) struct Connection {
    /// `None` if the socket is simulated.
    reading: Option<OwnedReadHalf>,
    /// The byte that [`Self::peek_byte`] has read, and that the next read returns.
    peeked: Option<u8>,
    /// Counts the connections of the listener.
    listener_permits: Option<Arc<Semaphore>>,
    shared: Arc<Shared>,
}

impl Connection {
    pub(crate) fn new(stream: TcpStream, address: SocketAddr) -> Self {
        let (reading, socket) = stream.into_split();
        Self::from_parts(Some(reading), Socket::Tcp(socket), address)
    }

    pub(crate) fn simulated(stream: Box<dyn SimulatedStream>) -> io::Result<Self> {
        let address = stream.peer_addr()?;
        let socket = Socket::Simulated(Box::new(SimulatedSocket::new(stream)));
        Ok(Self::from_parts(None, socket, address))
    }

    fn from_parts(reading: Option<OwnedReadHalf>, socket: Socket, address: SocketAddr) -> Self {
        let shared = Arc::new(Shared {
            socket,
            address,
            accepted_at: Instant::now(),
            tls: OnceLock::new(),
            first_byte: OnceLock::new(),
            is_closed: AtomicBool::new(false),
            is_reserved: AtomicBool::new(false),
            attachments: Attachments::default(),
            flush_waiters: Mutex::default(),
        });
        Self {
            reading,
            peeked: None,
            listener_permits: None,
            shared,
        }
    }

    /// Returns whether the connection has taken one of the last descriptors of the process.
    pub(crate) fn has_reserved_descriptor(&self) -> bool {
        self.shared.stream().is_some_and(has_reserved_descriptor)
    }

    pub(crate) fn set_listener_permits(&mut self, permits: &Arc<Semaphore>) {
        self.listener_permits = Some(Arc::clone(permits));
    }

    pub(crate) fn listener_permits(&self) -> Option<Arc<Semaphore>> {
        self.listener_permits.clone()
    }

    pub(crate) fn uses_http2(&self) -> bool {
        self.session()
            .is_some_and(|session| session.lock().uses_http2())
    }

    pub(crate) fn mark_reserved(&self) {
        self.shared.is_reserved.store(true, Ordering::Relaxed);
    }

    pub(crate) fn is_reserved(&self) -> bool {
        self.shared.is_reserved.load(Ordering::Relaxed)
    }

    /// Returns the next byte, after decryption, without consuming it. This method is cancel safe.
    pub(crate) async fn peek_byte(&mut self) -> io::Result<u8> {
        let byte = self.read_u8().await?;
        self.peeked = Some(byte);
        Ok(byte)
    }

    pub(crate) fn peer(&self) -> Peer {
        Peer {
            connection: Some(Arc::clone(&self.shared)),
            stream: None,
        }
    }

    pub(crate) fn peer_address(&self) -> SocketAddr {
        self.shared.address
    }

    /// Returns the socket, for the handshake. Returns `None` if it is simulated.
    pub(crate) const fn read_half(&mut self) -> Option<&mut OwnedReadHalf> {
        self.reading.as_mut()
    }

    /// Passes all further data through `session`, whose handshake is complete.
    pub(crate) fn start_tls(&self, session: TlsSession, certificate: Option<CertificateInfo>) {
        let session = Mutex::new(session);
        self.shared.tls.get_or_init(|| {
            Box::new(TlsState {
                session,
                certificate,
            })
        });
    }

    fn session(&self) -> Option<&Mutex<TlsSession>> {
        self.shared.tls.get().map(|tls| &tls.session)
    }

    fn poll_write_with(
        stream: &TcpStream,
        cx: &mut Context<'_>,
        write: impl Fn(&TcpStream) -> io::Result<usize>,
    ) -> Poll<io::Result<usize>> {
        loop {
            ready!(stream.poll_write_ready(cx))?;
            match write(stream) {
                Err(error) if error.kind() == ErrorKind::WouldBlock => {}
                written => return Poll::Ready(written),
            }
        }
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.shared.flush_waiters.lock().clear();
        self.shared.send_close_notify();
    }
}

impl AsyncRead for Connection {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let Self {
            reading,
            peeked,
            shared,
            ..
        } = self.get_mut();
        if shared.is_closed.load(Ordering::Relaxed) {
            return Poll::Ready(Ok(()));
        }
        if let Some(byte) = peeked.take_if(|_| buffer.remaining() > 0) {
            buffer.put_slice(&[byte]);
            return Poll::Ready(Ok(()));
        }
        if let Socket::Simulated(socket) = &shared.socket {
            return socket.poll_read(cx, buffer);
        }
        let reading = reading.as_mut().expect("a TCP connection has a read half");
        if let Some(tls) = shared.tls.get() {
            return tls.session.lock().poll_read(cx, reading, buffer);
        }
        let start = buffer.filled().len();
        ready!(Pin::new(reading).poll_read(cx, buffer))?;
        if let Some(byte) = buffer.filled().get(start) {
            shared.first_byte.get_or_init(|| *byte);
        }
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Connection {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        if let (None, Some(stream)) = (self.session(), self.shared.stream()) {
            return Self::poll_write_with(stream, cx, |stream| stream.try_write(bytes));
        }
        self.poll_write_vectored(cx, &[IoSlice::new(bytes)])
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        pieces: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let stream: &TcpStream = match &self.shared.socket {
            Socket::Tcp(socket) => socket.as_ref(),
            Socket::Simulated(socket) => return socket.poll_write(cx, pieces),
        };
        match self.session() {
            Some(session) => session.lock().poll_write(cx, stream, pieces),
            None => Self::poll_write_with(stream, cx, |stream| stream.try_write_vectored(pieces)),
        }
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        if let (Some(session), Some(stream)) = (self.session(), self.shared.stream()) {
            ready!(session.lock().poll_flush(cx, stream))?;
        }
        for waiter in self.shared.flush_waiters.lock().drain(..) {
            // Sending fails only if the waiter has given up.
            let _ = waiter.send(());
        }
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let stream: &TcpStream = match &self.shared.socket {
            Socket::Tcp(socket) => socket.as_ref(),
            Socket::Simulated(socket) => return socket.poll_shutdown(cx),
        };
        if let Some(session) = self.session() {
            ready!(session.lock().poll_shutdown(cx, stream))?;
        }
        Poll::Ready(match SockRef::from(stream).shutdown(Shutdown::Write) {
            Err(error) if error.kind() == ErrorKind::NotConnected => Ok(()),
            shut => shut,
        })
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncWriteExt as _;

    use super::*;

    async fn connected() -> (TcpStream, Peer) {
        let listener = crate::bind("127.0.0.1:0", false).await.unwrap();
        let address = listener.local_addr().unwrap();
        let (client, accepted) = tokio::join!(TcpStream::connect(address), listener.accept());
        let connection = accepted.unwrap();
        (client.unwrap(), connection.peer())
    }

    #[tokio::test]
    async fn half_close_cancels_pending_work() {
        let (mut client, peer) = connected().await;
        assert_eq!(peer.address(), client.local_addr().ok());
        assert_eq!(peer.while_open(async { 7 }).await, Some(7));
        client.shutdown().await.unwrap();
        assert_eq!(peer.while_open(pending::<()>()).await, None);
        drop(client);
        assert_eq!(peer.while_open(pending::<()>()).await, None);
        assert_eq!(Peer::default().while_open(async { 7 }).await, Some(7));
    }

    #[tokio::test]
    async fn weak_peer_does_not_keep_the_connection() {
        let (_client, peer) = connected().await;
        let weak = peer.downgrade();
        assert_eq!(weak.upgrade().unwrap().address(), peer.address());
        drop(peer);
        assert!(weak.upgrade().is_none());
    }

    #[tokio::test]
    async fn pipelined_request_does_not_cancel_work() {
        let (mut client, peer) = connected().await;
        client.write_all(b"GET").await.unwrap();
        let slow = async {
            for _ in 0..100 {
                tokio::task::yield_now().await;
            }
        };
        assert_eq!(peer.while_open(slow).await, Some(()));
    }
}
