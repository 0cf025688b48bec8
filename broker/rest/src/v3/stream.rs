//! The task of a produce stream, which concurrently reads the body, sends chunks and writes
//! receipts.
//!
//! At most one chunk is in flight. The read-ahead bytes, the records per chunk, the receipts that
//! the client has not read and the idle time are also limited.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use bytes::Bytes;
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use http_body_util::BodyExt as _;
use tokio::sync::mpsc;
use trimaran_api::ApiError;
use trimaran_api::limits::Limit;
use trimaran_broker_ops::{App, ByteShare};
use trimaran_broker_rest_common::{Caller, request_body};
use trimaran_rest_body::v3::{SplitError, Splitter};

use super::chunk::{Chunk, ChunkContext, parse_objects};
use super::receipt::push_error;

/// Maximum number of records in a chunk, and therefore in flight.
const CHUNK_RECORDS_MAX: usize = 1_000;
/// Maximum number of bytes to read ahead while a chunk is in flight.
const READ_AHEAD_BYTES: usize = 3 * 1024 * 1024;
/// How long a stream may stay idle.
const IDLE_TIMEOUT: Duration = Duration::from_secs(15 * 60);
/// How long a client may leave its receipts unread.
const UNREAD_TIMEOUT: Duration = Duration::from_secs(60);

/// One stream of produced records.
pub(super) struct ProduceStream {
    pub(super) app: Arc<App>,
    pub(super) caller: Arc<Caller>,
    pub(super) context: Arc<ChunkContext>,
    pub(super) receipts: mpsc::Sender<Bytes>,
}

/// The input that has been read but not sent yet.
struct StreamInput {
    body: Body,
    share: ByteShare,
    splitter: Splitter,
    objects: VecDeque<Bytes>,
    /// Whether reading the body has finished or been aborted. Buffered bytes may still contain
    /// records.
    is_body_finished: bool,
    /// The error that aborted reading the body, if any.
    read_error: Option<ApiError>,
    /// Whether no more records will be split off.
    is_ended: bool,
    /// The error to send after the last receipt.
    final_error: Option<ApiError>,
    saw_records: bool,
}

impl ProduceStream {
    /// Runs until the body ends, the stream fails, or the client disconnects.
    pub(super) async fn run(self, body: Body) {
        let text_bytes_max = self.context.topic.record_text_bytes_max();
        let mut input = StreamInput {
            body,
            share: self
                .app
                .memory
                .for_bodies(&self.caller.context.principal)
                .share(),
            splitter: Splitter::new(
                text_bytes_max.min(
                    self.app
                        .memory
                        .for_bodies(&self.caller.context.principal)
                        .capacity(),
                ),
            ),
            objects: VecDeque::new(),
            is_body_finished: false,
            read_error: None,
            is_ended: false,
            final_error: None,
            saw_records: false,
        };
        let mut chunk: Option<BoxFuture<'static, Vec<u8>>> = None;
        loop {
            if chunk.is_none() {
                chunk = self.next_chunk(&mut input).await;
            }
            if chunk.is_none() && input.is_ended && input.objects.is_empty() {
                break;
            }
            tokio::select! {
                () = self.receipts.closed() => return,
                receipts = await_in_flight(&mut chunk), if chunk.is_some() => {
                    chunk = None;
                    input.share.shrink_to(input.pending_bytes());
                    if !self.write(receipts).await {
                        return;
                    }
                }
                () = input.read(), if input.can_read(chunk.is_some()) => {}
            }
        }
        if !input.saw_records && input.final_error.is_none() {
            input.final_error = Some(empty_body());
        }
        if let Some(error) = input.final_error {
            let mut out = Vec::new();
            push_error(&mut out, error);
            self.write(out).await;
        }
    }

    /// Starts sending the buffered records, if there are any.
    async fn next_chunk(&self, input: &mut StreamInput) -> Option<BoxFuture<'static, Vec<u8>>> {
        input.split_records(CHUNK_RECORDS_MAX);
        let count = input.objects.len().min(CHUNK_RECORDS_MAX);
        if count == 0 {
            return None;
        }
        let objects: Vec<Bytes> = input.objects.drain(..count).collect();
        let (records, syntax_error) = parse_objects(&objects);
        let prepared = Chunk::prepare(&self.caller, &self.context, records).await;
        if let Some(error) = prepared.as_ref().err().cloned().or(syntax_error) {
            input.stop(Some(error));
            input.objects.clear();
        }
        let chunk = prepared.ok()?;
        let caller = Arc::clone(&self.caller);
        let context = Arc::clone(&self.context);
        let sending = async move { chunk.send(&caller, &context).await.0 };
        Some(sending.boxed())
    }

    /// Passes receipts to the client. Returns false if the client has disconnected or has stopped
    /// reading.
    async fn write(&self, receipts: Vec<u8>) -> bool {
        if receipts.is_empty() {
            return true;
        }
        let sending = self.receipts.send(Bytes::from(receipts));
        matches!(
            tokio::time::timeout(UNREAD_TIMEOUT, sending).await,
            Ok(Ok(()))
        )
    }
}

async fn await_in_flight(chunk: &mut Option<BoxFuture<'static, Vec<u8>>>) -> Vec<u8> {
    match chunk {
        Some(chunk) => chunk.await,
        None => std::future::pending().await,
    }
}

impl StreamInput {
    fn pending_bytes(&self) -> usize {
        let objects: usize = self.objects.iter().map(Bytes::len).sum();
        objects + self.splitter.buffered_bytes()
    }

    /// Returns whether more of the body may be read now. If no chunk is in flight, the buffer holds
    /// only an incomplete record, whose size the splitter limits.
    fn can_read(&self, is_sending: bool) -> bool {
        !self.is_body_finished && (!is_sending || self.pending_bytes() < READ_AHEAD_BYTES)
    }

    /// Reads the next frame of the body.
    async fn read(&mut self) {
        let failure = match tokio::time::timeout(IDLE_TIMEOUT, self.body.frame()).await {
            Ok(Some(Ok(frame))) => match frame.into_data() {
                Ok(data) if self.share.grow(data.len()) => {
                    self.splitter.push(&data);
                    return;
                }
                Ok(_) => {
                    let message = "queued.max.request.bytes is exhausted by other requests; try again in a \
                         moment";
                    Limit::RequestMemory.report(message);
                    Some(ApiError::throttled(message))
                }
                // Ignore trailers.
                Err(_) => return,
            },
            Ok(Some(Err(error))) => Some(request_body::into_api_error(error)),
            Ok(None) => None,
            Err(_) => {
                let message = "Streaming connection open for longer than allowed without a record";
                Some(ApiError::new(408, message))
            }
        };
        self.is_body_finished = true;
        self.read_error = failure;
    }

    /// Splits records off the buffer until `count` of them are queued or more input is needed.
    fn split_records(&mut self, count: usize) {
        while !self.is_ended && self.objects.len() < count {
            match self.splitter.next_object() {
                Ok(Some(object)) => {
                    self.saw_records = true;
                    self.objects.push_back(object);
                }
                Ok(None) if self.is_body_finished => {
                    let trailing_error =
                        || self.splitter.finish().err().map(split_error_to_api_error);
                    let final_error = self.read_error.take().or_else(trailing_error);
                    self.stop(final_error);
                }
                Ok(None) => return,
                Err(error) => self.stop(Some(split_error_to_api_error(error))),
            }
        }
    }

    fn stop(&mut self, final_error: Option<ApiError>) {
        self.is_body_finished = true;
        self.is_ended = true;
        self.final_error = self.final_error.take().or(final_error);
    }
}

pub(super) fn split_error_to_api_error(error: SplitError) -> ApiError {
    let code = match error {
        SplitError::TooLong { .. } => {
            Limit::RequestSize.report(error);
            413
        }
        SplitError::NoObject { .. } | SplitError::Truncated => 400,
    };
    ApiError::new(code, error.to_string())
}

/// Returns Confluent's error for a stream without records.
pub(super) fn empty_body() -> ApiError {
    ApiError::new(
        42206,
        "Payload error. Request body is empty. Data is required.",
    )
}
