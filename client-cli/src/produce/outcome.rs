//! [`Outcome`]: the result of producing a record, and which responses call for a retry.

use trimaran_api::client::CallError;
use trimaran_api::rest::{ProduceOffset, WriteOutcome};
use trimaran_api::{ApiError, ErrorBody};
use trimaran_types::{Offset, PartitionIndex};

/// The result of producing a record, as far as the sender knows.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Outcome {
    /// The record is durably stored in the log.
    Acknowledged {
        partition: PartitionIndex,
        offset: Offset,
    },
    /// The record was definitely not written.
    Rejected { reason: String },
    /// The record may have been written: the response was lost or reported an unknown outcome.
    Unknown { reason: String },
}

/// The result of one attempt to produce a record.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum AttemptResult {
    /// The outcome is final.
    Final(Outcome),
    /// Nothing was written, and a retry may succeed.
    Retry { reason: String },
    /// The record may have been written. A retry with the same idempotency key resolves this.
    Indeterminate { reason: String },
    /// Nothing was written: the topic or partition does not exist, or this broker does not know it
    /// yet.
    NotFound { reason: String },
}

impl AttemptResult {
    /// Returns the reason to retry, or `None` if the outcome is final.
    pub(super) fn cause(&self) -> Option<&str> {
        match self {
            Self::Final(_) => None,
            Self::Retry { reason } | Self::Indeterminate { reason } | Self::NotFound { reason } => {
                Some(reason)
            }
        }
    }
}

/// Classifies one entry of a produce response.
///
/// A failed entry has an unknown outcome unless it states that nothing was written.
pub(super) fn classify_entry(entry: &ProduceOffset) -> AttemptResult {
    match (entry.error_code, entry.partition, entry.offset) {
        (None, Some(partition), Some(offset)) => {
            AttemptResult::Final(Outcome::Acknowledged { partition, offset })
        }
        (None, ..) => AttemptResult::Final(Outcome::Unknown {
            reason: "the response has no partition and offset".to_owned(),
        }),
        (Some(code), ..) => {
            let reason = format!(
                "{} (error_code {code})",
                entry.error.as_deref().unwrap_or("failed")
            );
            let is_retriable = entry
                .kafka_error
                .map_or(code == 50003, trimaran_types::KafkaError::is_retriable);
            match entry.outcome {
                Some(WriteOutcome::NothingWritten) if is_retriable => {
                    AttemptResult::Retry { reason }
                }
                Some(WriteOutcome::NothingWritten) => {
                    AttemptResult::Final(Outcome::Rejected { reason })
                }
                Some(WriteOutcome::Unknown) | None => AttemptResult::Indeterminate { reason },
            }
        }
    }
}

/// Classifies the failure of a whole request.
pub(super) fn classify_failure(error: &CallError) -> AttemptResult {
    let reason = error.to_string();
    match error {
        CallError::Unreachable { .. } => AttemptResult::Retry { reason },
        CallError::TimedOut { .. } | CallError::Broken { .. } | CallError::Unreadable { .. } => {
            AttemptResult::Indeterminate { reason }
        }
        CallError::Refused(api_error) => match declared_outcome(&api_error.body) {
            Some(WriteOutcome::Unknown) => AttemptResult::Indeterminate { reason },
            Some(WriteOutcome::NothingWritten) => retry_or_reject(api_error, reason),
            None if is_before_any_write(api_error) => retry_or_reject(api_error, reason),
            None => AttemptResult::Indeterminate { reason },
        },
    }
}

fn retry_or_reject(api_error: &ApiError, reason: String) -> AttemptResult {
    if api_error.status.as_u16() == 404 {
        AttemptResult::NotFound { reason }
    } else if api_error.body.retriable {
        AttemptResult::Retry { reason }
    } else {
        AttemptResult::Final(Outcome::Rejected { reason })
    }
}

/// Returns the write outcome stated in the error body, if any.
fn declared_outcome(body: &ErrorBody) -> Option<WriteOutcome> {
    let outcome = body.details.as_ref()?.get("outcome")?;
    serde_json::from_value(outcome.clone()).ok()
}

/// Returns whether the status alone shows that nothing was written. The server returns 4xx and 503
/// before doing any work; any other server error may follow the write.
fn is_before_any_write(api_error: &ApiError) -> bool {
    api_error.status.is_client_error() || api_error.status.as_u16() == 503
}

#[cfg(test)]
mod tests {
    use super::*;
    use trimaran_types::KafkaError;

    fn entry(json: serde_json::Value) -> AttemptResult {
        classify_entry(&serde_json::from_value(json).unwrap())
    }

    fn kind(result: &AttemptResult) -> &'static str {
        match result {
            AttemptResult::Retry { .. } => "retry",
            AttemptResult::NotFound { .. } => "missing",
            AttemptResult::Indeterminate { .. } => "unsure",
            AttemptResult::Final(Outcome::Acknowledged { .. }) => "acknowledged",
            AttemptResult::Final(Outcome::Rejected { .. }) => "refused",
            AttemptResult::Final(Outcome::Unknown { .. }) => "unknown",
        }
    }

    #[test]
    fn response_entries_are_classified_by_write_outcome() {
        for (json, expected) in [
            (
                r#"{"partition":0,"offset":7,"error_code":null,"error":null}"#,
                "acknowledged",
            ),
            (
                r#"{"partition":0,"offset":null,"error_code":null,"error":null}"#,
                "unknown",
            ),
            (
                r#"{"partition":0,"offset":null,"error_code":50003,"error":"x",
                    "kafka_error":"NOT_ENOUGH_REPLICAS","outcome":"nothing-written"}"#,
                "retry",
            ),
            (
                r#"{"partition":0,"offset":null,"error_code":50002,"error":"x",
                    "kafka_error":"MESSAGE_TOO_LARGE","outcome":"nothing-written"}"#,
                "refused",
            ),
            (
                r#"{"partition":0,"offset":null,"error_code":50003,"error":"x",
                    "kafka_error":"REQUEST_TIMED_OUT","outcome":"unknown"}"#,
                "unsure",
            ),
            (
                r#"{"partition":0,"offset":null,"error_code":50003,"error":"x"}"#,
                "unsure",
            ),
        ] {
            assert_eq!(
                kind(&entry(serde_json::from_str(json).unwrap())),
                expected,
                "{json}"
            );
        }
    }

    #[test]
    fn failed_requests_are_classified_by_write_outcome() {
        let address = || "h:1".to_owned();
        let cause = || "x".to_owned();
        let rejected = |api_error: ApiError| CallError::Refused(api_error);
        let declared_outcome = |outcome| {
            let api_error = ApiError::kafka(KafkaError::RequestTimedOut, "x");
            rejected(api_error.with_details(serde_json::json!({ "outcome": outcome })))
        };
        for (error, expected) in [
            (
                CallError::Unreachable {
                    address: address(),
                    cause: cause(),
                },
                "retry",
            ),
            (CallError::TimedOut { address: address() }, "unsure"),
            (
                CallError::Broken {
                    address: address(),
                    cause: cause(),
                },
                "unsure",
            ),
            (
                CallError::Unreadable {
                    address: address(),
                    cause: cause(),
                },
                "unsure",
            ),
            (rejected(ApiError::new(422, "x")), "refused"),
            (
                rejected(ApiError::kafka(KafkaError::UnknownTopicOrPartition, "x")),
                "missing",
            ),
            (
                rejected(ApiError::kafka(KafkaError::LeaderNotAvailable, "x")),
                "retry",
            ),
            (
                rejected(ApiError::kafka(KafkaError::RequestTimedOut, "x")),
                "unsure",
            ),
            (rejected(ApiError::new(500, "x")), "unsure"),
            (declared_outcome("nothing-written"), "retry"),
            (declared_outcome("unknown"), "unsure"),
        ] {
            assert_eq!(kind(&classify_failure(&error)), expected, "{error}");
        }
    }
}
