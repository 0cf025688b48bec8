//! `Produce` (0): record batches, which go to the log as they are.
//!
//! Their checksum and header are checked; the records are opened only where the topic's settings ask for
//! it. A client sends one batch for each partition.

use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;
use tokio::time::Instant;
use trimaran_api::replica::{AppendResponse, RequiredAcks};
use trimaran_data_plane::partition::Turn;
use trimaran_metadata::{MetadataImage, TopicImage};
use trimaran_records::{
    BatchError, ProducedError, RecordBatch, TopicCompression, admit_header, split,
};
use trimaran_types::{KafkaError, PartitionIndex, TopicIdPartition, TopicPartition};

use super::refusal::with_disks;
use super::topics::Named;
use super::transactions::produce::Transaction;
use super::{
    Answer, Context, Malformed, Reader, Refused, Request, Unanswered, Writer, early, told,
};
use crate::coordination::kept_in;
use crate::produce::{compress, timestamp_bounds, topic_compression};
use crate::wall_clock;

/// Longest time that a client may wait for the acknowledgement of all replicas.
const TIMEOUT_MAX: Duration = Duration::from_secs(600);

/// What a client wants written.
struct Produce {
    acks: i16,
    timeout: Duration,
    /// Whose transaction it is part of.
    transactional_id: Option<String>,
    topics: Vec<(Named, Vec<ToPartition>)>,
}

struct ToPartition {
    partition: i32,
    records: Bytes,
}

fn read(body: &mut Reader, version: i16) -> Result<Produce, Malformed> {
    let transactional_id = body.nullable_string()?;
    let acks = body.i16()?;
    let timeout_ms = u64::try_from(body.i32()?).unwrap_or(0);
    let topics = body.structs(|body| {
        let topic = Named::read(body, version >= 13)?;
        let partitions = body.structs(|body| {
            let partition = body.i32()?;
            let records = body.nullable_bytes()?.unwrap_or_default();
            Ok(ToPartition { partition, records })
        })?;
        Ok((topic, partitions))
    })?;
    Ok(Produce {
        acks,
        timeout: Duration::from_millis(timeout_ms).min(TIMEOUT_MAX),
        transactional_id,
        topics,
    })
}

/// A batch on its way, or why it does not go.
type Admitted = Result<ToLog, Refused>;

struct ToLog {
    id: TopicIdPartition,
    name: TopicPartition,
    batch: RecordBatch,
    compression: TopicCompression,
}

pub(super) async fn answer(context: &Context, mut request: Request, reply: &mut Writer) -> Answer {
    let (version, turn) = (request.version, std::mem::take(&mut request.turn));
    let produce = request.read(read)?;
    let acks = acks_of(&produce);
    // The client's time is for the other replicas; many who wait for none of them send 0.
    let timeout = match acks {
        Ok(RequiredAcks::All) => produce.timeout,
        _ => produce.timeout.max(context.service.request_timeout()),
    };
    let deadline = Instant::now() + timeout;
    let is_known = |image: &MetadataImage| {
        let mut topics = produce.topics.iter();
        topics.all(|(topic, to)| topic.has(image, to.iter().map(|to| to.partition)))
    };
    let image = early::image_where(context, is_known).await;
    let transaction = produce
        .transactional_id
        .as_deref()
        .map(|id| Transaction { id, version });
    let transaction = transaction.as_ref();
    let mut topics = Vec::with_capacity(produce.topics.len());
    let mut appends = Vec::new();
    for (topic, partitions) in produce.topics {
        let numbers: Vec<i32> = partitions.iter().map(|to| to.partition).collect();
        for to in partitions {
            let admitted = acks.clone().and_then(|_| admit(&image, &topic, to));
            let acks = acks.clone().unwrap_or(RequiredAcks::Leader);
            let turn = turn.clone();
            appends.push(append(context, turn, transaction, admitted, acks, deadline));
        }
        topics.push((topic, numbers));
    }
    drop(turn);
    let mut appended = join_all(appends).await.into_iter();
    if produce.acks == 0 {
        return Err(match appended.find_map(Result::err) {
            Some(refused) => Unanswered::Failed(refused.error),
            None => Unanswered::NotWanted,
        });
    }
    write(reply, version, &topics, &mut appended);
    Ok(())
}

/// When to answer; or why nothing of the request can be done.
fn acks_of(produce: &Produce) -> Result<RequiredAcks, Refused> {
    match produce.acks {
        -1 => Ok(RequiredAcks::All),
        1 => Ok(RequiredAcks::Leader),
        0 => Ok(RequiredAcks::None),
        other => {
            let message = format!("acks is {other}, expected -1 (all), 1 or 0");
            Err(Refused::new(KafkaError::InvalidRequiredAcks, message))
        }
    }
}

/// Checks what can be known before the partition is asked.
fn admit(image: &MetadataImage, topic: &Named, to: ToPartition) -> Admitted {
    let topic = topic.find(image).map_err(|error| {
        let message = "this broker knows no such topic";
        Refused::new(error, message)
    })?;
    if let Some(content) = kept_in(topic.name.as_str()) {
        let message = format!(
            "{} holds the {content}: only their coordinators write to it",
            topic.name
        );
        return Err(Refused::new(KafkaError::InvalidTopicException, message));
    }
    let partition = u32::try_from(to.partition).map(PartitionIndex).ok();
    let partition = partition.filter(|partition| topic.partition(*partition).is_some());
    let partition = partition.ok_or_else(|| {
        let message = format!("topic {} has no partition {}", topic.name, to.partition);
        Refused::new(KafkaError::UnknownTopicOrPartition, message)
    })?;
    let batch = only_batch(to.records)?;
    check_timestamps(image, topic, &batch)?;
    Ok(ToLog {
        id: TopicIdPartition {
            topic_id: topic.topic_id,
            partition,
        },
        name: TopicPartition {
            topic: topic.name.clone(),
            partition,
        },
        batch,
        compression: topic_compression(image, &topic.name),
    })
}

fn only_batch(records: Bytes) -> Result<RecordBatch, Refused> {
    let mut batches = split(records);
    let (first, second) = (batches.next(), batches.next());
    let batch = match (first, second) {
        (Some(Ok(batch)), None) => batch,
        (Some(Err(error)), _) => return Err(unreadable(&error)),
        (None, _) | (Some(Ok(_)), Some(_)) => {
            let message = "each partition needs exactly one record batch";
            return Err(Refused::new(KafkaError::InvalidRecord, message));
        }
    };
    admit_header(batch)
        .map_err(|error: ProducedError| Refused::new(error.kafka_error(), error.to_string()))
}

fn unreadable(error: &BatchError) -> Refused {
    let kafka_error = match error {
        // Message formats of before Kafka 0.11.
        BatchError::UnsupportedMagic { .. } => KafkaError::InvalidRecord,
        BatchError::LengthOutOfBounds { length } if *length > 0 => KafkaError::MessageTooLarge,
        _ => KafkaError::CorruptMessage,
    };
    Refused::new(kafka_error, error.to_string())
}

/// By the header alone, which has the time of the first record and the largest one.
fn check_timestamps(
    image: &MetadataImage,
    topic: &TopicImage,
    batch: &RecordBatch,
) -> Result<(), Refused> {
    let bounds = timestamp_bounds(image, &topic.name);
    let now = wall_clock::now();
    let header = batch.header();
    for timestamp in [header.base_timestamp, header.max_timestamp] {
        let checked = bounds.check(timestamp, now);
        checked.map_err(|error| Refused::new(KafkaError::InvalidTimestamp, error.to_string()))?;
    }
    Ok(())
}

async fn append(
    context: &Context,
    turn: Turn,
    transaction: Option<&Transaction<'_>>,
    admitted: Admitted,
    acks: RequiredAcks,
    deadline: Instant,
) -> Result<AppendResponse, Refused> {
    let to = admitted?;
    let (records, bytes) = (to.batch.header().record_count, to.batch.bytes().len());
    let appended = append_admitted(context, turn, transaction, to, acks, deadline).await?;
    context.app.metrics.produced(records as usize, bytes);
    Ok(appended)
}

async fn append_admitted(
    context: &Context,
    turn: Turn,
    transaction: Option<&Transaction<'_>>,
    to: ToLog,
    acks: RequiredAcks,
    deadline: Instant,
) -> Result<AppendResponse, Refused> {
    let ToLog {
        id,
        name,
        batch,
        compression,
    } = to;
    early::until_led(context, id, deadline).await;
    let service = &context.service;
    let batches = compress(service.codecs(), compression, vec![batch]).await;
    let batches = batches.map_err(|error| Refused::new(error.kafka_error(), error.to_string()))?;
    let is_transactional = |batch: &RecordBatch| batch.header().attributes.is_transactional();
    if batches.iter().any(is_transactional) {
        let Some(transaction) = transaction else {
            let message = "records of a transaction without its transactional id";
            return Err(Refused::new(KafkaError::InvalidTxnState, message));
        };
        // Its turn lasts until the end: what waits for the coordinator must not be overtaken.
        let appended = transaction.append(context, (id, &name), batches, acks, deadline);
        return appended.await;
    }
    let timeout = deadline.saturating_duration_since(Instant::now());
    let local = service.router().local();
    let appended = local.append_in_turn(turn, id, batches, acks, timeout);
    Ok(appended.await?)
}

fn write(
    reply: &mut Writer,
    version: i16,
    topics: &[(Named, Vec<i32>)],
    appended: &mut impl Iterator<Item = Result<AppendResponse, Refused>>,
) {
    reply.structs(topics, |reply, (topic, partitions)| {
        topic.write(reply);
        reply.structs(partitions, |reply, partition| {
            let Some(appended) = appended.next() else {
                return;
            };
            let appended = appended.map_err(|refused| Refused {
                error: with_disks(refused.error, version >= 4),
                ..refused
            });
            let (code, message) = told(&appended);
            let done = appended.as_ref().ok();
            let offset = done.and_then(|done| done.base_offset);
            let append_time = done.and_then(|done| done.log_append_time);
            reply.i32(*partition);
            reply.i16(code);
            reply.i64(offset.map_or(-1, |offset| offset.0));
            reply.i64(append_time.map_or(-1, |time| time.0));
            if version >= 5 {
                // Where the log begins, which no client needs from here.
                reply.i64(-1);
            }
            if version >= 8 {
                // No single records are to blame.
                reply.array::<()>([], |_, ()| {});
                reply.nullable_string(message);
            }
        });
    });
    reply.i32(0);
    reply.tags();
}
