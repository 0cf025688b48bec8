//! [`SyncedEnd`]: a lower bound on how much of a log was synced, available before recovery reads it.

use std::path::Path;
use std::sync::Arc;

use trimaran_types::{Offset, TopicPartition};

use super::error::{OpenError, write_error_at};
use crate::dir::context::LogContext;
use crate::dir::{FlushedEndSlot, LogOpenParams, parse_partition_dir};

/// A lower bound on a log's synced end offset.
#[derive(Debug, Clone, Copy)]
pub(in crate::log) struct SyncedEnd {
    /// Every record below this offset was synced.
    pub at_least: Offset,
    /// Whether the bound is recent. Damage beyond it is then a torn tail, even if a valid batch
    /// follows (ADR 0011).
    pub is_recent: bool,
}

impl SyncedEnd {
    pub(super) fn new(recovery_point: Offset, flushed_end: Option<Offset>) -> Self {
        Self {
            at_least: recovery_point.max(flushed_end.unwrap_or(Offset::ZERO)),
            is_recent: flushed_end.is_some(),
        }
    }
}

pub(super) fn stored_flushed_end(
    context: &LogContext,
    dir: &Path,
    params: &LogOpenParams,
) -> Option<Offset> {
    let points = &context.recovery_points;
    points.flushed_end(params.topic_id, &partition_of(dir)?)
}

/// Parses the partition from the directory's name.
pub(crate) fn partition_of(dir: &Path) -> Option<TopicPartition> {
    parse_partition_dir(dir.file_name()?.to_str()?)
}

/// Records that the recovered log is durable up to `end`.
pub(super) fn claim_flushed_end_slot(
    context: &LogContext,
    dir: &Path,
    params: &LogOpenParams,
    end: Offset,
) -> Result<Option<Arc<FlushedEndSlot>>, OpenError> {
    let Some(partition) = partition_of(dir) else {
        return Ok(None);
    };
    let claimed = context
        .recovery_points
        .claim(params.topic_id, &partition, end);
    claimed.map_err(write_error_at(context, dir))
}
