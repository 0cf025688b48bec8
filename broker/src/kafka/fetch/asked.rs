//! [`Fetch`]: what a client asks for, out of the bytes of its request.

use std::time::Duration;

use trimaran_api::replica::Isolation;
use trimaran_types::limits::{LONG_POLL_MS_MAX, READ_BYTES_MAX};

use crate::kafka::topics::Named;
use crate::kafka::{Malformed, Reader, Request};

/// Most bytes of records in one answer, over which a client may ask for more: enough for eight full reads.
const ANSWER_BYTES_MAX: usize = 8 * READ_BYTES_MAX;

/// What a client asks for.
pub(super) struct Fetch {
    pub(super) version: i16,
    pub(super) wait: Duration,
    pub(super) bytes_min: usize,
    pub(super) bytes_max: usize,
    pub(super) isolation: Isolation,
    pub(super) session: SessionStep,
    /// In a session that goes on, those that are new or have changed.
    pub(super) topics: Vec<(Named, Vec<StartAt>)>,
    /// Partitions that leave the session.
    pub(super) forgotten: Vec<(Named, Vec<i32>)>,
}

/// Where a client wants to go on.
#[derive(Debug, Clone)]
pub(super) struct StartAt {
    pub(super) partition: i32,
    pub(super) known_epoch: i32,
    pub(super) offset: i64,
    pub(super) bytes_max: usize,
}

/// What a fetch does to the session of its connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum SessionStep {
    /// It ends it, if there is one.
    Without,
    /// It begins another one.
    Begins,
    /// It is the next of this one.
    GoesOn { id: i32, epoch: i32 },
}

pub(super) fn read(mut request: Request) -> Result<Fetch, Malformed> {
    let (version, body) = (request.version, &mut request.body);
    if version < 15 {
        let _replica_id = body.i32()?;
    }
    let wait_ms = u64::try_from(body.i32()?).unwrap_or(0);
    let bytes_min = size(body.i32()?);
    let bytes_max = size(body.i32()?).min(ANSWER_BYTES_MAX);
    let isolation = isolation_of(body.i8()?);
    let (mut session, mut forgotten) = (SessionStep::Without, Vec::new());
    if version >= 7 {
        session = match (body.i32()?, body.i32()?) {
            (_, -1) => SessionStep::Without,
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
    body.tags()?;
    Ok(Fetch {
        version,
        wait: Duration::from_millis(wait_ms.min(LONG_POLL_MS_MAX)),
        // More than there is room for never comes together.
        bytes_min: bytes_min.min(bytes_max.max(1)),
        bytes_max,
        isolation,
        session,
        topics,
        forgotten,
    })
}

/// `isolation.level` as it is sent.
pub(in crate::kafka) const fn isolation_of(level: i8) -> Isolation {
    match level {
        1 => Isolation::ReadCommitted,
        _ => Isolation::ReadUncommitted,
    }
}

fn read_from(body: &mut Reader, version: i16) -> Result<StartAt, Malformed> {
    let partition = body.i32()?;
    let known_epoch = if version >= 9 { body.i32()? } else { -1 };
    let offset = body.i64()?;
    if version >= 12 {
        let _last_fetched_epoch = body.i32()?;
    }
    if version >= 5 {
        let _log_start = body.i64()?;
    }
    let bytes_max = size(body.i32()?);
    body.tags()?;
    Ok(StartAt {
        partition,
        known_epoch,
        offset,
        bytes_max,
    })
}

/// A number of bytes; below 0 is none.
fn size(bytes: i32) -> usize {
    usize::try_from(bytes).unwrap_or(0)
}
