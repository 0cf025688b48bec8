//! [`Fetch`]: a decoded Fetch request.

use std::collections::BTreeMap;
use std::time::Duration;

use trimaran_api::replica::Isolation;
use trimaran_types::limits::{LONG_POLL_MS_MAX, READ_BYTES_MAX};

use crate::kafka::records::leader_epoch::NO_EPOCH;
use crate::kafka::topic_ref::TopicRef;
use crate::kafka::{DecodeError, Reader, Request};

/// The maximum size of the records in one response, even if the client requests more. It allows
/// eight full reads.
const RESPONSE_BYTES_MAX: usize = 8 * READ_BYTES_MAX;

/// The replica id of an ordinary consumer.
pub(in crate::kafka) const CONSUMER_ID: i32 = -1;
/// The replica id with which Kafka copies a log between two directories of one broker.
const FUTURE_REPLICA_ID: i32 = -3;
/// The tag of the field that holds the replica id from version 15.
const REPLICA_STATE_TAG: u32 = 1;

/// A decoded Fetch request.
pub(super) struct Fetch {
    pub(super) version: i16,
    /// A broker id if the client claims to be a follower; otherwise negative.
    pub(super) replica_id: i32,
    pub(super) wait: Duration,
    pub(super) bytes_min: usize,
    pub(super) bytes_max: usize,
    pub(super) isolation: Isolation,
    /// False if the request has an unknown isolation level.
    pub(super) has_valid_isolation: bool,
    pub(super) session: SessionAction,
    /// The partitions to fetch. An incremental fetch lists only those that are new or have changed.
    pub(super) topics: Vec<(TopicRef, Vec<FetchPosition>)>,
    /// The partitions to remove from the session.
    pub(super) forgotten: Vec<(TopicRef, Vec<i32>)>,
}

impl Fetch {
    /// Whether only the leader may serve this request. Consumers may read from followers from version 11.
    pub(super) const fn needs_leader(&self) -> bool {
        self.replica_id >= 0 || (self.version < 11 && self.replica_id != FUTURE_REPLICA_ID)
    }
}

/// The position and size limit for fetching one partition.
#[derive(Debug, Clone)]
pub(super) struct FetchPosition {
    pub(super) partition: i32,
    pub(super) current_leader_epoch: i32,
    pub(super) offset: i64,
    /// The epoch of the record before `offset`, if the client asks for a divergence check.
    pub(super) last_fetched_epoch: i32,
    pub(super) bytes_max: usize,
}

/// The effect of a fetch on its connection's fetch session.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum SessionAction {
    /// Uses no session, and closes the session with the id `closes`.
    Sessionless { closes: i32 },
    /// Creates a new session, replacing the current one.
    Create,
    /// Continues the session with an incremental fetch.
    Continue { id: i32, epoch: i32 },
}

pub(super) fn read(mut request: Request) -> Result<Fetch, DecodeError> {
    let (version, body) = (request.version, &mut request.body);
    let mut replica_id = if version < 15 {
        body.i32()?
    } else {
        CONSUMER_ID
    };
    let wait_ms = u64::try_from(body.i32()?).unwrap_or(0);
    let bytes_min = byte_count(body.i32()?);
    let bytes_max = byte_count(body.i32()?).min(RESPONSE_BYTES_MAX);
    let isolation = decode_isolation(body.i8()?);
    let (mut session, mut forgotten) = (SessionAction::Sessionless { closes: 0 }, Vec::new());
    if version >= 7 {
        session = match (body.i32()?, body.i32()?) {
            (closes, -1) => SessionAction::Sessionless { closes },
            (_, 0) => SessionAction::Create,
            (id, epoch) => SessionAction::Continue { id, epoch },
        };
    }
    let topics = body.array(|body| {
        let topic = TopicRef::read(body, version >= 13)?;
        let partitions = body.array(|body| read_position(body, version))?;
        body.tags()?;
        Ok((topic, partitions))
    })?;
    if version >= 7 {
        forgotten = body.structs(|body| {
            let topic = TopicRef::read(body, version >= 13)?;
            Ok((topic, body.array(Reader::i32)?))
        })?;
    }
    if version >= 11 {
        let _rack = body.string()?;
    }
    if let Some(mut replica_state) = body.tagged_field(REPLICA_STATE_TAG)?
        && version >= 15
    {
        replica_id = replica_state.i32()?;
    }
    // The isolation level applies only to consumers.
    let is_consumer = replica_id < 0 && replica_id != FUTURE_REPLICA_ID;
    Ok(Fetch {
        version,
        replica_id,
        wait: Duration::from_millis(wait_ms.min(LONG_POLL_MS_MAX)),
        // A minimum above the maximum could never be reached.
        bytes_min: bytes_min.min(bytes_max.max(1)),
        bytes_max,
        isolation: isolation
            .filter(|_| is_consumer)
            .unwrap_or(Isolation::ReadUncommitted),
        has_valid_isolation: isolation.is_some(),
        session,
        topics: without_duplicates(topics),
        forgotten,
    })
}

/// Keeps one entry for each partition, at its first position and with its last values, and drops empty topics.
fn without_duplicates(
    mut topics: Vec<(TopicRef, Vec<FetchPosition>)>,
) -> Vec<(TopicRef, Vec<FetchPosition>)> {
    let mut positions: BTreeMap<&TopicRef, BTreeMap<i32, (usize, usize)>> = BTreeMap::new();
    let mut distinct: Vec<Vec<FetchPosition>> = vec![Vec::new(); topics.len()];
    for (entry, (topic, partitions)) in topics.iter().enumerate() {
        let positions = positions.entry(topic).or_default();
        for from in partitions {
            let end = (entry, distinct[entry].len());
            let (entry, position) = *positions.entry(from.partition).or_insert(end);
            match distinct[entry].get_mut(position) {
                Some(first) => first.clone_from(from),
                None => distinct[entry].push(from.clone()),
            }
        }
    }
    for ((_, partitions), distinct) in topics.iter_mut().zip(distinct) {
        *partitions = distinct;
    }
    topics.retain(|(_, partitions)| !partitions.is_empty());
    topics
}

/// Decodes `isolation.level`; `None` if the level is unknown.
pub(in crate::kafka) const fn decode_isolation(level: i8) -> Option<Isolation> {
    match level {
        0 => Some(Isolation::ReadUncommitted),
        1 => Some(Isolation::ReadCommitted),
        _ => None,
    }
}

fn read_position(body: &mut Reader, version: i16) -> Result<FetchPosition, DecodeError> {
    let partition = body.i32()?;
    // Any negative epoch means that there is none.
    let current_leader_epoch = if version >= 9 {
        body.i32()?.max(NO_EPOCH)
    } else {
        NO_EPOCH
    };
    let offset = body.i64()?;
    let last_fetched_epoch = if version >= 12 {
        body.i32()?.max(NO_EPOCH)
    } else {
        NO_EPOCH
    };
    if version >= 5 {
        let _log_start = body.i64()?;
    }
    let bytes_max = byte_count(body.i32()?);
    body.tags()?;
    Ok(FetchPosition {
        partition,
        current_leader_epoch,
        offset,
        last_fetched_epoch,
        bytes_max,
    })
}

/// Converts a byte count from the wire, treating negative values as 0.
fn byte_count(bytes: i32) -> usize {
    usize::try_from(bytes).unwrap_or(0)
}
