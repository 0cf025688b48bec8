//! `FrameReader`: splits a client's byte stream into length-prefixed requests.

use std::io;
use std::time::Duration;

use bytes::{Buf as _, Bytes, BytesMut};
use tokio::io::{AsyncRead, AsyncReadExt as _};
use trimaran_api::limits::Limit;
use trimaran_broker_ops::ByteShare;
use trimaran_types::limits::BATCH_BYTES_MAX;

/// Largest request (Kafka's `socket.request.max.bytes`): the largest batch, and room for the other fields.
pub(super) const REQUEST_BYTES_MAX: usize = BATCH_BYTES_MAX + 1024 * 1024;
/// How long to wait for more bytes of a partially received request, or for memory to hold them.
const READ_TIMEOUT: Duration = Duration::from_secs(30);
/// The size of the length prefix of each request.
const LENGTH_BYTES: usize = 4;
/// The initial buffer size, which holds most requests.
const INITIAL_BUFFER_BYTES: usize = 4 * 1024;
/// The buffer for a larger request grows by at most this much at a time, as its bytes arrive.
const BUFFER_STEP_BYTES: usize = 1024 * 1024;

/// Each step is also at most this multiple of the bytes that have arrived, so that a length alone
/// reserves nothing.
const STEP_PER_RECEIVED_BYTE: usize = 16;

/// Requests of a login up to this size need no memory share, so that clients that exhaust the budget
/// cannot prevent ordinary logins. The limit on connections bounds their memory.
const SMALL_LOGIN_REQUEST_BYTES: usize = 16 * 1024;

/// The reason why no further request can be read from a connection.
#[derive(Debug, thiserror::Error)]
pub(super) enum FrameError {
    /// The client closed the connection between two requests.
    #[error("the client has closed the connection")]
    Closed,
    /// The connection was idle for `IDLE_MAX`.
    #[error("the connection was idle for longer than connections.max.idle.ms")]
    Idle,
    /// The connection starts with a TLS handshake.
    #[error(
        "the client uses TLS, which this listener does not support: set its `security.protocol` \
         to PLAINTEXT, or to SASL_PLAINTEXT if the listener uses SASL"
    )]
    Tls,
    /// The connection starts with an HTTP request.
    #[error(
        "the client sent HTTP to the Kafka listener: use the HTTP listener (`listeners.client`)"
    )]
    Http,
    /// The length prefix is negative or exceeds the limit.
    #[error(
        "invalid request size of {0} bytes: the limit is {REQUEST_BYTES_MAX} \
         (`socket.request.max.bytes`)"
    )]
    Length(i32),
    /// The length prefix of a request in a login is negative or exceeds the limit.
    #[error(
        "invalid request size of {length} bytes during the login: the limit is {bytes_max} \
         (`sasl.server.max.receive.size`)"
    )]
    LoginLength { length: i32, bytes_max: usize },
    /// The large requests of other logins use all the memory that is set aside for them.
    #[error("no memory for a large login request: too many other clients are sending one")]
    LoginMemoryExhausted,
    /// The rest of a request did not arrive in time.
    #[error("received no more bytes of an incomplete request for {} s", READ_TIMEOUT.as_secs())]
    ReadTimeout,
    /// No memory for the request became available in time.
    #[error("no memory for the request: other requests use all of queued.max.request.bytes")]
    MemoryExhausted,
    /// Reading from the connection failed.
    #[error(transparent)]
    Io(#[from] io::Error),
}

impl FrameError {
    /// Returns the limit that has caused this error, if any.
    pub(super) const fn limit(&self) -> Option<Limit> {
        match self {
            Self::Length(0..) | Self::LoginLength { length: 0.., .. } => Some(Limit::RequestSize),
            Self::LoginMemoryExhausted => Some(Limit::PendingLogins),
            Self::MemoryExhausted => Some(Limit::RequestMemory),
            _ => None,
        }
    }

    /// Classifies an invalid length prefix, which may be the start of another protocol.
    fn from_invalid_length(prefix: i32) -> Self {
        match &prefix.to_be_bytes() {
            // A TLS handshake record, in any version since SSL 3.
            [0x16, 3, ..] => Self::Tls,
            b"GET " | b"POST" | b"PUT " | b"HEAD" | b"DELE" | b"PATC" | b"OPTI" => Self::Http,
            _ => Self::Length(prefix),
        }
    }
}

/// Buffers received bytes until they form a complete request.
#[derive(Debug)]
pub(super) struct FrameReader {
    idle_timeout: Duration,
    bytes: BytesMut,
    /// The bytes reserved in the memory share for the request that is being received.
    reserved_bytes: usize,
}

impl FrameReader {
    pub(super) fn new(idle_timeout: Duration) -> Self {
        Self {
            idle_timeout,
            bytes: BytesMut::new(),
            reserved_bytes: 0,
        }
    }

    /// Returns the next request without its length prefix. Memory is reserved in `share` as the
    /// bytes arrive, and the call waits if none is available. A cancelled call may be repeated with
    /// the same share.
    pub(super) async fn next(
        &mut self,
        stream: &mut (impl AsyncRead + Unpin),
        share: &mut ByteShare,
    ) -> Result<Bytes, FrameError> {
        if self.bytes.is_empty() {
            self.bytes.reserve(INITIAL_BUFFER_BYTES);
            let read_result =
                tokio::time::timeout(self.idle_timeout, stream.read_buf(&mut self.bytes)).await;
            if read_result.map_err(|_| FrameError::Idle)?? == 0 {
                return Err(FrameError::Closed);
            }
        }
        self.fill(LENGTH_BYTES, stream).await?;
        let length = (&self.bytes[..]).get_i32();
        let frame_bytes = usize::try_from(length).ok();
        let frame_bytes = frame_bytes.filter(|frame_bytes| *frame_bytes <= REQUEST_BYTES_MAX);
        let frame_bytes = frame_bytes.ok_or_else(|| FrameError::from_invalid_length(length))?;
        loop {
            let received_bytes = (self.bytes.len() - LENGTH_BYTES).min(frame_bytes);
            let step = (received_bytes * STEP_PER_RECEIVED_BYTE).clamp(1, BUFFER_STEP_BYTES);
            let target_bytes = frame_bytes.min(received_bytes + step);
            if target_bytes > self.reserved_bytes {
                let reservation = share.grow_with_overdraft(target_bytes - self.reserved_bytes);
                let reservation = tokio::time::timeout(READ_TIMEOUT, reservation).await;
                reservation.map_err(|_| FrameError::MemoryExhausted)?;
                self.reserved_bytes = target_bytes;
            }
            if received_bytes == frame_bytes {
                break;
            }
            self.grow(LENGTH_BYTES + target_bytes, LENGTH_BYTES + frame_bytes);
            self.fill(LENGTH_BYTES + target_bytes, stream).await?;
        }
        self.reserved_bytes = 0;
        self.bytes.advance(LENGTH_BYTES);
        // Hand over the whole buffer if possible, because a sole owner can update batch headers
        // without copying.
        let request = if self.bytes.len() == frame_bytes {
            std::mem::take(&mut self.bytes)
        } else if frame_bytes > BUFFER_STEP_BYTES {
            // The start of the next request must not keep this large buffer allocated.
            let next = BytesMut::from(&self.bytes[frame_bytes..]);
            self.bytes.truncate(frame_bytes);
            std::mem::replace(&mut self.bytes, next)
        } else {
            self.bytes.split_to(frame_bytes)
        };
        Ok(request.freeze())
    }

    /// Returns the next request of a login, which may have at most `bytes_max`. A large one is
    /// reserved in `share` at once. The caller limits the total time.
    pub(super) async fn next_in_login(
        &mut self,
        stream: &mut (impl AsyncRead + Unpin),
        bytes_max: usize,
        share: &mut ByteShare,
    ) -> Result<Bytes, FrameError> {
        self.bytes.reserve(INITIAL_BUFFER_BYTES);
        self.fill(LENGTH_BYTES, stream).await?;
        let length = (&self.bytes[..]).get_i32();
        let frame_bytes = usize::try_from(length).ok();
        let Some(frame_bytes) = frame_bytes.filter(|frame_bytes| *frame_bytes <= bytes_max) else {
            return Err(match FrameError::from_invalid_length(length) {
                FrameError::Length(_) => FrameError::LoginLength { length, bytes_max },
                other_protocol => other_protocol,
            });
        };
        if frame_bytes > SMALL_LOGIN_REQUEST_BYTES && !share.grow(frame_bytes) {
            return Err(FrameError::LoginMemoryExhausted);
        }
        self.fill(LENGTH_BYTES + frame_bytes, stream).await?;
        self.bytes.advance(LENGTH_BYTES);
        // The next request gets its own buffer, so that this one is freed together with its share.
        let next = BytesMut::from(&self.bytes[frame_bytes..]);
        self.bytes.truncate(frame_bytes);
        Ok(std::mem::replace(&mut self.bytes, next).freeze())
    }

    /// Makes room for `length` bytes of a request that ends at `end`. The buffer doubles, but not beyond
    /// a large request, because a log that caches the request's batch keeps the spare capacity too.
    fn grow(&mut self, length: usize, end: usize) {
        let capacity = self.bytes.capacity();
        if length > capacity {
            let capacity_max = end.max(INITIAL_BUFFER_BYTES);
            let least = length.max(INITIAL_BUFFER_BYTES);
            let mut grown = BytesMut::with_capacity((2 * capacity).clamp(least, capacity_max));
            grown.extend_from_slice(&self.bytes);
            self.bytes = grown;
        }
    }

    async fn fill(
        &mut self,
        length: usize,
        stream: &mut (impl AsyncRead + Unpin),
    ) -> Result<(), FrameError> {
        if let Some(missing_bytes) = length.checked_sub(self.bytes.len()) {
            self.bytes.reserve(missing_bytes);
        }
        while self.bytes.len() < length {
            let read_result = tokio::time::timeout(READ_TIMEOUT, stream.read_buf(&mut self.bytes));
            if read_result.await.map_err(|_| FrameError::ReadTimeout)?? == 0 {
                return Err(io::Error::from(io::ErrorKind::UnexpectedEof).into());
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncWriteExt as _;
    use trimaran_broker_ops::ByteBudget;

    use super::*;

    const IDLE_MAX: Duration = Duration::from_secs(600);

    #[tokio::test]
    async fn frames_are_reassembled_from_partial_reads() {
        let budget = ByteBudget::new(8 * 1024 * 1024);
        let large = vec![7; 3 * BUFFER_STEP_BYTES + 5];
        let mut sent = b"\0\0\0\x02hi\0\0\0\0".to_vec();
        sent.extend(u32::try_from(large.len()).unwrap().to_be_bytes());
        sent.extend(&large);
        let (mut client, mut stream) = tokio::io::duplex(1000);
        let sending = async move {
            client.write_all(&sent).await.unwrap();
            drop(client);
        };
        let receiving = async {
            let mut inbox = FrameReader::new(IDLE_MAX);
            for expected in [&b"hi"[..], b"", &large] {
                let mut share = budget.share();
                let request = inbox.next(&mut stream, &mut share).await.unwrap();
                assert!(request == expected, "{} bytes", request.len());
                assert_eq!(budget.used_bytes(), expected.len());
            }
            let end = inbox.next(&mut stream, &mut budget.share()).await;
            assert!(matches!(end, Err(FrameError::Closed)), "{end:?}");
        };
        tokio::join!(sending, receiving);
    }

    #[tokio::test]
    async fn large_frame_has_no_spare_capacity() {
        let budget = ByteBudget::new(8 * 1024 * 1024);
        for length in [5_000, 80_000, 1_200_000, 2_300_000] {
            let mut sent = u32::try_from(length).unwrap().to_be_bytes().to_vec();
            sent.resize(LENGTH_BYTES + length, 7);
            let request = FrameReader::new(IDLE_MAX)
                .next(&mut &sent[..], &mut budget.share())
                .await;
            assert_eq!(request.unwrap().try_into_mut().unwrap().capacity(), length);
        }
    }

    #[tokio::test]
    async fn other_protocols_are_detected_from_the_length_prefix() {
        let budget = ByteBudget::new(1024);
        for (prefix, cause) in [
            (&b"GET / HTTP/1.1\r\n"[..], "HTTP"),
            (b"\x16\x03\x01\x02\0", "`security.protocol`"),
            (b"\xff\xff\xff\xff", "-1 bytes"),
            (b"\x7f\xff\xff\xff", "`socket.request.max.bytes`"),
        ] {
            let mut stream = prefix;
            let next = FrameReader::new(IDLE_MAX)
                .next(&mut stream, &mut budget.share())
                .await;
            let error = next.unwrap_err().to_string();
            assert!(error.contains(cause), "{error}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn incomplete_frame_reserves_little_memory_and_times_out() {
        let budget = ByteBudget::new(REQUEST_BYTES_MAX);
        let (mut client, mut stream) = tokio::io::duplex(64);
        client.write_all(&[6, 0, 0, 0, 1]).await.unwrap();
        let mut share = budget.share();
        let next = FrameReader::new(IDLE_MAX)
            .next(&mut stream, &mut share)
            .await;
        assert!(matches!(next, Err(FrameError::ReadTimeout)), "{next:?}");
        assert!(budget.used_bytes() <= 2 * BUFFER_STEP_BYTES);
    }

    #[tokio::test(start_paused = true)]
    async fn concurrent_large_frames_do_not_deadlock_on_memory() {
        let large = vec![7; 3 * BUFFER_STEP_BYTES];
        let budget = ByteBudget::new(large.len());
        let length = u32::try_from(large.len()).unwrap().to_be_bytes();
        let sent = [&length[..], &large].concat();
        let transfers = [0; 3].map(|_| async {
            let (mut client, mut stream) = tokio::io::duplex(64 * 1024);
            let (mut inbox, mut share) = (FrameReader::new(IDLE_MAX), budget.share());
            let receiving = inbox.next(&mut stream, &mut share);
            let sending = async {
                client.write_all(&sent).await.unwrap();
                std::future::pending().await
            };
            tokio::select! {
                request = receiving => request,
                never = sending => never,
            }
        });
        for request in futures_util::future::join_all(transfers).await {
            assert_eq!(request.unwrap().len(), large.len());
        }
    }

    #[tokio::test(start_paused = true)]
    async fn memory_exhaustion_error_names_the_setting() {
        let budget = ByteBudget::new(1024);
        let mut other_share = budget.share();
        assert!(other_share.grow(1024));
        let mut stream = &b"\0\0\0\x02hi"[..];
        let mut share = budget.share();
        let next = FrameReader::new(IDLE_MAX)
            .next(&mut stream, &mut share)
            .await;
        let error = next.unwrap_err().to_string();
        assert!(error.contains("queued.max.request.bytes"), "{error}");
    }
}
