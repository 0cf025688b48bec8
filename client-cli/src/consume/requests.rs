//! The requests of `trimaran consume` for one partition. They keep no state, so that many can run at once.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::{StreamExt as _, stream};
use trimaran_api::replica::Isolation;
use trimaran_api::rest::OffsetsV2;
use trimaran_types::{LeaderEpoch, Offset, PartitionIndex, TopicId, TopicName};

use super::positions::Span;
use super::{CONCURRENT_OFFSET_REQUESTS, ConsumeArguments, StartPosition};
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
    /// For an export, the first offset of a transaction that is open in its range.
    pub(super) open_transaction: Option<Offset>,
}

/// A reason why the output has fewer records than the arguments ask for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Limitation {
    DeletedStart,
    EarlyEnd,
    EmptyRange,
    OpenTransaction,
}

impl Resolved {
    /// Describes how these offsets differ from what the arguments ask for.
    pub(super) fn warnings(
        &self,
        arguments: &ConsumeArguments,
        partition: PartitionIndex,
    ) -> Vec<(Limitation, String)> {
        let name = format!("{}-{partition}", arguments.topic);
        let (log_start, log_end) = (self.bounds.beginning_offset, self.bounds.end_offset);
        let mut warnings = Vec::new();
        if let StartPosition::BeforeEnd(count) = arguments.start()
            && log_start > Offset::ZERO
            && log_end.0.abs_diff(log_start.0) < count
        {
            let text = format!(
                "{name} has fewer than {count} records, because those before offset {log_start} were deleted"
            );
            warnings.push((Limitation::DeletedStart, text));
        }
        if self.end > log_end {
            warnings.push((
                Limitation::EarlyEnd,
                format!("{name} ends at offset {log_end}, before --to"),
            ));
        }
        if arguments.end().is_some() && self.end < self.first {
            let text = format!(
                "the range in {name} is empty: it begins at offset {} and ends at {}",
                self.first, self.end
            );
            warnings.push((Limitation::EmptyRange, text));
        }
        if let Some(offset) = self
            .open_transaction
            .filter(|_| !arguments.is_uncommitted_export())
        {
            let text = format!(
                "the export of {name} ends at offset {offset}, where a transaction is still open"
            );
            warnings.push((Limitation::OpenTransaction, text));
        }
        warnings
    }
}

/// The result of a poll or a search.
#[derive(Debug, Default)]
pub(super) struct Page {
    pub(super) records: Vec<ReadRecord>,
    pub(super) spans: BTreeMap<PartitionIndex, Span>,
    /// The records in the spans, including those that no filter matches.
    pub(super) examined_records: u64,
    pub(super) failures: Vec<(PartitionIndex, Failure)>,
    pub(super) topic_id: Option<TopicId>,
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
    let mut open_transaction = None;
    let log_end = match arguments.is_uncommitted_export() {
        true => (first < end).then_some(end.min(bounds.end_offset)),
        false if arguments.is_export_to_the_end() => Some(
            offsets(connection, topic, partition, Isolation::ReadUncommitted)
                .await?
                .end_offset,
        )
        .filter(|log_end| *log_end > end),
        false => None,
    };
    if let Some(log_end) = log_end {
        // This offset is read last, so that new records cannot pass for a transaction.
        let committed = offsets(connection, topic, partition, Isolation::ReadCommitted).await?;
        open_transaction = Some(committed.end_offset).filter(|offset| *offset < log_end);
    }
    Ok(Resolved {
        bounds,
        first,
        end,
        open_transaction,
    })
}

/// Returns whether a reader of committed records is known to get the record at each of these offsets.
pub(super) async fn are_committed(
    connection: &Connection,
    topic: &TopicName,
    records: &BTreeMap<PartitionIndex, Offset>,
) -> bool {
    let is_committed = async |(&partition, &offset): (&PartitionIndex, &Offset)| {
        let mut reader = PartitionReader::new(connection, topic, partition, offset)
            .with_isolation(Isolation::ReadCommitted);
        let read = reader.read(Duration::ZERO).await.unwrap_or_default();
        read.first().is_some_and(|record| record.offset == offset)
    };
    let checks = stream::iter(records)
        .map(is_committed)
        .buffer_unordered(CONCURRENT_OFFSET_REQUESTS);
    checks.all(std::future::ready).await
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
        topic_id: reader.topic_id(),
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
