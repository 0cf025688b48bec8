//! [`RecordStream`]: delivers a consumer's records as they arrive, on the coordinator's broker or
//! through another one.
//!
//! Records are read only when the connection can accept more data, so a slow client uses no extra
//! memory. A client that stops reading counts as idle, and its consumer expires. Offsets are
//! committed only on request, because records that were sent may still be in transit.
//!
//! Between brokers, each item is a frame: one byte for its kind, the length of its payload as a
//! big-endian `u64`, and the payload.

use std::sync::Arc;
use std::time::Duration;
use std::{fmt, io};

use bytes::{Buf as _, BufMut as _, Bytes, BytesMut};
use futures_util::stream::{self, BoxStream};
use futures_util::{Stream, StreamExt as _};
use tokio::time::Instant;
use trimaran_api::body::{from_msgpack, to_msgpack};
use trimaran_api::replica::Isolation;
use trimaran_broker_cluster::response_body::reserve_response;
use trimaran_broker_coordinators::groups::{CoordinatorHandle, ReadPlan};
use trimaran_coordinator::{DeliveryId, ReadAttempt};
use trimaran_transport::{Peer, TransportError};

use super::poll::{ConsumerPoll, consumer_encoder};
use super::{ConsumerName, ConsumerOps, LocalConsumer};
use crate::forwarding::STREAM_IDLE_TIMEOUT;
use crate::records::ReadOptions;
use crate::records::json::JsonEncoder;
use crate::{ByteBudget, ByteShare, OpError, OpResult, RequestContext};

/// Maximum time between two items of a stream.
const PING_INTERVAL: Duration = Duration::from_secs(10);
/// Soft limit on the size of the records in one item, in bytes.
const CHUNK_BYTES: usize = 256 * 1024;
/// Delay between attempts to reserve memory for a frame.
const BUDGET_BACKOFF: Duration = Duration::from_millis(50);

const FRAME_HEADER_BYTES: usize = 9;
const RECORDS_FRAME: u8 = 0;
const KEEP_ALIVE_FRAME: u8 = 1;
const ERROR_FRAME: u8 = 2;

/// One item of a [`RecordStream`].
#[derive(Debug, PartialEq)]
pub enum StreamItem {
    /// A JSON array of records. The receiver must pass it to the connection at once, and as one chunk.
    Records(Bytes),
    /// No record has arrived for a while.
    KeepAlive,
    /// The error that ends the stream.
    Error(OpError),
}

/// An open stream. It ends after an error, such as the loss of a permission, or when the client
/// closes its connection.
pub struct RecordStream {
    pub(super) items: BoxStream<'static, io::Result<StreamItem>>,
}

impl fmt::Debug for RecordStream {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter
            .debug_struct("RecordStream")
            .finish_non_exhaustive()
    }
}

impl RecordStream {
    /// Names a body of frames in a response between brokers.
    pub const NAME: &'static str = "stream";

    /// Streams the records of a consumer on this broker, starting with `plan`.
    pub(super) fn local(consumer: LocalConsumer<'_>, attempt: ReadAttempt, plan: ReadPlan) -> Self {
        let session = Duration::from_millis(plan.settings.instance_timeout_ms);
        let reader = StreamReader {
            ops: consumer.ops.clone(),
            context: consumer.context.clone(),
            coordinator: consumer.coordinator.clone(),
            name: consumer.name.clone(),
            attempt,
            delivery: attempt.id,
            encoder: consumer_encoder(&plan.settings),
            isolation: plan.settings.isolation,
            plan: Some(plan),
            ping_interval: PING_INTERVAL.min(session / 3),
            share: None,
        };
        let items = stream::unfold(Some(reader), |reader| async move {
            let mut reader = reader?;
            let connection = reader.context.connection.clone();
            Some(match connection.while_open(reader.next_item()).await? {
                Ok(item) => (Ok(item), Some(reader)),
                Err(error) => (Ok(StreamItem::Error(error)), None),
            })
        });
        Self {
            items: items.boxed(),
        }
    }

    /// Decodes the frames from the coordinator's broker while `client` stays connected. Each frame
    /// of records counts against `budget` until the next item is requested.
    pub(super) fn from_frames(
        chunks: impl Stream<Item = Result<Bytes, TransportError>> + Send + 'static,
        client: Peer,
        budget: Arc<ByteBudget>,
    ) -> Self {
        let reader = FrameReader {
            chunks: chunks.boxed(),
            buffer: BytesMut::new(),
            budget,
            share: None,
        };
        let items = stream::unfold((reader, client), |(mut reader, client)| async move {
            let item = client.while_open(reader.next_item()).await?.transpose()?;
            Some((item, (reader, client)))
        });
        Self {
            items: items.boxed(),
        }
    }

    /// Returns the items. An I/O error means that the coordinator's broker was lost or stayed silent
    /// for too long; the response must then be aborted, so that the client reconnects.
    pub fn into_items(self) -> BoxStream<'static, io::Result<StreamItem>> {
        self.items
    }

    /// Encodes the items for the broker that forwarded the request.
    pub fn into_frames(self) -> impl Stream<Item = io::Result<Bytes>> + Send {
        self.items.flat_map(|item| {
            stream::iter(match item.and_then(encode_frame) {
                Ok(parts) => parts.into_iter().map(Ok).collect(),
                Err(error) => vec![Err(error)],
            })
        })
    }
}

/// The state of a stream on the coordinator's broker.
struct StreamReader {
    ops: ConsumerOps,
    context: RequestContext,
    coordinator: CoordinatorHandle,
    name: ConsumerName,
    attempt: ReadAttempt,
    /// The id of the next item with records.
    delivery: DeliveryId,
    encoder: JsonEncoder,
    isolation: Isolation,
    /// The plan for the next read, if it is already known.
    plan: Option<ReadPlan>,
    ping_interval: Duration,
    /// The budget share of the last item, held until the connection has accepted it.
    share: Option<ByteShare>,
}

impl StreamReader {
    /// Returns the next records, or a keep-alive if none arrive within the ping interval.
    async fn next_item(&mut self) -> OpResult<StreamItem> {
        self.share = None;
        let poll = ConsumerPoll {
            consumer: LocalConsumer::new(&self.ops, &self.context, &self.coordinator, &self.name),
            attempt: self.attempt,
            delivery: self.delivery,
            options: ReadOptions {
                encoder: self.encoder,
                isolation: self.isolation,
                bytes_max: CHUNK_BYTES,
                records_max: usize::MAX,
                bytes_min: 1,
                deadline: Instant::now() + self.ping_interval,
            },
        };
        let plan = match self.plan.take() {
            Some(plan) => plan,
            None => poll.next_plan().await?,
        };
        let records = poll.next_records(plan).await?;
        if records.token != self.delivery {
            return Ok(StreamItem::KeepAlive);
        }
        (self.share, self.delivery) = (Some(records.share), self.delivery.next());
        Ok(StreamItem::Records(records.json.into()))
    }
}

/// Returns the header and the payload of a frame.
fn encode_frame(item: StreamItem) -> io::Result<[Bytes; 2]> {
    let (kind, payload) = match item {
        StreamItem::Records(array) => (RECORDS_FRAME, array),
        StreamItem::KeepAlive => (KEEP_ALIVE_FRAME, Bytes::new()),
        StreamItem::Error(error) => {
            let encoded = to_msgpack(&error).map_err(io::Error::other)?;
            (ERROR_FRAME, encoded.into())
        }
    };
    let mut header = BytesMut::with_capacity(FRAME_HEADER_BYTES);
    header.put_u8(kind);
    header.put_u64(payload.len() as u64);
    Ok([header.freeze(), payload])
}

/// Reassembles frames from the chunks of a response.
struct FrameReader {
    chunks: BoxStream<'static, Result<Bytes, TransportError>>,
    buffer: BytesMut,
    budget: Arc<ByteBudget>,
    /// The budget share of the current frame, held until the connection has accepted its records.
    share: Option<ByteShare>,
}

impl FrameReader {
    /// Returns the next item, or `None` if the response ends between two frames.
    async fn next_item(&mut self) -> io::Result<Option<StreamItem>> {
        self.share = None;
        loop {
            if self.share.is_none()
                && let Some((RECORDS_FRAME, length)) = self.header()
            {
                let share = wait_for_share(&self.budget, length);
                self.share = Some(tokio::time::timeout(STREAM_IDLE_TIMEOUT, share).await?);
            }
            if let Some((kind, payload)) = self.take_frame() {
                return Ok(Some(match kind {
                    RECORDS_FRAME => StreamItem::Records(payload),
                    KEEP_ALIVE_FRAME => StreamItem::KeepAlive,
                    ERROR_FRAME => {
                        StreamItem::Error(from_msgpack(&payload).map_err(io::Error::other)?)
                    }
                    _ => return Err(io::Error::other(format!("unknown frame kind {kind}"))),
                }));
            }
            match tokio::time::timeout(STREAM_IDLE_TIMEOUT, self.chunks.next()).await? {
                Some(chunk) => self.buffer.put(chunk.map_err(io::Error::other)?),
                None if self.buffer.is_empty() => return Ok(None),
                None => return Err(io::ErrorKind::UnexpectedEof.into()),
            }
        }
    }

    /// Returns the kind and the payload length of the first frame, once its header has arrived.
    fn header(&self) -> Option<(u8, usize)> {
        let mut header = self.buffer.get(..FRAME_HEADER_BYTES)?;
        Some((header.get_u8(), usize::try_from(header.get_u64()).ok()?))
    }

    /// Removes the first frame from the buffer, if it is complete.
    fn take_frame(&mut self) -> Option<(u8, Bytes)> {
        let (kind, length) = self.header()?;
        if self.buffer.len() - FRAME_HEADER_BYTES < length {
            return None;
        }
        self.buffer.advance(FRAME_HEADER_BYTES);
        let payload = self.buffer.split_to(length);
        if length > CHUNK_BYTES {
            // The buffer would otherwise keep the allocation of a large frame until the stream ends.
            self.buffer = BytesMut::from(&self.buffer[..]);
        }
        Some((kind, payload.freeze()))
    }
}

/// Reserves memory for a frame. It waits, because a failure would end the stream.
async fn wait_for_share(budget: &Arc<ByteBudget>, bytes: usize) -> ByteShare {
    loop {
        if let Ok(share) = reserve_response(budget, bytes) {
            return share;
        }
        tokio::time::sleep(BUDGET_BACKOFF).await;
    }
}

#[cfg(test)]
mod tests {
    use futures_util::TryStreamExt as _;
    use trimaran_types::KafkaError;

    use super::*;

    fn items() -> Vec<StreamItem> {
        vec![
            StreamItem::KeepAlive,
            StreamItem::Records(Bytes::from_static(b"[1,2]")),
            StreamItem::Error(OpError::new(KafkaError::NotCoordinator, "moved")),
        ]
    }

    fn frames() -> Vec<u8> {
        let parts = items().into_iter().flat_map(|it| encode_frame(it).unwrap());
        parts.flatten().collect()
    }

    async fn decode(frames: &[u8], chunk_bytes: usize) -> io::Result<Vec<StreamItem>> {
        let chunks = frames.chunks(chunk_bytes).map(Bytes::copy_from_slice);
        let chunks: Vec<_> = chunks.map(Ok).collect();
        let stream =
            RecordStream::from_frames(stream::iter(chunks), Peer::default(), ByteBudget::new(100));
        stream.into_items().try_collect().await
    }

    #[tokio::test]
    async fn frames_are_reassembled_from_chunks_of_any_size() {
        let frames = frames();
        for chunk_bytes in 1..=frames.len() {
            assert_eq!(decode(&frames, chunk_bytes).await.unwrap(), items());
        }
    }

    #[tokio::test]
    async fn truncated_or_unknown_frame_is_an_error() {
        let mut frames = frames();
        let truncated = decode(&frames[..frames.len() - 1], 7).await;
        assert_eq!(truncated.unwrap_err().kind(), io::ErrorKind::UnexpectedEof);
        frames[0] = 9;
        let unknown = decode(&frames, 7).await;
        assert_eq!(unknown.unwrap_err().to_string(), "unknown frame kind 9");
    }

    #[tokio::test(start_paused = true)]
    async fn forwarded_records_wait_for_the_response_budget_and_count_against_it() {
        let budget = ByteBudget::new(100);
        let mut other_responses = budget.share();
        assert!(other_responses.grow(100));
        let chunks = stream::iter([Ok(Bytes::from(frames()))]);
        let stream = RecordStream::from_frames(chunks, Peer::default(), Arc::clone(&budget));
        let (mut received, expected) = (stream.into_items(), items());
        assert_eq!(received.next().await.unwrap().unwrap(), expected[0]);
        let blocked = tokio::time::timeout(Duration::from_secs(1), received.next()).await;
        assert!(blocked.is_err());
        drop(other_responses);
        assert_eq!(received.next().await.unwrap().unwrap(), expected[1]);
        assert_eq!(budget.used_bytes(), b"[1,2]".len());
        assert_eq!(received.next().await.unwrap().unwrap(), expected[2]);
        assert_eq!(budget.used_bytes(), 0);
    }

    #[tokio::test(start_paused = true)]
    async fn silent_coordinator_times_out() {
        let stream =
            RecordStream::from_frames(stream::pending(), Peer::default(), ByteBudget::new(100));
        let error = stream.into_items().next().await.unwrap().unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::TimedOut);
    }
}
