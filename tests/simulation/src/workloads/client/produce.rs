//! [`Producer`]: a producer id with its sequence numbers, which retries batches unchanged.

use std::collections::BTreeMap;
use std::time::{Duration, UNIX_EPOCH};

use anyhow::Context as _;
use bytes::Bytes;
use rand::RngExt as _;
use trimaran_kafka_wire::records::produce::{
    ProduceRequest, ProduceResponse, RequestPartition, RequestTopic,
};
use trimaran_records::{
    BatchBuilder, BatchProducer, Codec, DecompressLimits, TimestampType, compress,
};
use trimaran_tests::history::{Attempt, AttemptOutcome, Idempotence};
use trimaran_types::{KafkaError, Offset, ProducerEpoch, ProducerId, Timestamp};

use super::{BROKER_TIMEOUT_MS, CallError, CallResult, Client, Partition, REQUEST_TIMEOUT, check};

/// One epoch of an idempotent or transactional producer.
#[derive(Debug)]
pub(crate) struct Producer {
    /// The producer id.
    pub(crate) id: i64,
    /// The producer epoch.
    pub(crate) epoch: i16,
    /// The transactional id, if the producer has one.
    pub(crate) transactional_id: Option<&'static str>,
    /// The version of `Produce`. From version 12, a request adds its partition to the transaction.
    pub(crate) version: i16,
    /// The guarantee against duplicates that the history records.
    pub(crate) idempotence: Idempotence,
    sequences: BTreeMap<Partition, i32>,
}

/// A batch that has not been acknowledged yet.
struct PendingBatch<'a> {
    records: &'a [Attempt],
    request: ProduceRequest,
}

impl Producer {
    /// Creates an idempotent producer whose sequence numbers start at zero.
    pub(crate) const fn new(id: i64, epoch: i16) -> Self {
        Self {
            id,
            epoch,
            transactional_id: None,
            version: 12,
            idempotence: Idempotence::Sequenced,
            sequences: BTreeMap::new(),
        }
    }

    /// Continues with another id or epoch, whose sequence numbers start at zero.
    pub(crate) fn start_epoch(&mut self, id: i64, epoch: i16) {
        (self.id, self.epoch) = (id, epoch);
        self.sequences.clear();
    }

    /// Appends up to five batches in order, with retries for `limit`, and returns the base offset of
    /// the last acknowledgement. After an error, the producer needs a new epoch.
    pub(crate) async fn send(
        &mut self,
        client: &mut Client,
        partition: &Partition,
        batches: &[Vec<Attempt>],
        limit: Duration,
    ) -> CallResult<Offset> {
        let mut pending = Vec::new();
        for records in batches {
            let encoded = self.encode(client, partition, records);
            let bytes = encoded.map_err(|error| CallError::Invalid(error.to_string()))?;
            let request = self.request(partition, bytes);
            pending.push(PendingBatch { records, request });
        }
        if pending.is_empty() {
            return Ok(Offset::ZERO);
        }
        let attempt =
            async |client: &mut Client| self.attempt(client, partition, &mut pending).await;
        client.retry(limit, attempt).await
    }

    /// Encodes `records` with the next sequence numbers.
    fn encode(
        &mut self,
        client: &mut Client,
        partition: &Partition,
        records: &[Attempt],
    ) -> anyhow::Result<Bytes> {
        let sequence = self.sequences.entry(partition.clone()).or_default();
        let mut builder = BatchBuilder::new(TimestampType::CreateTime).producer(BatchProducer {
            id: ProducerId(self.id),
            epoch: ProducerEpoch(self.epoch),
            base_sequence: *sequence,
        });
        *sequence += i32::try_from(records.len())?;
        if self.transactional_id.is_some() {
            builder = builder.transactional();
        }
        let now = trimaran_runtime::wall_clock().duration_since(UNIX_EPOCH)?;
        let timestamp = Timestamp(now.as_millis().try_into()?);
        for record in records {
            let key = record.key.map(|key| key.to_string());
            let padding_bytes = client.rng.random_range(0..100);
            let value = record.value.to_json(padding_bytes).to_string();
            let value = (!record.tombstone).then_some(value.as_bytes());
            builder.push(timestamp, key.as_deref().map(str::as_bytes), value, &[])?;
        }
        let mut batch = builder.build().context("a batch needs a record")?;
        if client.one_in(8) {
            batch = compress(&batch, Codec::Lz4, &DecompressLimits::default())?;
        }
        Ok(batch.into_bytes())
    }

    fn request(&self, partition: &Partition, batch: Bytes) -> ProduceRequest {
        ProduceRequest {
            transactional_id: self.transactional_id.map(str::to_owned),
            ..produce_request(partition, batch)
        }
    }

    /// Sends all pending batches once, and keeps those that failed. It returns the first error,
    /// because the later ones may only be its consequence.
    async fn attempt(
        &self,
        client: &mut Client,
        partition: &Partition,
        pending: &mut Vec<PendingBatch<'_>>,
    ) -> CallResult<Offset> {
        let leader = client.leader(partition).await?;
        let requests: Vec<_> = pending.iter().map(|it| it.request.clone()).collect();
        let invoked = client.now();
        let responses = client.pipeline(&leader.address, self.version, &requests, REQUEST_TIMEOUT);
        let responses = responses.await;
        let mut overall = Ok(Offset::ZERO);
        let mut is_after_retriable_error = false;
        for (batch, response) in std::mem::take(pending).into_iter().zip(responses) {
            let result = response.and_then(|response| base_offset(&response, partition));
            for (delta, record) in (0..).zip(batch.records) {
                client.record(Attempt {
                    invoked,
                    completed: client.now(),
                    idempotence: self.idempotence,
                    outcome: match &result {
                        Ok(offset) => AttemptOutcome::Acked(offset.plus(delta)),
                        Err(error) => failure_outcome(error),
                    },
                    ..record.clone()
                });
            }
            let error = result.as_ref().err();
            if is_after_retriable_error
                && self.idempotence == Idempotence::Sequenced
                && let Some(CallError::Kafka(KafkaError::OutOfOrderSequenceNumber)) = error
            {
                let message = "a sequence error follows a retriable error, so librdkafka would write duplicates";
                return Err(CallError::Invalid(message.to_owned()));
            }
            is_after_retriable_error = error.is_some_and(CallError::is_retriable);
            if result.is_ok() {
                client.report_write(partition);
            } else {
                client.invalidate(&partition.topic);
                pending.push(batch);
            }
            overall = overall.and(result);
        }
        overall
    }
}

/// Returns a request that appends `batch` with `acks=all`.
pub(crate) fn produce_request(partition: &Partition, batch: Bytes) -> ProduceRequest {
    ProduceRequest {
        transactional_id: None,
        acks: -1,
        timeout_ms: BROKER_TIMEOUT_MS,
        topic_data: vec![RequestTopic {
            name: partition.topic.clone(),
            partition_data: vec![RequestPartition {
                index: partition.wire_index(),
                records: batch.into(),
            }],
            ..Default::default()
        }],
    }
}

/// Returns the offset that the response to a [`produce_request`] acknowledges.
pub(crate) fn base_offset(response: &ProduceResponse, partition: &Partition) -> CallResult<Offset> {
    let topic = response.responses.first();
    let entry = topic.and_then(|topic| topic.partition_responses.first());
    let entry = entry.ok_or_else(|| CallError::missing(partition))?;
    check(entry.error_code).map(|()| Offset(entry.base_offset))
}

fn failure_outcome(error: &CallError) -> AttemptOutcome {
    if error.is_definite() {
        AttemptOutcome::Rejected(error.to_string())
    } else {
        AttemptOutcome::Unknown(error.to_string())
    }
}
