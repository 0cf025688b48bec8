//! The Produce response: the result of each partition, and the current leaders of those that this broker does not lead.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicUsize, Ordering};

use trimaran_records::{RejectedRecord, ValidationError};
use trimaran_types::{KafkaError, Offset, Timestamp, TopicIdPartition};

use crate::kafka::error::downgrade_storage_error;
use crate::kafka::records::leader_hint::{current_leader, node_endpoints};
use crate::kafka::topic_ref::TopicRef;
use crate::kafka::{Context, ResponseError, Writer};

/// Maximum number of record errors in one response, not counting the first error of each partition.
pub(super) const RECORD_ERRORS_MAX: usize = 100_000;

const STORAGE_ERROR_MIN_VERSION: i16 = 4;
const LOG_START_OFFSET_MIN_VERSION: i16 = 5;
/// The first version with per-record errors (KIP-467).
const RECORD_ERRORS_MIN_VERSION: i16 = 8;
/// The first version that reports the current leader (KIP-951).
const CURRENT_LEADER_MIN_VERSION: i16 = 10;

/// The result for one partition of the request.
pub(super) struct PartitionResult {
    /// The partition's id, or `None` if the batch was rejected before it reached the partition.
    pub(super) partition: Option<TopicIdPartition>,
    pub(super) outcome: Result<Appended, Failure>,
}

pub(super) struct Appended {
    pub(super) base_offset: Option<Offset>,
    pub(super) log_append_time: Option<Timestamp>,
}

pub(super) struct Failure {
    pub(super) cause: ResponseError,
    records: Vec<RejectedRecord>,
}

impl From<ResponseError> for Failure {
    fn from(cause: ResponseError) -> Self {
        let records = Vec::new();
        Self { cause, records }
    }
}

impl Failure {
    /// Lists as many of the invalid records as `budget` still allows, and at least one.
    pub(super) fn from_validation_error(error: ValidationError, budget: &AtomicUsize) -> Self {
        let cause = ResponseError::new(error.kafka_error(), error.to_string());
        let ValidationError::Records { mut rejected, .. } = error else {
            return cause.into();
        };
        // The appends of a request run on one task, so the load and the store do not race.
        let remaining = budget.load(Ordering::Relaxed);
        budget.store(remaining.saturating_sub(rejected.len()), Ordering::Relaxed);
        rejected.truncate(remaining.max(1));
        rejected.shrink_to_fit();
        let records = rejected;
        Self { cause, records }
    }
}

/// Writes the response. `results` has one entry for each partition index in `topics`.
pub(super) fn write(
    context: &Context,
    reply: &mut Writer,
    version: i16,
    topics: &[(TopicRef, Vec<i32>)],
    results: Vec<PartitionResult>,
) {
    let mut results = results.into_iter();
    let image = context.ops.image();
    let mut leaders = BTreeSet::new();
    reply.structs(topics, |reply, (topic, indexes)| {
        topic.write(reply);
        reply.array(indexes, |reply, index| {
            let Some(result) = results.next() else {
                return;
            };
            reply.i32(*index);
            write_result(context, reply, version, &result);
            let error = result.outcome.err().map(|failure| failure.cause.error);
            let is_redirected = version >= CURRENT_LEADER_MIN_VERSION
                && error == Some(KafkaError::NotLeaderOrFollower);
            let partition = result.partition.filter(|_| is_redirected);
            let state = partition.and_then(|partition| image.partition(partition));
            leaders.extend(state.and_then(|state| state.leader));
            reply.tagged(&[current_leader(state)]);
        });
    });
    let throttle_time_ms = 0;
    reply.i32(throttle_time_ms);
    reply.tagged(&[node_endpoints(&image, &leaders)]);
}

fn write_result(context: &Context, reply: &mut Writer, version: i16, result: &PartitionResult) {
    let (appended, failure) = (result.outcome.as_ref().ok(), result.outcome.as_ref().err());
    let error = failure.map(|failure| {
        downgrade_storage_error(failure.cause.error, version >= STORAGE_ERROR_MIN_VERSION)
    });
    reply.i16(error.map_or(0, KafkaError::code));
    reply.i64(
        appended
            .and_then(|appended| appended.base_offset)
            .map_or(-1, |offset| offset.0),
    );
    reply.i64(
        appended
            .and_then(|appended| appended.log_append_time)
            .map_or(-1, |time| time.0),
    );
    if version >= LOG_START_OFFSET_MIN_VERSION {
        let local = context.ops.router().local();
        let partition = result.partition.filter(|_| has_log_start_offset(error));
        let state = partition.and_then(|partition| local.replica_state(partition).ok());
        reply.i64(state.map_or(-1, |state| state.offsets.log_start.0));
    }
    if version >= RECORD_ERRORS_MIN_VERSION {
        let records = failure.map_or(&[][..], |failure| &failure.records);
        reply.structs(records, |reply, record| {
            reply.i32(record.index.cast_signed());
            reply.string(&record.fault.to_string());
        });
        reply.nullable_string(failure.map(|failure| failure.cause.message.as_str()));
    }
}

/// Returns whether a result with `error` includes the log start offset. Kafka omits it for the
/// listed errors. Otherwise, an idempotent producer uses it to distinguish lost records from
/// deleted ones.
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
