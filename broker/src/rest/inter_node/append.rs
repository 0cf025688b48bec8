//! Handles a client's batches that another broker forwards to this broker as the partition leader.

use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::extract::rejection::QueryRejection;
use axum::extract::{Query, State};
use axum::http::HeaderMap;
use axum::response::IntoResponse;
use bytes::{Bytes, BytesMut};
use http_body_util::BodyExt as _;
use trimaran_api::replica::AppendQuery;
use trimaran_api::rest::WriteOutcome;
use trimaran_api::{ApiError, headers, with_outcome};
use trimaran_records::{
    BatchError, EndMarker, RecordBatch, ValidationError, split, validate_forwarded_batch,
};
use trimaran_types::KafkaError;
use trimaran_types::limits::BATCH_BYTES_MAX;

use super::partition_path::{bad_query, parse_partition};
use crate::rest::HttpResult;
use crate::rest::admin::msgpack_bytes;
use crate::rest::app::{App, InterNodeService};
use crate::rest::partition_errors::{append_error, work_failed};
use crate::rest::path_params::PathParams;
use crate::rest::request_body::declared_bytes;

/// Maximum size of the batches in one request. It allows for a full client body that was split into
/// small batches.
const BODY_BYTES_MAX: usize = 2 * BATCH_BYTES_MAX;
/// Forwarded batches are not decompressed, so a byte costs far less than a byte of codec input.
const BYTES_PER_EFFORT: usize = 256;
/// Upper limit on the timeout that a caller may request.
pub(super) const TIMEOUT_MAX: Duration = Duration::from_secs(600);
/// Timeout for receiving the batches.
const READ_TIMEOUT: Duration = Duration::from_secs(30);

/// Appends the batches to the local partition.
pub(super) async fn append(
    State(app): State<Arc<App>>,
    InterNodeService(service): InterNodeService,
    path: PathParams,
    query: Result<Query<AppendQuery>, QueryRejection>,
    headers: HeaderMap,
    body: Body,
) -> HttpResult {
    let Query(query) = query.map_err(|error| bad_query(&error))?;
    let mut share = app.body_budget.share();
    let grow = |more| share.grow(more);
    let reading = tokio::time::timeout(READ_TIMEOUT, read_body(&headers, body, grow));
    let bytes = reading
        .await
        .map_err(|_| nothing_written(ApiError::new(408, "the batches did not arrive in time")))?
        .map_err(nothing_written)?;
    let effort = bytes.len() / BYTES_PER_EFFORT;
    let batches = service
        .codecs()
        .run(effort, move || parse_batches(bytes))
        .await;
    let batches = batches
        .map_err(work_failed)
        .flatten()
        .map_err(nothing_written)?;
    let partition_id = parse_partition(&path).map_err(nothing_written)?;
    let timeout = Duration::from_millis(query.timeout_ms).min(TIMEOUT_MAX);
    let local = service.router().local();
    let appended = local
        .append(partition_id, batches, query.acks, timeout)
        .await;
    let appended = appended.map_err(|error| append_error(error.into()))?;
    let content_type = [(axum::http::header::CONTENT_TYPE, headers::MSGPACK)];
    Ok((content_type, msgpack_bytes(&appended)?).into_response())
}

pub(super) fn nothing_written(api_error: ApiError) -> ApiError {
    with_outcome(api_error, WriteOutcome::NothingWritten)
}

/// Reads the whole body, up to [`BODY_BYTES_MAX`], and charges every byte to the budget through
/// `charge`.
async fn read_body(
    headers: &HeaderMap,
    mut body: Body,
    mut charge: impl FnMut(usize) -> bool,
) -> Result<Bytes, ApiError> {
    let too_large = || {
        let message = format!("more than {BODY_BYTES_MAX} bytes of batches");
        ApiError::kafka(KafkaError::MessageTooLarge, message)
    };
    if declared_bytes(headers).is_some_and(|bytes| bytes > BODY_BYTES_MAX as u64) {
        return Err(too_large());
    }
    let mut buffer = BytesMut::new();
    while let Some(frame) = body.frame().await {
        let frame = frame.map_err(|error| {
            ApiError::kafka(
                KafkaError::NetworkException,
                format!("failed to read the batches: {error}"),
            )
        })?;
        let Ok(chunk) = frame.into_data() else {
            continue;
        };
        if buffer.len().saturating_add(chunk.len()) > BODY_BYTES_MAX {
            return Err(too_large());
        }
        if !charge(chunk.len()) {
            let message = "queued.max.request.bytes is exhausted by other requests; \
                           try again in a moment";
            return Err(ApiError::throttled(message));
        }
        buffer.extend_from_slice(&chunk);
    }
    Ok(buffer.freeze())
}

/// Parses the batches and validates them like a producer's. Another broker should have built them,
/// but any peer that reaches this listener could send them. Transaction markers from coordinators
/// also arrive here and are accepted.
pub(super) fn parse_batches(bytes: Bytes) -> Result<Vec<RecordBatch>, ApiError> {
    let admit = |batch: RecordBatch| match EndMarker::read(&batch) {
        Some(_) => Ok(batch),
        None => validate_forwarded_batch(batch),
    };
    let corrupt =
        |error: BatchError| ApiError::kafka(KafkaError::CorruptMessage, error.to_string());
    let invalid = |error: ValidationError| ApiError::kafka(error.kafka_error(), error.to_string());
    split(bytes)
        .map(|batch| admit(batch.map_err(corrupt)?).map_err(invalid))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use trimaran_records::{Attributes, BatchBuilder, BatchHeader, TimestampType};
    use trimaran_types::Timestamp;

    #[test]
    fn forwarded_batches_are_validated_like_client_batches() {
        let mut builder = BatchBuilder::new(TimestampType::CreateTime);
        builder.push(Timestamp(5), None, Some(b"1"), &[]).unwrap();
        let valid = builder.build().unwrap();
        assert_eq!(
            parse_batches(valid.bytes().clone()).unwrap(),
            std::slice::from_ref(&valid)
        );
        let with_attributes = |bits: i16| {
            let attributes = Attributes::from_bits(bits).unwrap();
            let header = BatchHeader {
                attributes,
                ..*valid.header()
            };
            RecordBatch::assemble(&header, &valid.record_bytes()).unwrap()
        };
        let truncated = RecordBatch::assemble(valid.header(), &valid.record_bytes()[1..]).unwrap();
        for (bad, expected) in [
            (with_attributes(1 << 4), KafkaError::InvalidRecord),
            (with_attributes(1 << 5), KafkaError::InvalidRecord),
            (truncated, KafkaError::InvalidRecord),
        ] {
            let api_error = parse_batches(bad.into_bytes()).unwrap_err();
            assert_eq!(api_error.body.kafka_error, Some(expected));
            assert!(!api_error.body.retriable, "{api_error}");
        }
    }
}
