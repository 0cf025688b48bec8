//! [`Fetch`]: what a client asks for, out of the bytes of its request.

use std::collections::BTreeMap;
use std::time::Duration;

use trimaran_api::replica::Isolation;
use trimaran_types::limits::{LONG_POLL_MS_MAX, READ_BYTES_MAX};

use crate::kafka::leader_epoch::NO_EPOCH;
use crate::kafka::topics::Named;
use crate::kafka::{Malformed, Reader, Request};

/// Most bytes of records in one answer, over which a client may ask for more: enough for eight full reads.
const ANSWER_BYTES_MAX: usize = 8 * READ_BYTES_MAX;

/// The replica id of an ordinary consumer.
pub(in crate::kafka) const CONSUMER_ID: i32 = -1;
/// The replica id with which Kafka copies a log between two directories of one broker.
const FUTURE_REPLICA_ID: i32 = -3;
/// The tag of the field that holds the replica id from version 15.
const REPLICA_STATE_TAG: u32 = 1;

/// What a client asks for.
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
    pub(super) session: SessionStep,
    /// In a session that goes on, those that are new or have changed.
    pub(super) topics: Vec<(Named, Vec<StartAt>)>,
    /// Partitions that leave the session.
    pub(super) forgotten: Vec<(Named, Vec<i32>)>,
}

impl Fetch {
    /// Whether only the leader may serve this request. Consumers may read from followers from version 11.
    pub(super) const fn needs_leader(&self) -> bool {
        self.replica_id >= 0 || (self.version < 11 && self.replica_id != FUTURE_REPLICA_ID)
    }
}

/// Where a client wants to go on.
#[derive(Debug, Clone)]
pub(super) struct StartAt {
    pub(super) partition: i32,
    pub(super) known_epoch: i32,
    pub(super) offset: i64,
    /// The epoch of the record before `offset`, if the client asks for a divergence check.
    pub(super) last_fetched_epoch: i32,
    pub(super) bytes_max: usize,
}

/// What a fetch does to the session of its connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum SessionStep {
    /// It uses no session, and closes the one with this id.
    Without { closes: i32 },
    /// It begins another one.
    Begins,
    /// It is the next of this one.
    GoesOn { id: i32, epoch: i32 },
}

pub(super) fn read(mut request: Request) -> Result<Fetch, Malformed> {
    let (version, body) = (request.version, &mut request.body);
    let mut replica_id = if version < 15 {
        body.i32()?
    } else {
        CONSUMER_ID
    };
    let wait_ms = u64::try_from(body.i32()?).unwrap_or(0);
    let bytes_min = size(body.i32()?);
    let bytes_max = size(body.i32()?).min(ANSWER_BYTES_MAX);
    let isolation = isolation_of(body.i8()?);
    let (mut session, mut forgotten) = (SessionStep::Without { closes: 0 }, Vec::new());
    if version >= 7 {
        session = match (body.i32()?, body.i32()?) {
            (closes, -1) => SessionStep::Without { closes },
            (_, 0) => SessionStep::Begins,
            (id, epoch) => SessionStep::GoesOn { id, epoch },
        };
    }
    let topics = body.array(|body| {
        let topic = Named::read(body, version >= 13)?;
        let partitions = body.array(|body| read_from(body, version))?;
        body.tags()?;
        Ok((topic, partitions))
    })?;
    if version >= 7 {
        forgotten = body.structs(|body| {
            let topic = Named::read(body, version >= 13)?;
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
        // More than there is room for never comes together.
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
fn without_duplicates(mut topics: Vec<(Named, Vec<StartAt>)>) -> Vec<(Named, Vec<StartAt>)> {
    let mut positions: BTreeMap<&Named, BTreeMap<i32, (usize, usize)>> = BTreeMap::new();
    let mut distinct: Vec<Vec<StartAt>> = vec![Vec::new(); topics.len()];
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
pub(in crate::kafka) const fn isolation_of(level: i8) -> Option<Isolation> {
    match level {
        0 => Some(Isolation::ReadUncommitted),
        1 => Some(Isolation::ReadCommitted),
        _ => None,
    }
}

fn read_from(body: &mut Reader, version: i16) -> Result<StartAt, Malformed> {
    let partition = body.i32()?;
    // Any negative epoch means that there is none.
    let known_epoch = if version >= 9 {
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
    let bytes_max = size(body.i32()?);
    body.tags()?;
    Ok(StartAt {
        partition,
        known_epoch,
        offset,
        last_fetched_epoch,
        bytes_max,
    })
}

/// A number of bytes; below 0 is none.
fn size(bytes: i32) -> usize {
    usize::try_from(bytes).unwrap_or(0)
}
