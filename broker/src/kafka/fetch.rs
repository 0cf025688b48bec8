//! `Fetch` (1): record batches, as they lie in the log, by long poll over many partitions.
//!
//! A batch is always sent whole: the client skips what lies before its offset.

mod admission;
mod asked;
mod found;
mod response;
mod session;

use std::time::Duration;

use futures_util::future::select_all;
use tokio::time::Instant;
use trimaran_api::replica::{Isolation, ReadQuery};
use trimaran_data_plane::byte_budget::ByteShare;
use trimaran_metadata::MetadataImage;
use trimaran_types::limits::LONG_POLL_MS_MAX;
use trimaran_types::{KafkaError, Offset, TopicIdPartition};

use super::Answer;
use super::context::Context;
use super::leader_epoch::check_epoch;
use super::refusal::for_kafka_clients;
use super::request::Request;
use super::topics::Named;
use super::wire::Writer;
use admission::{DivergingEpoch, admit_all, out_of_range_error};
pub(super) use asked::{CONSUMER_ID, isolation_of};
use asked::{Fetch, StartAt};
use found::Found;
pub(super) use session::Session;

/// One answer takes this part of the free memory for answers at most. A client that reads slowly keeps its own there:
/// however many do, there is room for others.
const SHARE_OF_FREE: usize = 16;

/// The session id of a fetch that has none.
const NO_SESSION: i32 = 0;

/// Pause before too few records are read again with those that have come: an append may bring few of them.
const GATHER_PAUSE: Duration = Duration::from_millis(5);

/// Pause before partitions in a stalled log directory are read again.
const STALLED_PAUSE: Duration = Duration::from_millis(50);

/// A partition that exists, with what was found there at last.
struct Place {
    id: Result<TopicIdPartition, KafkaError>,
    from: StartAt,
    found: Result<Found, KafkaError>,
    /// Set instead of reading records if the client's log has diverged from this one.
    diverging: Option<DivergingEpoch>,
    /// Behind the records that were found.
    next: Offset,
    /// The last read was abandoned because the partition's log directory is stalled.
    is_stalled: bool,
}

impl Place {
    fn has_records(&self) -> bool {
        self.found.as_ref().is_ok_and(|found| found.bytes() > 0)
    }

    /// Gives up the records that were found; whether there were any.
    fn leave_records(&mut self) -> bool {
        let Ok(found) = &mut self.found else {
            return false;
        };
        let end = found.end();
        self.next = end.unwrap_or(Offset(self.from.offset));
        found.leave_records();
        end.is_some()
    }
}

pub(super) async fn answer(context: &Context, request: Request, reply: &mut Writer) -> Answer {
    let mut fetch = asked::read(request)?;
    if !fetch.has_valid_isolation {
        response::write_invalid_isolation(reply, &fetch);
        return Ok(());
    }
    let budget = &context.app.fetch_session_budget;
    let session = Session::after(&mut context.fetch_session.lock(), &mut fetch, budget);
    let mut session = match session {
        Ok(session) => session,
        Err(error) => {
            response::write_error(reply, fetch.version, error);
            return Ok(());
        }
    };
    let image = context.service.image();
    let mut topics: Vec<(Named, Vec<Place>)> = std::mem::take(&mut fetch.topics)
        .into_iter()
        .map(|(topic, partitions)| {
            let places = partitions.iter().map(|from| place(&image, &topic, from));
            let places = places.collect();
            (topic, places)
        })
        .collect();
    let mut deadline = Instant::now() + fetch.wait;
    loop {
        let mut share = context.app.answer_budget.share();
        let mut places: Vec<&mut Place> =
            topics.iter_mut().flat_map(|topic| &mut topic.1).collect();
        admit_all(context, &mut places, &fetch).await;
        let is_enough = read_all(context, &mut places, &fetch, &mut share).await;
        if is_enough || Instant::now() >= deadline {
            reply.keep(share);
            break;
        }
        // Who waits holds no memory: too few records are read again with those that come.
        let mut gathers = false;
        for place in &mut places {
            gathers |= place.leave_records();
        }
        drop(share);
        let news = async {
            news(context, &places, fetch.isolation, deadline).await;
            if gathers {
                tokio::time::sleep_until(deadline.min(Instant::now() + GATHER_PAUSE)).await;
            }
        };
        if context.peer.while_open(news).await.is_none() {
            // Half closed: it gets what is there.
            deadline = Instant::now();
        }
    }
    for place in topics.iter().flat_map(|topic| &topic.1) {
        if let Ok(found) = &place.found {
            context.app.metrics.fetched(found.count(), found.bytes());
        }
    }
    if let Some(session) = &mut session {
        session.keep_news(&mut topics);
    }
    let session_id = session.as_ref().map_or(NO_SESSION, Session::id);
    if session.is_some() {
        *context.fetch_session.lock() = session;
    }
    response::write(context, reply, &fetch, session_id, &topics);
    Ok(())
}

fn place(image: &MetadataImage, topic: &Named, from: &StartAt) -> Place {
    let id = topic.partition(image, from.partition);
    Place {
        id,
        from: from.clone(),
        found: id.map(|_| Found::NOTHING),
        diverging: None,
        next: Offset(from.offset),
        is_stalled: false,
    }
}

/// Reads what is there, within the bounds; whether that is an answer already.
async fn read_all(
    context: &Context,
    places: &mut [&mut Place],
    fetch: &Fetch,
    share: &mut ByteShare,
) -> bool {
    let free_bytes = context.app.answer_budget.free_bytes();
    let answer_bytes_max = fetch.bytes_max.min(free_bytes / SHARE_OF_FREE);
    let mut bytes = 0;
    let mut is_enough = places.is_empty();
    for place in places {
        let (Ok(id), None) = (place.id, place.diverging) else {
            is_enough = true;
            continue;
        };
        let left = answer_bytes_max.saturating_sub(bytes);
        let bytes_max = place.from.bytes_max.min(left);
        // The first batch of an answer is sent however large it is, so that its reader gets past it.
        let (is_first, has_room) = (bytes == 0, bytes == 0 || bytes_max > 0);
        let query = query(&place.from, bytes_max.max(1), fetch.isolation);
        let read = unless_stalled(context, id, async {
            if is_first {
                Found::read_when_free(context, id, query, share).await
            } else if has_room {
                Found::read(context, id, query).await
            } else {
                Found::bounds(context, id)
            }
        });
        let found = read.await;
        place.is_stalled = found.is_none();
        let found = found.unwrap_or_else(|| {
            share.shrink_to(bytes);
            Found::bounds(context, id)
        });
        let found = found.map_err(|error| for_kafka_clients(&error));
        let known_epoch = place.from.known_epoch;
        place.found = match found {
            Err(KafkaError::OffsetOutOfRange) => {
                Err(out_of_range_error(context, id, known_epoch, fetch))
            }
            found => found.and_then(|found| in_epoch(found, known_epoch)),
        };
        let Ok(found) = &mut place.found else {
            // What was read for who knows another epoch is not sent. Kept, its room would be missing here and
            // elsewhere, until each waits for the other's.
            share.shrink_to(bytes);
            is_enough = true;
            continue;
        };
        let read = found.bytes();
        if !is_first && (read > left || !share.grow(read)) {
            found.leave_records();
            is_enough = true;
        }
        bytes += found.bytes();
        is_enough |= found.has_more_behind(fetch.isolation)
            || !has_room && found.has(Offset(place.from.offset), fetch.isolation);
    }
    is_enough || bytes >= fetch.bytes_min
}

/// The result of `read`, or `None` if it has to wait for a stalled log directory. The response then carries no records
/// for this partition, so that those from other directories are not held up. The abandoned read still fills the page
/// cache for the next attempt.
async fn unless_stalled<T>(
    context: &Context,
    id: TopicIdPartition,
    read: impl Future<Output = T>,
) -> Option<T> {
    // Created only if the read is not ready at once.
    let stalled = async { context.service.router().local().directory_stalled(id).await };
    tokio::select! {
        biased;
        result = read => Some(result),
        () = stalled => None,
    }
}

/// A read that does not wait.
fn query(from: &StartAt, bytes_max: usize, isolation: Isolation) -> ReadQuery {
    ReadQuery {
        offset: Offset(from.offset),
        bytes_max,
        bytes_min: 1,
        wait_ms: 0,
        isolation,
    }
}

/// Fails a read whose client knows a different leader epoch (KIP-320).
fn in_epoch(found: Found, known: i32) -> Result<Found, KafkaError> {
    check_epoch(known, found.bounds.leader_epoch).map(|()| found)
}

/// Waits until one of the partitions has more than was found there, or is led by another broker.
async fn news(context: &Context, places: &[&mut Place], isolation: Isolation, deadline: Instant) {
    let wait = deadline.saturating_duration_since(Instant::now());
    let wait_ms = u64::try_from(wait.as_millis()).unwrap_or(LONG_POLL_MS_MAX) + 1;
    let local = context.service.router().local();
    let waits = places.iter().filter_map(|place| {
        let id = place
            .id
            .ok()
            .filter(|_| place.found.is_ok() && !place.is_stalled)?;
        let query = ReadQuery {
            offset: place.next,
            wait_ms,
            ..query(&place.from, 1, isolation)
        };
        Some(local.read_replica(id, query))
    });
    let waits: Vec<_> = waits.collect();
    let until = if places.iter().any(|place| place.is_stalled) {
        deadline.min(Instant::now() + STALLED_PAUSE)
    } else {
        deadline
    };
    if waits.is_empty() {
        tokio::time::sleep_until(until).await;
    } else {
        // A read can outlast its own wait if the disk hangs.
        drop(tokio::time::timeout_at(until, select_all(waits)).await);
    }
}
