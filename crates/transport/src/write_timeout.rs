//! [`WriteTimeout`]: fails a connection whose peer stops reading.
//!
//! Unsent data occupies memory, which a dead or stalled peer would otherwise hold forever.

use std::io::{Error, ErrorKind, IoSlice, Result};
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Sleep, sleep};

/// A stream wrapper that fails writes that make no progress within the timeout.
#[derive(Debug)]
pub(crate) struct WriteTimeout<S> {
    stream: S,
    timeout: Duration,
    /// The timer that runs while a write is blocked.
    stalled: Option<Pin<Box<Sleep>>>,
}

impl<S> WriteTimeout<S> {
    pub(crate) const fn new(stream: S, timeout: Duration) -> Self {
        Self {
            stream,
            timeout,
            stalled: None,
        }
    }

    /// Returns a ready result and resets the timer, or polls the timer if the write is pending.
    fn apply_timeout<T>(
        &mut self,
        cx: &mut Context<'_>,
        poll_result: Poll<Result<T>>,
    ) -> Poll<Result<T>> {
        if poll_result.is_ready() {
            self.stalled = None;
            return poll_result;
        }
        let timeout = self.timeout;
        let stalled = self.stalled.get_or_insert_with(|| Box::pin(sleep(timeout)));
        ready!(stalled.as_mut().poll(cx));
        Poll::Ready(Err(timeout_error(timeout)))
    }

    pub(crate) const fn timeout(&self) -> Duration {
        self.timeout
    }
}

/// Returns the error of a write that made no progress for `timeout`.
pub(crate) fn timeout_error(timeout: Duration) -> Error {
    let cause = format!("the peer read no data for {} s", timeout.as_secs());
    Error::new(ErrorKind::TimedOut, cause)
}

impl<S: AsyncRead + Unpin> AsyncRead for WriteTimeout<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<Result<()>> {
        Pin::new(&mut self.stream).poll_read(cx, buffer)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for WriteTimeout<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<Result<usize>> {
        let poll_result = Pin::new(&mut self.stream).poll_write(cx, bytes);
        self.apply_timeout(cx, poll_result)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        pieces: &[IoSlice<'_>],
    ) -> Poll<Result<usize>> {
        let poll_result = Pin::new(&mut self.stream).poll_write_vectored(cx, pieces);
        self.apply_timeout(cx, poll_result)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Result<()>> {
        let poll_result = Pin::new(&mut self.stream).poll_flush(cx);
        self.apply_timeout(cx, poll_result)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Result<()>> {
        let poll_result = Pin::new(&mut self.stream).poll_shutdown(cx);
        self.apply_timeout(cx, poll_result)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::time::{Instant, advance};

    const TIMEOUT: Duration = Duration::from_secs(30);

    #[tokio::test(start_paused = true)]
    async fn write_times_out_when_peer_stops_reading() {
        let (local, mut remote) = tokio::io::duplex(8);
        let mut local = WriteTimeout::new(local, TIMEOUT);
        local.write_all(b"12345678").await.unwrap();
        let start = Instant::now();
        let error = local.write_all(b"9").await.unwrap_err();
        assert_eq!(error.kind(), ErrorKind::TimedOut);
        assert_eq!(start.elapsed(), TIMEOUT);
        let mut taken = [0; 8];
        remote.read_exact(&mut taken).await.unwrap();
    }

    #[tokio::test(start_paused = true)]
    async fn slow_reader_resets_the_timeout() {
        let (local, mut remote) = tokio::io::duplex(8);
        let mut local = WriteTimeout::new(local, TIMEOUT);
        let taking = async {
            for _ in 0..4 {
                advance(TIMEOUT - Duration::from_secs(1)).await;
                remote.read_exact(&mut [0; 8]).await.unwrap();
            }
        };
        let (sent, ()) = tokio::join!(local.write_all(&[7; 32]), taking);
        sent.unwrap();
    }
}
