//! [`Inbox`]: whole requests, out of the bytes that a client sends.

use std::io;
use std::time::Duration;

use bytes::{Buf as _, Bytes, BytesMut};
use tokio::io::{AsyncRead, AsyncReadExt as _};
use trimaran_data_plane::byte_budget::ByteShare;
use trimaran_types::limits::BATCH_BYTES_MAX;

/// Largest request (Kafka's `socket.request.max.bytes`): the largest batch, and room for the other fields.
pub(super) const REQUEST_BYTES_MAX: usize = BATCH_BYTES_MAX + 1024 * 1024;
/// How long a connection may be idle, as in Kafka (`connections.max.idle.ms`).
const IDLE_MAX: Duration = Duration::from_secs(600);
/// How long the next bytes of a request that has begun may take.
const PIECE_TIMEOUT: Duration = Duration::from_secs(30);
/// In front of each request stands its length.
const LENGTH_BYTES: usize = 4;
/// Room for the first bytes of a request: most are smaller.
const FIRST_BYTES: usize = 4 * 1024;
/// Room that is made at once for one that is larger; the rest when so much has arrived.
const STEP_BYTES: usize = 1024 * 1024;

/// Why no further request comes.
#[derive(Debug, thiserror::Error)]
pub(super) enum NoRequest {
    /// The client has closed, between two requests.
    #[error("the client has closed the connection")]
    Closed,
    /// Nothing came for long.
    #[error("nothing came for {} s", IDLE_MAX.as_secs())]
    Idle,
    /// The first bytes are those of TLS.
    #[error(
        "it begins with TLS, which this listener does not speak: set its `security.protocol` to PLAINTEXT"
    )]
    Tls,
    /// The first bytes are those of HTTP.
    #[error("it speaks HTTP, which has a listener of its own (`listeners.client`)")]
    Http,
    /// The first bytes are no length that a request has.
    #[error(
        "a request of {0} bytes: a request of Kafka's protocol has at most {REQUEST_BYTES_MAX} \
         (`socket.request.max.bytes`)"
    )]
    Length(i32),
    /// It did not arrive in time.
    #[error("nothing more came of a request for {} s", PIECE_TIMEOUT.as_secs())]
    TooSlow,
    /// There was no memory for it in time.
    #[error("the requests of others fill queued.max.request.bytes")]
    NoRoom,
    /// The connection broke.
    #[error(transparent)]
    Broken(#[from] io::Error),
}

impl NoRequest {
    /// What the first four bytes say that are no length.
    fn of(first: i32) -> Self {
        match &first.to_be_bytes() {
            // A handshake, in any version since SSL 3.
            [0x16, 3, ..] => Self::Tls,
            b"GET " | b"POST" | b"PUT " | b"HEAD" | b"DELE" | b"PATC" | b"OPTI" => Self::Http,
            _ => Self::Length(first),
        }
    }
}

/// What has arrived and was not taken yet.
#[derive(Debug, Default)]
pub(super) struct Inbox {
    bytes: BytesMut,
    /// What the share has for the request that is arriving.
    counted: usize,
}

impl Inbox {
    /// The next whole request, without its length. What it takes is counted in `share` as it arrives, and
    /// waits there for room. A call that is given up midway may be repeated with the same share.
    pub(super) async fn next(
        &mut self,
        stream: &mut (impl AsyncRead + Unpin),
        share: &mut ByteShare,
    ) -> Result<Bytes, NoRequest> {
        if self.bytes.is_empty() {
            self.bytes.reserve(FIRST_BYTES);
            let arrived = tokio::time::timeout(IDLE_MAX, stream.read_buf(&mut self.bytes)).await;
            if arrived.map_err(|_| NoRequest::Idle)?? == 0 {
                return Err(NoRequest::Closed);
            }
        }
        self.fill(LENGTH_BYTES, stream).await?;
        let length = (&self.bytes[..]).get_i32();
        let need = usize::try_from(length).ok();
        let need = need.filter(|need| *need <= REQUEST_BYTES_MAX);
        let need = need.ok_or_else(|| NoRequest::of(length))?;
        loop {
            let have = (self.bytes.len() - LENGTH_BYTES).min(need);
            let step = need.min(have + STEP_BYTES);
            if step > self.counted {
                let room = share.grow_further(step - self.counted);
                let room = tokio::time::timeout(PIECE_TIMEOUT, room).await;
                room.map_err(|_| NoRequest::NoRoom)?;
                self.counted = step;
            }
            if have == need {
                break;
            }
            self.fill(LENGTH_BYTES + step, stream).await?;
        }
        self.counted = 0;
        self.bytes.advance(LENGTH_BYTES);
        // Who is alone with a request's bytes may stamp its batches without a copy.
        let request = if self.bytes.len() == need {
            std::mem::take(&mut self.bytes)
        } else if need > STEP_BYTES {
            // The start of the next request must not keep this large buffer allocated.
            let next = BytesMut::from(&self.bytes[need..]);
            self.bytes.truncate(need);
            std::mem::replace(&mut self.bytes, next)
        } else {
            self.bytes.split_to(need)
        };
        Ok(request.freeze())
    }

    async fn fill(
        &mut self,
        length: usize,
        stream: &mut (impl AsyncRead + Unpin),
    ) -> Result<(), NoRequest> {
        if let Some(more) = length.checked_sub(self.bytes.len()) {
            self.bytes.reserve(more);
        }
        while self.bytes.len() < length {
            let arrived = tokio::time::timeout(PIECE_TIMEOUT, stream.read_buf(&mut self.bytes));
            if arrived.await.map_err(|_| NoRequest::TooSlow)?? == 0 {
                return Err(io::Error::from(io::ErrorKind::UnexpectedEof).into());
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncWriteExt as _;

    use super::*;
    use trimaran_data_plane::byte_budget::ByteBudget;

    #[tokio::test]
    async fn requests_come_one_by_one_however_their_bytes_arrive() {
        let budget = ByteBudget::new(8 * 1024 * 1024);
        let large = vec![7; 3 * STEP_BYTES + 5];
        let mut sent = b"\0\0\0\x02hi\0\0\0\0".to_vec();
        sent.extend(u32::try_from(large.len()).unwrap().to_be_bytes());
        sent.extend(&large);
        let (mut client, mut stream) = tokio::io::duplex(1000);
        let sending = async move {
            client.write_all(&sent).await.unwrap();
            drop(client);
        };
        let taking = async {
            let mut inbox = Inbox::default();
            for expected in [&b"hi"[..], b"", &large] {
                let mut share = budget.share();
                let request = inbox.next(&mut stream, &mut share).await.unwrap();
                assert!(request == expected, "{} bytes", request.len());
                assert_eq!(budget.used_bytes(), expected.len());
            }
            let end = inbox.next(&mut stream, &mut budget.share()).await;
            assert!(matches!(end, Err(NoRequest::Closed)), "{end:?}");
        };
        tokio::join!(sending, taking);
    }

    #[tokio::test]
    async fn another_protocol_is_told_from_ours_by_its_first_bytes() {
        let budget = ByteBudget::new(1024);
        for (first, cause) in [
            (&b"GET / HTTP/1.1\r\n"[..], "HTTP"),
            (b"\x16\x03\x01\x02\0", "`security.protocol`"),
            (b"\xff\xff\xff\xff", "-1 bytes"),
            (b"\x7f\xff\xff\xff", "`socket.request.max.bytes`"),
        ] {
            let mut stream = first;
            let next = Inbox::default()
                .next(&mut stream, &mut budget.share())
                .await;
            let error = next.unwrap_err().to_string();
            assert!(error.contains(cause), "{error}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_length_that_nothing_follows_holds_little_and_ends() {
        let budget = ByteBudget::new(REQUEST_BYTES_MAX);
        let (mut client, mut stream) = tokio::io::duplex(64);
        client.write_all(&[6, 0, 0, 0, 1]).await.unwrap();
        let mut share = budget.share();
        let next = Inbox::default().next(&mut stream, &mut share).await;
        assert!(matches!(next, Err(NoRequest::TooSlow)), "{next:?}");
        assert!(budget.used_bytes() <= 2 * STEP_BYTES);
    }

    #[tokio::test(start_paused = true)]
    async fn large_requests_that_fill_the_memory_together_arrive_all_the_same() {
        let large = vec![7; 3 * STEP_BYTES];
        let budget = ByteBudget::new(large.len());
        let length = u32::try_from(large.len()).unwrap().to_be_bytes();
        let sent = [&length[..], &large].concat();
        let taken = [0; 3].map(|_| async {
            let (mut client, mut stream) = tokio::io::duplex(64 * 1024);
            let (mut inbox, mut share) = (Inbox::default(), budget.share());
            let taking = inbox.next(&mut stream, &mut share);
            let sending = async {
                client.write_all(&sent).await.unwrap();
                std::future::pending().await
            };
            tokio::select! {
                request = taking => request,
                never = sending => never,
            }
        });
        for request in futures_util::future::join_all(taken).await {
            assert_eq!(request.unwrap().len(), large.len());
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_request_that_finds_no_memory_says_so() {
        let budget = ByteBudget::new(1024);
        let mut others = budget.share();
        assert!(others.grow(1024));
        let mut stream = &b"\0\0\0\x02hi"[..];
        let mut share = budget.share();
        let next = Inbox::default().next(&mut stream, &mut share).await;
        let error = next.unwrap_err().to_string();
        assert!(error.contains("queued.max.request.bytes"), "{error}");
    }
}
