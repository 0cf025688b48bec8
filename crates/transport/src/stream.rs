//! [`Stream`]: an outgoing connection, with or without TLS.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use hyper_util::client::legacy::connect::{Connected, Connection};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio::time::Instant;

use crate::simulated::{SimulatedSocket, SimulatedStream};
use crate::tls::TlsSession;

/// An outgoing connection to another node.
#[derive(Debug)]
pub struct Stream(Socket);

#[derive(Debug)]
enum Socket {
    Plaintext(TcpStream),
    Tls(TcpStream, Box<TlsSession>),
    Simulated(Box<SimulatedSocket>),
}

impl Stream {
    pub(crate) fn new(socket: TcpStream, tls: Option<TlsSession>) -> Self {
        Self(match tls {
            Some(session) => Socket::Tls(socket, Box::new(session)),
            None => Socket::Plaintext(socket),
        })
    }

    pub(crate) fn simulated(stream: Box<dyn SimulatedStream>) -> Self {
        Self(Socket::Simulated(Box::new(SimulatedSocket::new(stream))))
    }
}

impl Drop for Stream {
    fn drop(&mut self) {
        if let Socket::Tls(socket, session) = &mut self.0 {
            session.close(socket);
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
        match &mut self.get_mut().0 {
            Socket::Tls(socket, session) => session.poll_read(cx, socket, buffer),
            Socket::Plaintext(socket) => Pin::new(socket).poll_read(cx, buffer),
            Socket::Simulated(socket) => socket.poll_read(cx, buffer),
        }
    }
}

impl AsyncWrite for Stream {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        match &mut self.get_mut().0 {
            Socket::Tls(socket, session) => session.poll_write(cx, socket, &[IoSlice::new(bytes)]),
            Socket::Plaintext(socket) => Pin::new(socket).poll_write(cx, bytes),
            Socket::Simulated(socket) => socket.poll_write(cx, &[IoSlice::new(bytes)]),
        }
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        pieces: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        match &mut self.get_mut().0 {
            Socket::Tls(socket, session) => session.poll_write(cx, socket, pieces),
            Socket::Plaintext(socket) => Pin::new(socket).poll_write_vectored(cx, pieces),
            Socket::Simulated(socket) => socket.poll_write(cx, pieces),
        }
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match &mut self.get_mut().0 {
            Socket::Tls(socket, session) => session.poll_flush(cx, socket),
            Socket::Plaintext(_) | Socket::Simulated(_) => Poll::Ready(Ok(())),
        }
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match &mut self.get_mut().0 {
            Socket::Tls(socket, session) => {
                ready!(session.poll_shutdown(cx, socket))?;
                Pin::new(socket).poll_shutdown(cx)
            }
            Socket::Plaintext(socket) => Pin::new(socket).poll_shutdown(cx),
            Socket::Simulated(socket) => socket.poll_shutdown(cx),
        }
    }
}
