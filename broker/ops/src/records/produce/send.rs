//! Sends batches to all partitions concurrently and returns one result per record.

use futures_util::StreamExt as _;
use futures_util::stream::{self, FuturesUnordered};
use trimaran_api::replica::{AppendCondition, AppendResponse, RequiredAcks};
use trimaran_broker_cluster::peer::routing::{PartitionRouter, RoutingError};
use trimaran_data_plane::codec_work::CodecWork;
use trimaran_records::{RecordBatch, TopicCompression};
use trimaran_types::{KafkaError, Offset, PartitionIndex, Timestamp, TopicId, TopicIdPartition};

use super::RequestKey;
use super::assign::{PartitionBatches, without_first_records};
use super::compression::compress;
use super::request_key::lookup_of;
use crate::records::errors::append_error;
use crate::traffic::Traffic;
use crate::{OpResult, RequestContext};

const CONCURRENT_LOOKUPS: usize = 16;

/// The destination and options for a produce request.
#[derive(Debug, Clone, Copy)]
pub(super) struct ProduceTarget<'a> {
    /// Routes the batches to their leaders.
    pub(super) router: &'a PartitionRouter,
    /// Runs the compression work.
    pub(super) codecs: &'a CodecWork,
    /// The topic's compression settings.
    pub(super) compression: TopicCompression,
    /// The topic.
    pub(super) topic_id: TopicId,
    /// The request's idempotency key.
    pub(super) key: Option<&'a RequestKey>,
    /// The state of the log in which the only batch may be appended.
    pub(super) condition: Option<AppendCondition>,
    /// The required acknowledgement level.
    pub(super) acks: RequiredAcks,
    /// The time at which the request times out.
    pub(super) context: &'a RequestContext,
    pub(super) traffic: &'a Traffic,
}

/// The result of producing one record.
#[derive(Debug, Clone, PartialEq)]
pub struct RecordResult {
    /// The record's partition.
    pub partition: PartitionIndex,
    /// The record's offset (`None` with `acks=none`), or an error that states whether the record may
    /// have been written.
    pub result: OpResult<Option<Offset>>,
    /// The timestamp assigned by the leader, if the topic uses `LogAppendTime`.
    pub append_time: Option<Timestamp>,
    /// Whether an earlier request had already stored the record.
    pub is_duplicate: bool,
}

/// Returns whether an earlier request had already stored every record.
pub fn are_all_duplicates(results: &[Option<RecordResult>]) -> bool {
    let is_duplicate = |result: &RecordResult| result.is_duplicate;
    !results.is_empty()
        && results
            .iter()
            .all(|it| it.as_ref().is_some_and(is_duplicate))
}

/// Sends the batches and returns the results of the request's `count` records, in request order.
pub(super) async fn send(
    target: ProduceTarget<'_>,
    mut assigned: Vec<PartitionBatches>,
    count: usize,
) -> Vec<Option<RecordResult>> {
    let mut results: Vec<Option<RecordResult>> = vec![None; count];
    // Most requests are for one partition and need no set of futures.
    if assigned.len() == 1
        && let Some(only) = assigned.pop()
    {
        fill_results(&mut results, send_partition(target, only).await);
        return results;
    }
    let mut sending: FuturesUnordered<_> = assigned
        .into_iter()
        .map(|assigned| send_partition(target, assigned))
        .collect();
    while let Some(sent) = sending.next().await {
        fill_results(&mut results, sent);
    }
    results
}

/// The leader's responses for one partition, each with the indexes of the records that it covers.
/// There is one response in total, or one per batch.
struct PartitionOutcome {
    partition: PartitionIndex,
    responses: Vec<(Vec<usize>, Result<AppendResponse, RoutingError>)>,
}

fn fill_results(results: &mut [Option<RecordResult>], sent: PartitionOutcome) {
    for (records, response) in sent.responses {
        let response = response.map_err(append_error);
        let appended = response.as_ref().ok();
        let append_time = appended.and_then(|it| it.log_append_time);
        let is_duplicate = appended.is_some_and(|it| it.is_duplicate);
        for (delta, index) in (0_i64..).zip(records) {
            let result = match &response {
                Ok(appended) => Ok(appended.base_offset.map(|base| base.plus(delta))),
                Err(error) => Err(error.clone()),
            };
            if let Some(slot) = results.get_mut(index) {
                *slot = Some(RecordResult {
                    partition: sent.partition,
                    result,
                    append_time,
                    is_duplicate,
                });
            }
        }
    }
}

async fn send_partition(target: ProduceTarget<'_>, assigned: PartitionBatches) -> PartitionOutcome {
    let partition = assigned.partition;
    let records = assigned.records;
    let partition_id = TopicIdPartition {
        topic_id: target.topic_id,
        partition,
    };
    if let Some(key) = target.key {
        let responses = Box::pin(send_keyed(
            target,
            key,
            partition_id,
            assigned.batches,
            records,
        ))
        .await;
        return PartitionOutcome {
            partition,
            responses,
        };
    }
    let batches = match compress(target.codecs, target.compression, assigned.batches).await {
        Ok(batches) => batches,
        Err(error) => {
            let responses = vec![(records, Err(error))];
            return PartitionOutcome {
                partition,
                responses,
            };
        }
    };
    // A batch has a producer without a key of the request only if its record has a key of its own.
    let lookups: Vec<_> = batches.iter().filter_map(lookup_of).collect();
    let responses = match append(target, partition_id, batches).await {
        Ok(response) if lookups.len() > 1 => {
            let is_duplicate = response.is_duplicate;
            Box::pin(locate_each(
                target,
                partition_id,
                lookups,
                records,
                is_duplicate,
            ))
            .await
        }
        response => vec![(records, response)],
    };
    PartitionOutcome {
        partition,
        responses,
    }
}

async fn append(
    target: ProduceTarget<'_>,
    partition: TopicIdPartition,
    batches: Vec<RecordBatch>,
) -> Result<AppendResponse, RoutingError> {
    let (records, bytes) = (
        record_count(&batches),
        batches.iter().map(|batch| batch.bytes().len()).sum(),
    );
    let deadline = target.context.deadline;
    let response = target
        .router
        .append_if(target.condition, partition, batches, target.acks, deadline)
        .await?;
    target
        .traffic
        .produced(target.context, partition, records, bytes);
    Ok(response)
}

fn record_count(batches: &[RecordBatch]) -> usize {
    batches
        .iter()
        .map(|batch| batch.header().record_count as usize)
        .sum()
}

/// Appends the batches one at a time, because an earlier attempt may have stored some at non-adjacent offsets.
async fn send_keyed(
    target: ProduceTarget<'_>,
    key: &RequestKey,
    partition: TopicIdPartition,
    mut batches: Vec<RecordBatch>,
    mut records: Vec<usize>,
) -> Vec<(Vec<usize>, Result<AppendResponse, RoutingError>)> {
    let mut responses = Vec::with_capacity(batches.len());
    let mut number = 0;
    while !batches.is_empty() {
        let (count, response) = match store_first(target, key, partition, number, &batches).await {
            Ok(stored) => stored,
            Err(error) => {
                // Fail the remaining records too, so that they cannot overtake the failed batch.
                responses.push((records, Err(map_sequence_error(error))));
                break;
            }
        };
        let rest = records.split_off(count);
        responses.push((std::mem::replace(&mut records, rest), Ok(response)));
        number += 1;
        if count == record_count(&batches[..1]) {
            batches.remove(0);
        } else {
            batches = without_first_records(&batches, count, |index| key.producer(number + index));
        }
    }
    responses
}

/// Stores the first of `batches` as the request's `number`-th batch, and returns how many records the stored batch has.
/// An earlier attempt has chosen another number of records if the topic's size limit was different.
async fn store_first(
    target: ProduceTarget<'_>,
    key: &RequestKey,
    partition: TopicIdPartition,
    number: u32,
    batches: &[RecordBatch],
) -> Result<(usize, AppendResponse), RoutingError> {
    let (first, count) = (&batches[0], record_count(&batches[..1]));
    if let Some(response) = find(target, partition, key.unscoped_lookup(number, first)).await? {
        return Ok((count, response));
    }
    let compressed = compress(target.codecs, target.compression, vec![first.clone()]).await?;
    let error = match append(target, partition, compressed).await {
        Ok(response) => return Ok((count, response)),
        Err(error) => error,
    };
    let Some(stored) = error
        .stored_records()
        .filter(|stored| *stored <= record_count(batches))
    else {
        return Err(error);
    };
    let found = find(target, partition, key.lookup_with_count(first, stored)).await?;
    found.map(|response| (stored, response)).ok_or(error)
}

/// Finds the offset of each record of an append, because earlier requests may have stored any of them.
async fn locate_each(
    target: ProduceTarget<'_>,
    partition: TopicIdPartition,
    lookups: Vec<RecordBatch>,
    records: Vec<usize>,
    is_duplicate: bool,
) -> Vec<(Vec<usize>, Result<AppendResponse, RoutingError>)> {
    let locate = |(index, lookup): (usize, RecordBatch)| async move {
        let found = target
            .router
            .append(
                partition,
                vec![lookup],
                target.acks,
                target.context.deadline,
            )
            .await;
        let found = found.map(|response| AppendResponse {
            is_duplicate,
            ..response
        });
        (vec![index], found.map_err(|_| RoutingError::NotLocated))
    };
    stream::iter(records.into_iter().zip(lookups))
        .map(locate)
        .buffered(CONCURRENT_LOOKUPS)
        .collect()
        .await
}

/// Sends a lookup, and returns `None` if the leader has not stored the batch that it asks for.
async fn find(
    target: ProduceTarget<'_>,
    partition: TopicIdPartition,
    lookup: Option<RecordBatch>,
) -> Result<Option<AppendResponse>, RoutingError> {
    let Some(lookup) = lookup else {
        return Ok(None);
    };
    // Without an acknowledgement, the response would not contain the result.
    let acks = match target.acks {
        RequiredAcks::None => RequiredAcks::Leader,
        acks => acks,
    };
    match target
        .router
        .append(partition, vec![lookup], acks, target.context.deadline)
        .await
    {
        Err(error) if error.kafka_error() == KafkaError::OutOfOrderSequenceNumber => Ok(None),
        response => response.map(Some),
    }
}

/// Reports a sequence error as reuse of the idempotency key, because the client does not use
/// sequence numbers.
fn map_sequence_error(error: RoutingError) -> RoutingError {
    if error.kafka_error() == KafkaError::OutOfOrderSequenceNumber {
        return RoutingError::KeyReused;
    }
    error
}
