//! The requests of `trimaran consume` for one partition. They keep no state, so that many can run at once.

use std::collections::BTreeMap;
use std::time::Duration;

use trimaran_api::replica::Isolation;
use trimaran_api::rest::OffsetsV2;
use trimaran_types::{LeaderEpoch, Offset, PartitionIndex, TopicName};

use super::positions::Span;
use super::{ConsumeArguments, StartPosition};
use crate::connection::Connection;
use crate::failure::{Failure, Result};
use crate::partition_reader::{PartitionReader, ReadRecord, offsets, offsets_of_epoch};

/// Where a partition starts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Start {
    pub(super) position: StartPosition,
    /// The partition's epoch, if it had no leader when the command started. Its end then counts from that time.
    pub(super) offline_epoch: Option<LeaderEpoch>,
}

impl From<StartPosition> for Start {
    fn from(position: StartPosition) -> Self {
        Self {
            position,
            offline_epoch: None,
        }
    }
}

/// The offsets that the arguments mean in one partition. They may lie outside its bounds.
#[derive(Debug)]
pub(super) struct Resolved {
    pub(super) bounds: OffsetsV2,
    pub(super) first: Offset,
    pub(super) end: Offset,
    /// Whether an export would include the records of an open transaction.
    pub(super) has_open_transaction: bool,
}

/// The result of a poll or a search.
#[derive(Debug, Default)]
pub(super) struct Page {
    pub(super) records: Vec<ReadRecord>,
    pub(super) spans: BTreeMap<PartitionIndex, Span>,
    /// The records in the spans, including those that no filter matches.
    pub(super) examined_records: u64,
    pub(super) failures: Vec<(PartitionIndex, Failure)>,
}

pub(super) async fn resolve(
    connection: &Connection,
    arguments: &ConsumeArguments,
    partition: PartitionIndex,
    start: Start,
) -> Result<Resolved> {
    let (topic, isolation) = (&arguments.topic, arguments.isolation.into());
    let (mut bounds, mut first) = start
        .position
        .resolve(connection, topic, partition, isolation)
        .await?;
    if start.offline_epoch.is_some() {
        let log = offsets_of_epoch(connection, topic, partition, start.offline_epoch).await?;
        bounds.end_offset = bounds
            .end_offset
            .min(log.epoch_end_offset.unwrap_or(bounds.end_offset));
        first = start.position.resolve_from_bounds(&bounds);
    }
    let end = match arguments.end() {
        Some(time @ StartPosition::Since(_)) => {
            let (_, end) = time
                .resolve(connection, topic, partition, isolation)
                .await?;
            end.min(bounds.end_offset)
        }
        Some(position) => position.resolve_from_bounds(&bounds),
        None => bounds.end_offset,
    };
    let mut has_open_transaction = false;
    if arguments.is_uncommitted_export() && first < end {
        let committed = offsets(connection, topic, partition, Isolation::ReadCommitted).await?;
        has_open_transaction = committed.end_offset < end.min(bounds.end_offset);
    }
    Ok(Resolved {
        bounds,
        first,
        end,
        has_open_transaction,
    })
}

/// Reads the records at `next`, and waits up to `wait` for the first.
pub(super) async fn poll(
    connection: &Connection,
    arguments: &ConsumeArguments,
    partition: PartitionIndex,
    next: Offset,
    wait: Duration,
) -> Result<Page> {
    let reader = PartitionReader::new(connection, &arguments.topic, partition, next);
    let mut reader = reader.with_isolation(arguments.isolation.into());
    let records = reader.read(wait).await?;
    let span = Span {
        offsets: next..reader.position(),
        leader_epoch: reader.leader_epoch(),
    };
    Ok(Page {
        examined_records: records.len() as u64,
        records,
        spans: BTreeMap::from([(partition, span)]),
        failures: Vec::new(),
    })
}

/// Builds the error for a start offset outside the partition.
pub(super) fn offset_out_of_range(
    topic: &TopicName,
    partition: PartitionIndex,
    from: Offset,
    bounds: &OffsetsV2,
) -> Failure {
    let OffsetsV2 {
        beginning_offset: start,
        end_offset: end,
    } = bounds;
    Failure::failed(format!(
        "{topic}-{partition} has records from offset {start} up to {end} (excluded), none at {from}"
    ))
    .try_next(format!(
        "trimaran consume {topic} --partition {partition} --from {start}   (or --from earliest)"
    ))
}

/// Builds the error for a read that has not advanced. A new leader's high watermark can lag briefly.
pub(super) fn no_progress(topic: &TopicName, partition: PartitionIndex, next: Offset) -> Failure {
    let message =
        format!("{topic}-{partition} returns no records at offset {next}, which is before its end");
    Failure::failed(message)
        .try_next(format!("trimaran topic describe {topic}"))
        .transient()
}
