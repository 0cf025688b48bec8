//! Converts the errors of partitions and of routing into the errors of operations.

use serde_json::json;
use trimaran_api::rest::WriteOutcome;
use trimaran_api::rpc::CallError;
use trimaran_broker_cluster::peer::routing::RoutingError;
use trimaran_data_plane::blocking::BlockingTaskError;
use trimaran_data_plane::partition::PartitionError;
use trimaran_types::KafkaError;

use crate::{OpError, Reason};

/// Converts the errors of reads, offset queries and deletions. Appends use `append_error`.
impl From<RoutingError> for OpError {
    fn from(error: RoutingError) -> Self {
        let (code, message, outcome) = (error.kafka_error(), error.to_string(), error.outcome());
        match error {
            RoutingError::Local(error) => replica_error(&error, Self::new(code, message), outcome),
            // The leader's response names no Kafka error for a full disk, but `code` does.
            RoutingError::Remote(CallError::Refused(response)) => Self {
                code,
                ..Self::relayed(response)
            },
            RoutingError::Remote(CallError::Unreadable { .. }) => {
                Self::new(KafkaError::UnknownServerError, message)
            }
            RoutingError::Remote(_) => Self::new(
                KafkaError::BrokerNotAvailable,
                format!("the partition's leader did not respond: {message}"),
            ),
            RoutingError::UnknownPartition { .. } => {
                Self::new(code, message).with_reason(Reason::UnknownPartition)
            }
            RoutingError::KeyReused => Self::new(code, message)
                .with_reason(Reason::IdempotencyKeyReused)
                .with_retriable(false),
            _ => Self::new(code, message),
        }
    }
}

impl From<BlockingTaskError> for OpError {
    fn from(error: BlockingTaskError) -> Self {
        Self::new(KafkaError::UnknownServerError, error.to_string())
    }
}

/// Converts the error of a replica on this broker.
pub(super) fn local_error(error: PartitionError) -> OpError {
    RoutingError::Local(error).into()
}

/// Converts the error of an append. The result always states whether the records may have been
/// written.
pub fn append_error(error: RoutingError) -> OpError {
    let outcome = error.outcome();
    let converted = match error {
        RoutingError::Remote(
            CallError::TimedOut { .. } | CallError::Broken { .. } | CallError::Unreadable { .. },
        ) => {
            let message = format!("{error}; the records may have been written");
            OpError::new(error.kafka_error(), message)
                .with_reason(Reason::OutcomeUnknown)
                .with_retriable(true)
        }
        other => other.into(),
    };
    converted.with_outcome(outcome)
}

/// Adds the reason, the details and the outcome of a local replica's error to `base`.
fn replica_error(error: &PartitionError, base: OpError, outcome: WriteOutcome) -> OpError {
    match error {
        PartitionError::NoSpace { .. } => base.with_reason(Reason::NoSpace).with_retriable(true),
        PartitionError::TimestampsUnreadable { offset, .. } => base
            .with_reason(Reason::UnreadableRecord)
            .with_retriable(false)
            .with_details(json!({ "offset": offset })),
        PartitionError::OffsetOutOfRange {
            log_start,
            high_watermark,
            ..
        } => base.with_details(json!({ "log_start": log_start, "high_watermark": high_watermark })),
        PartitionError::UnexpectedEnd { end, .. } => base
            .with_reason(Reason::UnexpectedEnd)
            .with_details(json!({ "end_offset": end })),
        PartitionError::InvalidRecord { record, .. } => {
            base.with_details(json!({ "record": record }))
        }
        PartitionError::Rejected { .. } | PartitionError::Panicked { .. }
            if outcome == WriteOutcome::Unknown =>
        {
            base.with_reason(Reason::OutcomeUnknown)
                .with_outcome(outcome)
        }
        PartitionError::Rejected { .. }
        | PartitionError::Panicked { .. }
        | PartitionError::NoReplica { .. }
        | PartitionError::DeletionUnsettled { .. } => base.with_outcome(outcome),
        _ => base,
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use serde_json::Value;
    use trimaran_api::ApiError;
    use trimaran_broker_cluster::peer::server::partition_error;
    use trimaran_replication::leader::Outcome;
    use trimaran_types::Offset;

    use super::*;

    fn partition() -> Arc<str> {
        Arc::from("t-0")
    }

    fn rejection(error: KafkaError, outcome: Outcome) -> RoutingError {
        let partition = partition();
        let partition_error = PartitionError::Rejected {
            partition,
            error,
            outcome,
        };
        partition_error.into()
    }

    /// Returns the error code, the retriable flag and the details.
    fn summary(error: OpError) -> (u32, bool, Value) {
        let api_error = ApiError::from(error);
        let details = api_error.body.details.clone();
        let details = details.unwrap_or_default();
        (api_error.body.error_code, api_error.body.retriable, details)
    }

    #[test]
    fn append_errors_state_the_write_outcome() {
        let partition = partition();
        let timed_out = CallError::TimedOut {
            address: "127.0.0.1:1".to_owned(),
        };
        let deposed = KafkaError::NotLeaderOrFollower;
        let nothing = json!({ "outcome": "nothing-written" });
        let unknown = json!({ "outcome": "unknown" });
        let record = PartitionError::InvalidRecord {
            partition: Arc::clone(&partition),
            record: 3,
            cause: "x".to_owned(),
        };
        for (error, expected) in [
            (
                rejection(deposed, Outcome::NothingWritten),
                (50302, true, nothing.clone()),
            ),
            (
                rejection(deposed, Outcome::Unknown),
                (50003, true, unknown.clone()),
            ),
            (
                PartitionError::NoSpace { partition }.into(),
                (507, true, nothing),
            ),
            (timed_out.into(), (50003, true, unknown)),
            (
                record.into(),
                (
                    40002,
                    false,
                    json!({ "outcome": "nothing-written", "record": 3 }),
                ),
            ),
        ] {
            let text = error.to_string();
            assert_eq!(summary(append_error(error)), expected, "{text}");
        }
    }

    #[test]
    fn read_errors_have_the_expected_codes_and_details() {
        let partition = partition();
        let range = PartitionError::OffsetOutOfRange {
            partition: Arc::clone(&partition),
            offset: Offset(9),
            log_start: Offset(1),
            high_watermark: Offset(5),
        };
        let unreadable = PartitionError::TimestampsUnreadable {
            partition,
            offset: Offset(7),
            cause: "x".to_owned(),
        };
        let broken = CallError::Broken {
            address: "127.0.0.1:1".to_owned(),
            cause: "x".to_owned(),
        };
        let bounds = json!({ "log_start": 1, "high_watermark": 5 });
        for (error, expected) in [
            (range.into(), (40002, false, bounds)),
            (unreadable.into(), (42203, false, json!({ "offset": 7 }))),
            (broken.into(), (50302, true, Value::Null)),
            (
                PartitionError::Unconfirmed.into(),
                (50302, true, Value::Null),
            ),
        ] {
            let error: RoutingError = error;
            let text = error.to_string();
            assert_eq!(summary(error.into()), expected, "{text}");
        }
    }

    #[test]
    fn client_gets_the_same_error_from_a_local_and_a_remote_leader() {
        let rejected = |outcome| PartitionError::Rejected {
            partition: partition(),
            error: KafkaError::NotLeaderOrFollower,
            outcome,
        };
        for error in [
            rejected(Outcome::NothingWritten),
            rejected(Outcome::Unknown),
            PartitionError::NoSpace {
                partition: partition(),
            },
            PartitionError::NoReplica {
                partition: trimaran_test_replicas::partition(1, 0),
            },
            PartitionError::TimestampsUnreadable {
                partition: partition(),
                offset: Offset(7),
                cause: "x".to_owned(),
            },
            PartitionError::Unconfirmed,
        ] {
            let response = partition_error(&error);
            let remote = OpError::from(RoutingError::Remote(response.clone().into()));
            let local = OpError::from(RoutingError::Local(error));
            assert_eq!(local.code, remote.code);
            assert_eq!(ApiError::from(local), response);
            assert_eq!(ApiError::from(remote), response);
        }
    }
}
