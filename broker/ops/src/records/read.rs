//! Reads single records from a partition's leader, on this broker or another.

use std::time::Duration;

use futures_util::future::BoxFuture;
use tokio::time::Instant;
use trimaran_api::replica::{Isolation, ReadQuery, TimestampQuery};
use trimaran_broker_cluster::peer::routing::RoutingError;
use trimaran_broker_cluster::response_body::reserve_response;
use trimaran_data_plane::codec_work::CodecWork;
use trimaran_data_plane::partition::PartitionRecords;
use trimaran_records::{BatchHeader, decompression_effort};
use trimaran_security::acl::{Operation, Resource};
use trimaran_types::limits::{LONG_POLL_MS_MAX, READ_BYTES_MAX, REQUEST_RECORDS_MAX};
use trimaran_types::{
    Backoff, KafkaError, LeaderEpoch, Offset, PartitionIndex, TopicId, TopicIdPartition, TopicName,
};

use super::RecordOps;
use super::json::{JsonEncoder, PageEncoder, append_json_array};
use crate::schemas::{RecordSchemas, SchemaScope};
use crate::{OpError, OpResult, RequestContext};

/// Minimum size of a read that the client's byte limit does not determine.
const READ_BYTES_MIN: usize = 64 * 1024;
/// Number of bytes to read for each record that a client requests by count.
const BYTES_PER_RECORD: usize = 1024;

/// The place in a log at which a read starts.
#[derive(Debug, Clone, Copy)]
pub enum ReadStart {
    /// This offset.
    At(Offset),
    /// The log start offset.
    Earliest,
    /// The end that is visible at the isolation level.
    Latest,
    /// The record that the timestamp selects, or the end of the log if there is none.
    Time(TimestampQuery),
}

/// Where a client without a consumer instance wants to read.
#[derive(Debug, Clone)]
pub struct ReadPosition {
    /// The topic.
    pub topic: TopicName,
    /// The partition.
    pub partition: PartitionIndex,
    /// The first record.
    pub start: ReadStart,
    /// Whether to omit the records of open and aborted transactions.
    pub isolation: Isolation,
}

/// A single read from a resolved partition.
#[derive(Debug, Clone)]
pub struct PartitionRead {
    /// The topic's name.
    pub topic: TopicName,
    /// The partition.
    pub id: TopicIdPartition,
    /// The first offset to return.
    pub offset: Offset,
    /// The offset before which to stop, even if the partition has more records.
    pub end: Option<Offset>,
    /// Whether to omit the records of open and aborted transactions.
    pub isolation: Isolation,
    /// Maximum size of the batches to read, in bytes.
    pub batch_bytes_max: usize,
    /// Maximum size of the keys and values to return, in bytes. The first record may exceed it.
    pub payload_bytes_max: usize,
    /// Maximum number of records to return.
    pub records_max: usize,
    /// How long to wait for the first record.
    pub wait: Duration,
}

impl PartitionRead {
    /// Returns the query for the leader.
    pub(super) fn query(&self) -> ReadQuery {
        ReadQuery {
            offset: self.offset,
            bytes_max: self.batch_bytes_max,
            bytes_min: 1,
            wait_ms: u64::try_from(self.wait.as_millis()).unwrap_or(LONG_POLL_MS_MAX),
            isolation: self.isolation,
        }
    }
}

/// The result of a single read.
#[derive(Debug)]
pub struct RecordPage {
    /// The records as a JSON array.
    pub encoded: Vec<u8>,
    /// The number of records.
    pub count: usize,
    /// The offset after the last returned record.
    pub next: Offset,
    /// The leader epoch of the record before `next`, if the encoder tracks it.
    pub record_epoch: Option<LeaderEpoch>,
    /// The offset after the last batch that was read.
    pub end: Option<Offset>,
    /// Whether no visible record lies between `next` and `end`.
    pub is_complete: bool,
    /// The partition's high watermark.
    pub high_watermark: Offset,
    /// The epoch of the leader that has read the records.
    pub leader_epoch: LeaderEpoch,
    /// The id of the records' topic.
    pub topic_id: TopicId,
}

impl RecordOps {
    /// Returns up to `records_max` records and `bytes_max` of keys and values, and waits up to `wait` for the first record.
    ///
    /// # Errors
    /// Fails without Read on the topic, or if the partition is unknown or has no reachable leader,
    /// the offset is out of range, or the first record cannot be encoded.
    pub fn poll_partition<'a>(
        &'a self,
        context: &'a RequestContext,
        position: ReadPosition,
        bytes_max: usize,
        records_max: usize,
        wait: Duration,
        encoder: JsonEncoder,
    ) -> BoxFuture<'a, OpResult<RecordPage>> {
        Box::pin(async move {
            let bytes_max = bytes_max.clamp(1, READ_BYTES_MAX);
            let mut read = first_read(self, context, position, bytes_max).await?;
            read.records_max = records_max;
            let mut deadline = Instant::now() + wait.min(Duration::from_millis(LONG_POLL_MS_MAX));
            let mut backoff = Backoff::from_millis(2, 200);
            loop {
                read.wait = deadline.saturating_duration_since(Instant::now());
                let reading = self.read_page(context, read.clone(), encoder);
                let result = match read.wait.is_zero() {
                    true => Some(reading.await),
                    false => context.connection.while_open(reading).await,
                };
                let page = match result {
                    Some(Ok(page)) => page,
                    // Continue the long poll at the new leader.
                    Some(Err(error)) if is_leader_change(&error) && Instant::now() < deadline => {
                        tokio::time::sleep(backoff.next_delay()).await;
                        continue;
                    }
                    Some(Err(error)) => return Err(error),
                    None => {
                        // The client's side of the connection has closed; return what is available now.
                        deadline = Instant::now();
                        continue;
                    }
                };
                // Markers and batches emptied by compaction contain no visible records. Skip them here;
                // otherwise the client would get an empty response and request the same offset forever.
                let Some(end) = page.end.filter(|end| page.count == 0 && *end > read.offset) else {
                    return Ok(page);
                };
                read.offset = end;
                read.batch_bytes_max = bytes_max.max(READ_BYTES_MIN);
            }
        })
    }

    /// Returns up to `count` records without waiting for more, as one JSON array.
    ///
    /// # Errors
    /// Fails like [`RecordOps::poll_partition`], unless some records were read before the error.
    pub fn read_available_records<'a>(
        &'a self,
        context: &'a RequestContext,
        position: ReadPosition,
        count: usize,
        encoder: JsonEncoder,
    ) -> BoxFuture<'a, OpResult<Vec<u8>>> {
        Box::pin(async move {
            let count = count.min(REQUEST_RECORDS_MAX);
            let mut read = first_read(self, context, position, READ_BYTES_MAX).await?;
            read.records_max = count;
            let mut json = b"[]".to_vec();
            while read.records_max > 0 && json.len() < READ_BYTES_MAX {
                let bytes = read.records_max.saturating_mul(BYTES_PER_RECORD);
                read.batch_bytes_max = bytes.clamp(READ_BYTES_MIN, READ_BYTES_MAX);
                let reading = self.read_page(context, read.clone(), encoder);
                let page = match reading.await {
                    Ok(page) => page,
                    // Return the records read so far. The next request will get the error.
                    Err(_) if read.records_max < count => break,
                    Err(error) => return Err(error),
                };
                let next = page.end.filter(|_| page.count == 0).unwrap_or(page.next);
                append_json_array(&mut json, &page.encoded);
                read.records_max -= page.count;
                if next <= read.offset || next >= page.high_watermark {
                    break;
                }
                read.offset = next;
            }
            Ok(json)
        })
    }

    /// Performs a single read at the partition's leader, and encodes its records.
    ///
    /// # Errors
    /// Fails unless the caller has Read on the topic both before and after the wait, if the leader
    /// or the encoder fails, or if the response budget is exhausted.
    pub(crate) async fn read_page(
        &self,
        context: &RequestContext,
        read: PartitionRead,
        encoder: JsonEncoder,
    ) -> OpResult<RecordPage> {
        let batches = self.router.read(read.id, read.query());
        self.encode_page(context, read, batches, encoder).await
    }

    /// Like [`Self::read_page`], with the caller's way of getting the batches.
    pub(super) async fn encode_page<E: PageEncoder>(
        &self,
        context: &RequestContext,
        read: PartitionRead,
        batches: impl Future<Output = Result<PartitionRecords, RoutingError>>,
        encoder: E,
    ) -> OpResult<RecordPage> {
        self.authorizer
            .require_on_topic(context, Operation::Read, read.topic.as_str())?;
        let records = batches.await;
        self.authorizer.reject_if_denied(
            context,
            Operation::Read,
            Resource::topic(read.topic.as_str()),
        )?;
        let mut records = records?;
        let (high_watermark, fetched_bytes) = (records.high_watermark, records.bytes.len());
        let leader_epoch = records.leader_epoch;
        let capacity = 64 + fetched_bytes + fetched_bytes / 2;
        let share = reserve_response(
            &self.memory.for_responses(&context.principal),
            fetched_bytes + capacity,
        );
        let _share = share.map_err(OpError::relayed)?;
        let (codec_effort, mut end) = scan_batch_headers(&records.bytes);
        if let Some(limit) = read.end {
            records.high_watermark = high_watermark.min(limit);
            end = end.map(|end| end.min(limit));
        }
        let id = read.id;
        let uses_schemas = encoder.uses_schemas();
        let encode = move |schemas: Option<&mut RecordSchemas>| {
            let mut encoded = Vec::with_capacity(capacity);
            let written = encoder.encode(&mut encoded, &read, &records, schemas);
            written.map(|written| (encoded, written))
        };
        let effort = codec_effort.saturating_add(CodecWork::json_effort(fetched_bytes));
        let (encoded, written) = if uses_schemas {
            let scope = SchemaScope::new(&self.schemas, context);
            let encode = move |schemas: &mut RecordSchemas| encode(Some(schemas));
            Box::pin(scope.run(encode)).await??
        } else {
            self.codecs.run(effort, move || encode(None)).await??
        };
        self.traffic
            .fetched(context, id, written.count, fetched_bytes);
        Ok(RecordPage {
            encoded,
            count: written.count,
            next: written.next,
            is_complete: written.is_complete,
            record_epoch: written.record_epoch,
            end: if E::PASSES_SKIPPED {
                Some(written.next)
            } else {
                end
            },
            high_watermark,
            leader_epoch,
            topic_id: id.topic_id,
        })
    }
}

/// Resolves the partition and the start offset into a read that does not wait.
async fn first_read(
    ops: &RecordOps,
    context: &RequestContext,
    position: ReadPosition,
    bytes_max: usize,
) -> OpResult<PartitionRead> {
    let resource = Resource::topic(position.topic.as_str());
    ops.authorizer
        .reject_if_denied(context, Operation::Read, resource)?;
    let topic = ops.topics.resolve_topic(&position.topic).await?;
    let id = topic.partition(position.partition)?;
    let isolation = position.isolation;
    Ok(PartitionRead {
        offset: ops.resolve_start(id, position.start, isolation).await?,
        end: None,
        topic: position.topic,
        id,
        isolation,
        batch_bytes_max: bytes_max,
        payload_bytes_max: bytes_max,
        records_max: usize::MAX,
        wait: Duration::ZERO,
    })
}

/// Returns whether the queried broker is no longer the leader or is unreachable.
const fn is_leader_change(error: &OpError) -> bool {
    matches!(
        error.code,
        KafkaError::NotLeaderOrFollower | KafkaError::BrokerNotAvailable
    )
}

/// Returns the cost of decompressing the batches, and the offset after the last batch.
pub(super) fn scan_batch_headers(batches: &[u8]) -> (usize, Option<Offset>) {
    let (mut rest, mut effort, mut end) = (batches, 0_usize, None);
    while let Ok(header) = BatchHeader::parse(rest) {
        effort = effort.saturating_add(decompression_effort(&header, rest));
        end = Some(header.next_offset());
        rest = rest.get(header.total_bytes()..).unwrap_or_default();
    }
    (effort, end)
}
