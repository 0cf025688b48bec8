//! [`Chunk`]: the records of a produce stream that are sent together.
//!
//! While one chunk is in flight, the next one accumulates. A stream of small records therefore
//! becomes a few batches without any added delay, and its records stay in order within each
//! partition.

use bytes::Bytes;
use trimaran_api::ApiError;
use trimaran_api::replica::RequiredAcks;
use trimaran_api::rest::ProducedRecord;
use trimaran_broker_ops::RequestContext;
use trimaran_broker_ops::records::produce::{
    PreparedRecords, ProduceTopic, RecordChunk, RecordError, RequestKey, are_all_duplicates,
};
use trimaran_broker_rest_common::Caller;
use trimaran_broker_rest_common::error::produce_error;
use trimaran_rest_body::v3::{BadRecord, ParsedRecord, parse_record};
use trimaran_types::TopicName;

use super::receipt::{ReceiptBuilder, RecordSummary, push, rejected_record_error};
use super::schema_fields::EncodedFields;

/// The batches that are ready to be sent, and the errors of the records that were rejected.
#[derive(Debug)]
pub(super) struct Chunk {
    /// The caller, with a deadline for this chunk alone.
    context: RequestContext,
    /// Each record in stream order: its summary if it is sent, and otherwise its error.
    items: Vec<Result<RecordSummary, ApiError>>,
    prepared: PreparedRecords,
}

/// The parameters that all chunks of one stream share.
#[derive(Debug, Clone)]
pub(super) struct ChunkContext {
    pub(super) topic: ProduceTopic,
    pub(super) acks: RequiredAcks,
    /// Whether Avro's logical types are given as text.
    pub(super) is_readable: bool,
    pub(super) receipts: ReceiptBuilder,
    /// The idempotency key, if the request has one. Such a request is sent as a single chunk.
    pub(super) key: Option<RequestKey>,
}

impl ChunkContext {
    /// Resolves the topic for a request without an idempotency key.
    pub(super) async fn open(
        caller: &Caller,
        name: TopicName,
        acks: RequiredAcks,
        is_readable: bool,
    ) -> Result<Self, ApiError> {
        let topic = caller
            .ops
            .records
            .open_produce_topic(&caller.context, name.clone());
        Ok(Self {
            topic: topic.await.map_err(produce_error)?,
            acks,
            is_readable,
            receipts: ReceiptBuilder {
                cluster_id: caller.ops.metadata.cluster_id(),
                topic: name,
            },
            key: None,
        })
    }
}

/// Parses `objects` up to the first that is not JSON, and also returns the error for that one.
pub(super) fn parse_objects(
    objects: &[Bytes],
) -> (Vec<Result<ParsedRecord<'_>, RecordError>>, Option<ApiError>) {
    let mut records = Vec::with_capacity(objects.len());
    for object in objects {
        match parse_record(object) {
            Ok(parsed) => records.push(Ok(parsed)),
            Err(BadRecord::Record(error)) => records.push(Err(error)),
            Err(BadRecord::Stream(message)) => return (records, Some(ApiError::new(400, message))),
        }
    }
    (records, None)
}

impl Chunk {
    /// Builds batches from the valid records, and starts the chunk's timeout. Invalid records are
    /// rejected individually.
    ///
    /// # Errors
    /// Fails if the caller may no longer write to the topic, or the topic has been deleted. With
    /// an idempotency key, it also fails if a schema is temporarily unavailable.
    pub(super) async fn prepare(
        caller: &Caller,
        stream: &ChunkContext,
        records: Vec<Result<ParsedRecord<'_>, RecordError>>,
    ) -> Result<Self, ApiError> {
        let mut context = caller.context.clone();
        caller.ops.records.restart_produce_timeout(&mut context);
        let encoded = EncodedFields::new(
            &caller.ops,
            &context,
            &stream.topic,
            &records,
            stream.is_readable,
        );
        let mut encoded = encoded.await?;
        // A retry with the same idempotency key must build the same batches, so a record that only
        // fails this time cannot be left out.
        if stream.key.is_some()
            && let Some(error) = encoded.retriable_error()
        {
            return Err(error);
        }
        let received_at = caller.ops.metadata.now();
        let mut drafts = Vec::with_capacity(records.len());
        let mut items = Vec::with_capacity(records.len());
        for record in records {
            let record = record.map_err(|error| rejected_record_error(&error));
            items.push(record.and_then(|mut parsed| {
                let versions = encoded.apply(&mut parsed)?;
                let summary = RecordSummary::new(&parsed, versions, received_at);
                drafts.push(parsed.draft);
                Ok(summary)
            }));
        }
        let chunk = RecordChunk {
            topic: &stream.topic,
            drafts,
            key: stream.key.as_ref(),
            received_at,
        };
        let (prepared, rejected) = caller.ops.records.prepare_records(&context, chunk).await?;
        // The operation counts only the records that were parsed.
        let mut parsed = items.iter_mut().filter(|item| item.is_ok()).enumerate();
        for (index, error) in rejected {
            if let Some((_, item)) = parsed.find(|(position, _)| *position == index) {
                *item = Err(rejected_record_error(&error));
            }
        }
        Ok(Self {
            context,
            items,
            prepared,
        })
    }

    /// Sends the records, and returns their receipts encoded for the response stream. Also returns
    /// whether the request is a replay.
    pub(super) async fn send(self, caller: &Caller, stream: &ChunkContext) -> (Vec<u8>, bool) {
        let mut out = Vec::with_capacity(self.items.len().saturating_mul(200));
        let (receipts, is_replayed) = self.send_each(caller, stream).await;
        for receipt in receipts {
            push(&mut out, receipt);
        }
        (out, is_replayed)
    }

    /// Sends the records, and returns a receipt or an error for each, in order. Also returns
    /// whether an earlier request had already stored all of the sent records.
    pub(super) async fn send_each(
        self,

        caller: &Caller,
        stream: &ChunkContext,
    ) -> (impl Iterator<Item = Result<ProducedRecord, ApiError>>, bool) {
        let results = caller
            .ops
            .records
            .append_records(&self.context, self.prepared, stream.acks)
            .await;
        let is_replayed = are_all_duplicates(&results);
        let mut results = results.into_iter();
        let receipts = self.items.into_iter().map(move |item| {
            let summary = item?;
            match results.next().flatten() {
                Some(result) => stream.receipts.build(&summary, result),
                None => Err(ApiError::new(50002, "the record was not sent")),
            }
        });
        (receipts, is_replayed)
    }
}
