//! Converts partition and routing errors into REST errors, with error codes and machine-readable
//! details.

use serde_json::json;
use trimaran_api::client::CallError;
use trimaran_api::rest::WriteOutcome;
use trimaran_api::{ApiError, unknown_outcome, with_outcome};
use trimaran_data_plane::blocking::BlockingTaskError;
use trimaran_data_plane::partition::PartitionError;
use trimaran_replication::leader::Outcome;
use trimaran_types::KafkaError;

use crate::peer::routing::RoutingError;

/// Converts the failure of a task on a blocking thread.
pub(super) fn work_failed(error: BlockingTaskError) -> ApiError {
    ApiError::kafka(KafkaError::UnknownServerError, error.to_string())
}

/// Converts the errors of reads and deletions. Appends use `append_error`.
impl From<RoutingError> for ApiError {
    fn from(error: RoutingError) -> Self {
        let (message, outcome) = (error.to_string(), error.outcome());
        match error {
            RoutingError::Local(error) => local_replica_error(&error, message, outcome),
            // Pass on the error that the leader's broker returned.
            RoutingError::Remote(CallError::Refused(api_error)) => api_error,
            RoutingError::Remote(CallError::Unreadable { .. }) => {
                Self::kafka(KafkaError::UnknownServerError, message)
            }
            RoutingError::Remote(_) => Self::kafka(
                KafkaError::BrokerNotAvailable,
                format!("the partition's leader did not respond: {message}"),
            ),
            RoutingError::UnknownPartition { .. } => {
                Self::kafka(error.kafka_error(), message).with_code(40402)
            }
            RoutingError::KeyReused => Self::new(422, message),
            other => Self::kafka(other.kafka_error(), message),
        }
    }
}

/// Converts the error of an append. The result always states whether the records may have been
/// written.
pub(super) fn append_error(error: RoutingError) -> ApiError {
    let outcome = error.outcome();
    let api_error = match error {
        RoutingError::Remote(
            CallError::TimedOut { .. } | CallError::Broken { .. } | CallError::Unreadable { .. },
        ) => unknown_outcome(error.kafka_error(), &error.to_string()),
        other => other.into(),
    };
    with_outcome(api_error, outcome)
}

fn local_replica_error(error: &PartitionError, message: String, outcome: WriteOutcome) -> ApiError {
    let api_error = match error {
        // Use HTTP's own status, because retrying on another broker would not help.
        PartitionError::NoSpace { .. } => ApiError::new(507, message).retriable(),
        PartitionError::TimestampsUnreadable { .. } => {
            let mut api_error = ApiError::new(42203, message);
            api_error.body.kafka_error = Some(error.kafka_error());
            api_error
        }
        PartitionError::Rejected {
            outcome: Outcome::Unknown,
            ..
        } => ApiError::kafka(error.kafka_error(), message).with_code(50003),
        _ => ApiError::kafka(error.kafka_error(), message),
    };
    match error {
        PartitionError::OffsetOutOfRange {
            log_start,
            high_watermark,
            ..
        } => api_error
            .with_details(json!({ "log_start": log_start, "high_watermark": high_watermark })),
        PartitionError::TimestampsUnreadable { offset, .. } => {
            api_error.with_details(json!({ "offset": offset }))
        }
        PartitionError::InvalidRecord { record, .. } => {
            api_error.with_details(json!({ "record": record }))
        }
        PartitionError::Rejected { .. }
        | PartitionError::NoReplica { .. }
        | PartitionError::DeletionUnsettled { .. } => with_outcome(api_error, outcome),
        _ => api_error,
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use serde_json::Value;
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
    fn summary(api_error: &ApiError) -> (u32, bool, Value) {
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
            assert_eq!(summary(&append_error(error)), expected, "{text}");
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
            assert_eq!(summary(&error.into()), expected, "{text}");
        }
    }
}
