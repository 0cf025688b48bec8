//! [`Chunk`]: the records of a produce stream that are sent together.
//!
//! While one chunk is in flight, the next one accumulates. A stream of small records therefore
//! becomes a few batches without any added delay, and its records stay in order within each
//! partition.

use bytes::Bytes;
use tokio::time::Instant;
use trimaran_api::ApiError;
use trimaran_api::replica::RequiredAcks;
use trimaran_api::rest::ProducedRecord;
use trimaran_types::{KafkaError, Timestamp, TopicId, TopicName};

use super::receipt::{ReceiptBuilder, RecordSummary, push, rejected_record_error};
use super::record::{self, BadRecord, ParsedRecord};
use crate::ops::records::produce::{
    DeliveryMode, Draft, PartitionBatches, ProduceTarget, RecordError, RequestKey,
    are_all_duplicates, assign, send, topic_compression, validate_for_topic,
};
use crate::rest::Caller;
use crate::wall_clock;

/// The batches that are ready to be sent, and the errors of the records that were rejected.
#[derive(Debug)]
pub(super) struct Chunk {
    items: Vec<Item>,
    assigned: Vec<PartitionBatches>,
    record_count: usize,
    batch_bytes: usize,
    /// The error that ends the stream after this chunk.
    pub(super) fatal_error: Option<ApiError>,
}

/// One record of a chunk. Items are in stream order.
#[derive(Debug)]
enum Item {
    /// A record that was rejected before it was sent.
    Rejected(RecordError),
    /// A record that is sent. `index` is its position among the sent records.
    Sent {
        index: usize,
        summary: RecordSummary,
    },
}

/// The parameters that all chunks of one stream share.
#[derive(Debug, Clone)]
pub(super) struct ChunkContext {
    pub(super) topic_id: TopicId,
    pub(super) topic: TopicName,
    pub(super) acks: RequiredAcks,
    pub(super) receipts: ReceiptBuilder,
    /// The idempotency key, if the request has one. Such a request is sent as a single chunk.
    pub(super) key: Option<RequestKey>,
}

impl Chunk {
    /// Parses `objects` and assigns each record to a partition.
    pub(super) fn prepare(service: &Caller, context: &ChunkContext, objects: &[Bytes]) -> Self {
        let mut items: Vec<Result<ParsedRecord<'_>, RecordError>> =
            Vec::with_capacity(objects.len());
        let mut fatal_error = None;
        for object in objects {
            match record::parse(object) {
                Ok(parsed) => items.push(Ok(parsed)),
                Err(BadRecord::Record(error)) => items.push(Err(error)),
                Err(BadRecord::Stream(message)) => {
                    fatal_error = Some(ApiError::new(400, message));
                    break;
                }
            }
        }
        let chunk = Self::from_records(service, context, items);
        Self {
            fatal_error: chunk.fatal_error.or(fatal_error),
            ..chunk
        }
    }

    /// Assigns each record to a partition. Sets `fatal_error` if the topic has been deleted.
    pub(super) fn from_records(
        service: &Caller,
        context: &ChunkContext,
        records: Vec<Result<ParsedRecord<'_>, RecordError>>,
    ) -> Self {
        match assign_partitions(service, context, records, wall_clock::now()) {
            Ok((items, assigned)) => Self {
                record_count: items.iter().filter(|item| item.is_sent()).count(),
                batch_bytes: total_batch_bytes(&assigned),
                items,
                assigned,
                fatal_error: None,
            },
            Err(fatal) => Self {
                items: Vec::new(),
                assigned: Vec::new(),
                record_count: 0,
                batch_bytes: 0,
                fatal_error: Some(fatal),
            },
        }
    }

    /// Returns the number of records and bytes that the chunk sends.
    pub(super) const fn record_and_byte_counts(&self) -> (usize, usize) {
        (self.record_count, self.batch_bytes)
    }

    /// Sends the records, and returns their receipts encoded for the response stream.
    pub(super) async fn send(
        self,
        service: &Caller,
        context: &ChunkContext,
        deadline: Instant,
    ) -> Vec<u8> {
        let mut out = Vec::with_capacity(self.items.len().saturating_mul(200));
        let (receipts, _) = self.send_each(service, context, deadline).await;
        for receipt in receipts {
            push(&mut out, receipt);
        }
        out
    }

    /// Sends the records, and returns a receipt or an error for each, in order. Also returns
    /// whether an earlier request had already stored all of the sent records.
    pub(super) async fn send_each(
        self,
        service: &Caller,
        context: &ChunkContext,
        deadline: Instant,
    ) -> (impl Iterator<Item = Result<ProducedRecord, ApiError>>, bool) {
        let destination = ProduceTarget {
            router: service.router(),
            codecs: &service.codecs,
            compression: topic_compression(&service.image(), &context.topic),
            topic_id: context.topic_id,
            acks: context.acks,
            deadline,
        };
        let mut results = send(destination, self.assigned, self.record_count).await;
        let is_replayed = are_all_duplicates(&results);
        let receipts = self.items.into_iter().map(move |item| match item {
            Item::Rejected(error) => Err(rejected_record_error(&error)),
            Item::Sent { index, summary } => match results.get_mut(index).and_then(Option::take) {
                Some(result) => context.receipts.build(&summary, result),
                None => Err(ApiError::new(50002, "the record was not sent")),
            },
        });
        (receipts, is_replayed)
    }
}

impl Item {
    const fn is_sent(&self) -> bool {
        matches!(self, Self::Sent { .. })
    }
}

fn total_batch_bytes(assigned: &[PartitionBatches]) -> usize {
    assigned
        .iter()
        .flat_map(|assigned| &assigned.batches)
        .map(|batch| batch.bytes().len())
        .sum()
}

/// Builds batches from the valid records. Invalid records are rejected individually.
fn assign_partitions(
    service: &Caller,
    context: &ChunkContext,
    parsed: Vec<Result<ParsedRecord<'_>, RecordError>>,
    now: Timestamp,
) -> Result<(Vec<Item>, Vec<PartitionBatches>), ApiError> {
    let image = service.image();
    let Some(topic) = image.topics.get(context.topic_id) else {
        let message = format!("topic {} no longer exists", context.topic);
        let mut topic_deleted = ApiError::new(40403, message);
        topic_deleted.body.kafka_error = Some(KafkaError::UnknownTopicOrPartition);
        return Err(topic_deleted);
    };
    let mut items = Vec::with_capacity(parsed.len());
    let mut drafts: Vec<Draft<'_>> = Vec::with_capacity(parsed.len());
    for item in parsed {
        let validated = item.and_then(|parsed| {
            validate_for_topic(&image, topic, &parsed.draft, now)?;
            Ok(parsed)
        });
        items.push(match validated {
            Ok(parsed) => {
                let summary = RecordSummary::from_record(&parsed, now);
                let index = drafts.len();
                drafts.push(parsed.draft);
                Item::Sent { index, summary }
            }
            Err(error) => Item::Rejected(error),
        });
    }
    let bytes = drafts.iter().map(Draft::payload_bytes).sum();
    let sent_as = match &context.key {
        Some(key) => DeliveryMode::Keyed(key),
        None => DeliveryMode::Once {
            sticky: service.sticky_partition(topic, bytes),
        },
    };
    let assigned = assign(&image, topic, &drafts, now, sent_as);
    let assigned = assigned.map_err(|(_, error)| error.to_api_error(None))?;
    Ok((items, assigned))
}
