//! `Produce` (0): validates one record batch for each partition and appends it.
//!
//! The checks run in Kafka's order, so that a request with several faults gets the same error code.

mod response;
mod topic_rules;
mod transaction;

use std::sync::atomic::AtomicUsize;
use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::Instant;
use trimaran_api::replica::RequiredAcks;
use trimaran_data_plane::partition::{AppendOrder, PartitionError};
use trimaran_metadata::{MetadataImage, TopicImage};
use trimaran_records::{Attributes, Compression, ProducedBatch, RecordBatch, ValidationError};
use trimaran_types::{KafkaError, PartitionIndex, TopicIdPartition, TopicPartition};

use self::response::{Appended, Failure, PartitionResult, RECORD_ERRORS_MAX};
use self::topic_rules::TopicRules;
use self::transaction::Transaction;
use super::await_leader;
use crate::coordinators::runtime::internal_topic_kind;
use crate::kafka::topic_ref::TopicRef;
use crate::kafka::{
    Context, DecodeError, HandlerResult, NoResponse, Reader, Request, ResponseError, Writer,
};
use crate::ops::records::produce::compress;
use crate::wall_clock;

/// The first version that may carry zstd batches (KIP-110).
const ZSTD_FROM: i16 = 7;

/// The upper limit on a request's timeout for the acknowledgement of all replicas.
const TIMEOUT_MAX: Duration = Duration::from_secs(600);

/// A decoded Produce request.
struct ProduceRequest {
    acks: i16,
    timeout: Duration,
    /// The transactional id of the producer, if it writes in a transaction.
    transactional_id: Option<String>,
    topics: Vec<(TopicRef, Vec<PartitionRecords>)>,
}

struct PartitionRecords {
    partition: i32,
    batch: Result<ProducedBatch, ValidationError>,
}

fn read(body: &mut Reader, version: i16) -> Result<ProduceRequest, DecodeError> {
    let transactional_id = body.nullable_string()?;
    let acks = body.i16()?;
    let timeout_ms = u64::try_from(body.i32()?).unwrap_or(0);
    let topics = body.structs(|body| {
        let topic = TopicRef::read(body, version >= 13)?;
        let partitions = body.structs(|body| {
            let partition = body.i32()?;
            let records = body.nullable_bytes()?.unwrap_or_default();
            let batch = ProducedBatch::new(records);
            Ok(PartitionRecords { partition, batch })
        })?;
        Ok((topic, partitions))
    })?;
    Ok(ProduceRequest {
        acks,
        timeout: Duration::from_millis(timeout_ms).min(TIMEOUT_MAX),
        transactional_id,
        topics,
    })
}

/// The state that the appends of one request share.
struct Appends<'a> {
    context: &'a Context,
    transaction: Option<Transaction<'a>>,
    deadline: Instant,
    /// How many more record errors the response may list.
    record_errors_left: AtomicUsize,
}

/// A batch for an existing partition, before its records are validated.
struct PendingAppend {
    id: TopicIdPartition,
    name: TopicPartition,
    batch: ProducedBatch,
    rules: TopicRules,
    acks: RequiredAcks,
}

pub(super) async fn handle(
    context: &Context,
    mut request: Request,
    reply: &mut Writer,
) -> HandlerResult {
    let (version, turn) = (request.version, std::mem::take(&mut request.append_order));
    let produce = request.read(read)?;
    let acks = required_acks(&produce);
    // The timeout applies only to replication; many clients that do not wait for it send 0.
    let timeout = match acks {
        Ok(RequiredAcks::All) => produce.timeout,
        _ => produce.timeout.max(context.ops.request_timeout()),
    };
    let deadline = Instant::now() + timeout;
    let has_all_partitions = |image: &MetadataImage| {
        let mut topics = produce.topics.iter();
        topics.all(|(topic, partition_records)| {
            topic.has_partitions(
                image,
                partition_records
                    .iter()
                    .map(|partition_records| partition_records.partition),
            )
        })
    };
    let image = await_leader::wait_for_image(context, has_all_partitions).await;
    let request_check = check_transactional_batches(&produce);
    let transaction = produce
        .transactional_id
        .as_deref()
        .map(|id| Transaction { id, version });
    let appends = &Appends {
        context,
        transaction,
        deadline,
        record_errors_left: AtomicUsize::new(RECORD_ERRORS_MAX),
    };
    let mut topics = Vec::with_capacity(produce.topics.len());
    let mut results = Vec::new();
    // Kafka's response omits topics without partitions.
    for (named, partitions) in produce.topics.into_iter().filter(|it| !it.1.is_empty()) {
        let indexes: Vec<i32> = partitions.iter().map(|to| to.partition).collect();
        let topic = request_check.clone().and_then(|()| {
            let topic = named.find(&image);
            let topic = topic.map_err(|error| {
                ResponseError::new(error, "the topic does not exist in this broker's metadata")
            })?;
            Ok((
                topic,
                TopicRules::of(&image, context.ops.broker_id(), &topic.name),
            ))
        });
        for partition_records in partitions {
            let topic = topic.clone();
            let pending = topic.and_then(|(topic, rules)| {
                prepare(topic, rules, partition_records, version, &acks)
            });
            results.push(appends.run(pending, turn.clone()));
        }
        topics.push((named, indexes));
    }
    drop((turn, image));
    let results = join_all(results).await;
    if produce.acks == 0 {
        return Err(match results.into_iter().find_map(|it| it.outcome.err()) {
            Some(failure) => NoResponse::UnacknowledgedProduceFailed(failure.cause.error),
            None => NoResponse::NotRequested,
        });
    }
    response::write(context, reply, version, &topics, results);
    Ok(())
}

fn required_acks(produce: &ProduceRequest) -> Result<RequiredAcks, ResponseError> {
    match produce.acks {
        -1 => Ok(RequiredAcks::All),
        1 => Ok(RequiredAcks::Leader),
        0 => Ok(RequiredAcks::None),
        other => {
            let message = format!("acks is {other}, expected -1 (all), 1 or 0");
            Err(ResponseError::new(KafkaError::InvalidRequiredAcks, message))
        }
    }
}

/// Checks for the errors for which Kafka rejects every partition of the request.
fn check_transactional_batches(produce: &ProduceRequest) -> Result<(), ResponseError> {
    let partitions = produce.topics.iter().flat_map(|(_, partitions)| partitions);
    let mut batches = partitions.filter_map(|to| to.batch.as_ref().ok());
    if produce.transactional_id.is_none() {
        if batches.any(is_transactional) {
            let message = "a request with transactional batches must have a transactional id";
            return Err(ResponseError::new(
                KafkaError::TransactionalIdAuthorizationFailed,
                message,
            ));
        }
        return Ok(());
    }
    let producers = batches.filter_map(ProducedBatch::transactional_producer);
    let mut producers = producers.map(|producer| (producer.id, producer.epoch));
    let first = producers.next();
    if producers.any(|other| Some(other) != first) {
        let message =
            "all transactional batches of a request must have the same producer id and epoch";
        return Err(ResponseError::new(
            KafkaError::InvalidProducerIdMapping,
            message,
        ));
    }
    Ok(())
}

fn is_transactional(batch: &ProducedBatch) -> bool {
    batch.attributes().is_some_and(Attributes::is_transactional)
}

/// The checks that need neither the partition's state nor the records.
fn prepare(
    topic: &TopicImage,
    rules: TopicRules,
    to: PartitionRecords,
    version: i16,
    acks: &Result<RequiredAcks, ResponseError>,
) -> Result<PendingAppend, ResponseError> {
    let partition = u32::try_from(to.partition).map(PartitionIndex).ok();
    let partition = partition.filter(|partition| topic.partition(*partition).is_some());
    let partition = partition.ok_or_else(|| {
        let message = format!("topic {} has no partition {}", topic.name, to.partition);
        ResponseError::new(KafkaError::UnknownTopicOrPartition, message)
    })?;
    let batch = to
        .batch
        .map_err(|error| ResponseError::new(error.kafka_error(), error.to_string()))?;
    if version < ZSTD_FROM
        && batch.attributes().map(Attributes::compression) == Some(Compression::Zstd)
    {
        let message = format!("zstd requires version {ZSTD_FROM} of the Produce request");
        return Err(ResponseError::new(
            KafkaError::UnsupportedCompressionType,
            message,
        ));
    }
    let acks = acks.clone()?;
    if let Some(content) = internal_topic_kind(topic.name.as_str()) {
        let message = format!(
            "{} is an internal topic for {content}; only coordinators may write to it",
            topic.name
        );
        return Err(ResponseError::new(
            KafkaError::InvalidTopicException,
            message,
        ));
    }
    Ok(PendingAppend {
        id: TopicIdPartition {
            topic_id: topic.topic_id,
            partition,
        },
        name: TopicPartition {
            topic: topic.name.clone(),
            partition,
        },
        batch,
        rules,
        acks,
    })
}

impl Appends<'_> {
    async fn run(
        &self,
        pending: Result<PendingAppend, ResponseError>,
        turn: AppendOrder,
    ) -> PartitionResult {
        let partition = pending.as_ref().ok().map(|pending| pending.id);
        let outcome = match pending {
            Ok(pending) => self.append(pending, turn).await,
            Err(cause) => Err(cause.into()),
        };
        PartitionResult { partition, outcome }
    }

    /// Holding `turn` keeps the connection's next request from overtaking this batch.
    async fn append(&self, pending: PendingAppend, turn: AppendOrder) -> Result<Appended, Failure> {
        let PendingAppend {
            id,
            name,
            batch,
            rules,
            acks,
        } = pending;
        let (context, deadline) = (self.context, self.deadline);
        await_leader::wait_for_leadership(context, id, deadline).await;
        let local = context.ops.router().local();
        if !local.leads(id) {
            let message = format!("this broker does not lead {name}; nothing was written");
            return Err(ResponseError::new(KafkaError::NotLeaderOrFollower, message).into());
        }
        let (bytes, is_transactional) = (batch.total_bytes(), is_transactional(&batch));
        rules.check_size(bytes, is_transactional)?;
        let batch = self.validate(batch, &rules).await?;
        let header = *batch.header();
        let batches = compress(context.ops.codecs(), rules.compression, vec![batch]).await;
        let batches =
            batches.map_err(|error| ResponseError::new(error.kafka_error(), error.to_string()))?;
        // Renumbering and recompression change the size.
        for batch in &batches {
            rules.check_size(batch.bytes().len(), is_transactional)?;
        }
        let response = match self.transaction.as_ref().filter(|_| is_transactional) {
            // Hold `turn` until the append completes, because the batch may have to wait for the
            // coordinator.
            Some(transaction) => {
                let appended = transaction.append(context, (id, &name), batches, acks, deadline);
                appended.await?
            }
            None => {
                let timeout = deadline.saturating_duration_since(Instant::now());
                let appended = local.append_in_order(turn, id, batches, acks, timeout);
                appended.await.map_err(ResponseError::from)?
            }
        };
        context
            .app
            .metrics
            .produced(header.record_count as usize, bytes);
        // For a duplicate, Kafka returns the batch's timestamp even if the topic uses `CreateTime`.
        let duplicate_time = response.is_duplicate.then_some(header.max_timestamp);
        Ok(Appended {
            base_offset: response.base_offset,
            log_append_time: response.log_append_time.or(duplicate_time),
        })
    }

    async fn validate(
        &self,
        batch: ProducedBatch,
        rules: &TopicRules,
    ) -> Result<RecordBatch, Failure> {
        let (effort, rules) = (batch.validation_effort(), rules.records);
        let validate = move || batch.validate(&rules, wall_clock::now());
        let validated = self.context.ops.codecs().run(effort, validate).await;
        let validated =
            validated.map_err(|error| ResponseError::from(PartitionError::from(error)))?;
        validated.map_err(|error| Failure::from_validation_error(error, &self.record_errors_left))
    }
}
