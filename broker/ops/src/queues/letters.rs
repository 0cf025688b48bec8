//! The form of a dead letter, and the count of a queue's letters in a topic that others write to too.
//!
//! Any producer can write the headers of a letter. What shows that a broker wrote it is the producer of
//! its batch: an id that Kafka clients may not use, with an epoch that HTTP requests never get.

use std::collections::BTreeMap;
use std::str::FromStr;

use parking_lot::Mutex;
use tokio::time::{Instant, timeout_at};
use trimaran_broker_coordinators::groups::queues::QueueTask;
use trimaran_coordinator::{
    DeadLetter, DeadLetterCause, GroupId, OffsetRange, ShareGroupDescription,
};
use trimaran_records::{BatchHeader, BatchProducer, Record};
use trimaran_types::{
    Offset, PartitionIndex, ProducerEpoch, ProducerId, TopicIdPartition, TopicName,
};

use super::QueueOps;
use crate::fan_out::join_bounded;

/// The prefix of the headers that describe a dead letter. All but `topic.id` are Kafka's (KIP-1191).
pub(super) const HEADER_PREFIX: &str = "__dlq.errors.";

/// Why a worker cannot receive from its group's dead-letter topic: it would use up the letters.
pub(super) const OWN_DEAD_LETTERS: &str =
    "this is the queue's own dead-letter topic; receive from it with another group, or use redrive";
/// The producer epoch of the batches of dead letters. It is stored.
const LETTER_EPOCH: ProducerEpoch = ProducerEpoch(1);
/// The most offsets that are read together for a count.
const OFFSETS_PER_READ: i64 = 1_000;
/// The most partitions whose counts are cached.
const CACHED_COUNTS_MAX: usize = 10_000;

/// A header's name and value.
pub(super) type Header = (String, Option<Vec<u8>>);

/// Where a dead letter came from.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Origin {
    pub(super) topic: TopicName,
    pub(super) topic_id: Option<String>,
    pub(super) partition: PartitionIndex,
}

/// Returns the producer for a new batch of dead letters.
pub(super) fn letter_producer() -> BatchProducer {
    BatchProducer {
        id: ProducerId::from_key_digest(rand::random()),
        epoch: LETTER_EPOCH,
        base_sequence: 0,
    }
}

/// Returns whether a broker wrote the batch as dead letters.
pub(super) fn is_written_by_broker(header: &BatchHeader) -> bool {
    header
        .producer
        .is_some_and(|it| it.id.is_key_derived() && it.epoch == LETTER_EPOCH)
}

pub(super) fn letter_headers(
    task: &QueueTask,
    topic: &str,
    offset: Offset,
    letter: &DeadLetter,
) -> Vec<Header> {
    let message = match letter.cause {
        DeadLetterCause::Rejected => "a worker rejected the record",
        DeadLetterCause::DeliveryLimit => "the record reached the delivery limit",
    };
    let headers = [
        ("topic", topic.to_owned()),
        ("topic.id", task.partition.topic_id.to_string()),
        ("partition", task.partition.partition.to_string()),
        ("offset", offset.to_string()),
        ("group", task.group.to_string()),
        ("delivery.count", letter.delivery_count.to_string()),
        ("message", message.to_owned()),
    ];
    let header = |(name, value): (&str, String)| {
        (format!("{HEADER_PREFIX}{name}"), Some(value.into_bytes()))
    };
    headers.into_iter().map(header).collect()
}

/// Returns the source of a dead letter, unless the record is not a dead letter of `group`.
pub(super) fn origin_of(letter: &Record, group: &GroupId) -> Option<(Origin, Offset)> {
    if header::<String>(letter, "group")? != group.as_str() {
        return None;
    }
    let origin = Origin {
        topic: TopicName::new(&header::<String>(letter, "topic")?).ok()?,
        topic_id: header(letter, "topic.id"),
        partition: PartitionIndex(header(letter, "partition")?),
    };
    let offset = header(letter, "offset").filter(|it| (0..i64::MAX).contains(it))?;
    Some((origin, Offset(offset)))
}

fn header<T: FromStr>(letter: &Record, name: &str) -> Option<T> {
    let mut headers = letter.headers.iter();
    let found = headers
        .rfind(|it| it.key.strip_prefix(HEADER_PREFIX.as_bytes()) == Some(name.as_bytes()))?;
    std::str::from_utf8(found.value.as_ref()?)
        .ok()?
        .parse()
        .ok()
}

/// For each group and partition, the offsets that have been read, and how many of them are not the
/// group's letters.
#[derive(Debug, Default)]
pub struct UnrelatedCounts(Mutex<BTreeMap<(GroupId, TopicIdPartition), (OffsetRange, u64)>>);

impl QueueOps {
    /// Returns how many of the offsets of `topic` that await a redrive are the group's letters, and how many
    /// are not. Those that are not read by `deadline` count as letters; the next call continues with them.
    pub(super) async fn count_dead_letters(
        &self,
        group: &ShareGroupDescription,
        topic: &TopicName,
        deadline: Instant,
    ) -> Option<(u64, u64)> {
        let image = self.metadata.image();
        let topic = image.topics.by_name(topic)?;
        let topic_id = topic.topic_id;
        let ids: Vec<_> = topic
            .partitions()
            .map(|(partition, _)| TopicIdPartition {
                topic_id,
                partition,
            })
            .collect();
        let logs = timeout_at(
            deadline,
            join_bounded(ids.iter().map(|id| self.log_range(*id))),
        )
        .await
        .ok()?;
        let (mut all, mut unrelated) = (0, 0);
        for (id, log) in ids.into_iter().zip(logs) {
            let (log_start, end) = log?;
            let state = group.partitions.iter().find(|it| it.partition == id);
            let unread = OffsetRange::new(
                state.map_or(log_start, |it| it.next_offset.max(log_start)),
                end,
            );
            all += state.map_or(unread.count(), |it| it.backlog(log_start, end));
            unrelated += self
                .count_unrelated((group.group.clone(), id), unread, deadline)
                .await;
        }
        Some((all.saturating_sub(unrelated), unrelated))
    }

    async fn count_unrelated(
        &self,
        key: (GroupId, TopicIdPartition),
        range: OffsetRange,
        deadline: Instant,
    ) -> u64 {
        let cached = self.unrelated_counts.0.lock().get(&key).copied();
        let cached = cached.filter(|(read, _)| read.first == range.first && read.end <= range.end);
        let (mut position, mut count) =
            cached.map_or((range.first, 0), |(read, count)| (read.end, count));
        while position < range.end && Instant::now() < deadline {
            let mut step =
                OffsetRange::new(position, position.plus(OFFSETS_PER_READ).min(range.end));
            let Ok(Ok((records, unread_from))) =
                timeout_at(deadline, self.read_records(key.1, vec![step])).await
            else {
                break;
            };
            step.end = unread_from.unwrap_or(step.end);
            let letters = records.values().filter_map(|it| origin_of(it, &key.0));
            count += step.count().saturating_sub(letters.count() as u64);
            position = step.end;
        }
        let mut cache = self.unrelated_counts.0.lock();
        if cache.len() >= CACHED_COUNTS_MAX {
            cache.clear();
        }
        cache.insert(key, (OffsetRange::new(range.first, position), count));
        count
    }
}
