//! [`Stream`]: an outgoing connection, with or without TLS.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use hyper_util::client::legacy::connect::{Connected, Connection};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio::time::Instant;

use crate::tls::Session;

/// An outgoing connection to another node.
#[derive(Debug)]
pub struct Stream {
    socket: TcpStream,
    tls: Option<Box<Session>>,
}

impl Stream {
    pub(crate) fn new(socket: TcpStream, tls: Option<Session>) -> Self {
        let tls = tls.map(Box::new);
        Self { socket, tls }
    }
}

impl Drop for Stream {
    fn drop(&mut self) {
        if let Some(session) = &mut self.tls {
            session.close(&self.socket);
        }
    }
}

/// The time when a connection joined the pool. Each of its responses has this extension.
#[derive(Debug, Clone, Copy)]
pub(crate) struct OpenedAt(pub(crate) Instant);

impl Connection for Stream {
    fn connected(&self) -> Connected {
        Connected::new().extra(OpenedAt(Instant::now()))
    }
}

impl AsyncRead for Stream {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let Self { socket, tls } = self.get_mut();
        match tls {
            Some(session) => session.poll_read(cx, socket, buffer),
            None => Pin::new(socket).poll_read(cx, buffer),
        }
    }
}

impl AsyncWrite for Stream {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let Self { socket, tls } = self.get_mut();
        match tls {
            Some(session) => session.poll_write(cx, socket, &[IoSlice::new(bytes)]),
            None => Pin::new(socket).poll_write(cx, bytes),
        }
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        pieces: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let Self { socket, tls } = self.get_mut();
        match tls {
            Some(session) => session.poll_write(cx, socket, pieces),
            None => Pin::new(socket).poll_write_vectored(cx, pieces),
        }
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let Self { socket, tls } = self.get_mut();
        match tls {
            Some(session) => session.poll_flush(cx, socket),
            None => Poll::Ready(Ok(())),
        }
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let Self { socket, tls } = self.get_mut();
        if let Some(session) = tls {
            ready!(session.poll_shutdown(cx, socket))?;
        }
        Pin::new(socket).poll_shutdown(cx)
    }
}
