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
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Instant;

use axum::extract::FromRequestParts;
use axum::http::request::Parts;
use socket2::SockRef;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};

/// The client of a request. A request without a connection, as in tests, has a peer that never
/// closes.
#[derive(Debug, Clone, Default)]
pub struct Peer {
    connection: Option<Arc<Shared>>,
}

/// The part of a connection that its [`Peer`] handles share.
#[derive(Debug)]
struct Shared {
    socket: OwnedWriteHalf,
    address: SocketAddr,
    accepted_at: Instant,
}

impl Peer {
    /// Returns when the listener accepted the connection. One task accepts all connections, so
    /// these times reflect the order in which they were accepted.
    pub fn accepted_at(&self) -> Option<Instant> {
        self.connection.as_ref().map(|shared| shared.accepted_at)
    }

    /// Returns the client's address.
    pub fn address(&self) -> Option<SocketAddr> {
        self.connection.as_ref().map(|shared| shared.address)
    }

    /// Runs `work`, or cancels it and returns `None` when the client closes its write half.
    pub async fn while_open<T>(&self, work: impl Future<Output = T>) -> Option<T> {
        tokio::select! {
            biased;
            done = work => Some(done),
            () = self.wait_for_close() => None,
        }
    }

    async fn wait_for_close(&self) {
        if let Some(shared) = &self.connection {
            let stream: &TcpStream = shared.socket.as_ref();
            // Further data is a pipelined request, so the client is still connected.
            if !matches!(stream.peek(&mut [0]).await, Ok(1..)) {
                return;
            }
        }
        pending().await
    }
}

impl<S: Sync> FromRequestParts<S> for Peer {
    type Rejection = Infallible;

    async fn from_request_parts(request: &mut Parts, _: &S) -> Result<Self, Infallible> {
        Ok(request.extensions.get().cloned().unwrap_or_default())
    }
}

/// A TCP connection that shares its socket with the [`Peer`] handles of its requests.
#[derive(Debug)]
pub(crate) struct Connection {
    reading: OwnedReadHalf,
    shared: Arc<Shared>,
}

impl Connection {
    pub(crate) fn new(stream: TcpStream, address: SocketAddr) -> Self {
        let (reading, socket) = stream.into_split();
        let shared = Arc::new(Shared {
            socket,
            address,
            accepted_at: Instant::now(),
        });
        Self { reading, shared }
    }

    pub(crate) fn peer(&self) -> Peer {
        Peer {
            connection: Some(Arc::clone(&self.shared)),
        }
    }

    pub(crate) fn peer_address(&self) -> SocketAddr {
        self.shared.address
    }

    pub(crate) fn local_address(&self) -> Option<SocketAddr> {
        self.stream().local_addr().ok()
    }

    fn stream(&self) -> &TcpStream {
        self.reading.as_ref()
    }

    fn poll_write_with(
        &self,
        cx: &mut Context<'_>,
        write: impl Fn(&TcpStream) -> io::Result<usize>,
    ) -> Poll<io::Result<usize>> {
        loop {
            ready!(self.stream().poll_write_ready(cx))?;
            match write(self.stream()) {
                Err(error) if error.kind() == ErrorKind::WouldBlock => {}
                written => return Poll::Ready(written),
            }
        }
    }
}

impl AsyncRead for Connection {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.reading).poll_read(cx, buffer)
    }
}

impl AsyncWrite for Connection {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.poll_write_with(cx, |stream| stream.try_write(bytes))
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        pieces: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.poll_write_with(cx, |stream| stream.try_write_vectored(pieces))
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(
            match SockRef::from(self.stream()).shutdown(Shutdown::Write) {
                Err(error) if error.kind() == ErrorKind::NotConnected => Ok(()),
                shut => shut,
            },
        )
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
