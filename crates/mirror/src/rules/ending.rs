//! Ends a copy: the markers that prepare a partition for clients, and the records that must be saved before a truncation.

use std::collections::BTreeMap;

use trimaran_commit_log::SnapshotProducer;
use trimaran_metadata::ProducerIdsImage;
use trimaran_metadata::record::{CopyEnd, MirrorTopic};
use trimaran_records::{BatchBuilder, Record, RecordBatch, TimestampType};
use trimaran_types::limits::{BATCH_BYTES_MAX, TOPIC_NAME_LENGTH_MAX};
use trimaran_types::replica::AbortedRange;
use trimaran_types::{DIVERGED_INFIX, REPLACEMENT_INFIX};
use trimaran_types::{Offset, ProducerEpoch, ProducerId, Timestamp};

use super::batches::abort_markers;
use super::compare::decode;

/// The epoch of a marker that makes a log forget a producer's sequence numbers. Every real epoch is
/// higher, so the next producer with that id starts afresh.
const RESET_EPOCH: ProducerEpoch = ProducerEpoch(-1);
/// The header that holds a saved record's offset in its topic, as decimal text.
const ORIGINAL_OFFSET: &str = "trimaran.original.offset";
/// The header of a saved record whose transaction had no outcome yet. Its value is `open`.
const ORIGINAL_TRANSACTION: &str = "trimaran.original.transaction";
/// The size at which a batch of saved records ends.
const SAVED_BATCH_BYTES: usize = 1024 * 1024;

/// Returns the end of a copy whose log ends at `log_end`.
pub fn copy_end(log_end: Offset, producers: &[SnapshotProducer]) -> CopyEnd {
    let open = producers
        .iter()
        .filter_map(|it| Some((it.producer, it.transaction_start?)));
    CopyEnd {
        offset: log_end,
        open_transactions: open.collect(),
        start: None,
        last_crc: None,
    }
}

/// Updates the transactions that are open after `batches`, each with its first offset.
pub fn track_transactions(open: &mut BTreeMap<ProducerId, Offset>, batches: &[RecordBatch]) {
    for header in batches.iter().map(RecordBatch::header) {
        let Some(producer) = header.producer else {
            continue;
        };
        if header.attributes.is_control() {
            open.remove(&producer.id);
        } else if header.attributes.is_transactional() {
            open.entry(producer.id).or_insert(header.base_offset);
        }
    }
}

/// Returns the markers that a log needs before clients write to it. They abort the open transactions,
/// whose coordinators are in the source. They also reset the producers whose ids this cluster may
/// allocate, because a local producer's batches would otherwise pass for duplicates of theirs.
pub fn closing_markers(
    log_end: Offset,
    producers: &[SnapshotProducer],
    local_ids: &ProducerIdsImage,
    now: Timestamp,
) -> Vec<RecordBatch> {
    let markers = producers.iter().filter_map(|it| {
        let is_low = it.producer.0.unsigned_abs() < ProducerIdsImage::RANDOM_BASE_MIN;
        if local_ids.counts_from_zero() && is_low && it.epoch != RESET_EPOCH {
            return Some((it.producer, RESET_EPOCH));
        }
        it.transaction_start.map(|_| (it.producer, it.epoch))
    });
    abort_markers(markers, log_end, now).collect()
}

/// Returns the markers that make a restored log forget this cluster's Kafka producers, which may still be running.
/// Their sequence numbers would otherwise continue those in the backup.
pub fn reset_markers(
    log_end: Offset,
    producers: &[SnapshotProducer],
    local_ids: &ProducerIdsImage,
    now: Timestamp,
) -> Vec<RecordBatch> {
    let local = producers.iter().filter(|it| {
        let is_allocated = local_ids.may_be_running(it.producer.0.unsigned_abs());
        is_allocated && !it.producer.is_key_derived() && it.epoch != RESET_EPOCH
    });
    abort_markers(local.map(|it| (it.producer, RESET_EPOCH)), log_end, now).collect()
}

/// Returns the name of the topic in which a reversal or a consistent failover saves the records that it removes.
pub fn diverged_topic(link: &MirrorTopic) -> String {
    if let Some((_, name)) = &link.diverged {
        return name.to_string();
    }
    let joined = link.joined_at.0 / 1_000;
    // The names must differ even if the clock has been set back.
    let seconds = link.rewind.map_or(joined, |rewind| {
        (rewind.started_at.0 / 1_000).max(joined + 1)
    });
    side_topic_name(link, DIVERGED_INFIX, seconds)
}

/// Returns the name to propose for the topic that receives a second copy.
pub fn replacement_topic(link: &MirrorTopic, now: Timestamp) -> String {
    side_topic_name(link, REPLACEMENT_INFIX, now.0 / 1_000)
}

fn side_topic_name(link: &MirrorTopic, infix: &str, seconds: i64) -> String {
    let suffix = format!("{infix}{seconds}");
    let room = TOPIC_NAME_LENGTH_MAX - suffix.len();
    match link.name.as_str() {
        name if name.len() <= room => format!("{name}{suffix}"),
        _ => format!("{}{suffix}", link.topic_id),
    }
}

/// Returns the first offset from which a reversal may have to save records.
pub fn first_diverged(copy: &CopyEnd) -> Offset {
    let starts = copy.open_transactions.iter().map(|(_, first)| *first);
    starts.fold(copy.offset, Offset::min)
}

/// Returns the records from `from` on that the other cluster's readers do not see: those outside
/// its copy, and those of the transactions that it aborted. Records that are aborted here too
/// are left out, and those of the transactions that are `unfinished` at the end of this log are marked.
///
/// # Errors
/// Returns the offset of a batch that cannot be decoded, or has a record that is too large.
pub fn diverged_records(
    batches: &[RecordBatch],
    from: Offset,
    copy: &CopyEnd,
    aborted: &[AbortedRange],
    unfinished: &[(ProducerId, Offset)],
) -> Result<Vec<RecordBatch>, Offset> {
    let new_builder = || BatchBuilder::with_bytes_max(TimestampType::CreateTime, BATCH_BYTES_MAX);
    let (mut saved, mut builder) = (Vec::new(), new_builder());
    for batch in batches {
        let (header, base) = (batch.header(), batch.header().base_offset);
        let transaction = header
            .producer
            .filter(|_| header.attributes.is_transactional());
        let is_of = |producer| transaction.is_some_and(|it| it.id == producer);
        let is_in = |open: &[(ProducerId, Offset)]| {
            open.iter().any(|(id, first)| is_of(*id) && *first <= base)
        };
        let is_lost = base >= copy.offset || is_in(&copy.open_transactions);
        let is_missing = |offset| is_lost || Some(offset) < copy.start;
        let is_aborted =
            (aborted.iter()).any(|it| is_of(it.producer) && (it.first..=it.last).contains(&base));
        if !is_missing(base) || is_aborted || header.attributes.is_control() {
            continue;
        }
        for record in decode(batch)
            .ok_or(base)?
            .iter()
            .filter(|record| record.offset >= from && is_missing(record.offset))
        {
            if builder.bytes() >= SAVED_BATCH_BYTES {
                saved.extend(std::mem::replace(&mut builder, new_builder()).build());
            }
            push_with_offset(&mut builder, record, is_in(unfinished)).ok_or(base)?;
        }
    }
    saved.extend(builder.build());
    Ok(saved)
}

fn push_with_offset(
    builder: &mut BatchBuilder,
    record: &Record,
    is_unfinished: bool,
) -> Option<()> {
    let offset = record.offset.0.to_string();
    let keys: Vec<_> = (record
        .headers
        .iter()
        .map(|it| String::from_utf8_lossy(&it.key)))
    .collect();
    let values = record.headers.iter().map(|it| it.value.as_deref());
    let mut headers: Vec<_> = keys.iter().map(AsRef::as_ref).zip(values).collect();
    headers.extend(is_unfinished.then_some((ORIGINAL_TRANSACTION, Some(&b"open"[..]))));
    headers.push((ORIGINAL_OFFSET, Some(offset.as_bytes())));
    let (key, value) = (record.key.as_deref(), record.value.as_deref());
    builder.push(record.timestamp, key, value, &headers).ok()
}

/// Returns the original offset of the last record in a batch of saved records.
pub fn last_saved_offset(batch: &RecordBatch) -> Option<Offset> {
    let header = decode(batch)?.pop()?.headers.pop()?;
    let text = header.value.filter(|_| header.key == ORIGINAL_OFFSET)?;
    str::from_utf8(&text).ok()?.parse().ok().map(Offset)
}

#[cfg(test)]
mod tests {
    use trimaran_commit_log::Sequence;

    use super::*;
    use crate::rules::test_batches::{batch, transactional};

    #[test]
    fn only_a_cluster_that_counts_from_zero_resets_producers() {
        let producer = |id, epoch, open: Option<i64>| SnapshotProducer {
            producer: ProducerId(id),
            epoch: ProducerEpoch(epoch),
            last_sequence: Sequence::NONE,
            last_batch: None,
            last_timestamp: Timestamp(0),
            coordinator_epoch: None,
            transaction_start: open.map(Offset),
        };
        let producers = [
            producer(1, 4, Some(2)),
            producer(2, 0, None),
            producer(3, -1, None),
            producer(1 << 41, 0, None),
        ];
        let markers = |next_producer_id| {
            let ids = ProducerIdsImage {
                last_block: None,
                next_producer_id,
            };
            let markers = closing_markers(Offset(7), &producers, &ids, Timestamp(0));
            let headers = markers.iter().map(RecordBatch::header);
            headers
                .map(|it| {
                    (
                        it.base_offset.0,
                        it.producer.unwrap().id.0,
                        it.producer.unwrap().epoch.0,
                    )
                })
                .collect::<Vec<_>>()
        };
        assert_eq!(markers(0), [(7, 1, 4)]);
        assert_eq!(markers(1 << 45), [(7, 1, 4)]);
        assert_eq!(markers(1_000), [(7, 1, -1), (8, 2, -1)]);
        for (next_producer_id, count) in [(0, 0), (1_000, 2), ((1 << 41) + 1, 3), (1 << 45, 0)] {
            let ids = ProducerIdsImage {
                last_block: None,
                next_producer_id,
            };
            assert_eq!(
                reset_markers(Offset(7), &producers, &ids, Timestamp(0)).len(),
                count,
                "{next_producer_id}"
            );
        }
    }

    #[test]
    fn a_reversal_saves_the_tail_and_the_transactions_that_the_failover_aborted() {
        let log = [
            transactional(1, 0, &["earlier"]),
            transactional(1, 2, &["torn"]),
            batch(3, &["copied"]),
            transactional(2, 4, &["aborted"]),
            batch(5, &["tail", "end"]),
        ];
        let copy = CopyEnd {
            offset: Offset(4),
            open_transactions: vec![(ProducerId(1), Offset(2))],
            start: None,
            last_crc: None,
        };
        let aborted = [AbortedRange {
            producer: ProducerId(2),
            first: Offset(4),
            last: Offset(7),
        }];
        let save = |from| {
            diverged_records(&log, from, &copy, &aborted, &[])
                .unwrap()
                .remove(0)
        };
        let values = |batch| -> Vec<_> {
            decode(&batch)
                .unwrap()
                .into_iter()
                .filter_map(|it| it.value)
                .collect()
        };
        assert_eq!(values(save(first_diverged(&copy))), ["torn", "tail", "end"]);
        assert_eq!(values(save(Offset(6))), ["end"]);
        let marked =
            diverged_records(&log, Offset(2), &copy, &aborted, &copy.open_transactions).unwrap();
        let is_marked = |record: &Record| {
            record
                .headers
                .iter()
                .any(|it| it.key == ORIGINAL_TRANSACTION)
        };
        assert!(
            decode(&marked[0])
                .unwrap()
                .iter()
                .map(is_marked)
                .eq([true, false, false])
        );
        let trimmed = CopyEnd {
            offset: Offset(7),
            open_transactions: Vec::new(),
            start: Some(Offset(6)),
            last_crc: None,
        };
        let prefix = diverged_records(&log, Offset(3), &trimmed, &aborted, &[])
            .unwrap()
            .remove(0);
        assert_eq!(values(prefix), ["copied", "tail"]);
        assert_eq!(last_saved_offset(&save(Offset(2))), Some(Offset(6)));
    }
}
