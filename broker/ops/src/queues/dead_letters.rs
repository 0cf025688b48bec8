//! Stores dead letters. A record is given up only after its dead letter is acknowledged with
//! `acks=all`, so a failure in between can store the letter twice, but never loses it.

use std::collections::BTreeMap;

use tokio::time::Instant;
use trimaran_api::replica::{Isolation, RequiredAcks};
use trimaran_broker_coordinators::groups::queues::{FinishDeadLetters, NextDeadLetters, QueueTask};
use trimaran_coordinator::{DeadLetter, Disposition, Lease, OffsetRange};
use trimaran_data_plane::partition::batch_bytes_max;
use trimaran_records::{BatchBuilder, BatchProducer, Record, RecordBatch, TimestampType};
use trimaran_rest_body::{Draft, DraftHeader};
use trimaran_types::limits::{READ_BYTES_MAX, RECORD_HEADERS_MAX};
use trimaran_types::{
    Backoff, KafkaError, Offset, PartitionIndex, Timestamp, TopicIdPartition, TopicName,
};

use super::QueueOps;
use super::letters::{HEADER_PREFIX, Header, letter_headers, letter_producer};
use super::reading::{DECODED_BYTES_MAX, ReadLimits};
use crate::records::errors::append_error;
use crate::topics::check_writable;
use crate::{OpError, OpResult, RequestContext};

/// Delays after dead letters could not be stored.
const RETRY_BACKOFF: Backoff = Backoff::from_millis(50, 5_000);

impl QueueOps {
    /// Stores the dead letters of one partition until the coordinator stops the task.
    pub(super) async fn store_dead_letters(&self, task: &QueueTask) {
        let (mut backoff, mut last_error) = (RETRY_BACKOFF, None);
        loop {
            let Err(error) = self.store_next_dead_letters(task, last_error.clone()).await else {
                last_error = None;
                backoff.reset();
                continue;
            };
            if last_error.replace(error.message.clone()).is_none() {
                tracing::warn!(
                    group = %task.group,
                    partition = %task.partition,
                    %error,
                    "cannot store dead letters; their records are kept until that succeeds"
                );
            }
            tokio::time::sleep(backoff.next_delay()).await;
        }
    }

    async fn store_next_dead_letters(
        &self,
        task: &QueueTask,
        error: Option<String>,
    ) -> OpResult<()> {
        let coordinator = self.forwarder.local_coordinator(&task.group)?;
        let task = task.clone();
        let next = NextDeadLetters {
            task: task.clone(),
            error,
        };
        let letters = coordinator.send(next).await?;
        let settings = self.share_settings(&task.group);
        let ranges = match &settings.dead_letter_topic {
            None => letters.iter().map(|it| it.range).collect(),
            Some(topic) => {
                let copies = settings.copies_dead_letters;
                self.append_dead_letters(&task, letters, topic, copies)
                    .await?
            }
        };
        let are_stored = settings.dead_letter_topic.is_some();
        let finish = FinishDeadLetters {
            task,
            ranges,
            are_stored,
        };
        Ok(coordinator.send(finish).await?)
    }

    /// Appends the first of `letters`, as many as one read returns, and returns their offsets.
    async fn append_dead_letters(
        &self,
        task: &QueueTask,
        letters: Vec<DeadLetter>,
        topic: &TopicName,
        copies_records: bool,
    ) -> OpResult<Vec<OffsetRange>> {
        let target = self.corresponding_partition(topic, task.partition.partition)?;
        if self.is_compacted(topic) {
            let message = format!(
                "the topic {topic} is compacted, so letters would replace each other; set cleanup.policy=delete"
            );
            return Err(OpError::new(KafkaError::InvalidConfig, message));
        }
        let ranges = letters.iter().map(|it| it.range);
        let (mut records, unread_from) = match copies_records {
            true => self.read_records(task.partition, ranges.collect()).await?,
            false => (BTreeMap::new(), None),
        };
        if let Some(cause) = self
            .check_copies(topic, records.values().collect())
            .await?
            .into_iter()
            .flatten()
            .next()
        {
            return Err(OpError::new(KafkaError::InvalidRecord, cause));
        }
        let image = self.metadata.image();
        let source = image.topics.get(task.partition.topic_id);
        let source = source.map_or("", |it| it.name.as_str());
        let mut writer =
            BatchWriter::new(batch_bytes_max(&image, topic), self.metadata.now(), || {
                Some(letter_producer())
            });
        let mut stored = Vec::new();
        for letter in &letters {
            let end = unread_from.map_or(letter.range.end, |it| it.min(letter.range.end));
            let range = OffsetRange::new(letter.range.first, end);
            for offset in range.offsets() {
                let headers = letter_headers(task, source, offset, letter);
                let copy = records.remove(&offset);
                // A record that is too large for the topic is represented by its headers alone.
                if !copy.is_some_and(|record| writer.push_copy(&record, &headers)) {
                    writer
                        .push(None, None, &headers)
                        .then_some(())
                        .ok_or_else(|| too_large(topic))?;
                }
            }
            stored.push(range);
        }
        self.append_batches_of(target, writer).await?;
        Ok(stored)
    }

    pub(super) fn is_compacted(&self, topic: &TopicName) -> bool {
        self.metadata.with_image(|image| {
            image
                .effective_config_on_broker(self.metadata.broker_id(), topic, "cleanup.policy")
                .is_some_and(|it| it.contains("compact"))
        })
    }

    /// Returns, for each record, why the schema validation of `topic` would reject it from a producer.
    pub(super) async fn check_copies(
        &self,
        topic: &TopicName,
        records: Vec<&Record>,
    ) -> OpResult<Vec<Option<String>>> {
        let drafts: Vec<_> = records.into_iter().map(to_draft).collect();
        let context = RequestContext::internal(self.request_timeout);
        let mut causes = self
            .records
            .validate_drafts(&context, topic, &drafts)
            .await?;
        causes.resize(drafts.len(), None);
        Ok(causes)
    }

    /// Reads the records at `ranges` that still exist. If it cannot read all at once, it also returns the
    /// first offset that it left out, which is never the first of `ranges`.
    pub(super) async fn read_records(
        &self,
        partition: TopicIdPartition,
        ranges: Vec<OffsetRange>,
    ) -> OpResult<(BTreeMap<Offset, Record>, Option<Offset>)> {
        let first = ranges.first().map(|it| it.first);
        let leases = ranges.into_iter().map(|range| Lease {
            partition,
            range,
            delivery_count: 0,
        });
        let limits = ReadLimits {
            isolation: Isolation::ReadUncommitted,
            bytes_max: READ_BYTES_MAX,
            timeout: self.request_timeout,
        };
        let mut read = self.read_leases(partition, leases.collect(), limits).await;
        let decode = move || {
            let mut bytes_left = DECODED_BYTES_MAX;
            (read.decode(&mut bytes_left), read)
        };
        let (records, mut read) = self.codecs.run(usize::MAX, decode).await?;
        let unread = read
            .corrections
            .iter()
            .filter(|(_, it)| *it == Disposition::Unsent);
        let unread_from = unread.map(|(range, _)| range.first).min();
        if unread_from.is_some() && unread_from == first {
            let message = "the partition's leader did not return the records";
            let lagging = || OpError::new(KafkaError::OffsetNotAvailable, message);
            return Err(read.error.take().unwrap_or_else(lagging));
        }

        let records = records.into_iter().map(|record| (record.offset, record));
        Ok((records.collect(), unread_from))
    }

    /// Returns the partition of `topic` for records from partition `index` of another topic.
    pub(super) fn corresponding_partition(
        &self,
        topic: &TopicName,
        index: PartitionIndex,
    ) -> OpResult<TopicIdPartition> {
        check_writable(topic.as_str())?;
        let image = self.metadata.image();
        let Some(found) = image.topics.by_name(topic) else {
            let message = format!("the topic {topic} does not exist; create it");
            return Err(OpError::new(KafkaError::UnknownTopicOrPartition, message));
        };
        let count = u32::try_from(found.partition_count()).unwrap_or(u32::MAX);
        Ok(TopicIdPartition {
            topic_id: found.topic_id,
            partition: PartitionIndex(index.0 % count.max(1)),
        })
    }

    pub(super) async fn append_batches_of(
        &self,
        target: TopicIdPartition,
        writer: BatchWriter,
    ) -> OpResult<()> {
        for batch in writer.finish() {
            let deadline = Instant::now() + self.request_timeout;
            let append = self
                .router
                .append(target, vec![batch], RequiredAcks::All, deadline);
            Box::pin(append).await.map_err(append_error)?;
        }
        Ok(())
    }
}

pub(super) fn too_large(topic: &TopicName) -> OpError {
    let message = format!("the record exceeds max.message.bytes of the topic {topic}; raise it");
    OpError::new(KafkaError::MessageTooLarge, message)
}

fn to_draft(record: &Record) -> Draft<'_> {
    let headers = record.headers.iter().map(|header| DraftHeader {
        name: String::from_utf8_lossy(&header.key),
        value: header.value.as_deref().map(<[u8]>::to_vec),
    });
    Draft {
        partition: None,
        key: record.key.as_deref().map(Into::into),
        value: record.value.as_deref().map(Into::into),
        headers: headers.collect(),
        timestamp: None,
    }
}

fn new_batch(bytes_max: usize, producer: Option<BatchProducer>) -> BatchBuilder {
    let builder = BatchBuilder::with_bytes_max(TimestampType::CreateTime, bytes_max);
    match producer {
        Some(producer) => builder.producer(producer),
        None => builder,
    }
}

/// Packs records into batches of a limited size.
#[derive(Debug)]
pub(super) struct BatchWriter {
    bytes_max: usize,
    timestamp: Timestamp,
    /// Returns the producer of the next batch.
    producer: fn() -> Option<BatchProducer>,
    full: Vec<RecordBatch>,
    open: BatchBuilder,
}

impl BatchWriter {
    pub(super) fn new(
        bytes_max: usize,
        timestamp: Timestamp,
        producer: fn() -> Option<BatchProducer>,
    ) -> Self {
        Self {
            bytes_max,
            timestamp,
            full: Vec::new(),
            producer,
            open: new_batch(bytes_max, producer()),
        }
    }

    /// Adds a copy of `record` in which `dead_letter_headers` replace any earlier ones. Returns whether it
    /// fits into a batch.
    pub(super) fn push_copy(&mut self, record: &Record, dead_letter_headers: &[Header]) -> bool {
        let own = record.headers.iter();
        let own = own.filter(|it| !it.key.starts_with(HEADER_PREFIX.as_bytes()));
        let own = own.map(|header| {
            let name = String::from_utf8_lossy(&header.key).into_owned();
            (name, header.value.as_deref().map(<[u8]>::to_vec))
        });
        let headers: Vec<Header> = own.chain(dead_letter_headers.iter().cloned()).collect();
        headers.len() <= RECORD_HEADERS_MAX
            && self.push(record.key.as_deref(), record.value.as_deref(), &headers)
    }

    fn push(&mut self, key: Option<&[u8]>, value: Option<&[u8]>, headers: &[Header]) -> bool {
        let headers = headers
            .iter()
            .map(|(name, value)| (name.as_str(), value.as_deref()));
        let headers: Vec<_> = headers.collect();
        if self.open.push(self.timestamp, key, value, &headers).is_ok() {
            return true;
        }
        let next = new_batch(self.bytes_max, (self.producer)());
        self.full
            .extend(std::mem::replace(&mut self.open, next).build());
        self.open.push(self.timestamp, key, value, &headers).is_ok()
    }

    fn finish(mut self) -> Vec<RecordBatch> {
        self.full.extend(self.open.build());
        self.full
    }
}
