//! Encodes the response to a v2 produce request directly into one buffer, with one entry per
//! record.

use trimaran_api::rest::{ProduceOffset, WriteOutcome};
use trimaran_api::{ApiError, write_outcome};
use trimaran_broker_ops::records::json::number_text;
use trimaran_broker_ops::records::produce::{RecordResult, SchemaIds};

/// Encodes the entries as JSON, or returns an error if it is certain that nothing was written.
///
/// A request that failed completely gets an error status. If any record was or may have been
/// written, the entries report the result per record, as in Confluent's REST Proxy.
pub(super) fn encode(
    results: Vec<Option<RecordResult>>,
    schema_ids: SchemaIds,
) -> Result<Vec<u8>, ApiError> {
    if let Some(error) = whole_request_error(&results) {
        return Err(error);
    }
    let mut out = Vec::with_capacity(64 + results.len().saturating_mul(72));
    out.extend_from_slice(b"{\"offsets\":[");
    for (index, result) in results.into_iter().enumerate() {
        if index > 0 {
            out.push(b',');
        }
        push_entry(&mut out, result);
    }
    for (prefix, id) in [
        ("],\"key_schema_id\":", schema_ids.key),
        (",\"value_schema_id\":", schema_ids.value),
    ] {
        out.extend_from_slice(prefix.as_bytes());
        match id {
            Some(id) => number_text::push(&mut out, i64::from(id.0)),
            None => out.extend_from_slice(b"null"),
        }
    }
    out.push(b'}');
    Ok(out)
}

/// Returns the first error if every record failed and it is certain that none was written.
fn whole_request_error(results: &[Option<RecordResult>]) -> Option<ApiError> {
    let mut first = None;
    for result in results {
        match result {
            Some(RecordResult {
                result: Err(error), ..
            }) if error.outcome == Some(WriteOutcome::NothingWritten) => {
                first = first.or(Some(error));
            }
            _ => return None,
        }
    }
    first.cloned().map(ApiError::from)
}

fn push_entry(out: &mut Vec<u8>, result: Option<RecordResult>) {
    match result {
        Some(RecordResult {
            partition,
            result: Ok(offset),
            ..
        }) => {
            out.extend_from_slice(b"{\"partition\":");
            number_text::push(out, i64::from(partition.0));
            out.extend_from_slice(b",\"offset\":");
            match offset {
                Some(offset) => number_text::push(out, offset.0),
                None => out.extend_from_slice(b"null"),
            }
            out.extend_from_slice(b",\"error_code\":null,\"error\":null}");
        }
        failed => {
            let entry = failed_entry(failed);
            // Serialising a struct of numbers and strings cannot fail.
            if let Err(error) = serde_json::to_writer(&mut *out, &entry) {
                tracing::error!(%error, "failed to encode a produce response; please report this bug");
                out.extend_from_slice(b"null");
            }
        }
    }
}

fn failed_entry(result: Option<RecordResult>) -> ProduceOffset {
    let partition = result.as_ref().map(|result| result.partition);
    let error = match result.map(|result| result.result) {
        Some(Err(error)) => ApiError::from(error),
        _ => ApiError::new(50002, "the record was not sent"),
    };
    let error_code = if error.body.retriable { 50003 } else { 50002 };
    ProduceOffset {
        partition,
        offset: None,
        error_code: Some(error_code),
        kafka_error: error.body.kafka_error,
        outcome: Some(write_outcome(&error)),
        error: Some(error.body.message),
    }
}

#[cfg(test)]
mod tests {
    use trimaran_api::rest::ProduceResponseV2;
    use trimaran_api::rpc::CallError;
    use trimaran_broker_cluster::peer::routing::RoutingError;
    use trimaran_broker_ops::records::errors::append_error;
    use trimaran_data_plane::partition::not_serving;
    use trimaran_types::{KafkaError, Offset, PartitionIndex};

    use super::*;

    fn encode(results: Vec<Option<RecordResult>>) -> Result<Vec<u8>, ApiError> {
        super::encode(results, SchemaIds::default())
    }

    fn result(partition: u32, result: Result<i64, RoutingError>) -> Option<RecordResult> {
        Some(RecordResult {
            partition: PartitionIndex(partition),
            result: result
                .map(|offset| Some(Offset(offset)))
                .map_err(append_error),
            append_time: None,
            is_duplicate: false,
        })
    }

    fn nothing_written_error() -> RoutingError {
        not_serving("t-0", KafkaError::NotEnoughReplicas).into()
    }

    fn unknown_outcome_error() -> RoutingError {
        let address = "127.0.0.1:1".to_owned();
        CallError::TimedOut { address }.into()
    }

    #[test]
    fn entries_are_in_record_order_and_report_the_outcome() {
        let results = vec![
            result(1, Ok(7)),
            result(0, Err(nothing_written_error())),
            result(2, Err(unknown_outcome_error())),
        ];
        let bytes = encode(results).unwrap();
        let parsed: ProduceResponseV2 = serde_json::from_slice(&bytes).unwrap();
        let summary: Vec<_> = parsed
            .offsets
            .iter()
            .map(|entry| {
                (
                    entry.offset.map(|offset| offset.0),
                    entry.error_code,
                    entry.outcome,
                )
            })
            .collect();
        assert_eq!(
            summary,
            [
                (Some(7), None, None),
                (None, Some(50003), Some(WriteOutcome::NothingWritten)),
                (None, Some(50003), Some(WriteOutcome::Unknown)),
            ]
        );
        let first = br#"{"offsets":[{"partition":1,"offset":7,"error_code":null,"error":null},"#;
        assert!(bytes.starts_with(first));
    }

    #[test]
    fn request_fails_as_a_whole_only_if_nothing_was_written() {
        let rejected = encode(vec![
            result(0, Err(nothing_written_error())),
            result(1, Err(nothing_written_error())),
        ]);
        let rejected = rejected.unwrap_err();
        assert_eq!(rejected.body.error_code, 50302);
        assert!(rejected.body.retriable);
        assert!(
            encode(vec![
                result(0, Err(nothing_written_error())),
                result(1, Err(unknown_outcome_error()))
            ])
            .is_ok()
        );
        assert!(encode(vec![result(0, Err(unknown_outcome_error()))]).is_ok());
    }
}
