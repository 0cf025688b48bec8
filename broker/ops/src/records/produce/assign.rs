//! Assigns records to partitions and builds the batches for each partition.

use std::borrow::Cow;
use std::cell::LazyCell;
use std::collections::BTreeMap;

use trimaran_metadata::{MetadataImage, TopicImage};
use trimaran_records::{
    BATCH_HEADER_BYTES, BatchBuilder, BatchProducer, RecordBatch, TimestampType, partition_for_key,
};
use trimaran_types::{PartitionIndex, Timestamp};

use super::topic_rules::{batch_bytes_max, timestamp_bounds};
use super::{Draft, RecordError, RequestKey};

/// The batches for one partition and the records that they contain, in order.
#[derive(Debug)]
pub(super) struct PartitionBatches {
    /// The partition.
    pub(super) partition: PartitionIndex,
    /// One batch, or several if the records exceed the topic's batch size limit.
    pub(super) batches: Vec<RecordBatch>,
    /// The indexes of the records in the request.
    pub(super) records: Vec<usize>,
}

/// Whether a request may be retried, which determines how its records are partitioned.
#[derive(Debug, Clone, Copy)]
pub(super) enum DeliveryMode<'a> {
    /// The request has no idempotency key.
    Once {
        /// The partition for records with neither a partition nor a key.
        sticky: PartitionIndex,
    },
    /// The request has an idempotency key. A retry sends each record to the same partition, even if
    /// that has no leader.
    Keyed(&'a RequestKey),
    /// Each record has a key of its own, and so a batch of its own.
    KeyedByRecord(&'a [RequestKey]),
}

impl<'a> DeliveryMode<'a> {
    /// Returns the idempotency key of the record at `index`.
    fn key(self, index: usize) -> Option<&'a RequestKey> {
        match self {
            Self::Once { .. } => None,
            Self::Keyed(key) => Some(key),
            Self::KeyedByRecord(keys) => keys.get(index),
        }
    }
}

/// Assigns each record to a partition and builds the batches. One invalid record fails the whole
/// request.
///
/// # Errors
/// Returns the index of the first invalid record and its error.
pub(super) fn assign(
    image: &MetadataImage,
    topic: &TopicImage,
    drafts: &[Draft<'_>],
    now: Timestamp,
    mode: DeliveryMode<'_>,
) -> Result<Vec<PartitionBatches>, (usize, RecordError)> {
    let mut by_partition: BTreeMap<PartitionIndex, Vec<usize>> = BTreeMap::new();
    let current_count = u32::try_from(topic.partition_count()).unwrap_or(u32::MAX);
    let unkeyed = |index, count| match mode {
        DeliveryMode::Once { sticky } => Some(sticky),
        _ => mode
            .key(index)?
            .partition_hash()
            .checked_rem(count)
            .map(PartitionIndex),
    };
    let timestamps = LazyCell::new(|| timestamp_bounds(image, &topic.name));
    for (index, draft) in drafts.iter().enumerate() {
        if let Some(timestamp) = draft.timestamp {
            let checked = timestamps.check(timestamp, now);
            checked.map_err(|error| (index, error.into()))?;
        }
        let count = mode
            .key(index)
            .and_then(|key| key.partition_count)
            .unwrap_or(current_count);
        let by_key = || {
            let key = draft.key.as_deref()?;
            partition_for_key(key, count)
        };
        let partition = draft
            .partition
            .or_else(by_key)
            .or_else(|| unkeyed(index, count));
        let partition = partition.unwrap_or(PartitionIndex(0));
        if topic.partition(partition).is_none() {
            let topic = topic.name.clone();
            return Err((index, RecordError::NoSuchPartition { topic, partition }));
        }
        by_partition.entry(partition).or_default().push(index);
    }
    let bytes_max = batch_bytes_max(image, &topic.name);
    by_partition
        .into_iter()
        .map(|(partition, records)| {
            let batches = build(drafts, &records, now, bytes_max, mode)?;
            Ok(PartitionBatches {
                partition,
                batches,
                records,
            })
        })
        .collect()
}

/// Validates a single record, for callers that reject records individually. [`assign`] succeeds for
/// records that pass.
///
/// # Errors
/// Fails if the record's partition does not exist, the record exceeds the topic's batch size limit,
/// or its timestamp is too far from the current time.
pub(super) fn validate_for_topic(
    image: &MetadataImage,
    topic: &TopicImage,
    draft: &Draft<'_>,
    now: Timestamp,
) -> Result<(), RecordError> {
    if let Some(partition) = draft.partition
        && topic.partition(partition).is_none()
    {
        let topic = topic.name.clone();
        return Err(RecordError::NoSuchPartition { topic, partition });
    }
    if let Some(timestamp) = draft.timestamp {
        timestamp_bounds(image, &topic.name).check(timestamp, now)?;
    }
    let bytes_max = batch_bytes_max(image, &topic.name).saturating_sub(BATCH_HEADER_BYTES);
    let lengths = RECORD_LENGTHS_BYTES_MAX + draft.headers.len() * HEADER_LENGTHS_BYTES_MAX;
    let bytes = draft.payload_bytes() + lengths;
    if bytes > bytes_max {
        return Err(too_large_for_topic(bytes, bytes_max));
    }
    Ok(())
}

const fn too_large_for_topic(bytes: usize, bytes_max: usize) -> RecordError {
    RecordError::TooLarge {
        bytes,
        bytes_max,
        limit: "the topic's max.message.bytes or segment.bytes, less the batch header",
    }
}

/// The maximum overhead of a record's lengths, attributes and deltas.
const RECORD_LENGTHS_BYTES_MAX: usize = 5 + 1 + 10 + 5 + 5 + 5 + 5;
/// The maximum overhead of a header's lengths.
const HEADER_LENGTHS_BYTES_MAX: usize = 10;

fn build(
    drafts: &[Draft<'_>],
    records: &[usize],
    now: Timestamp,
    bytes_max: usize,
    mode: DeliveryMode<'_>,
) -> Result<Vec<RecordBatch>, (usize, RecordError)> {
    if let DeliveryMode::KeyedByRecord(keys) = mode {
        let alone = |index: &usize| {
            build(
                drafts,
                &[*index],
                now,
                bytes_max,
                DeliveryMode::Keyed(&keys[*index]),
            )
        };
        return Ok(records
            .iter()
            .map(alone)
            .collect::<Result<Vec<_>, _>>()?
            .concat());
    }
    let new_batch = |number| {
        let builder = BatchBuilder::with_bytes_max(TimestampType::CreateTime, bytes_max);
        match mode.key(0) {
            Some(key) => builder.producer(key.producer(number)),
            None => builder,
        }
    };
    let mut batches = Vec::new();
    let mut number = 0;
    let mut builder = new_batch(number);
    let expected: usize = records
        .iter()
        .filter_map(|index| drafts.get(*index))
        .map(|draft| draft.payload_bytes() + 24)
        .sum();
    builder.reserve(expected);
    for index in records {
        let Some(draft) = drafts.get(*index) else {
            continue;
        };
        if push(&mut builder, draft, now).is_ok() {
            continue;
        }
        // The batch is full, so finish it and start the next one with this record.
        let full = std::mem::replace(&mut builder, new_batch(number + 1));
        number += 1;
        batches.extend(full.build());
        push(&mut builder, draft, now).map_err(|too_large| {
            let bytes = too_large.bytes.saturating_sub(BATCH_HEADER_BYTES);
            let bytes_max = bytes_max.saturating_sub(BATCH_HEADER_BYTES);
            (*index, too_large_for_topic(bytes, bytes_max))
        })?;
    }
    batches.extend(builder.build());
    Ok(batches)
}

/// Removes the first `count` records from batches that [`assign`] has built, and gives each remaining batch the
/// producer for its new index.
pub(super) fn without_first_records(
    batches: &[RecordBatch],
    mut count: usize,
    producer: impl Fn(u32) -> BatchProducer,
) -> Vec<RecordBatch> {
    const BUILT_HERE: &str = "this broker built the batch, without compression";
    let mut remaining = Vec::with_capacity(batches.len());
    let mut index = 0;
    for batch in batches {
        let mut builder = BatchBuilder::new(TimestampType::CreateTime).producer(producer(index));
        for record in batch.record_views().expect(BUILT_HERE).skip(count) {
            let record = record.expect(BUILT_HERE);
            let headers: Vec<_> = (record.headers)
                .map(|header| (str::from_utf8(header.key).expect(BUILT_HERE), header.value))
                .collect();
            builder
                .push(record.timestamp, record.key, record.value, &headers)
                .expect(BUILT_HERE);
        }
        count = count.saturating_sub(batch.header().record_count as usize);
        if let Some(rebuilt) = builder.build() {
            remaining.push(rebuilt);
            index += 1;
        }
    }
    remaining
}

fn push(
    builder: &mut BatchBuilder,
    draft: &Draft<'_>,
    now: Timestamp,
) -> Result<(), trimaran_records::BatchTooLarge> {
    let timestamp = draft.timestamp.unwrap_or(now);
    let key = draft.key.as_deref();
    let value = draft.value.as_deref();
    if draft.headers.is_empty() {
        return builder.push(timestamp, key, value, &[]);
    }
    let headers: Vec<(&str, Option<&[u8]>)> = draft
        .headers
        .iter()
        .map(|header| {
            let name: &Cow<'_, str> = &header.name;
            (name.as_ref(), header.value.as_deref())
        })
        .collect();
    builder.push(timestamp, key, value, &headers)
}

#[cfg(test)]
mod tests {
    use trimaran_test_replicas::{image, image_with};
    use trimaran_types::KafkaError;

    use super::*;

    fn draft(partition: Option<u32>, key: Option<&'static str>, value: &str) -> Draft<'static> {
        Draft {
            partition: partition.map(PartitionIndex),
            key: key.map(|key| Cow::Borrowed(key.as_bytes())),
            value: Some(Cow::Owned(value.as_bytes().to_vec())),
            ..Draft::default()
        }
    }

    fn once(sticky: u32) -> DeliveryMode<'static> {
        DeliveryMode::Once {
            sticky: PartitionIndex(sticky),
        }
    }

    type Assignments = Vec<(u32, Vec<usize>)>;

    fn assigned(drafts: &[Draft<'_>], sticky: u32) -> Result<Assignments, (usize, RecordError)> {
        let image = image("t", &[Some(1), None, Some(2)]);
        let topic = image.topics.iter().next().expect("a topic");
        let assigned = assign(&image, topic, drafts, Timestamp(1), once(sticky))?;
        Ok(assigned
            .into_iter()
            .map(|assigned| (assigned.partition.0, assigned.records))
            .collect())
    }

    #[test]
    fn explicit_partition_overrides_key_and_key_overrides_sticky() {
        let by_key = partition_for_key(b"21", 3).unwrap().0;
        let drafts = [
            draft(Some(1), Some("21"), "a"),
            draft(None, Some("21"), "b"),
            draft(None, None, "c"),
            draft(None, None, "d"),
        ];
        for sticky in [0, 2] {
            let mut expected: BTreeMap<u32, Vec<usize>> = BTreeMap::new();
            expected.entry(1).or_default().push(0);
            expected.entry(by_key).or_default().push(1);
            expected.entry(sticky).or_default().extend([2, 3]);
            let expected: Vec<_> = expected.into_iter().collect();
            assert_eq!(assigned(&drafts, sticky).unwrap(), expected);
        }
    }

    #[test]
    fn one_unknown_partition_fails_the_whole_request() {
        let drafts = [draft(Some(0), None, "a"), draft(Some(3), None, "b")];
        let (index, error) = assigned(&drafts, 0).unwrap_err();
        assert_eq!(index, 1);
        assert_eq!(error.error_code(), 40402);
    }

    #[test]
    fn out_of_range_timestamp_is_rejected() {
        const HOUR_MS: i64 = 3_600_000;
        let now = Timestamp(5 * HOUR_MS);
        let image = image_with(
            "t",
            &[Some(1)],
            &[("message.timestamp.before.max.ms", "3600000")],
        );
        let topic = image.topics.iter().next().expect("a topic");
        for (ms, is_valid) in [
            (now.0 - HOUR_MS, true),
            (now.0 - HOUR_MS - 1, false),
            (now.0 + HOUR_MS, true),
            (now.0 + HOUR_MS + 1, false),
        ] {
            let stamped = Draft {
                timestamp: Some(Timestamp(ms)),
                ..draft(None, None, "x")
            };
            let checked = validate_for_topic(&image, topic, &stamped, now);
            assert_eq!(checked.is_ok(), is_valid, "{ms}");
            let drafts = [draft(None, None, "x"), stamped];
            let assigned = assign(&image, topic, &drafts, now, once(0));
            let Err((index, error)) = assigned else {
                assert!(is_valid, "{ms}");
                continue;
            };
            assert_eq!((index, Err(error.clone())), (1, checked), "{ms}");
            let api_error = error.to_api_error(Some(index));
            assert_eq!(api_error.status.as_u16(), 400);
            assert_eq!(api_error.body.error_code, 40002);
            assert_eq!(
                api_error.body.kafka_error,
                Some(KafkaError::InvalidTimestamp)
            );
        }
    }

    #[test]
    fn batches_fit_a_segment() {
        let image = image_with("t", &[Some(1)], &[("segment.bytes", "2000")]);
        let topic = image.topics.iter().next().expect("a topic");
        let text = "x".repeat(900);
        let drafts: Vec<_> = (0..5).map(|_| draft(None, None, &text)).collect();
        let assigned = assign(&image, topic, &drafts, Timestamp(1), once(0)).unwrap();
        let batches = &assigned[0].batches;
        assert!(batches.len() >= 3 && batches.iter().all(|batch| batch.bytes().len() <= 2000));
        let large = draft(None, None, "");
        assert!(validate_for_topic(&image, topic, &large, Timestamp(1)).is_ok());
        let text = "x".repeat(2000);
        let large = draft(None, None, &text);
        assert!(validate_for_topic(&image, topic, &large, Timestamp(1)).is_err());
    }

    #[test]
    fn size_limit_splits_batches_and_preserves_order() {
        let drafts: Vec<_> = (0..10)
            .map(|number| draft(None, None, &format!("{number:0>50}")))
            .collect();
        let records: Vec<usize> = (0..10).collect();
        let once = once(0);
        let batches = build(&drafts, &records, Timestamp(1), 200, once).unwrap();
        assert_eq!(batches.len(), 5);
        let values: Vec<String> = batches
            .iter()
            .flat_map(|batch| batch.records().unwrap())
            .map(|record| String::from_utf8(record.unwrap().value.unwrap().to_vec()).unwrap())
            .collect();
        assert!(values.is_sorted() && values.len() == 10);
        let (index, error) = build(&drafts, &records, Timestamp(1), 80, once).unwrap_err();
        assert_eq!((index, error.error_code()), (0, 413));
    }

    #[test]
    fn idempotency_key_gives_stable_partitions_and_producer_ids() {
        let drafts: Vec<_> = (0..10)
            .map(|number| draft(None, None, &format!("{number:0>50}")))
            .collect();
        let key = RequestKey::new(b"k", b"body");
        // The partition's leader may change between attempts.
        let attempts = [Some(1), None].map(|leader| {
            let configs = [("max.message.bytes", "200")];
            let image = image_with("t", &[leader, leader, Some(2)], &configs);
            let topic = image.topics.iter().next().expect("a topic");
            let mode = DeliveryMode::Keyed(&key);
            let mut assigned = assign(&image, topic, &drafts, Timestamp(1), mode).unwrap();
            let only = assigned.remove(0);
            assert!(assigned.is_empty());
            let producers = only.batches.iter().map(|batch| batch.header().producer);
            (only.partition, producers.collect::<Vec<_>>())
        });
        assert_eq!(attempts[0], attempts[1]);
        let (partition, producers) = &attempts[0];
        assert_eq!(partition.0, key.partition_hash() % 3);
        let expected: Vec<_> = (0..5).map(|it| Some(key.producer(it))).collect();
        assert_eq!(producers, &expected);
    }
}
