//! `DeleteRecords`: deletes the oldest records of partitions (KIP-107).

use std::collections::BTreeMap;
use std::time::Duration;

use trimaran_broker_ops::fan_out::join_bounded;
use trimaran_broker_ops::leaders::Route;
use trimaran_broker_ops::records::{DeleteBefore, DeleteRecords};
use trimaran_broker_ops::{Ops, RequestContext};
use trimaran_kafka_wire::records::delete_records::{
    DeleteRecordsRequest, DeleteRecordsResponse, ResponsePartition, ResponseTopic,
};
use trimaran_security::acl::{Operation, Resource};
use trimaran_types::{KafkaError, Offset};

use super::fields::{duration, recoverable};
use crate::fields::parse_partition;
use crate::{Context, Request};

/// The offset that stands for the high watermark.
const HIGH_WATERMARK: i64 = -1;

pub(super) async fn handle(
    context: &Context,
    request: Request<DeleteRecordsRequest>,
) -> DeleteRecordsResponse {
    // If a request repeats a partition, its last offset counts.
    let mut deletions: BTreeMap<String, BTreeMap<i32, i64>> = BTreeMap::new();
    for topic in request.body.topics {
        let offsets = topic
            .partitions
            .iter()
            .map(|it| (it.partition_index, it.offset));
        deletions.entry(topic.name).or_default().extend(offsets);
    }
    deletions.retain(|_, offsets| !offsets.is_empty());
    let timeout = duration(request.body.timeout_ms);
    let (ops, caller) = (&*context.ops, &request.context);
    let pending = deletions.iter().flat_map(|(topic, offsets)| {
        // A denial takes precedence over an invalid name or index.
        let authorized =
            ops.authorizer
                .reject_if_denied(caller, Operation::Delete, Resource::topic(topic));
        let authorized = authorized.map_err(|denial| denial.code);
        offsets.iter().map(move |(&index, &offset)| async move {
            let result = match authorized {
                Ok(()) => delete(ops, caller, topic, index, offset, timeout).await,
                Err(denial) => Err(denial),
            };
            ResponsePartition {
                partition_index: index,
                low_watermark: result.map_or(-1, |log_start| log_start.0),
                error_code: (&result).into(),
            }
        })
    });
    let mut results = join_bounded(pending).await.into_iter();
    let topics = deletions.into_iter().map(|(name, offsets)| ResponseTopic {
        name,
        partitions: results.by_ref().take(offsets.len()).collect(),
    });
    DeleteRecordsResponse {
        throttle_time_ms: 0,
        topics: topics.collect(),
    }
}

/// Returns the new log start offset.
async fn delete(
    ops: &Ops,
    caller: &RequestContext,
    topic: &str,
    index: i32,
    offset: i64,
    timeout: Duration,
) -> Result<Offset, KafkaError> {
    let before = match offset {
        HIGH_WATERMARK => DeleteBefore::HighWatermark,
        // The partition rejects this offset as out of range, after it has checked its role and
        // cleanup policy.
        ..0 => DeleteBefore::Offset(Offset(i64::MAX)),
        offset => DeleteBefore::Offset(Offset(offset)),
    };
    let request = DeleteRecords {
        partition: parse_partition(topic, index).ok_or(KafkaError::UnknownTopicOrPartition)?,
        before,
        timeout: Some(timeout),
        route: Route::LocalLeader,
    };
    let deleted = ops.records.delete_records(caller, request).await;
    deleted.map_err(|error| recoverable(error.code))
}
