//! Produces finished batches: validates one batch for each partition and appends it to the local
//! leader.
//!
//! The checks run in Kafka's order, so that a request with several faults gets the same error code.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use bytes::Bytes;
use tokio::time::Instant;
use trimaran_api::replica::RequiredAcks;
use trimaran_commit_log::ProducerAccount;
use trimaran_data_plane::partition::{AppendOrder, PartitionError};
use trimaran_metadata::{MetadataImage, TopicImage};
use trimaran_records::{Attributes, Compression, ProducedBatch, RecordBatch, ValidationError};
use trimaran_security::acl::Operation;
use trimaran_types::{KafkaError, Offset, Timestamp, TopicId, TopicIdPartition, TopicPartition};

use super::ProduceTransaction;
use super::compression::compress;
use super::pipeline::{BatchPipeline, PipelinedBatch};
use super::topic_rules::TopicRules;
use crate::fan_out::join_bounded;
use crate::leaders::PartitionLeader;
use crate::records::RecordOps;
use crate::records::errors::local_error;
use crate::security::Access;
use crate::topics::{TopicRef, TopicUse, check_writable, partition_id};
use crate::transactions::require_transactional_id;
use crate::{OpError, OpResult, RequestContext};

/// The upper limit on a request's timeout for the acknowledgement of all replicas.
const TIMEOUT_MAX: Duration = Duration::from_secs(600);
/// Maximum number of record errors in one result, not counting the first error of each partition.
const RECORD_ERRORS_MAX: usize = 100_000;

/// A request to append one batch to each of several partitions that this broker leads.
#[derive(Debug)]
pub struct ProduceBatches {
    /// The required acknowledgements, or the error for an invalid value. Only partitions without an
    /// earlier fault report that error.
    pub acks: OpResult<RequiredAcks>,
    /// How long the leaders may wait for replication.
    pub timeout: Duration,
    /// The producer's transaction, if it has a transactional id.
    pub transaction: Option<ProduceTransaction>,
    /// Whether the batches may be compressed with zstd (KIP-110).
    pub allows_zstd: bool,
    /// Released once no later request of the connection can overtake these batches.
    pub order: AppendOrder,
    pub topics: Vec<(TopicRef, Vec<PartitionBatch>)>,
}

/// The batch for one partition.
#[derive(Debug)]
pub struct PartitionBatch {
    partition: i32,
    batch: Result<ProducedBatch, ValidationError>,
}

impl PartitionBatch {
    /// Wraps a client's bytes. The operation reports an invalid index or batch.
    pub fn new(partition: i32, bytes: Bytes) -> Self {
        let batch = ProducedBatch::new(bytes);
        Self { partition, batch }
    }
}

/// The results of a request, in its order.
#[derive(Debug)]
pub struct ProducedBatches {
    /// The topics that have partitions, each with its number of entries in `results`.
    pub topics: Vec<(TopicRef, usize)>,
    pub results: Vec<BatchResult>,
}

/// The result for one partition.
#[derive(Debug)]
pub struct BatchResult {
    pub partition: i32,
    pub outcome: Result<AppendedBatch, RejectedBatch>,
    /// The log start offset, with which an idempotent producer tells lost records from deleted ones.
    pub log_start: Option<Offset>,
    /// The leader to retry with, if this broker does not lead.
    pub leader: Option<Box<PartitionLeader>>,
}

/// A batch that is as durable as the request requires.
#[derive(Debug)]
pub struct AppendedBatch {
    pub base_offset: Option<Offset>,
    pub log_append_time: Option<Timestamp>,
}

/// The error of one batch.
#[derive(Debug)]
pub struct RejectedBatch {
    pub cause: OpError,
    /// The indexes and faults of the invalid records, if they caused the error (KIP-467).
    pub records: Vec<(u32, String)>,
}

impl From<OpError> for RejectedBatch {
    fn from(cause: OpError) -> Self {
        let records = Vec::new();
        Self { cause, records }
    }
}

impl RejectedBatch {
    fn from_validation_error(error: ValidationError, budget: &AtomicUsize) -> Self {
        let cause = OpError::new(error.kafka_error(), error.to_string());
        let ValidationError::Records { rejected, .. } = error else {
            return cause.into();
        };
        let records = rejected.iter().map(|it| (it.index, it.fault.to_string()));
        Self::with_records(cause, records, budget)
    }

    /// Lists as many of the invalid records as `budget` still allows, and at least one.
    fn with_records(
        cause: OpError,
        records: impl ExactSizeIterator<Item = (u32, String)>,
        budget: &AtomicUsize,
    ) -> Self {
        // The appends of a request run on one task, so the load and the store do not race.
        let spend = |remaining: usize| Some(remaining.saturating_sub(records.len()));
        let (Ok(remaining) | Err(remaining)) =
            budget.try_update(Ordering::Relaxed, Ordering::Relaxed, spend);
        let records = records.take(remaining.max(1)).collect();
        Self { cause, records }
    }
}

/// The state that the appends of one request share.
struct Appends<'a> {
    ops: &'a RecordOps,
    context: &'a RequestContext,
    transaction: Option<ProduceTransaction>,
    deadline: Instant,
    /// How many more record errors the results may list.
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

impl RecordOps {
    /// Appends the batches concurrently. Each partition succeeds or fails by itself.
    ///
    /// The caller needs Write on each topic, and on the transactional id if a batch is transactional.
    pub async fn produce_batches(
        &self,
        context: &RequestContext,
        pipeline: &BatchPipeline,
        request: ProduceBatches,
    ) -> ProducedBatches {
        let ProduceBatches {
            acks,
            timeout,
            transaction,
            allows_zstd,
            order,
            topics: requested,
        } = request;
        let deadline = Instant::now() + timeout.min(TIMEOUT_MAX);
        // The timeout applies only to replication; many clients that do not wait for it send 0.
        let deadline = match acks {
            Ok(RequiredAcks::All) => deadline,
            _ => deadline.max(context.deadline),
        };
        let image = self.wait_for_partitions(context, &requested).await;
        let access = self.authorizer.access(context);
        let request_check = check_transactional_batches(&access, transaction.as_ref(), &requested);
        let appends = &Appends {
            ops: self,
            context,
            transaction,
            deadline,
            record_errors_left: AtomicUsize::new(RECORD_ERRORS_MAX),
        };
        let mut topics = Vec::with_capacity(requested.len());
        let mut prepared = Vec::with_capacity(requested.iter().map(|it| it.1.len()).sum());
        for (topic_ref, batches) in requested.into_iter().filter(|it| !it.1.is_empty()) {
            let topic = request_check.clone().and_then(|()| {
                topic_ref.authorize(&access, &image, Operation::Write)?;
                let topic = topic_ref.find(&image).map_err(|code| {
                    OpError::new(code, "the topic does not exist in this broker's metadata")
                })?;
                Ok((
                    topic,
                    TopicRules::of(&image, self.metadata.broker_id(), &topic.name),
                ))
            });
            let count = batches.len();
            for batch in batches {
                let partition = batch.partition;
                let header = batch.batch.as_ref().ok().and_then(ProducedBatch::header);
                let pipelined = header.and_then(|it| pipeline.push(&topic_ref, partition, &it));
                let pending = (topic.clone())
                    .and_then(|(topic, rules)| prepare(topic, rules, batch, allows_zstd, &acks));
                prepared.push((partition, pending, order.clone(), pipelined));
            }
            topics.push((topic_ref, count));
        }
        drop((order, image, access));
        let results = join_bounded(prepared.into_iter().map(
            |(partition, pending, order, pipelined)| {
                appends.run(partition, pending, order, pipelined)
            },
        ))
        .await;
        self.record_failures(context, ProducedBatches { topics, results })
    }

    /// Records the first failure of each topic for `trimaran top`.
    fn record_failures(
        &self,
        context: &RequestContext,
        produced: ProducedBatches,
    ) -> ProducedBatches {
        let mut start = 0;
        for (topic, count) in &produced.topics {
            if let Some(failure) = produced.results[start..start + count]
                .iter()
                .find_map(|it| it.outcome.as_ref().err())
            {
                let name = match topic {
                    TopicRef::Name(name) => name.clone(),
                    TopicRef::Id(id) => self.topic_label(*id),
                };
                self.traffic
                    .notable
                    .record_failed_produce(context, &name, &failure.cause);
            }
            start += count;
        }
        produced
    }

    /// Returns the topic's name, or its id if it is unknown.
    pub(super) fn topic_label(&self, id: TopicId) -> String {
        self.metadata
            .image()
            .topics
            .get(id)
            .map_or_else(|| id.to_string(), |it| it.name.to_string())
    }

    /// Waits briefly for the requested partitions to reach the metadata. It does not wait for a
    /// denied topic, because the delay would reveal that the topic does not exist.
    async fn wait_for_partitions(
        &self,
        context: &RequestContext,
        requested: &[(TopicRef, Vec<PartitionBatch>)],
    ) -> Arc<MetadataImage> {
        let access = self.authorizer.access(context);
        let has_all_partitions = |image: &MetadataImage| {
            requested.iter().all(|(topic, batches)| {
                topic.has_partitions(image, batches.iter().map(|batch| batch.partition))
                    || topic.is_denied(&access, image, Operation::Write)
            })
        };
        self.leaders.wait_for_image(has_all_partitions).await
    }
}

/// Checks for the errors for which Kafka rejects every partition of the request.
fn check_transactional_batches(
    access: &Access<'_>,
    transaction: Option<&ProduceTransaction>,
    topics: &[(TopicRef, Vec<PartitionBatch>)],
) -> OpResult<()> {
    let partitions = topics.iter().flat_map(|(_, partitions)| partitions);
    let batches = partitions.filter_map(|partition| partition.batch.as_ref().ok());
    if !batches.clone().any(is_transactional) {
        return Ok(());
    }
    let Some(transaction) = transaction else {
        let message = "a request with transactional batches must have a transactional id";
        let code = KafkaError::TransactionalIdAuthorizationFailed;
        return Err(OpError::new(code, message));
    };
    require_transactional_id(access, &transaction.id)?;
    let producers = batches.filter_map(ProducedBatch::transactional_producer);
    let mut producers = producers.map(|producer| (producer.id, producer.epoch));
    let first = producers.next();
    if producers.any(|other| Some(other) != first) {
        let message =
            "all transactional batches of a request must have the same producer id and epoch";
        return Err(OpError::new(KafkaError::InvalidProducerIdMapping, message));
    }
    Ok(())
}

fn is_transactional(batch: &ProducedBatch) -> bool {
    batch.attributes().is_some_and(Attributes::is_transactional)
}

/// Runs the checks that need neither the partition's state nor the records.
fn prepare(
    topic: &TopicImage,
    rules: TopicRules,
    requested: PartitionBatch,
    allows_zstd: bool,
    acks: &OpResult<RequiredAcks>,
) -> OpResult<PendingAppend> {
    let index = requested.partition;
    let id = partition_id(topic, index).map_err(|code| {
        let message = format!("topic {} has no partition {index}", topic.name);
        OpError::new(code, message)
    })?;
    let batch = requested.batch;
    let batch = batch.map_err(|error| OpError::new(error.kafka_error(), error.to_string()))?;
    if !allows_zstd && batch.attributes().map(Attributes::compression) == Some(Compression::Zstd) {
        let message = "zstd requires version 7 of the Produce request";
        let code = KafkaError::UnsupportedCompressionType;
        return Err(OpError::new(code, message));
    }
    // With such an id, a client could forge a dead letter or use up another user's idempotency key.
    if batch
        .header()
        .and_then(|it| it.producer)
        .is_some_and(|it| it.id.is_key_derived())
    {
        let message = "producer ids from 2^62 are reserved; request one with InitProducerId";
        return Err(OpError::new(KafkaError::InvalidRecord, message));
    }
    let acks = acks.clone()?;
    check_writable(topic.name.as_str())?;
    Ok(PendingAppend {
        id,
        name: TopicPartition {
            topic: topic.name.clone(),
            partition: id.partition,
        },
        batch,
        rules,
        acks,
    })
}

impl Appends<'_> {
    async fn run(
        &self,
        partition: i32,
        pending: OpResult<PendingAppend>,
        order: AppendOrder,
        mut pipelined: Option<PipelinedBatch<'_>>,
    ) -> BatchResult {
        // A client that waits for no acknowledgement has no use for the offset or the leader.
        let acknowledged = (pending.as_ref().ok()).filter(|it| it.acks != RequiredAcks::None);
        let id = acknowledged.map(|pending| pending.id);
        let mut outcome = match pending {
            Ok(pending) => self.append(pending, order, pipelined.as_mut()).await,
            Err(cause) => Err(cause.into()),
        };
        if let Some(pipelined) = pipelined {
            let cause = outcome.as_mut().err().map(|failure| &mut failure.cause);
            pipelined.complete(cause).await;
        }
        let error = outcome.as_ref().err().map(|failure| failure.cause.code);
        let replica = (id.filter(|_| has_log_start_offset(error)))
            .and_then(|id| self.ops.replicas.replica_state(id).ok());
        let leader = match id.filter(|_| error == Some(KafkaError::NotLeaderOrFollower)) {
            Some(id) => Box::pin(self.ops.leaders.next_leader(id)).await,
            None => None,
        };
        BatchResult {
            partition,
            outcome,
            log_start: replica.map(|replica| replica.offsets.log_start),
            leader,
        }
    }

    /// Holding `order` keeps the connection's next request from overtaking this batch.
    async fn append(
        &self,
        pending: PendingAppend,
        order: AppendOrder,
        pipelined: Option<&mut PipelinedBatch<'_>>,
    ) -> Result<AppendedBatch, RejectedBatch> {
        let PendingAppend {
            id,
            name,
            batch,
            rules,
            acks,
        } = pending;
        let (ops, deadline) = (self.ops, self.deadline);
        ops.leaders.wait_for_leadership(id, deadline).await;
        let local = &ops.replicas;
        if !local.leads(id) {
            let message = format!("this broker does not lead {name}; nothing was written");
            return Err(OpError::new(KafkaError::NotLeaderOrFollower, message).into());
        }
        let (bytes, is_transactional) = (batch.total_bytes(), is_transactional(&batch));
        rules.check_size(bytes, is_transactional)?;
        let batch = self.validate(batch, &rules).await?;
        if rules.validates_schemas {
            Box::pin(self.validate_schemas(&name, &batch)).await?;
        }
        let header = *batch.header();
        ops.metadata.with_image(|image| {
            if let Some(topic) = image.live_or_deleted_topic(id.topic_id) {
                let usage = TopicUse::Produce;
                ops.topics.users.record(self.context, image, topic, usage);
            }
        });
        let batches = compress(&ops.codecs, rules.compression, vec![batch]).await;
        let batches = batches.map_err(OpError::from)?;
        // Renumbering and recompression change the size.
        for batch in &batches {
            rules.check_size(batch.bytes().len(), is_transactional)?;
        }
        if let Some(pipelined) = pipelined {
            pipelined.check_predecessor().await?;
        }
        let response = match self.transaction.as_ref().filter(|_| is_transactional) {
            // Hold `order` until the append completes, because the batch may have to wait for the
            // coordinator.
            Some(transaction) => {
                let appended = transaction.append(ops, id, &name, batches, acks, deadline);
                appended.await?
            }
            None => {
                let timeout = deadline.saturating_duration_since(Instant::now());
                let appended = local.append_ordered(order, id, batches, acks, timeout);
                appended.await.map_err(local_error)?
            }
        };
        if let Some(producer) = header
            .producer
            .filter(|producer| producer.base_sequence == 0)
            && let Some(replica) = local.get(id)
        {
            let account = ProducerAccount::from_principal(&self.context.principal.to_string());
            replica.charge_producer(producer.id, account);
        }
        ops.traffic
            .produced(self.context, id, header.record_count as usize, bytes);
        // For a duplicate, Kafka returns the batch's timestamp even if the topic uses `CreateTime`.
        let duplicate_time = response.is_duplicate.then_some(header.max_timestamp);
        Ok(AppendedBatch {
            base_offset: response.base_offset,
            log_append_time: response.log_append_time.or(duplicate_time),
        })
    }

    async fn validate(
        &self,
        batch: ProducedBatch,
        rules: &TopicRules,
    ) -> Result<RecordBatch, RejectedBatch> {
        let (effort, rules) = (batch.validation_effort(), rules.records);
        let now = self.ops.metadata.now();
        let validate = move || batch.validate(&rules, now);
        let validated = self.ops.codecs.run(effort, validate).await;
        let validated = validated.map_err(|error| local_error(PartitionError::from(error)))?;
        let budget = &self.record_errors_left;
        validated.map_err(|error| RejectedBatch::from_validation_error(error, budget))
    }

    async fn validate_schemas(
        &self,
        name: &TopicPartition,
        batch: &RecordBatch,
    ) -> Result<(), RejectedBatch> {
        let (topic, batch) = (name.topic.clone(), batch.clone());
        let invalid = self.ops.validate_batch_schemas(self.context, topic, batch);
        let invalid = invalid.await?;
        let Some((index, fault)) = invalid.first() else {
            return Ok(());
        };
        let message = format!("the batch has invalid records; record {index}: {fault}");
        let cause = OpError::new(KafkaError::InvalidRecord, message);
        let budget = &self.record_errors_left;
        Err(RejectedBatch::with_records(
            cause,
            invalid.into_iter(),
            budget,
        ))
    }
}

/// Returns whether a result with `error` includes the log start offset. Kafka omits it for the
/// listed errors.
const fn has_log_start_offset(error: Option<KafkaError>) -> bool {
    !matches!(
        error,
        Some(
            KafkaError::NotLeaderOrFollower
                | KafkaError::MessageTooLarge
                | KafkaError::RecordListTooLarge
                | KafkaError::CorruptMessage
                | KafkaError::KafkaStorageError
        )
    )
}
