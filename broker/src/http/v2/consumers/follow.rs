//! `GET …/records` as a stream: the records of a consumer as they come.
//!
//! Records are read when the connection takes more, and not before, so a slow client costs no memory.
//! One that takes nothing is not using its consumer, which expires. Nothing is committed but by
//! `POST …/offsets`: what was sent may still be on its way.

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
use trimaran_listener::Peer;

use super::read::Reading;
use crate::groups::{ConsumerName, CoordinatorHandle, ReadPlan, ReaderId};
use crate::http::Service;
use crate::http::answer_body::reserve_answer;
use crate::http::app::App;
use crate::http::content_type::EmbeddedFormat;
use crate::http::coordinated::GroupRefusal;
use crate::http::record_stream::StreamFormat;

/// Longest silence of a stream.
const PING_INTERVAL: Duration = Duration::from_secs(10);
/// Bytes of records that are read at a time, softly.
const PIECE_BYTES: usize = 256 * 1024;

/// A stream of a consumer's records.
pub(super) struct Following {
    pub(super) app: Arc<App>,
    pub(super) service: Arc<Service>,
    pub(super) coordinator: CoordinatorHandle,
    pub(super) peer: Peer,
    pub(super) name: ConsumerName,
    pub(super) format: EmbeddedFormat,
    pub(super) items: StreamFormat,
}

/// Where a stream is.
struct At {
    following: Following,
    /// What it may read next, where that is known.
    plan: Option<ReadPlan>,
    reader: ReaderId,
    isolation: Isolation,
    ping_interval: Duration,
    /// The memory of the last piece, until the connection has taken it.
    share: Option<ByteShare>,
    is_over: bool,
}

impl Following {
    /// The answer; it ends when the consumer does.
    pub(super) fn answer(self, plan: ReadPlan) -> Response {
        let session = Duration::from_millis(plan.settings.instance_timeout_ms);
        let kind = self.items.content_type();
        let at = At {
            reader: plan.reader.clone(),
            isolation: plan.settings.isolation,
            plan: Some(plan),
            ping_interval: PING_INTERVAL.min(session / 3),
            share: None,
            is_over: false,
            following: self,
        };
        let body = Body::from_stream(stream::unfold(at, At::next));
        let head = [(CONTENT_TYPE, kind), (CACHE_CONTROL, "no-cache")];
        (head, body).into_response()
    }
}

impl At {
    async fn next(mut self) -> Option<(Result<Bytes, Infallible>, Self)> {
        if self.is_over {
            return None;
        }
        self.share = None;
        let peer = self.following.peer.clone();
        let piece = match peer.while_open(self.read()).await? {
            Ok(piece) => piece,
            Err(refusal) => {
                self.is_over = true;
                self.following.items.end(refusal.reason()).into()
            }
        };
        Some((Ok(piece), self))
    }

    /// The next records; a sign of life when there are none for a while.
    async fn read(&mut self) -> Result<Bytes, GroupRefusal> {
        let Following {
            app,
            service,
            coordinator,
            name,
            format,
            items,
            ..
        } = &self.following;
        let reading = Reading {
            app,
            service,
            coordinator,
            name: name.clone(),
            reader: self.reader.clone(),
            format: *format,
            is_v1: false,
            isolation: self.isolation,
            bytes_max: PIECE_BYTES,
            bytes_min: 1,
            deadline: Instant::now() + self.ping_interval,
        };
        let plan = match self.plan.take() {
            Some(plan) => plan,
            None => reading.plan().await?,
        };
        let (array, array_share) = reading.next_records(plan).await?;
        if array == b"[]" {
            return Ok(Bytes::from_static(items.ping()));
        }
        let piece = items.records(&array)?;
        // The positions have advanced, so the piece must be sent: a commit would otherwise cover records that the
        // client never received. If the budget is exhausted, the array's slightly smaller share stands for it.
        self.share = Some(reserve_answer(&app.answer_budget, piece.len()).unwrap_or(array_share));
        Ok(piece.into())
    }
}
