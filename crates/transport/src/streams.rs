//! [`serve_streams`]: serves a custom protocol with the listener's connection limits.

use std::io::{Error, ErrorKind, IoSlice, Result};
use std::net::SocketAddr;
use std::os::fd::{AsFd as _, BorrowedFd};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use rustix::event::{PollFd, PollFlags, Timespec};
use tokio::io::{AsyncRead, AsyncWrite, Interest, ReadBuf};
use tokio::net::TcpStream;
use tokio_util::sync::CancellationToken;

use crate::accept::{ConnectionHandlers, accept};
use crate::connection::Connection;
use crate::tls::inbound;
use crate::write_timeout::{WriteTimeout, timeout_error};
use crate::{Limits, Listener, Peer};

/// A client connection. Writes fail if the client reads nothing for [`Limits::write_timeout`].
///
/// A completed write needs no flush, with or without TLS. A write that is cancelled while it is
/// pending may already have sent part of its data.
#[derive(Debug)]
pub struct ClientStream {
    stream: WriteTimeout<Connection>,
    peer: Peer,
    address: SocketAddr,
}

impl ClientStream {
    pub(crate) fn new(stream: Connection, limits: &Limits) -> Self {
        Self {
            address: stream.peer_address(),
            peer: stream.peer(),
            stream: WriteTimeout::new(stream, limits.write_timeout),
        }
    }

    /// Returns a handle for cancelling long-running work when the client disconnects.
    pub fn peer(&self) -> Peer {
        self.peer.clone()
    }

    /// Returns the client's address.
    pub const fn address(&self) -> SocketAddr {
        self.address
    }

    /// Lets `write` write to the socket itself, on a thread that may block on a disk. Whenever it
    /// fails with `WouldBlock`, it is called again once the socket has room.
    ///
    /// # Errors
    /// Fails if `write` does, if the client reads nothing for the write timeout, or if the
    /// connection uses TLS.
    pub async fn write_directly<W>(&mut self, mut write: W) -> Result<()>
    where
        W: FnMut(BorrowedFd<'_>) -> Result<()> + Send + 'static,
    {
        let socket = self.peer.plaintext_socket().ok_or(ErrorKind::Unsupported)?;
        let timeout = self.stream.timeout();
        loop {
            // The clone keeps the socket open if this future is dropped.
            let peer = self.peer.clone();
            let attempt = trimaran_runtime::spawn_blocking(move || {
                let socket = peer.plaintext_socket().ok_or(ErrorKind::Unsupported.into());
                (socket.and_then(|socket| write(socket.as_fd())), write)
            });
            match attempt.await.map_err(Error::other)? {
                (Err(error), unfinished) if error.kind() == ErrorKind::WouldBlock => {
                    write = unfinished
                }
                (result, _) => return result,
            }
            let waited = tokio::time::timeout(timeout, wait_until_writable(socket)).await;
            waited.map_err(|_| timeout_error(timeout))??;
        }
    }
}

/// Waits until the socket accepts data. Tokio has not seen the write that filled the socket, so its
/// cached readiness is checked against the kernel's.
async fn wait_until_writable(socket: &TcpStream) -> Result<()> {
    let check = || {
        let mut polled = [PollFd::new(socket, PollFlags::OUT)];
        let no_wait = Timespec::default();
        match rustix::io::retry_on_intr(|| rustix::event::poll(&mut polled, Some(&no_wait)))? {
            0 => Err(ErrorKind::WouldBlock.into()),
            _ => Ok(()),
        }
    };
    socket.async_io(Interest::WRITABLE, check).await
}

/// Calls `serve` for each connection until `stop` is cancelled. When its token is cancelled,
/// `serve` must finish the current request and close. Connections over the limit are closed
/// immediately. On a TLS listener, `serve` is called after the handshake.
pub async fn serve_streams<S, F>(
    listener: Listener,
    limits: Limits,
    stop: CancellationToken,
    serve: S,
) where
    S: Fn(ClientStream, CancellationToken) -> F + Send + Sync + 'static,
    F: Future<Output = ()> + Send + 'static,
{
    let (serve, limits) = (Arc::new(serve), Arc::new(limits));
    let handlers = ConnectionHandlers {
        on_accept: |stream, close| {
            let (serve, limits) = (Arc::clone(&serve), Arc::clone(&limits));
            async move {
                if let Some(stream) = inbound::secure(stream, &limits, &[], &close).await {
                    serve(ClientStream::new(stream, &limits), close).await;
                }
            }
        },
        reject: drop,
    };
    accept(listener, handlers, &limits, stop).await;
}

impl AsyncRead for ClientStream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<Result<()>> {
        Pin::new(&mut self.stream).poll_read(cx, buffer)
    }
}

impl AsyncWrite for ClientStream {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<Result<usize>> {
        Pin::new(&mut self.stream).poll_write(cx, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        pieces: &[IoSlice<'_>],
    ) -> Poll<Result<usize>> {
        Pin::new(&mut self.stream).poll_write_vectored(cx, pieces)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

    use super::*;

    /// Serves one connection by writing `bytes` directly. Returns the client and the write's result.
    async fn write_to_client(
        bytes: usize,
        write_timeout: std::time::Duration,
    ) -> (TcpStream, tokio::task::JoinHandle<Result<()>>) {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let client = TcpStream::connect(listener.local_addr().unwrap()).await;
        let (socket, address) = listener.accept().await.unwrap();
        let limits = Limits {
            write_timeout,
            ..Limits::default()
        };
        let mut stream = ClientStream::new(Connection::new(socket, address), &limits);
        let mut remaining = bytes;
        let write = move |socket: BorrowedFd<'_>| {
            while remaining > 0 {
                remaining -= rustix::io::write(socket, &[7; 8192][..remaining.min(8192)])?;
            }
            Ok(())
        };
        let writing = tokio::spawn(async move { stream.write_directly(write).await });
        (client.unwrap(), writing)
    }

    #[tokio::test]
    async fn direct_write_continues_when_a_full_socket_drains() {
        let bytes = 64 * 1024 * 1024;
        let (mut client, writing) = write_to_client(bytes, Limits::default().write_timeout).await;
        let received = tokio::io::copy(&mut client, &mut tokio::io::sink()).await;
        assert_eq!(received.unwrap(), bytes as u64);
        writing.await.unwrap().unwrap();
    }

    #[tokio::test]
    async fn direct_write_times_out_if_the_client_does_not_read() {
        let timeout = std::time::Duration::from_millis(50);
        let (_client, writing) = write_to_client(usize::MAX, timeout).await;
        let error = writing.await.unwrap().unwrap_err();
        assert_eq!(error.kind(), ErrorKind::TimedOut);
    }

    #[tokio::test]
    async fn closes_excess_connections_and_drains_on_stop() {
        let listener = crate::bind("127.0.0.1:0", false).await.unwrap();
        let address = listener.local_addr().unwrap();
        let limits = Limits {
            connections_max: 1,
            ..Limits::default()
        };
        let stop = CancellationToken::new();
        let echo = |mut stream: ClientStream, close: CancellationToken| async move {
            let echo = async {
                let mut byte = [0];
                while stream.read_exact(&mut byte).await.is_ok() {
                    stream.write_all(&byte).await.unwrap();
                }
            };
            tokio::select! {
                () = echo => {}
                () = close.cancelled() => {}
            }
        };
        let serving = tokio::spawn(serve_streams(listener, limits, stop.clone(), echo));
        let mut first = TcpStream::connect(address).await.unwrap();
        let mut byte = [7];
        first.write_all(&byte).await.unwrap();
        first.read_exact(&mut byte).await.unwrap();
        let mut second = TcpStream::connect(address).await.unwrap();
        assert_eq!(second.read(&mut byte).await.unwrap(), 0);
        stop.cancel();
        assert_eq!(first.read(&mut byte).await.unwrap(), 0);
        serving.await.unwrap();
    }
}
