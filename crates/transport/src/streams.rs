//! [`serve_streams`]: serves a custom protocol with the listener's connection limits.

use std::io::{IoSlice, Result};
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio_util::sync::CancellationToken;

use crate::accept::{ConnectionHandlers, accept};
use crate::connection::Connection;
use crate::tls::inbound;
use crate::write_timeout::WriteTimeout;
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
    fn new(stream: Connection, limits: &Limits) -> Self {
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
    use tokio::net::TcpStream;

    use super::*;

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
