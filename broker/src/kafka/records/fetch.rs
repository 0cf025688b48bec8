//! `Fetch` (1): long-polls many partitions and returns their record batches as stored in the log.
//!
//! Batches are always sent whole, and the client skips the records before its fetch offset.

mod admission;
mod partition_data;
mod request;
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

use super::leader_epoch::check_epoch;
use crate::kafka::topic_ref::TopicRef;
use crate::kafka::{Context, NoResponse, Request, WithMemoryShare, Writer, to_kafka_error};
use admission::{DivergingEpoch, admit_all, out_of_range_error};
use partition_data::FetchedPartition;
pub(super) use request::{CONSUMER_ID, decode_isolation};
use request::{Fetch, FetchPosition};
pub(in crate::kafka) use session::Session;

/// A response may use at most the free response memory divided by this. A slow client holds its
/// response in memory, so this leaves memory for other clients however many are slow.
const FREE_MEMORY_DIVISOR: usize = 16;

/// The session id of a sessionless fetch.
const NO_SESSION: i32 = 0;

/// The delay before reading again when a fetch is still below its minimum size, so that small
/// appends accumulate.
const GATHER_PAUSE: Duration = Duration::from_millis(5);

/// Pause before partitions in a stalled log directory are read again.
const STALLED_PAUSE: Duration = Duration::from_millis(50);

/// The state of one requested partition, including the result of its latest read.
struct PartitionFetch {
    id: Result<TopicIdPartition, KafkaError>,
    params: FetchPosition,
    result: Result<FetchedPartition, KafkaError>,
    /// Set instead of reading records if the client's log has diverged from this one.
    diverging: Option<DivergingEpoch>,
    /// The offset after the records that were last read.
    next_offset: Offset,
    /// The last read was abandoned because the partition's log directory is stalled.
    is_stalled: bool,
}

impl PartitionFetch {
    fn has_records(&self) -> bool {
        self.result.as_ref().is_ok_and(|result| result.bytes() > 0)
    }

    /// Discards the records that were read, and returns whether there were any.
    fn discard_records(&mut self) -> bool {
        let Ok(result) = &mut self.result else {
            return false;
        };
        let end = result.end();
        self.next_offset = end.unwrap_or(Offset(self.params.offset));
        result.discard_records();
        end.is_some()
    }
}

pub(super) async fn handle(
    context: &Context,
    request: Request,
    reply: &mut Writer,
) -> Result<WithMemoryShare<()>, NoResponse> {
    let mut fetch = request::read(request)?;
    if !fetch.has_valid_isolation {
        response::write_invalid_isolation(reply, &fetch);
        return Ok(().into());
    }
    let budget = &context.app.fetch_session_budget;
    let session = Session::resolve(&mut context.fetch_session.lock(), &mut fetch, budget);
    let mut session = match session {
        Ok(session) => session,
        Err(error) => {
            response::write_error(reply, fetch.version, error);
            return Ok(().into());
        }
    };
    let image = context.ops.image();
    let mut topics: Vec<(TopicRef, Vec<PartitionFetch>)> = std::mem::take(&mut fetch.topics)
        .into_iter()
        .map(|(topic, partitions)| {
            let partition_fetches = partitions
                .iter()
                .map(|params| new_partition_fetch(&image, &topic, params));
            let partition_fetches = partition_fetches.collect();
            (topic, partition_fetches)
        })
        .collect();
    let mut deadline = Instant::now() + fetch.wait;
    let share = loop {
        let mut share = context.app.response_budget.share();
        let mut partition_fetches: Vec<&mut PartitionFetch> =
            topics.iter_mut().flat_map(|topic| &mut topic.1).collect();
        admit_all(context, &mut partition_fetches, &fetch).await;
        let is_complete = read_all(context, &mut partition_fetches, &fetch, &mut share).await;
        if is_complete || Instant::now() >= deadline {
            break share;
        }
        // A waiting fetch holds no memory. It discards its records and reads them again together
        // with newer ones.
        let mut had_records = false;
        for partition_fetch in &mut partition_fetches {
            had_records |= partition_fetch.discard_records();
        }
        drop(share);
        let wait_for_more = async {
            wait_for_records(context, &partition_fetches, fetch.isolation, deadline).await;
            if had_records {
                tokio::time::sleep_until(deadline.min(Instant::now() + GATHER_PAUSE)).await;
            }
        };
        if context.peer.while_open(wait_for_more).await.is_none() {
            // The client has half-closed the connection, so respond with the records that are
            // available now.
            deadline = Instant::now();
        }
    };
    for partition_fetch in topics.iter().flat_map(|topic| &topic.1) {
        if let Ok(result) = &partition_fetch.result {
            context
                .app
                .metrics
                .fetched(result.record_count(), result.bytes());
        }
    }
    if let Some(session) = &mut session {
        session.retain_changed(&mut topics);
    }
    let session_id = session.as_ref().map_or(NO_SESSION, Session::id);
    if session.is_some() {
        *context.fetch_session.lock() = session;
    }
    response::write(context, reply, &fetch, session_id, &topics);
    Ok(WithMemoryShare {
        response: (),
        share: Some(share),
    })
}

fn new_partition_fetch(
    image: &MetadataImage,
    topic: &TopicRef,
    params: &FetchPosition,
) -> PartitionFetch {
    let id = topic.partition(image, params.partition);
    PartitionFetch {
        id,
        params: params.clone(),
        result: id.map(|_| FetchedPartition::EMPTY),
        diverging: None,
        next_offset: Offset(params.offset),
        is_stalled: false,
    }
}

/// Reads all partitions within the size limits, and returns whether the response should be sent
/// now.
async fn read_all(
    context: &Context,
    partition_fetches: &mut [&mut PartitionFetch],
    fetch: &Fetch,
    share: &mut ByteShare,
) -> bool {
    let free_bytes = context.app.response_budget.free_bytes();
    let response_bytes_max = fetch.bytes_max.min(free_bytes / FREE_MEMORY_DIVISOR);
    let mut bytes = 0;
    let mut is_complete = partition_fetches.is_empty();
    for partition_fetch in partition_fetches {
        let (Ok(id), None) = (partition_fetch.id, partition_fetch.diverging) else {
            is_complete = true;
            continue;
        };
        let remaining_bytes = response_bytes_max.saturating_sub(bytes);
        let bytes_max = partition_fetch.params.bytes_max.min(remaining_bytes);
        // The first batch of a response is sent whatever its size, so that the consumer can make
        // progress.
        let (is_first, has_capacity) = (bytes == 0, bytes == 0 || bytes_max > 0);
        let query = immediate_query(&partition_fetch.params, bytes_max.max(1), fetch.isolation);
        let read_bytes = unless_stalled(context, id, async {
            if is_first {
                FetchedPartition::read_within_budget(context, id, query, share).await
            } else if has_capacity {
                FetchedPartition::read(context, id, query).await
            } else {
                FetchedPartition::offsets_only(context, id)
            }
        });
        let result = read_bytes.await;
        partition_fetch.is_stalled = result.is_none();
        let result = result.unwrap_or_else(|| {
            share.shrink_to(bytes);
            FetchedPartition::offsets_only(context, id)
        });
        let result = result.map_err(|error| to_kafka_error(&error));
        let current_epoch = partition_fetch.params.current_leader_epoch;
        partition_fetch.result = match result {
            Err(KafkaError::OffsetOutOfRange) => {
                Err(out_of_range_error(context, id, current_epoch, fetch))
            }
            result => result.and_then(|result| check_read_epoch(result, current_epoch)),
        };
        let Ok(result) = &mut partition_fetch.result else {
            // Release the memory of records that failed the epoch check. Otherwise fetches could
            // deadlock, each waiting for memory that another holds.
            share.shrink_to(bytes);
            is_complete = true;
            continue;
        };
        let read_bytes = result.bytes();
        if !is_first && (read_bytes > remaining_bytes || !share.grow(read_bytes)) {
            result.discard_records();
            is_complete = true;
        }
        bytes += result.bytes();
        is_complete |= result.has_more_records(fetch.isolation)
            || !has_capacity
                && result.is_visible(Offset(partition_fetch.params.offset), fetch.isolation);
    }
    is_complete || bytes >= fetch.bytes_min
}

/// The result of `read`, or `None` if it has to wait for a stalled log directory. The response then carries no records
/// for this partition, so that those from other directories are not held up. The abandoned read still fills the page
/// cache for the next attempt.
async fn unless_stalled<T>(
    context: &Context,
    id: TopicIdPartition,
    read_bytes: impl Future<Output = T>,
) -> Option<T> {
    // Created only if the read is not ready at once.
    let stalled = async { context.ops.router().local().directory_stalled(id).await };
    tokio::select! {
        biased;
        result = read_bytes => Some(result),
        () = stalled => None,
    }
}

/// Builds a read query that does not wait.
fn immediate_query(params: &FetchPosition, bytes_max: usize, isolation: Isolation) -> ReadQuery {
    ReadQuery {
        offset: Offset(params.offset),
        bytes_max,
        bytes_min: 1,
        wait_ms: 0,
        isolation,
    }
}

/// Fails a read whose client knows a different leader epoch (KIP-320).
fn check_read_epoch(
    result: FetchedPartition,
    current_epoch: i32,
) -> Result<FetchedPartition, KafkaError> {
    check_epoch(current_epoch, result.bounds.leader_epoch).map(|()| result)
}

/// Waits until a partition has records beyond those already read, a replica's role changes, or the
/// deadline passes.
async fn wait_for_records(
    context: &Context,
    partition_fetches: &[&mut PartitionFetch],
    isolation: Isolation,
    deadline: Instant,
) {
    let wait = deadline.saturating_duration_since(Instant::now());
    let wait_ms = u64::try_from(wait.as_millis()).unwrap_or(LONG_POLL_MS_MAX) + 1;
    let local = context.ops.router().local();
    let waits = partition_fetches.iter().filter_map(|partition_fetch| {
        let id = partition_fetch
            .id
            .ok()
            .filter(|_| partition_fetch.result.is_ok() && !partition_fetch.is_stalled)?;
        let query = ReadQuery {
            offset: partition_fetch.next_offset,
            wait_ms,
            ..immediate_query(&partition_fetch.params, 1, isolation)
        };
        Some(local.read_replica(id, query))
    });
    let waits: Vec<_> = waits.collect();
    let until = if partition_fetches
        .iter()
        .any(|partition_fetch| partition_fetch.is_stalled)
    {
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
