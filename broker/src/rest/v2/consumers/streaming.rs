//! `GET …/records` as a stream, which delivers a consumer's records as they arrive.
//!
//! Records are read only when the connection can accept more data, so a slow client uses no extra
//! memory. A client that stops reading counts as idle, and its consumer expires. Offsets are
//! committed only by `POST …/offsets`, because records that were sent may still be in transit.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::http::header::{CACHE_CONTROL, CONTENT_TYPE};
use axum::response::{IntoResponse as _, Response};
use bytes::Bytes;
use futures_util::stream;
use tokio::time::Instant;
use trimaran_api::replica::Isolation;
use trimaran_data_plane::byte_budget::ByteShare;
use trimaran_transport::Peer;

use super::read::ConsumerPoll;
use crate::coordinators::groups::{ConsumerName, CoordinatorHandle, ReadPlan, ReaderId};
use crate::response_body::reserve_response;
use crate::rest::Caller;
use crate::rest::app::App;
use crate::rest::content_type::EmbeddedFormat;
use crate::rest::group_forwarding::GroupHttpError;
use crate::rest::record_stream::StreamFormat;

/// Maximum time between two items or keep-alives of a stream.
const PING_INTERVAL: Duration = Duration::from_secs(10);
/// Soft limit on the size of the records in one read, in bytes.
const CHUNK_BYTES: usize = 256 * 1024;

/// A stream of a consumer's records.
pub(super) struct ConsumerStream {
    pub(super) app: Arc<App>,
    pub(super) service: Arc<Caller>,
    pub(super) coordinator: CoordinatorHandle,
    pub(super) peer: Peer,
    pub(super) name: ConsumerName,
    pub(super) format: EmbeddedFormat,
    pub(super) framing: StreamFormat,
}

/// The state of an open stream.
struct StreamState {
    consumer: ConsumerStream,
    /// The plan for the next read, if it is already known.
    plan: Option<ReadPlan>,
    reader: ReaderId,
    isolation: Isolation,
    ping_interval: Duration,
    /// The budget share of the last chunk, held until the connection has accepted it.
    share: Option<ByteShare>,
    is_finished: bool,
}

impl ConsumerStream {
    /// Returns the streaming response, which ends when the consumer is closed.
    pub(super) fn into_stream_response(self, plan: ReadPlan) -> Response {
        let session = Duration::from_millis(plan.settings.instance_timeout_ms);
        let content_type = self.framing.content_type();
        let state = StreamState {
            reader: plan.reader.clone(),
            isolation: plan.settings.isolation,
            plan: Some(plan),
            ping_interval: PING_INTERVAL.min(session / 3),
            share: None,
            is_finished: false,
            consumer: self,
        };
        let body = Body::from_stream(stream::unfold(state, StreamState::next_chunk));
        let response_headers = [(CONTENT_TYPE, content_type), (CACHE_CONTROL, "no-cache")];
        (response_headers, body).into_response()
    }
}

impl StreamState {
    async fn next_chunk(mut self) -> Option<(Result<Bytes, Infallible>, Self)> {
        if self.is_finished {
            return None;
        }
        self.share = None;
        let peer = self.consumer.peer.clone();
        let chunk = match peer.while_open(self.read()).await? {
            Ok(chunk) => chunk,
            Err(error) => {
                self.is_finished = true;
                self.consumer
                    .framing
                    .encode_error(error.as_api_error())
                    .into()
            }
        };
        Some((Ok(chunk), self))
    }

    /// Returns the next records, or a keep-alive if none arrive within the ping interval.
    async fn read(&mut self) -> Result<Bytes, GroupHttpError> {
        let ConsumerStream {
            app,
            service,
            coordinator,
            name,
            format,
            framing,
            ..
        } = &self.consumer;
        let poll = ConsumerPoll {
            app,
            service,
            coordinator,
            name: name.clone(),
            reader: self.reader.clone(),
            format: *format,
            is_v1: false,
            isolation: self.isolation,
            bytes_max: CHUNK_BYTES,
            bytes_min: 1,
            deadline: Instant::now() + self.ping_interval,
        };
        let plan = match self.plan.take() {
            Some(plan) => plan,
            None => poll.next_plan().await?,
        };
        let (array, array_share) = poll.next_records(plan).await?;
        if array == b"[]" {
            return Ok(Bytes::from_static(framing.ping()));
        }
        let chunk = framing.encode_records(&array)?;
        // The positions have advanced, so the chunk must be sent: a commit would otherwise cover records
        // that the client never received. If the budget is exhausted, hold the array's slightly smaller
        // share instead.
        self.share =
            Some(reserve_response(&app.response_budget, chunk.len()).unwrap_or(array_share));
        Ok(chunk.into())
    }
}
