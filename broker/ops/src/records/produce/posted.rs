//! Validates the records of the native API, and builds their batches. Every check precedes the first append.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use serde::{Deserialize, Serialize};
use trimaran_api::ApiError;
use trimaran_api::replica::{AppendCondition, RequiredAcks};
use trimaran_data_plane::codec_work::CodecWork;
use trimaran_metadata::MetadataVersion;
use trimaran_metadata::settings::SchemaValidation;
use trimaran_rest_body::native::{
    PostOptions, PostedBody, PostedRecord, gunzip, parse_transaction,
};
use trimaran_rest_body::{SchemaSelector, SchemaSource, SubjectSource};
use trimaran_security::acl::Resource;
use trimaran_security::quota::QuotaKind;
use trimaran_types::{KafkaError, PartitionIndex, Timestamp, TopicIdPartition, TopicName};

use super::assign::DeliveryMode;
use super::compression::compress;
use super::condition::check_stored_at;
use super::earlier_attempts::AttemptLayout;
use super::request_key::is_divided;
use super::{Draft, PreparedRecords, RecordError, RecordResult, RequestKey};
use crate::records::RecordOps;
use crate::schemas::{Field, RecordSchemas, SchemaScope, Validator};
use crate::topics::ResolvedTopic;
use crate::{OpError, OpResult, Reason, RequestContext};

/// The error code for a topic without the schema that a record needs.
const SCHEMA_LOOKUP_FAILED: u32 = 42207;

/// The result of a request to store a body.
#[derive(Debug)]
pub struct PostOutcome {
    /// One result for each record, in order.
    pub results: Vec<Option<RecordResult>>,
    /// After a write with an expected cursor, that cursor advanced over the records.
    pub cursor: Option<String>,
}

/// The batches of a transaction for one partition, as they travel to its coordinator.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct PartitionWrite {
    pub(crate) topic: TopicName,
    pub(crate) id: TopicIdPartition,
    pub(crate) batches: Vec<Bytes>,
    pub(crate) count: u32,
}

/// Why records have no batches.
enum Unprepared {
    /// The work must run again with the registry.
    NeedsSchemas,
    /// The record at this index is invalid.
    Record(usize, RecordError),
    Failed(OpError),
}

impl From<OpError> for Unprepared {
    fn from(error: OpError) -> Self {
        Self::Failed(error)
    }
}

impl From<ApiError> for Unprepared {
    fn from(error: ApiError) -> Self {
        Self::Failed(OpError::relayed(error))
    }
}

/// A topic that the caller may write to.
struct Target {
    /// The timestamp of records that have none.
    received_at: Timestamp,
    topic: ResolvedTopic,
    /// The partition for records with neither a partition nor a key.
    sticky: PartitionIndex,
}

/// A request to store a body.
struct Post {
    context: RequestContext,
    target: Target,
    options: PostOptions,
    body: Bytes,
}

/// What the batches of a [`Post`] are for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Purpose {
    Store,
    /// They have no values, so they pass whatever the topic requires now, and only find an earlier attempt.
    Lookup,
}

/// The batches of a [`Post`] in one layout.
struct Attempt {
    records: PreparedRecords,
    /// For a new attempt with an idempotency key, the layouts that an earlier one may have had.
    earlier_layouts: Vec<AttemptLayout>,
    /// Whether the request leaves the choice of a partition to the broker.
    is_routed: bool,
    /// Whether the records are several CloudEvents, of which any may have been stored before.
    has_key_per_record: bool,
}

impl RecordOps {
    /// Decompresses a request's body on a codec thread. It needs no permission.
    ///
    /// # Errors
    /// Fails if the body is not gzip, or exceeds `bytes_max`.
    pub async fn gunzip_body(
        &self,
        context: &RequestContext,
        body: Bytes,
        bytes_max: usize,
    ) -> OpResult<Bytes> {
        let received_bytes = body.len();
        let plain = self
            .codecs
            .run(usize::MAX, move || gunzip(&body, bytes_max))
            .await?;
        let plain = plain.map_err(OpError::relayed)?;
        self.charge_expansion(context, received_bytes, plain.len());
        Ok(plain.into())
    }

    /// Counts the bytes that a request gains in the broker against the quota. The front end counts those that it receives.
    fn charge_expansion(&self, context: &RequestContext, bytes_before: usize, bytes_after: usize) {
        if let Some(quota) = self
            .security
            .allowance(context, QuotaKind::ProducerByteRate)
        {
            quota.spend_bytes(bytes_after.saturating_sub(bytes_before));
        }
    }

    /// Stores the records of a body on all in-sync replicas, and returns one result for each, in order.
    ///
    /// # Errors
    /// Fails without sending anything if the caller may not write them, or one of them is invalid.
    pub fn post_records<'a>(
        self: &'a Arc<Self>,
        context: &'a RequestContext,
        topic: &'a TopicName,
        options: PostOptions,
        body: Bytes,
    ) -> BoxFuture<'a, OpResult<PostOutcome>> {
        Box::pin(async move {
            let bytes = body.len();
            let mut expected_cursor = None;
            if let Some(text) = &options.expected_cursor {
                self.reject_denied_write(context, topic)?;
                expected_cursor = Some(Box::pin(self.expected_cursor(topic, text)).await?);
            }
            let target = self.target(context, topic, bytes).await?;
            if options.expected_offset.is_some() {
                self.metadata
                    .require_version(MetadataVersion::V11, "a conditional append")?;
            }
            let post = Arc::new(Post {
                context: context.clone(),
                target,
                options,
                body,
            });
            let attempt = match self.prepare_attempt(&post, Purpose::Store).await {
                Ok(attempt) => attempt,
                Err(error) if error.code == KafkaError::TopicAuthorizationFailed => {
                    return Err(error);
                }
                Err(error)
                    if Box::pin(
                        self.has_grown(&error, std::slice::from_ref(&post.target.topic)),
                    )
                    .await? =>
                {
                    let (options, body) = (post.options.clone(), post.body.clone());
                    return self.post_records(context, topic, options, body).await;
                }
                Err(error) => Box::pin(self.find_stored_attempt(&post))
                    .await
                    .ok_or(error)?,
            };
            let batches = attempt
                .records
                .partitions
                .iter()
                .flat_map(|assigned| &assigned.batches);
            self.charge_expansion(
                context,
                bytes,
                batches.map(|batch| batch.bytes().len()).sum(),
            );
            let Some(expected) = expected_cursor else {
                let results = self
                    .append_records(context, attempt.records, RequiredAcks::All)
                    .await;
                if post.options.expected_offset.is_some() {
                    check_stored_at(topic, post.options.expected_offset, &results)?;
                }
                return Ok(PostOutcome {
                    results,
                    cursor: None,
                });
            };
            let appending = self.append_at_cursor(
                context,
                &post.target.topic,
                attempt.records,
                expected,
                attempt.is_routed,
            );
            let (results, cursor) = Box::pin(appending).await?;
            Ok(PostOutcome { results, cursor })
        })
    }

    /// Returns whether `error` is about an unknown partition, and one of the topics has gained partitions since.
    async fn has_grown(&self, error: &OpError, topics: &[ResolvedTopic]) -> OpResult<bool> {
        let mut has_grown = false;
        if error.code == KafkaError::UnknownTopicOrPartition {
            for topic in topics {
                has_grown |= self.topics.catch_up_on_partitions(topic.topic()).await?;
            }
        }
        Ok(has_grown)
    }

    /// Returns the lookups of a request that the topic rejects now, if it was stored under an earlier limit or schema.
    async fn find_stored_attempt(self: &Arc<Self>, post: &Arc<Post>) -> Option<Attempt> {
        let attempt = self.prepare_attempt(post, Purpose::Lookup).await.ok()?;
        self.is_stored(&post.context, &attempt.records)
            .await
            .ok()?
            .then_some(attempt)
    }

    /// Builds the batches, so that each record that is already stored goes to the partition that has it.
    async fn prepare_attempt(
        self: &Arc<Self>,
        post: &Arc<Post>,
        purpose: Purpose,
    ) -> OpResult<Attempt> {
        let mut attempt = self
            .prepare_post(post, purpose, None, BTreeMap::new())
            .await?;
        let mut stored_events = BTreeMap::new();
        for layout in std::mem::take(&mut attempt.earlier_layouts) {
            let earlier =
                match Box::pin(self.prepare_post(post, purpose, Some(layout), BTreeMap::new()))
                    .await
                {
                    Ok(earlier) => earlier,
                    // The records of a conditional append had several partitions, so it was rejected.
                    Err(error) if error.code == KafkaError::InvalidRequest => continue,
                    Err(error) => return Err(error),
                };
            if earlier.has_key_per_record {
                let stored = Box::pin(self.stored_records(&post.context, &earlier.records)).await?;
                stored_events.extend(
                    stored
                        .into_iter()
                        .map(|index| (index, layout.partition_count)),
                );
            } else if Box::pin(self.is_stored(&post.context, &earlier.records)).await? {
                return Ok(earlier);
            }
        }
        if stored_events.is_empty() {
            return Ok(attempt);
        }
        Box::pin(self.prepare_post(post, purpose, None, stored_events)).await
    }

    /// Builds the batches as a new attempt would, or as one with an `earlier` layout did. `stored_events` has, by
    /// their indexes, the number of partitions at which events were stored.
    async fn prepare_post(
        self: &Arc<Self>,
        post: &Arc<Post>,
        purpose: Purpose,
        earlier: Option<AttemptLayout>,
        stored_events: BTreeMap<usize, u32>,
    ) -> OpResult<Attempt> {
        let ops = Arc::clone(self);
        let shared = Arc::clone(post);
        let build = move |schemas: Option<&mut RecordSchemas>| {
            ops.build_post(&shared, purpose, earlier, &stored_events, schemas)
        };
        self.run_preparation(&post.context, post.body.len(), build)
            .await
    }

    fn build_post(
        &self,
        post: &Post,
        purpose: Purpose,
        earlier: Option<AttemptLayout>,
        stored_events: &BTreeMap<usize, u32>,
        schemas: Option<&mut RecordSchemas>,
    ) -> Result<Attempt, Unprepared> {
        let Post {
            context,
            target,
            options,
            body,
        } = post;
        let mut posted = options.decode(body)?;
        let topic = target.topic.topic();
        self.apply_fixed_key(context, &topic.name, &mut posted.records)?;
        let is_placed = |record: &PostedRecord<'_>| {
            record.draft.partition.is_some() || record.draft.key.is_some()
        };
        let is_ambiguous = topic.partition_count() > 1 && !posted.records.iter().all(is_placed);
        let is_routed = posted
            .records
            .iter()
            .any(|record| record.draft.partition.is_none());
        let events = &posted.event_identities;
        if options.is_conditional() && BTreeSet::from_iter(events).len() < events.len() {
            let message = "a conditional batch cannot have two events with the same source and id";
            return Err(OpError::new(KafkaError::InvalidRequest, message).into());
        }
        let mut earlier_layouts = Vec::new();
        let mut keys = Vec::new();
        if posted.idempotency_key.is_some() {
            let layout = earlier.unwrap_or_else(|| {
                earlier_layouts = self.attempt_layouts(target.topic.image(), topic);
                earlier_layouts.remove(0)
            });
            keys = self.post_keys(post, &posted, layout);
            for (index, count) in stored_events {
                keys[*index].partition_count = Some(*count);
            }
        }
        keys.iter_mut()
            .for_each(|key| key.is_lookup = purpose == Purpose::Lookup);
        let mode = match keys.as_slice() {
            [] => DeliveryMode::Once {
                sticky: target.sticky,
            },
            [key] => DeliveryMode::Keyed(key),
            keys => DeliveryMode::KeyedByRecord(keys),
        };
        let mut records = match purpose {
            Purpose::Store => target.prepare(posted.records, mode, schemas)?,
            Purpose::Lookup => target.prepare_lookups(posted.records, mode)?,
        };
        records.condition = options.expected_offset.map(|offset| AppendCondition {
            offset,
            leader_epoch: None,
        });
        let (code, message) = match records.partitions.as_slice() {
            _ if !options.is_conditional() => {
                return Ok(Attempt {
                    records,
                    earlier_layouts,
                    is_routed,
                    has_key_per_record: keys.len() > 1,
                });
            }
            [only] if only.batches.len() > 1 => (
                KafkaError::MessageTooLarge,
                "with a condition, the records together must fit the topic's max.message.bytes",
            ),
            [_] if !is_ambiguous => {
                return Ok(Attempt {
                    records,
                    earlier_layouts,
                    is_routed,
                    has_key_per_record: keys.len() > 1,
                });
            }
            _ => (
                KafkaError::InvalidRequest,
                "a condition needs records for exactly one partition; select it with 'partition' or 'key'",
            ),
        };
        Err(OpError::new(code, message).into())
    }

    /// Returns the key of a request that has an idempotency key, or one for each of its CloudEvents.
    fn post_keys(
        &self,
        post: &Post,
        posted: &PostedBody<'_>,
        layout: AttemptLayout,
    ) -> Vec<RequestKey> {
        let Post {
            context,
            options,
            body,
            ..
        } = post;
        let new_key = |namespace: &str, key: &[u8], fingerprint: u32| {
            let mut key = RequestKey::new(
                &[namespace.as_bytes(), key].concat(),
                &fingerprint.to_be_bytes(),
            );
            key.partition_count = Some(layout.partition_count);
            self.scope_key(context, key)
        };
        let events = &posted.event_identities;
        // The records of a conditional append must share a batch, and so a key.
        if layout.is_level_12
            && !events.is_empty()
            && (events.len() == 1 || !options.is_conditional())
        {
            // A token that replaces another has the same issuer and scope, and continues its events.
            let scope = context
                .token
                .as_ref()
                .map(|token| (&token.grant.topic, token.grant.is_prefix, &token.grant.key));
            let namespace = format!("\0event {}\0", serde_json::json!(scope));
            return events
                .iter()
                .map(|identity| new_key(&namespace, identity, 0))
                .collect();
        }
        // The holder of a token must not use up the keys of its issuer, or of other senders.
        let token = context.token.as_ref().map_or("", |token| &token.id.0);
        let is_divided = is_divided(posted.records.iter().map(|record| &record.draft));
        let namespace = format!(
            "\0{token} {}\0",
            if is_divided {
                layout.partition_count
            } else {
                0
            }
        );
        let fingerprint = match layout.is_level_12 {
            true if events.is_empty() => options.fingerprint(&posted.records),
            true => 0,
            false => options.body_fingerprint(body),
        };
        posted
            .idempotency_key
            .iter()
            .map(|key| new_key(&namespace, key, fingerprint))
            .collect()
    }

    /// Gives the records the key of the caller's token, if that has one.
    fn apply_fixed_key<'a>(
        &self,
        context: &'a RequestContext,
        topic: &TopicName,
        records: &mut [PostedRecord<'a>],
    ) -> OpResult<()> {
        let Some(key) = context.fixed_key().map(str::as_bytes) else {
            return Ok(());
        };
        for PostedRecord {
            draft, encodes_key, ..
        } in records
        {
            if **draft.key.get_or_insert(key.into()) != *key
                || *encodes_key
                || draft.partition.is_some()
            {
                let cause =
                    "the token allows only its own key, which selects the partition".to_owned();
                return Err(self.authorizer.deny_scope(
                    context,
                    Resource::topic(topic.as_str()),
                    cause,
                ));
            }
        }
        Ok(())
    }

    /// Builds the batches of a transaction, whose `body` writes to `topics`. It needs Write on each of them.
    pub(crate) async fn prepare_transaction(
        &self,
        context: &RequestContext,
        topics: BTreeSet<TopicName>,
        body: Bytes,
    ) -> OpResult<Vec<PartitionWrite>> {
        let bytes = body.len();
        let prepared = loop {
            let mut targets = Vec::with_capacity(topics.len());
            for topic in &topics {
                targets.push(self.target(context, topic, bytes / topics.len()).await?);
            }
            let known: Vec<_> = targets.iter().map(|target| target.topic.clone()).collect();
            let body = body.clone();
            let prepare =
                move |schemas: Option<&mut RecordSchemas>| prepare_topics(&targets, &body, schemas);
            match self.run_preparation(context, bytes, prepare).await {
                Err(error) if Box::pin(self.has_grown(&error, &known)).await? => {}
                result => break result?,
            }
        };
        let mut writes = Vec::new();
        for (topic, prepared) in topics.into_iter().zip(prepared) {
            for assigned in prepared.partitions {
                let batches =
                    compress(&self.codecs, prepared.compression, assigned.batches).await?;
                writes.push(PartitionWrite {
                    topic: topic.clone(),
                    id: TopicIdPartition {
                        topic_id: prepared.topic_id,
                        partition: assigned.partition,
                    },
                    batches: batches.iter().map(|batch| batch.bytes().clone()).collect(),
                    count: batches
                        .iter()
                        .map(|batch| batch.header().record_count)
                        .sum(),
                });
            }
        }
        let batches = writes.iter().flat_map(|write| &write.batches);
        self.charge_expansion(context, bytes, batches.map(Bytes::len).sum());
        Ok(writes)
    }

    async fn target(
        &self,
        context: &RequestContext,
        topic: &TopicName,
        bytes: usize,
    ) -> OpResult<Target> {
        self.require_write(context, topic)?;
        let topic = self.topics.resolve_writable_topic(topic).await?;
        let sticky = self.sticky_partition(topic.topic(), bytes);
        Ok(Target {
            received_at: self.metadata.now(),
            topic,
            sticky,
        })
    }

    /// Runs `prepare` on a body of `bytes`. It gets the registry only if it fails without, because that
    /// needs another thread.
    async fn run_preparation<T: Send + 'static>(
        &self,
        context: &RequestContext,
        bytes: usize,
        prepare: impl Fn(Option<&mut RecordSchemas>) -> Result<T, Unprepared> + Send + 'static,
    ) -> OpResult<T> {
        let (mut result, prepare) = self
            .codecs
            .run(CodecWork::body_effort(bytes), move || {
                (prepare(None), prepare)
            })
            .await?;
        if matches!(result, Err(Unprepared::NeedsSchemas)) {
            let scope = SchemaScope::new(&self.schemas, context);
            result = Box::pin(scope.run(move |schemas: &mut RecordSchemas| prepare(Some(schemas))))
                .await?;
        }
        result.map_err(|cause| match cause {
            Unprepared::NeedsSchemas => unreachable!("the second run has the registry"),
            Unprepared::Record(index, error) => OpError::relayed(error.to_api_error(Some(index))),
            Unprepared::Failed(error) => error,
        })
    }
}

/// Prepares the records of a transaction. `targets` has its topics in the order of their names.
fn prepare_topics(
    targets: &[Target],
    body: &[u8],
    mut schemas: Option<&mut RecordSchemas>,
) -> Result<Vec<PreparedRecords>, Unprepared> {
    let mut by_topic: BTreeMap<TopicName, (Vec<usize>, Vec<PostedRecord<'_>>)> = BTreeMap::new();
    for (index, (topic, record)) in parse_transaction(body)?.records.into_iter().enumerate() {
        by_topic.entry(topic).or_default().extend([(index, record)]);
    }
    let prepared =
        targets
            .iter()
            .zip(by_topic.into_values())
            .map(|(target, (indexes, records))| {
                target
                    .prepare(
                        records,
                        DeliveryMode::Once {
                            sticky: target.sticky,
                        },
                        schemas.as_deref_mut(),
                    )
                    .map_err(|cause| match cause {
                        Unprepared::Record(index, error) => {
                            Unprepared::Record(indexes[index], error)
                        }
                        other => other,
                    })
            });
    prepared.collect()
}

impl Target {
    fn prepare(
        &self,
        mut records: Vec<PostedRecord<'_>>,
        mode: DeliveryMode<'_>,
        schemas: Option<&mut RecordSchemas>,
    ) -> Result<PreparedRecords, Unprepared> {
        let image = self.topic.image();
        let topic = self.topic.topic();
        self.check_keys(&records)?;
        if records
            .iter()
            .any(|record| record.encodes_key || record.encodes_value)
            || SchemaValidation::for_topic(image, &topic.name).is_enabled()
        {
            apply_schemas(
                schemas.ok_or(Unprepared::NeedsSchemas)?,
                &topic.name,
                &mut records,
            )?;
        }
        let drafts: Vec<_> = records.into_iter().map(|record| record.draft).collect();
        PreparedRecords::build(image, topic, &drafts, self.received_at, mode)
            .map_err(|(index, error)| Unprepared::Record(index, error))
    }

    fn prepare_lookups(
        &self,
        records: Vec<PostedRecord<'_>>,
        mode: DeliveryMode<'_>,
    ) -> Result<PreparedRecords, Unprepared> {
        let is_placed_by_schema =
            |record: &PostedRecord<'_>| record.encodes_key && record.draft.partition.is_none();
        if !matches!(mode, DeliveryMode::Keyed(_)) || records.iter().any(is_placed_by_schema) {
            return Err(OpError::new(
                KafkaError::InvalidRequest,
                "the request cannot be looked up",
            )
            .into());
        }
        let without_content = records.into_iter().map(|record| Draft {
            value: None,
            headers: Vec::new(),
            timestamp: None,
            ..record.draft
        });
        let drafts: Vec<_> = without_content.collect();
        PreparedRecords::build(
            self.topic.image(),
            self.topic.topic(),
            &drafts,
            self.received_at,
            mode,
        )
        .map_err(|(index, error)| Unprepared::Record(index, error))
    }

    /// A leader checks the keys too, but the other partitions would store their records meanwhile.
    fn check_keys(&self, records: &[PostedRecord<'_>]) -> Result<(), Unprepared> {
        let is_compacted = std::cell::LazyCell::new(|| self.topic.is_compacted());
        for (
            index,
            PostedRecord {
                draft, was_read, ..
            },
        ) in records.iter().enumerate()
        {
            let cause = match (&draft.key, &draft.value) {
                (None, None) if !was_read => "it has no key, which a tombstone needs",
                (None, _) if *is_compacted => {
                    "it has no key, which a topic with cleanup.policy=compact needs"
                }
                _ => continue,
            };
            return Err(Unprepared::Record(
                index,
                RecordError::Malformed {
                    what: "the record",
                    cause: cause.to_owned(),
                },
            ));
        }
        Ok(())
    }
}

/// Encodes the fields that request it with the topic's latest schemas, and validates all records.
fn apply_schemas(
    schemas: &mut RecordSchemas,
    topic: &TopicName,
    records: &mut [PostedRecord<'_>],
) -> Result<(), Unprepared> {
    let selector = SchemaSelector {
        subject: SubjectSource::TopicSetting,
        source: SchemaSource::Latest,
    };
    for field in [Field::Key, Field::Value] {
        let selected = records
            .iter_mut()
            .enumerate()
            .filter_map(|(index, record)| match field {
                Field::Key if record.encodes_key => Some((index, record.draft.key.as_mut()?)),
                Field::Value if record.encodes_value => Some((index, record.draft.value.as_mut()?)),
                _ => None,
            });
        let mut selected = selected.peekable();
        if selected.peek().is_none() {
            continue;
        }
        let writer = schemas
            .writer_schema(topic, field, &selector)
            .map_err(|error| match error.reason {
                Some(Reason::Registry { .. }) => error.with_reason(Reason::Registry {
                    error_code: SCHEMA_LOOKUP_FAILED,
                }),
                _ => error,
            })?;
        for (index, data) in selected {
            *data = Cow::Owned(
                schemas
                    .encode(&writer, data, true)
                    .map_err(|error| Unprepared::Record(index, error))?,
            );
        }
    }
    let mut validator = Validator::new(schemas, topic);
    for (index, record) in records.iter().enumerate() {
        if let Some(cause) = validator.check_draft(&record.draft)? {
            return Err(Unprepared::Record(
                index,
                RecordError::SchemaValidation(cause),
            ));
        }
    }
    Ok(())
}
