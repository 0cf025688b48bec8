//! Compares a reader's position with a leader's log, to find records that were deleted or replaced. It is pure.

use serde::Serialize;
use serde_json::json;
use trimaran_api::replica::read_stream::LogHistory;
use trimaran_metadata::record::TopicOrigin;
use trimaran_rest_body::native::{Cursor, Position};
use trimaran_types::{EpochStarts, KafkaError, LeaderEpoch, Offset, PartitionIndex, TopicName};

use crate::{OpError, Reason};

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum GapCause {
    /// Records that the reader has not read are gone.
    Deleted,
    /// Records that the reader has read are gone, and others may have their offsets.
    Truncated,
    /// The cursor belongs to another topic of this name.
    Recreated,
}

/// A position from which a reader cannot continue.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub(crate) struct Gap {
    pub(crate) partition: PartitionIndex,
    cause: GapCause,
    pub(crate) offset: Offset,
    /// The offset from which the reader misses none of the log's records.
    pub(crate) next_offset: Offset,
    /// The leader epoch of the record that the reader has before `offset`.
    #[serde(skip)]
    pub(crate) record_epoch: Option<LeaderEpoch>,
}

/// Returns the position as this leader confirms it.
pub(crate) fn confirm(
    mut position: Position,
    history: &LogHistory,
    is_compacted: bool,
) -> Result<Position, Gap> {
    let log = &history.offsets;
    if position.offset.is_none()
        && let Some(passed) = position.record_epoch.take()
    {
        let next = history.epochs.iter().find(|(epoch, _)| *epoch > passed);
        position.offset = Some(
            next.map_or(log.high_watermark, |(_, start)| *start)
                .max(log.log_start),
        );
    }
    let offset = position.offset.unwrap_or(log.log_start);
    let gap = |cause, next: Offset| Gap {
        partition: position.partition,
        cause,
        offset,
        next_offset: next.min(log.high_watermark).max(log.log_start),
        record_epoch: position.record_epoch,
    };
    if offset < log.log_start {
        return Err(gap(GapCause::Deleted, log.log_start));
    }
    let epochs = EpochStarts(&history.epochs);
    let has_last_record = offset > log.log_start;
    let actual = epochs.epoch_before(offset).filter(|_| has_last_record);
    let is_replaced = has_last_record
        && position
            .record_epoch
            .is_some_and(|read| epochs.is_replaced(offset, read, is_compacted));
    if is_replaced || offset > log.log_end || position.leader_epoch > Some(log.leader_epoch) {
        let common_end = position.record_epoch.map_or(offset, |epoch| {
            epochs.common_end(epoch, log.log_start..log.log_end)
        });
        return Err(gap(GapCause::Truncated, common_end.min(offset)));
    }
    Ok(Position {
        offset: Some(offset),
        record_epoch: position.record_epoch.or(actual),
        leader_epoch: Some(log.leader_epoch),
        ..position
    })
}

/// Removes the epochs of a topic's origin from `positions`, and returns a gap for each that is beyond the common records.
pub(super) fn leave_origin(origin: &TopicOrigin, positions: &mut [Position]) -> Vec<Gap> {
    let mut gaps = Vec::new();
    for position in positions {
        let Position {
            partition,
            offset,
            leader_epoch,
            ..
        } = *position;
        *position = Position::unconfirmed(partition, offset);
        let Some(offset) = offset else { continue };
        let next_offset = origin.common_offset(partition, offset, leader_epoch);
        gaps.extend((next_offset < offset).then_some(Gap {
            partition,
            cause: GapCause::Truncated,
            offset,
            next_offset,
            record_epoch: None,
        }));
    }
    gaps
}

/// Returns the error that reports `gaps`, with a cursor that continues after them. Without gaps, `cursor` is the
/// start of a re-created topic.
pub(super) fn gap_error(topic: &TopicName, mut cursor: Cursor, mut gaps: Vec<Gap>) -> OpError {
    gaps.sort_by_key(|gap| gap.partition);
    for position in &mut cursor.positions {
        if let Ok(index) = gaps.binary_search_by_key(&position.partition, |gap| gap.partition) {
            *position = Position::unconfirmed(position.partition, Some(gaps[index].next_offset));
        }
    }
    gap_error_with(
        topic,
        gaps,
        "continue with",
        ("cursor", cursor.encode(topic)),
    )
}

/// Returns the error that reports `gaps`, with a field of its details that lets the reader continue after them.
pub(crate) fn gap_error_with(
    topic: &TopicName,
    mut gaps: Vec<Gap>,
    action: &str,
    (field, value): (&str, String),
) -> OpError {
    gaps.sort_by_key(|gap| gap.partition);
    let text = match gaps.first() {
        Some(Gap {
            cause: GapCause::Deleted,
            partition,
            offset,
            next_offset,
            ..
        }) => format!(
            "the records of {topic}-{partition} from offset {offset} up to {next_offset} were deleted before they were read"
        ),
        Some(Gap {
            partition, offset, ..
        }) => format!(
            "{topic}-{partition} was truncated before offset {offset}, so records that were read no longer exist"
        ),
        None => format!(
            "topic {topic} was deleted and created again, or the {field} belongs to another cluster"
        ),
    };
    let cause = gaps.first().map_or(GapCause::Recreated, |gap| gap.cause);
    OpError::new(
        KafkaError::OffsetOutOfRange,
        format!("{text}; to accept that, {action} details.{field}"),
    )
    .with_reason(Reason::RecordsGone)
    .with_details(json!({ "cause": cause, field: value, "partitions": gaps }))
}

#[cfg(test)]
mod tests {
    use trimaran_api::replica::PartitionOffsets;

    use super::*;

    /// Checks a position against a log from 10 to 100, with epoch 1 from 0, epoch 2 from 30 and epoch 4 from 60.
    fn check(offset: i64, epoch: i32, is_compacted: bool) -> Option<(GapCause, i64)> {
        let history = LogHistory {
            offsets: PartitionOffsets {
                log_start: Offset(10),
                high_watermark: Offset(100),
                last_stable: None,
                log_end: Offset(100),
                leader_epoch: LeaderEpoch(5),
                found: None,
                lacks_start: false,
            },
            epochs: [(1, 0), (2, 30), (4, 60)]
                .map(|(epoch, start)| (LeaderEpoch(epoch), Offset(start)))
                .into(),
        };
        let position = Position {
            record_epoch: Some(LeaderEpoch(epoch)),
            ..Position::unconfirmed(PartitionIndex(0), Some(Offset(offset)))
        };
        confirm(position, &history, is_compacted)
            .err()
            .map(|gap| (gap.cause, gap.next_offset.0))
    }

    #[test]
    fn gaps_are_found_even_if_the_log_has_grown_again() {
        for (offset, epoch, expected) in [
            (9, 1, Some((GapCause::Deleted, 10))),
            (10, 0, None),
            (60, 2, None),
            (61, 2, Some((GapCause::Truncated, 60))),
            (50, 3, Some((GapCause::Truncated, 30))),
            (100, 4, None),
            (101, 4, Some((GapCause::Truncated, 100))),
        ] {
            assert_eq!(
                check(offset, epoch, false),
                expected,
                "{offset} in epoch {epoch}"
            );
        }
        assert_eq!(check(50, 3, true), None);
        assert_eq!(check(61, 2, true), Some((GapCause::Truncated, 60)));
    }
}
