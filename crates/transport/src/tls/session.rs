//! [`TlsSession`]: encrypts and decrypts the data of one connection.
//!
//! It drives rustls directly, so that a TLS connection behaves like a TCP one:
//!
//! - A write completes only when its records are in the socket, so no caller has to flush. As with
//!   OpenSSL, a write that returned `Pending` must be retried with the same leading bytes.
//! - One system call reads or writes several records.
//! - A connection that ends without close_notify ends normally. All protocols above are framed, and
//!   detect truncation themselves.

use std::fmt;
use std::future::poll_fn;
use std::io::{self, BufRead as _, ErrorKind, IoSlice, Write};
use std::pin::pin;
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, AsyncReadExt as _, ReadBuf};
use tokio::net::TcpStream;
use trimaran_certificates::CertificateInfo;

use super::failure::to_io_error;

/// The most bytes that one system call reads. rustls itself would read 4 KiB at a time.
const READ_BYTES_MAX: usize = 64 * 1024;
/// The most bytes that one write encrypts: eight full records.
const WRITE_BYTES_MAX: usize = 128 * 1024;

/// The TLS state of one connection. The caller owns the socket, and passes it to each method.
pub(crate) struct TlsSession {
    tls: rustls::Connection,
    /// Received records. The buffer is freed when it is consumed, so an idle connection has none.
    input: Vec<u8>,
    /// How much of `input` rustls has taken.
    input_position: usize,
    /// The number of bytes that a pending write has encrypted, but not yet reported as written.
    unreported_bytes: usize,
}

impl TlsSession {
    pub(crate) fn new(tls: impl Into<rustls::Connection>) -> Self {
        let mut tls = tls.into();
        tls.set_buffer_limit(Some(WRITE_BYTES_MAX));
        Self {
            tls,
            input: Vec::new(),
            input_position: 0,
            unreported_bytes: 0,
        }
    }

    /// Completes the handshake. After a failure, [`TlsSession::close`] sends the alert.
    ///
    /// # Errors
    /// Returns an error whose message names the cause.
    pub(crate) async fn handshake<S>(&mut self, socket: &mut S) -> io::Result<()>
    where
        S: AsyncRead + AsRef<TcpStream> + Unpin,
    {
        poll_fn(|cx| {
            loop {
                ready!(self.poll_flush(cx, socket.as_ref()))?;
                if !self.tls.is_handshaking() {
                    return Poll::Ready(Ok(()));
                }
                if !ready!(self.poll_receive(cx, socket))? {
                    return Poll::Ready(Err(io::Error::new(
                        ErrorKind::UnexpectedEof,
                        "the peer closed the connection during the handshake; it may not trust \
                         this node's certificate",
                    )));
                }
            }
        })
        .await
    }

    /// Returns whether the handshake has selected HTTP/2.
    pub(crate) fn uses_http2(&self) -> bool {
        self.tls.alpn_protocol() == Some(b"h2")
    }

    /// Describes the verified certificate of the other end, if it presented one.
    pub(crate) fn peer_certificate(&self) -> io::Result<Option<CertificateInfo>> {
        let first = self.tls.peer_certificates().and_then(|chain| chain.first());
        let certificate = first.map(|der| CertificateInfo::from_der(der)).transpose();
        certificate.map_err(|error| io::Error::new(ErrorKind::InvalidData, error))
    }

    pub(crate) fn poll_read(
        &mut self,
        cx: &mut Context<'_>,
        socket: &mut (impl AsyncRead + Unpin),
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let filled_before = buffer.filled().len();
        while buffer.remaining() > 0 {
            match self.tls.reader().into_first_chunk() {
                // The peer has sent close_notify.
                Ok([]) => break,
                Ok(chunk) => {
                    let length = chunk.len().min(buffer.remaining());
                    buffer.put_slice(&chunk[..length]);
                    self.tls.reader().consume(length);
                }
                Err(error) if error.kind() == ErrorKind::WouldBlock => {
                    let has_data = buffer.filled().len() > filled_before;
                    // With input left, `poll_receive` does not touch the socket and cannot be pending.
                    if (has_data && self.input.is_empty())
                        || !ready!(self.poll_receive(cx, socket))?
                    {
                        break;
                    }
                }
                Err(error) => return Poll::Ready(Err(error)),
            }
        }
        Poll::Ready(Ok(()))
    }

    /// Passes some input to rustls, and reads the socket first if there is none. Returns false at
    /// the end of the stream.
    fn poll_receive(
        &mut self,
        cx: &mut Context<'_>,
        socket: &mut (impl AsyncRead + Unpin),
    ) -> Poll<io::Result<bool>> {
        if self.input.is_empty() {
            let mut input = Vec::with_capacity(READ_BYTES_MAX);
            if ready!(pin!(socket.read_buf(&mut input)).poll(cx))? == 0 {
                return Poll::Ready(Ok(false));
            }
            (self.input, self.input_position) = (input, 0);
        }
        let taken = self.tls.read_tls(&mut &self.input[self.input_position..])?;
        self.input_position += taken;
        if self.input_position == self.input.len() {
            self.input = Vec::new();
        }
        self.tls.process_new_packets().map_err(to_io_error)?;
        // rustls takes nothing after close_notify.
        Poll::Ready(Ok(taken > 0))
    }

    /// Encrypts the start of `pieces`, in records that span their boundaries, and sends it.
    pub(crate) fn poll_write(
        &mut self,
        cx: &mut Context<'_>,
        socket: &TcpStream,
        pieces: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        if self.unreported_bytes == 0 {
            ready!(self.poll_flush(cx, socket))?;
            self.unreported_bytes = self.tls.writer().write_vectored(pieces)?;
        }
        ready!(self.poll_flush(cx, socket))?;
        // A retry may offer fewer bytes than the pending write did.
        let offered: usize = pieces.iter().map(|piece| piece.len()).sum();
        let written = self.unreported_bytes.min(offered);
        self.unreported_bytes -= written;
        Poll::Ready(Ok(written))
    }

    pub(crate) fn poll_flush(
        &mut self,
        cx: &mut Context<'_>,
        socket: &TcpStream,
    ) -> Poll<io::Result<()>> {
        while self.tls.wants_write() {
            ready!(socket.poll_write_ready(cx))?;
            match self.try_flush(socket) {
                Err(error) if error.kind() == ErrorKind::WouldBlock => {}
                flushed => return Poll::Ready(flushed),
            }
        }
        Poll::Ready(Ok(()))
    }

    /// Sends close_notify, after any pending records. The caller then shuts down the socket.
    pub(crate) fn poll_shutdown(
        &mut self,
        cx: &mut Context<'_>,
        socket: &TcpStream,
    ) -> Poll<io::Result<()>> {
        self.tls.send_close_notify();
        // Shutting down a TCP connection that the peer has already closed does not fail either.
        self.poll_flush(cx, socket).map(|_| Ok(()))
    }

    /// Sends close_notify, or the alert for an earlier error, if the socket takes it without blocking.
    /// Old versions of librdkafka treat a close without it as an error that can reset offsets.
    pub(crate) fn close(&mut self, socket: &TcpStream) {
        self.tls.send_close_notify();
        if let Err(error) = self.try_flush(socket) {
            tracing::trace!(%error, "cannot send close_notify");
        }
    }

    fn try_flush(&mut self, socket: &TcpStream) -> io::Result<()> {
        while self.tls.wants_write() {
            if self.tls.write_tls(&mut NonBlocking(socket))? == 0 {
                return Err(ErrorKind::WriteZero.into());
            }
        }
        Ok(())
    }
}

/// Omits the buffers and the keys.
impl fmt::Debug for TlsSession {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Session").finish_non_exhaustive()
    }
}

/// A writer that fails with `WouldBlock` while the socket is full.
struct NonBlocking<'a>(&'a TcpStream);

impl Write for NonBlocking<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.try_write(bytes)
    }

    fn write_vectored(&mut self, pieces: &[IoSlice<'_>]) -> io::Result<usize> {
        self.0.try_write_vectored(pieces)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
