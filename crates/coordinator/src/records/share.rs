//! The records of share groups. Their keys start with a version that Kafka does not use, so Kafka's
//! tools skip them. `docs/internals/formats.md` has the layout.

use trimaran_types::{
    LeaderEpoch, MonotonicTime, Offset, PartitionIndex, Timestamp, TopicIdPartition,
};

use super::reader::{DecodeError, Reader};
use super::writer::Writer;
use crate::share::{Outcomes, Progress, RecordState, Run};
use crate::{DeadLetterCause, EncodedRecord, GroupId, Holder, OffsetRange, SkippedRecord};

/// The two bytes that take the place of Kafka's key version.
const KEY_VERSION: [u8; 2] = *b"TQ";
const VALUE_VERSION: i16 = 0;

// The kinds of keys. These numbers are stored.
const GROUP: i8 = 0;
const PROGRESS: i8 = 1;
const SLOT: i8 = 2;

// The states of runs. These numbers are stored.
const AVAILABLE: i8 = 0;
const LEASED: i8 = 1;
const DELAYED: i8 = 2;
const REJECTED: i8 = 3;
const EXHAUSTED: i8 = 4;

/// A record of a share group. `None` and an empty list are tombstones.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum ShareRecord {
    /// The group epoch.
    Group(Option<i32>),
    /// The first offset that was never leased, and the counters.
    Progress(TopicIdPartition, Option<Progress>),
    /// The unfinished records in one slot. Their monotonic deadlines are not stored.
    Slot(TopicIdPartition, i8, Vec<Run>),
}

pub(crate) fn is_share_key(key: &[u8]) -> bool {
    key.starts_with(&KEY_VERSION)
}

impl ShareRecord {
    pub(crate) fn encode(&self, group: &GroupId) -> EncodedRecord {
        let mut key = Writer::version(i16::from_be_bytes(KEY_VERSION));
        key.string(group.as_str());
        let mut value = Writer::version(VALUE_VERSION);
        let has_value = match self {
            Self::Group(epoch) => {
                key.i8(GROUP);
                epoch.inspect(|epoch| value.i32(*epoch)).is_some()
            }
            Self::Progress(partition, progress) => {
                key.i8(PROGRESS);
                write_partition(&mut key, *partition);
                progress
                    .as_ref()
                    .inspect(|it| write_progress(&mut value, it))
                    .is_some()
            }
            Self::Slot(partition, slot, runs) => {
                key.i8(SLOT);
                write_partition(&mut key, *partition);
                key.i8(*slot);
                value.array_length(runs.len());
                runs.iter().for_each(|run| write_run(&mut value, run));
                !runs.is_empty()
            }
        };
        EncodedRecord {
            key: key.finish(),
            value: has_value.then(|| value.finish()),
        }
    }

    pub(crate) fn decode(
        key: &[u8],
        value: Option<&[u8]>,
    ) -> Result<(GroupId, Self), SkippedRecord> {
        Self::read(key, value).map_err(|error| SkippedRecord::Unreadable {
            record_type: "a record of a share group",
            reason: error.to_string(),
        })
    }

    fn read(key: &[u8], value: Option<&[u8]>) -> Result<(GroupId, Self), DecodeError> {
        let mut key = Reader::new(key);
        key.i16()?;
        let group = GroupId::new(key.string()?).map_err(|_| DecodeError::Field("group id"))?;
        let mut value = value.map(Reader::new);
        if let Some(value) = &mut value {
            match value.i16()? {
                VALUE_VERSION => {}
                version => return Err(DecodeError::Version(version)),
            }
        }
        let value = value.as_mut();
        let record = match key.i8()? {
            GROUP => Self::Group(value.map(Reader::i32).transpose()?),
            PROGRESS => {
                let partition = read_partition(&mut key)?;
                Self::Progress(partition, value.map(read_progress).transpose()?)
            }
            SLOT => {
                let (partition, slot) = (read_partition(&mut key)?, key.i8()?);
                let runs = value.map(read_runs).transpose()?;
                Self::Slot(partition, slot, runs.unwrap_or_default())
            }
            _ => return Err(DecodeError::Field("kind")),
        };
        Ok((group, record))
    }
}

fn write_partition(key: &mut Writer, partition: TopicIdPartition) {
    key.topic_id(Some(partition.topic_id));
    key.u32(partition.partition.0);
}

fn read_partition(key: &mut Reader<'_>) -> Result<TopicIdPartition, DecodeError> {
    Ok(TopicIdPartition {
        topic_id: key.topic_id()?.ok_or(DecodeError::Field("topic id"))?,
        partition: PartitionIndex(key.i32()?.cast_unsigned()),
    })
}

fn write_progress(value: &mut Writer, progress: &Progress) {
    let Progress {
        totals,
        losses,
        outcomes,
        ..
    } = progress;
    value.i64(progress.next_offset.0);
    let counters = [
        totals.accepted,
        totals.redelivered,
        totals.dead_lettered,
        totals.discarded,
        totals.expired,
        // Earlier releases ignore everything from here on.
        totals.skipped,
        totals.purged,
        totals.requeued,
    ];
    for counter in counters {
        value.i64(counter.cast_signed());
    }
    value.varint(progress.initial_partitions);
    write_range(
        value,
        losses
            .discarded
            .unwrap_or(OffsetRange::new(Offset::ZERO, Offset::ZERO)),
    );
    for time in [losses.discarded_at, losses.expired_at] {
        value.i64(time.map_or(-1, |it| it.0));
    }
    value.i64(outcomes.known_from.0);
    value.array_length(outcomes.exceptions.len());
    for (range, holder) in &outcomes.exceptions {
        write_range(value, *range);
        value.i8(holder.is_some().into());
        if let Some(holder) = holder {
            value.i64(holder.0.cast_signed());
        }
    }
    if let Some(epoch) = progress.record_epoch {
        value.i32(epoch.0);
    }
}

fn read_progress(value: &mut Reader<'_>) -> Result<Progress, DecodeError> {
    let mut progress = Progress::starting_at(Offset(value.i64()?), 0);
    let Progress {
        totals,
        losses,
        outcomes,
        initial_partitions,
        ..
    } = &mut progress;
    for counter in [
        &mut totals.accepted,
        &mut totals.redelivered,
        &mut totals.dead_lettered,
        &mut totals.discarded,
        &mut totals.expired,
    ] {
        *counter = value.i64()?.cast_unsigned();
    }
    if value.is_empty() {
        return Ok(progress);
    }
    for counter in [
        &mut totals.skipped,
        &mut totals.purged,
        &mut totals.requeued,
    ] {
        *counter = value.i64()?.cast_unsigned();
    }
    *initial_partitions = value.varint()?;
    losses.discarded = Some(read_range(value)?).filter(|it| it.count() > 0);
    for time in [&mut losses.discarded_at, &mut losses.expired_at] {
        *time = Some(Timestamp(value.i64()?)).filter(|it| it.0 >= 0);
    }
    *outcomes = Outcomes::known_from(Offset(value.i64()?));
    for _ in 0..value.array_length()? {
        let range = read_range(value)?;
        let holder = (value.i8()? != 0).then(|| value.i64()).transpose()?;
        outcomes
            .exceptions
            .push_back((range, holder.map(|it| Holder(it.cast_unsigned()))));
    }
    if !value.is_empty() {
        progress.record_epoch = Some(LeaderEpoch(value.i32()?));
    }
    Ok(progress)
}

fn write_range(value: &mut Writer, range: OffsetRange) {
    value.i64(range.first.0);
    value.i64(range.end.0);
}

fn read_range(value: &mut Reader<'_>) -> Result<OffsetRange, DecodeError> {
    Ok(OffsetRange::new(Offset(value.i64()?), Offset(value.i64()?)))
}

fn write_run(value: &mut Writer, run: &Run) {
    value.i64(run.range.first.0);
    value.varint(u32::try_from(run.range.count()).expect("unfinished records are limited"));
    value.varint(run.delivery_count.into());
    match run.state {
        RecordState::Available => value.i8(AVAILABLE),
        RecordState::Leased {
            holder,
            duration_ms,
            ..
        } => {
            value.i8(LEASED);
            value.i64(holder.0.cast_signed());
            value.varint(duration_ms);
        }
        RecordState::Delayed {
            until, duration_ms, ..
        } => {
            value.i8(DELAYED);
            value.i64(until.0);
            value.varint(duration_ms);
        }
        RecordState::Dead(DeadLetterCause::Rejected) => value.i8(REJECTED),
        RecordState::Dead(DeadLetterCause::DeliveryLimit) => value.i8(EXHAUSTED),
    }
}

fn read_runs(value: &mut Reader<'_>) -> Result<Vec<Run>, DecodeError> {
    (0..value.array_length()?)
        .map(|_| read_run(value))
        .collect()
}

fn read_run(value: &mut Reader<'_>) -> Result<Run, DecodeError> {
    let first = Offset(value.i64()?);
    let range = OffsetRange::new(first, first.plus(value.varint()?.into()));
    let delivery_count = u16::try_from(value.varint()?);
    let delivery_count = delivery_count.map_err(|_| DecodeError::Field("delivery count"))?;
    let state = match value.i8()? {
        AVAILABLE => RecordState::Available,
        LEASED => RecordState::Leased {
            holder: Holder(value.i64()?.cast_unsigned()),
            duration_ms: value.varint()?,
            expires_at: MonotonicTime::default(),
        },
        DELAYED => RecordState::Delayed {
            until: Timestamp(value.i64()?),
            duration_ms: value.varint()?,
            due_at: MonotonicTime::default(),
        },
        REJECTED => RecordState::Dead(DeadLetterCause::Rejected),
        EXHAUSTED => RecordState::Dead(DeadLetterCause::DeliveryLimit),
        _ => return Err(DecodeError::Field("record state")),
    };
    Ok(Run {
        range,
        delivery_count,
        state,
    })
}
