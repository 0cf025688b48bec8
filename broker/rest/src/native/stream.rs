//! [`FollowerStream`]: sends a follower's records as lines or as server-sent events.
//!
//! One event holds records and the cursor after them. A browser discards an incomplete event, so it has either both
//! or neither when it reconnects.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::extract::Request;
use axum::http::{Method, StatusCode, header};
use axum::response::{IntoResponse as _, Response};
use bytes::Bytes;
use futures_util::stream;
use serde_json::json;
use tokio::time::Instant;
use trimaran_api::{ApiError, ErrorBody};
use trimaran_broker_ops::records::follow::{
    BatchLimits, FollowedBatch, Follower, escape_line_separators,
};
use trimaran_broker_ops::response_body::{budgeted_bytes, reserve_response};
use trimaran_broker_ops::{App, ByteBudget, RequestContext};
use trimaran_broker_rest_common::params::records_topic;
use trimaran_transport::Peer;
use trimaran_types::PartitionIndex;
use trimaran_types::limits::REQUEST_RECORDS_MAX;

use crate::record_stream::{StreamFormat, UNBUFFERED};

/// The longest time between two chunks.
const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(10);
/// A soft limit on the size of a batch.
const BATCH_BYTES_MAX: usize = 1024 * 1024;
/// A limit on the records of an event, unless one is larger. With its cursor and its field names, an event then stays
/// below the 64 KiB that Go's scanner accepts.
const EVENT_BYTES_MAX: usize = 63 * 1024;
/// What remains of that limit beside even the longest cursor.
const EVENT_BYTES_MIN: usize = 16 * 1024;
/// A smaller chunk is not charged to the memory for responses. The buffer of its connection bounds those.
const UNCHARGED_BYTES_MAX: usize = 1024;
/// How long a browser waits before it reconnects, and how long if its cursor has reached a gap.
const RETRY_MS: u32 = 1_000;
const GAP_RETRY_MS: u32 = 30_000;

/// An open response.
pub(super) struct FollowerStream {
    app: Arc<App>,
    connection: Peer,
    budget: Arc<ByteBudget>,
    follower: Follower,
    format: StreamFormat,
    /// The number of records after which the stream ends.
    remaining: usize,
    /// The client's limit on the size of an event.
    event_bytes_max: usize,
    /// For how long without a record a stream that has caught up stays open, unless for ever.
    idle_time_max: Option<Duration>,
    last_record_at: Instant,
    /// The cursor and the unavailable partitions that the client knows. The cursor is empty at first.
    sent: (String, Vec<PartitionIndex>),
}

impl FollowerStream {
    pub(super) fn new(
        app: Arc<App>,
        context: &RequestContext,
        follower: Follower,
        format: StreamFormat,
        records_max: Option<usize>,
        event_bytes_max: usize,
        idle_time_max: Option<Duration>,
    ) -> Self {
        Self {
            budget: app.memory.for_responses(&context.principal),
            app,
            connection: context.connection.clone(),
            follower,
            format,
            remaining: records_max.unwrap_or(usize::MAX),
            event_bytes_max,
            idle_time_max,
            last_record_at: Instant::now(),
            sent: (String::new(), Vec::new()),
        }
    }

    pub(super) fn into_response(self) -> Response {
        let format = self.format;
        let chunks = stream::unfold(Box::new(self), |mut stream| async move {
            if stream.remaining == 0 {
                return None;
            }
            let chunk = stream.next_chunk().await.unwrap_or_else(|error| {
                stream.remaining = 0;
                encode_error(stream.format, &error.body).into()
            });
            Some((Ok::<_, Infallible>(chunk), stream))
        });
        (
            [UNBUFFERED],
            records_response(
                format.content_type_with_charset(),
                Body::from_stream(chunks),
            ),
        )
            .into_response()
    }

    async fn next_chunk(&mut self) -> Result<Bytes, ApiError> {
        if self.sent.0.is_empty() {
            return Ok(self.encode(&FollowedBatch::default()).into());
        }
        // A broker that has left the cluster sends its clients to another.
        self.app.ready_ops()?;
        let idle_at = self.idle_time_max.map(|time| self.last_record_at + time);
        let keep_alive_at = Instant::now() + KEEP_ALIVE_INTERVAL;
        let limits = BatchLimits {
            records_max: self.remaining.min(REQUEST_RECORDS_MAX),
            bytes_max: BATCH_BYTES_MAX,
            deadline: keep_alive_at.min(idle_at.unwrap_or(keep_alive_at)),
        };
        let batch = self.follower.next_batch(limits).await?;
        let now = Instant::now();
        self.remaining -= batch.count;
        if batch.count > 0 {
            self.last_record_at = now;
        } else if self.connection.has_closed()
            || (idle_at.is_some_and(|idle_at| now >= idle_at) && self.follower.is_caught_up())
        {
            self.remaining = 0;
        }
        let chunk = Bytes::from(self.encode(&batch));
        if chunk.len() <= UNCHARGED_BYTES_MAX {
            return Ok(chunk);
        }
        let share = reserve_response(&self.budget, chunk.len())?;
        Ok(budgeted_bytes(chunk, share))
    }

    /// Encodes the records and the position after them, or a keep-alive if nothing has changed.
    fn encode(&mut self, batch: &FollowedBatch) -> Vec<u8> {
        let lines = batch.lines.as_slice();
        let position = (
            self.follower.cursor(),
            self.follower.unavailable_partitions(),
        );
        let previous = std::mem::replace(&mut self.sent, position);
        let (cursor, unavailable) = &self.sent;
        let status = || match unavailable.is_empty() {
            true => format!(r#"{{"cursor":"{cursor}"}}"#),
            false => json!({ "cursor": cursor, "unavailable_partitions": unavailable }).to_string(),
        };
        match self.format {
            StreamFormat::Lines if previous == self.sent => b"\n".to_vec(),
            StreamFormat::Lines => [lines, status().as_bytes(), b"\n"].concat(),
            StreamFormat::Events if previous == self.sent => b":\n\n".to_vec(),
            StreamFormat::Events => {
                let mut out = Vec::with_capacity(lines.len() + cursor.len() + 16);
                let bytes_max = EVENT_BYTES_MAX
                    .saturating_sub(cursor.len())
                    .max(EVENT_BYTES_MIN);
                let events = (!lines.is_empty()).then(|| {
                    self.follower
                        .divide(batch, bytes_max.min(self.event_bytes_max))
                });
                for (lines, cursor) in events.into_iter().flatten() {
                    out.extend_from_slice(b"data: ");
                    push_array(&mut out, lines);
                    out.extend_from_slice(b"\nid: ");
                    out.extend_from_slice(cursor.as_bytes());
                    out.extend_from_slice(b"\n\n");
                }
                if lines.is_empty() || previous.1 != *unavailable {
                    let event = format!(
                        "event: cursor\ndata: {}\nid: {cursor}\nretry: {RETRY_MS}\n\n",
                        status()
                    );
                    out.extend_from_slice(event.as_bytes());
                }
                out
            }
        }
    }
}

/// Appends JSON values that each end with a line feed as an array.
pub(super) fn push_array(out: &mut Vec<u8>, lines: &[u8]) {
    out.push(b'[');
    out.extend(
        lines
            .trim_ascii_end()
            .iter()
            .map(|byte| if *byte == b'\n' { b',' } else { *byte }),
    );
    out.push(b']');
}

/// Returns a response with users' records, which no browser may render as a page and no proxy may store.
pub(super) fn records_response(content_type: &'static str, body: Body) -> Response {
    let headers = [
        (header::CONTENT_TYPE, content_type),
        (header::CACHE_CONTROL, "no-store"),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
    ];
    (headers, body).into_response()
}

fn encode_error(format: StreamFormat, error: &ErrorBody) -> Vec<u8> {
    let retry_ms = if error.error_code == u32::from(StatusCode::GONE.as_u16()) {
        GAP_RETRY_MS
    } else {
        RETRY_MS
    };
    let text = match format {
        StreamFormat::Lines => format!("{}\n", json!({ "error": error })),
        StreamFormat::Events => format!(
            "event: error\ndata: {}\nretry: {retry_ms}\n\n",
            json!(error)
        ),
    };
    let mut bytes = text.into_bytes();
    escape_line_separators(&mut bytes, 0);
    bytes
}

/// Returns whether a request opens a stream of events.
pub(crate) fn is_event_source(request: &Request) -> bool {
    request.method() == Method::GET
        && records_topic(request.uri().path()).is_some()
        && StreamFormat::from_accept(request.headers()) == Some(StreamFormat::Events)
}

/// Moves a temporary error or a gap into the stream. After any status but 200, an `EventSource` gives up, and
/// shows its page neither the status nor the body.
pub(crate) fn error_as_event(response: Response) -> Response {
    let status = response.status();
    match response.extensions().get::<Box<ErrorBody>>() {
        Some(error)
            if error.retriable || status.is_server_error() || status == StatusCode::GONE =>
        {
            let mut event = records_response(
                StreamFormat::Events.content_type_with_charset(),
                encode_error(StreamFormat::Events, error).into(),
            );
            if let Some(close) = response.headers().get(header::CONNECTION) {
                event
                    .headers_mut()
                    .insert(header::CONNECTION, close.clone());
            }
            event
        }
        _ => response,
    }
}
