//! Produces single records: validates them, builds batches, and routes those to the leaders.
//!
//! [`RecordOps::produce_records`] rejects a whole request for one invalid record. A client that wants a
//! result for each record, or streams its records, calls [`RecordOps::prepare_records`] and
//! [`RecordOps::append_records`] for each chunk instead.

use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::Instant;
use trimaran_api::limits::Limit;
use trimaran_api::replica::{AppendCondition, RequiredAcks};
use trimaran_api::rest::WriteOutcome;
use trimaran_data_plane::codec_work::CodecWork;
use trimaran_metadata::settings::SchemaValidation;
use trimaran_metadata::{MetadataImage, TopicImage};
use trimaran_records::TopicCompression;
use trimaran_rest_body::v2::ParsedBody;
use trimaran_security::acl::{Operation, Resource};
use trimaran_types::{KafkaError, PartitionIndex, Timestamp, TopicId, TopicIdPartition, TopicName};

use super::assign::{DeliveryMode, PartitionBatches, assign, validate_for_topic};
use super::compression::topic_compression;
use super::earlier_attempts::{AttemptLayout, proxy_layouts};
use super::schemas::{SchemaIds, encode_and_validate};
use super::send::{ProduceTarget, send};
use super::sticky::LocalLogs;
use super::topic_rules::produce_body_bytes_max;
use super::{Draft, RecordError, RecordResult, RequestKey};
use crate::memory::MemoryBudgets;
use crate::records::RecordOps;
use crate::schemas::{RecordSchemas, SchemaScope};
use crate::{OpError, OpResult, Reason, RequestContext};

/// The estimated memory for a record's result and its part of the response.
const RESULT_BYTES: usize = 256;
/// The estimated memory for a pending append to one partition.
const APPEND_BYTES: usize = 4 * 1024;

/// Parses the records of a request body. It may run on a blocking thread, and the records borrow
/// from the body, so that they are copied only into their batches.
pub trait RecordDecoder: Send + Sync + 'static {
    /// The front end's error for an invalid body.
    type Error: Send + 'static;

    /// Returns whether a body in this format selects schemas.
    fn uses_schemas(&self) -> bool;

    /// Returns the records in `body`.
    fn decode<'a>(&self, body: &'a [u8]) -> Result<ParsedBody<'a>, Self::Error>;
}

/// A request to produce the records in a body.
#[derive(Debug)]
pub struct ProduceRecords<D> {
    pub topic: TopicName,
    pub acks: RequiredAcks,
    /// Makes the request safe to retry.
    pub key: Option<RequestKey>,
    pub body: Bytes,
    pub decoder: D,
}

/// The reason why no record of a request was sent.
#[derive(Debug)]
pub enum ProduceRecordsError<E> {
    /// The request failed for a reason other than its content.
    Operation(OpError),
    /// The decoder rejected the body.
    Body(E),
    /// A schema of the body cannot be found, registered or used by the caller.
    Schema(OpError),
    /// The record at `index` is not valid for the topic.
    Record { index: usize, error: RecordError },
}

impl<E> From<OpError> for ProduceRecordsError<E> {
    fn from(error: OpError) -> Self {
        Self::Operation(error)
    }
}

/// A topic that a client may write to. A later topic of the same name is not the same one.
#[derive(Debug, Clone)]
pub struct ProduceTopic {
    name: TopicName,
    id: TopicId,
    body_bytes_max: usize,
}

impl ProduceTopic {
    pub const fn name(&self) -> &TopicName {
        &self.name
    }

    /// Returns the size limit of the text of one streamed record.
    pub const fn record_text_bytes_max(&self) -> usize {
        self.body_bytes_max
    }
}

/// Records that are validated individually and sent together.
#[derive(Debug)]
pub struct RecordChunk<'a> {
    pub topic: &'a ProduceTopic,
    pub drafts: Vec<Draft<'a>>,
    /// Makes the chunk safe to retry.
    pub key: Option<&'a RequestKey>,
    /// The timestamp of records that have none, and the reference for the topic's timestamp limits.
    pub received_at: Timestamp,
}

/// The batches of records that have passed all checks.
#[derive(Debug)]
pub struct PreparedRecords {
    pub(super) topic_id: TopicId,
    pub(super) compression: TopicCompression,
    pub(super) partitions: Vec<PartitionBatches>,
    /// The state of the log in which the only batch may be appended.
    pub(super) condition: Option<AppendCondition>,
    count: usize,
    pub(super) key: Option<RequestKey>,
}

/// Invalid records, each with its position among the records of its chunk, in order.
type RejectedRecords = Vec<(usize, RecordError)>;

impl PreparedRecords {
    pub(super) fn build(
        image: &MetadataImage,
        topic: &TopicImage,
        drafts: &[Draft<'_>],
        now: Timestamp,
        mode: DeliveryMode<'_>,
    ) -> Result<Self, (usize, RecordError)> {
        Ok(Self {
            topic_id: topic.topic_id,
            compression: topic_compression(image, &topic.name),
            partitions: assign(image, topic, drafts, now, mode)?,
            condition: None,
            count: drafts.len(),
            key: match mode {
                DeliveryMode::Keyed(key) => Some(*key),
                DeliveryMode::Once { .. } | DeliveryMode::KeyedByRecord(_) => None,
            },
        })
    }
}

impl RecordOps {
    /// Produces the records of a body, and returns one result for each, in order, and the ids of the
    /// schemas that encoded them.
    ///
    /// # Errors
    /// Fails without sending anything if the caller lacks Write on the topic, the topic is unknown or
    /// internal, or a record is invalid.
    pub async fn produce_records<D: RecordDecoder>(
        &self,
        context: &RequestContext,
        request: ProduceRecords<D>,
    ) -> Result<(Vec<Option<RecordResult>>, SchemaIds), ProduceRecordsError<D::Error>> {
        let ProduceRecords {
            topic,
            acks,
            key,
            body,
            decoder,
        } = request;
        self.require_write(context, &topic)?;
        let resolved = self.topics.resolve_writable_topic(&topic).await?;
        let key = key.map(|key| self.scope_key(context, key));
        let effort = CodecWork::body_effort(body.len());
        let sticky = self.sticky_partition(resolved.topic(), body.len());
        let needs_schemas = decoder.uses_schemas()
            || SchemaValidation::for_topic(resolved.image(), &topic).is_enabled();
        let now = self.metadata.now();
        let layouts =
            key.map(|_| proxy_layouts(self.attempt_layouts(resolved.image(), resolved.topic())));
        let mut layouts = layouts.into_iter().flatten();
        let prepare = move |layout: Option<AttemptLayout>, schemas: Option<&mut RecordSchemas>| {
            let mut parsed = decoder.decode(&body).map_err(ProduceRecordsError::Body)?;
            let ids = match schemas {
                Some(schemas) => encode_and_validate::<D::Error>(schemas, &topic, &mut parsed)?,
                None => SchemaIds::default(),
            };
            let drafts = &parsed.drafts;
            let key = key
                .zip(layout)
                .map(|(key, layout)| key.for_proxy_layout(layout, drafts));
            let mode = (key.as_ref()).map_or(DeliveryMode::Once { sticky }, DeliveryMode::Keyed);
            PreparedRecords::build(resolved.image(), resolved.topic(), drafts, now, mode)
                .map(|prepared| (prepared, ids))
                .map_err(|(index, error)| ProduceRecordsError::<D::Error>::Record { index, error })
        };
        let prepare = Arc::new(prepare);
        let run = |layout| {
            let prepare = Arc::clone(&prepare);
            async move {
                if needs_schemas {
                    let scope = SchemaScope::new(&self.schemas, context);
                    return Box::pin(
                        scope
                            .run(move |schemas: &mut RecordSchemas| prepare(layout, Some(schemas))),
                    )
                    .await?;
                }
                self.codecs
                    .run(effort, move || prepare(layout, None))
                    .await
                    .map_err(OpError::from)?
            }
        };
        let (mut prepared, ids) = run(layouts.next()).await?;
        for layout in layouts {
            let (earlier, _) = Box::pin(run(Some(layout))).await?;
            if Box::pin(self.is_stored(context, &earlier)).await? {
                prepared = earlier;
                break;
            }
        }
        // The batches have replaced the body.
        drop(prepare);
        Ok((self.append_records(context, prepared, acks).await, ids))
    }

    /// Resolves the topic for the chunks of one request or stream.
    ///
    /// # Errors
    /// Fails without Write on the topic, or if it is unknown or internal.
    pub async fn open_produce_topic(
        &self,
        context: &RequestContext,
        name: TopicName,
    ) -> OpResult<ProduceTopic> {
        self.require_write(context, &name)?;
        let resolved = self.topics.resolve_writable_topic(&name).await?;
        Ok(ProduceTopic {
            id: resolved.topic().topic_id,
            body_bytes_max: produce_body_bytes_max(resolved.image(), &name),
            name,
        })
    }

    /// Admits a produce stream, which stays counted until the permit is dropped. It needs no
    /// permission, because a stream first needs a [`ProduceTopic`].
    ///
    /// # Errors
    /// Fails if too many streams are open.
    pub fn admit_produce_stream(
        &self,
        _context: &RequestContext,
    ) -> OpResult<OwnedSemaphorePermit> {
        Arc::clone(&self.streams).try_acquire_owned().map_err(|_| {
            let message =
                "too many streams of records are open on this broker; try again in a moment";
            Limit::ProduceStreams.report(message);
            OpError::new(KafkaError::ThrottlingQuotaExceeded, message)
        })
    }

    /// Builds batches from the valid records of a chunk, and also returns the invalid ones.
    ///
    /// # Errors
    /// Fails if the caller has lost Write on the topic, if the topic has been deleted, or if it is
    /// uncertain whether a schema that the topic's validation needs exists.
    pub fn prepare_records<'a>(
        &'a self,
        context: &'a RequestContext,
        chunk: RecordChunk<'a>,
    ) -> BoxFuture<'a, OpResult<(PreparedRecords, RejectedRecords)>> {
        Box::pin(async move {
            self.reject_denied_write(context, &chunk.topic.name)?;
            let causes = self.validate_drafts(context, &chunk.topic.name, &chunk.drafts);
            let mut causes = causes.await?.into_iter();
            let (image, now) = (self.metadata.image(), chunk.received_at);
            let Some(topic) = image.topics.get(chunk.topic.id) else {
                let message = format!("topic {} no longer exists", chunk.topic.name);
                let error = OpError::new(KafkaError::UnknownTopicOrPartition, message);
                let error = error.with_reason(Reason::UnknownTopic);
                return Err(error.with_retriable(false));
            };
            let (mut drafts, mut rejected) = (chunk.drafts, Vec::new());
            let mut index = 0;
            drafts.retain(|draft| {
                let schema_error = causes.next().flatten().map(RecordError::SchemaValidation);
                let error = validate_for_topic(&image, topic, draft, now).err();
                let error = error.or(schema_error);
                let is_valid = error.is_none();
                rejected.extend(error.map(|error| (index, error)));
                index += 1;
                is_valid
            });
            // Records that pass `validate_for_topic` cannot fail here.
            let build = |mode: DeliveryMode<'_>| {
                PreparedRecords::build(&image, topic, &drafts, now, mode).map_err(|(_, error)| {
                    OpError::new(KafkaError::InvalidRecord, error.to_string())
                })
            };
            let Some(key) = chunk.key.map(|key| self.scope_key(context, *key)) else {
                let sticky =
                    self.sticky_partition(topic, drafts.iter().map(Draft::payload_bytes).sum());
                return Ok((build(DeliveryMode::Once { sticky })?, rejected));
            };
            let build_for =
                |layout| build(DeliveryMode::Keyed(&key.for_proxy_layout(layout, &drafts)));
            let layouts = proxy_layouts(self.attempt_layouts(&image, topic));
            for layout in &layouts[1..] {
                let earlier = build_for(*layout)?;
                if Box::pin(self.is_stored(context, &earlier)).await? {
                    return Ok((earlier, rejected));
                }
            }
            Ok((build_for(layouts[0])?, rejected))
        })
    }

    /// Sends prepared records to their leaders, and returns one result for each, in order. The
    /// permission was checked when they were prepared.
    pub fn append_records<'a>(
        &'a self,
        context: &'a RequestContext,
        records: PreparedRecords,
        acks: RequiredAcks,
    ) -> BoxFuture<'a, Vec<Option<RecordResult>>> {
        Box::pin(async move {
            // Only the batches are held during the wait, and the share of the body covers them.
            let (work_bytes, mut share) = (
                records.count * RESULT_BYTES + records.partitions.len() * APPEND_BYTES,
                None,
            );
            if work_bytes > MemoryBudgets::UNCHARGED_BYTES_MAX {
                let share = share.insert(self.memory.for_work(&context.principal).share());
                Box::pin(share.grow_when_free(work_bytes)).await;
            }
            let target = ProduceTarget {
                traffic: &self.traffic,
                router: &self.router,
                codecs: &self.codecs,
                compression: records.compression,
                topic_id: records.topic_id,
                key: records.key.as_ref(),
                condition: records.condition,
                acks,
                context,
            };
            let results = send(target, records.partitions, records.count).await;
            if let Some(error) = results
                .iter()
                .flatten()
                .find_map(|it| it.result.as_ref().err())
            {
                self.traffic.notable.record_failed_produce(
                    context,
                    &self.topic_label(records.topic_id),
                    error,
                );
            }
            results
        })
    }

    /// Returns the size limit of a produce body.
    ///
    /// # Errors
    /// Fails without Write on the topic, so that the body of a denied request is never buffered.
    pub fn produce_body_limit(
        &self,
        context: &RequestContext,
        topic: &TopicName,
    ) -> OpResult<usize> {
        self.reject_denied_write(context, topic)?;
        Ok(produce_body_bytes_max(&self.metadata.image(), topic))
    }

    /// Returns the limit like [`RecordOps::produce_body_limit`], but first asks the controllers about an
    /// unknown topic, which may have just been created with a limit above the default.
    ///
    /// # Errors
    /// Fails without Write on the topic.
    pub async fn latest_produce_body_limit(
        &self,
        context: &RequestContext,
        topic: &TopicName,
    ) -> OpResult<usize> {
        self.reject_denied_write(context, topic)?;
        // The produce operation reports an unknown topic after the body has been read.
        let _ = self.topics.resolve_topic(topic).await;
        Ok(produce_body_bytes_max(&self.metadata.image(), topic))
    }

    pub(super) fn require_write(
        &self,
        context: &RequestContext,
        topic: &TopicName,
    ) -> OpResult<()> {
        self.authorizer
            .check_scope(context, Operation::Write, topic)?;
        let authorized =
            self.authorizer
                .require_on_topic(context, Operation::Write, topic.as_str());
        authorized.map_err(|denial| denial.with_outcome(WriteOutcome::NothingWritten))
    }

    pub(super) fn reject_denied_write(
        &self,
        context: &RequestContext,
        topic: &TopicName,
    ) -> OpResult<()> {
        self.authorizer
            .check_scope(context, Operation::Write, topic)?;
        let resource = Resource::topic(topic.as_str());
        let authorized = self
            .authorizer
            .reject_if_denied(context, Operation::Write, resource);
        authorized.map_err(|denial| denial.with_outcome(WriteOutcome::NothingWritten))
    }

    /// Gives the caller the whole request timeout from now on, so that the time in which a client
    /// sends its records does not count. It needs no permission, because it changes only `context`.
    pub fn restart_produce_timeout(&self, context: &mut RequestContext) {
        context.deadline = Instant::now() + self.request_timeout;
    }

    /// Returns the current partition for records without a key, and accounts for a request of
    /// `bytes` bytes.
    pub(super) fn sticky_partition(&self, topic: &TopicImage, bytes: usize) -> PartitionIndex {
        let (topic_id, local) = (topic.topic_id, &self.replicas);
        let local_broker = LocalLogs {
            broker_id: self.metadata.broker_id(),
            log_end: &|partition| {
                let replica = local.get(TopicIdPartition {
                    topic_id,
                    partition,
                })?;
                Some(replica.status().log_end)
            },
        };
        self.sticky.partition(topic, bytes, &local_broker)
    }
}
