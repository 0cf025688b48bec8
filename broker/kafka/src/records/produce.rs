//! `Produce`: appends one record batch to each partition.

use trimaran_api::replica::RequiredAcks;
use trimaran_broker_ops::records::produce::{
    BatchResult, PartitionBatch, ProduceBatches, ProduceTransaction,
};
use trimaran_broker_ops::{OpError, OpResult};
use trimaran_kafka_wire::records::produce::{
    ProduceRequest, ProduceResponse, RecordError, RequestPartition, RequestTopic,
    ResponsePartition, ResponseTopic,
};
use trimaran_types::KafkaError;

use super::fields::{LeaderHints, duration, recoverable, topic_fields, topic_ref};
use crate::error::downgrade_storage_error;
use crate::{Context, NoResponse, Request, ResponseError};

/// The first version whose clients know `KAFKA_STORAGE_ERROR`.
const STORAGE_ERROR_FROM: i16 = 4;
/// The first version that may carry zstd batches (KIP-110).
const ZSTD_FROM: i16 = 7;
/// The first version whose clients know `TRANSACTION_ABORTABLE`.
const ABORTABLE_ERROR_FROM: i16 = 11;
/// The first version that implicitly adds the partition to the transaction (KIP-890).
const ADDS_PARTITIONS_FROM: i16 = 12;
/// The first version that identifies topics by id.
const TOPIC_IDS_FROM: i16 = 13;

pub(super) async fn handle(
    context: &Context,
    request: Request<ProduceRequest>,
) -> Result<ProduceResponse, NoResponse> {
    let Request {
        version,
        body,
        context: caller,
        append_order,
    } = request;
    // A log caches a batch without a copy if nothing else refers to its buffer. This reference
    // prevents that for the last of several batches, which would keep all of them allocated.
    let mut shared_buffer = None;
    let mut partitions = body.topic_data.iter().flat_map(|it| &it.partition_data);
    let has_several_batches = partitions.nth(1).is_some();
    let mut decode_batch = |partition: RequestPartition| {
        let bytes = partition.records.into_bytes();
        if has_several_batches && shared_buffer.is_none() && !bytes.is_empty() {
            shared_buffer = Some(bytes.clone());
        }
        PartitionBatch::new(partition.index, bytes)
    };
    let decode_topic = |topic: RequestTopic| {
        let batches = topic
            .partition_data
            .into_iter()
            .map(&mut decode_batch)
            .collect();
        let is_by_id = version >= TOPIC_IDS_FROM;
        (topic_ref(topic.name, topic.topic_id, is_by_id), batches)
    };
    let request = ProduceBatches {
        acks: required_acks(body.acks),
        timeout: duration(body.timeout_ms),
        transaction: body.transactional_id.map(|id| ProduceTransaction {
            id,
            adds_partitions: version >= ADDS_PARTITIONS_FROM,
            knows_abortable_error: version >= ABORTABLE_ERROR_FROM,
        }),
        allows_zstd: version >= ZSTD_FROM,
        order: append_order,
        topics: body.topic_data.into_iter().map(decode_topic).collect(),
    };
    let produced = context
        .ops
        .records
        .produce_batches(&caller, &context.batch_pipeline, request)
        .await;
    drop(shared_buffer);
    let mut results = produced.results.into_iter();
    if body.acks == 0 {
        return Err(match results.find_map(|result| result.outcome.err()) {
            Some(failure) => {
                NoResponse::UnacknowledgedProduceFailed(recoverable(failure.cause.code))
            }
            None => NoResponse::NotRequested,
        });
    }
    let mut hints = LeaderHints::new(&caller);
    let responses = produced.topics.into_iter().map(|(topic, count)| {
        let (name, topic_id) = topic_fields(topic);
        let encode = |result| encode_result(version, result, &mut hints);
        ResponseTopic {
            name,
            topic_id,
            partition_responses: results.by_ref().take(count).map(encode).collect(),
        }
    });
    Ok(ProduceResponse {
        responses: responses.collect(),
        throttle_time_ms: 0,
        node_endpoints: hints.into_endpoints(),
    })
}

fn required_acks(acks: i16) -> OpResult<RequiredAcks> {
    match acks {
        -1 => Ok(RequiredAcks::All),
        1 => Ok(RequiredAcks::Leader),
        0 => Ok(RequiredAcks::None),
        other => {
            let message = format!("acks is {other}, expected -1 (all), 1 or 0");
            Err(OpError::new(KafkaError::InvalidRequiredAcks, message))
        }
    }
}

fn encode_result(
    version: i16,
    result: BatchResult,
    hints: &mut LeaderHints<'_>,
) -> ResponsePartition {
    let mut response = ResponsePartition {
        index: result.partition,
        base_offset: -1,
        log_start_offset: result.log_start.map_or(-1, |offset| offset.0),
        current_leader: hints.add(result.leader.as_deref()),
        ..Default::default()
    };
    match result.outcome {
        Ok(appended) => {
            response.base_offset = appended.base_offset.map_or(-1, |offset| offset.0);
            response.log_append_time_ms = appended.log_append_time.map_or(-1, |time| time.0);
        }
        Err(failure) => {
            let cause = ResponseError::from(failure.cause);
            let error = recoverable(cause.error);
            response.error_code =
                downgrade_storage_error(error, version >= STORAGE_ERROR_FROM).into();
            response.error_message = Some(cause.message);
            let records = failure
                .records
                .into_iter()
                .map(|(index, fault)| RecordError {
                    batch_index: index.cast_signed(),
                    batch_index_error_message: Some(fault),
                });
            response.record_errors = records.collect();
        }
    }
    response
}
