//! Receipts, the per-record results of a v3 produce request: one JSON object per record, in record
//! order.

use trimaran_api::ApiError;
use trimaran_api::rest::{ProducedData, ProducedRecord};
use trimaran_rest_body::DataKind;
use trimaran_rest_body::v3::ParsedRecord;
use trimaran_types::{ClusterId, Timestamp, TopicName};

use crate::ops::records::produce::{RecordError, RecordResult};
use crate::wall_clock;

/// The properties of a record that its receipt reports.
#[derive(Debug, Clone)]
pub(super) struct RecordSummary {
    key: Option<(DataKind, usize)>,
    value: Option<(DataKind, usize)>,
    timestamp: Timestamp,
}

impl RecordSummary {
    pub(super) fn from_record(parsed: &ParsedRecord<'_>, now: Timestamp) -> Self {
        let size =
            |bytes: &Option<std::borrow::Cow<'_, [u8]>>| bytes.as_ref().map_or(0, |it| it.len());
        Self {
            key: parsed.key_kind.map(|kind| (kind, size(&parsed.draft.key))),
            value: parsed
                .value_kind
                .map(|kind| (kind, size(&parsed.draft.value))),
            timestamp: parsed.draft.timestamp.unwrap_or(now),
        }
    }
}

/// Builds the receipts for one topic.
#[derive(Debug, Clone)]
pub(super) struct ReceiptBuilder {
    pub(super) cluster_id: ClusterId,
    pub(super) topic: TopicName,
}

impl ReceiptBuilder {
    /// Builds the receipt of a record that was sent.
    ///
    /// # Errors
    /// Returns the append error, with the error code that receipts use.
    pub(super) fn build(
        &self,
        record: &RecordSummary,
        result: RecordResult,
    ) -> Result<ProducedRecord, ApiError> {
        let append_time = result.append_time;
        let offset = result
            .result
            .map_err(|error| with_receipt_error_code(error.into()))?;
        let data = |(kind, size): (DataKind, usize)| ProducedData {
            kind: kind.name().to_owned(),
            size,
        };
        Ok(ProducedRecord {
            error_code: 200,
            cluster_id: self.cluster_id,
            topic_name: self.topic.clone(),
            partition_id: result.partition,
            offset,
            timestamp: wall_clock::to_rfc3339(append_time.unwrap_or(record.timestamp)),
            key: record.key.map(data),
            value: record.value.map(data),
        })
    }
}

/// Converts the error of a record that was not sent. As in Confluent's API, an unknown field has
/// code 400 in a receipt, but 422 when it fails a whole body.
pub(super) fn rejected_record_error(error: &RecordError) -> ApiError {
    let api_error = error.to_api_error(None);
    match error {
        RecordError::UnknownField { .. } => api_error.with_code(400),
        _ => api_error,
    }
}

/// Appends a receipt to the response stream.
pub(super) fn push(out: &mut Vec<u8>, receipt: Result<ProducedRecord, ApiError>) {
    match receipt {
        Ok(produced) => push_json(out, &produced),
        Err(error) => push_error(out, error),
    }
}

/// Appends the error of a record, or of the whole stream, to the response stream.
pub(super) fn push_error(out: &mut Vec<u8>, error: ApiError) {
    push_json(out, &error.body);
}

/// Maps a server-side append error to the codes that receipts use: 50003 if it is retriable,
/// otherwise 50002.
fn with_receipt_error_code(error: ApiError) -> ApiError {
    if error.status.is_client_error() {
        return error;
    }
    let code = if error.body.retriable { 50003 } else { 50002 };
    error.with_code(code)
}

fn push_json<T: serde::Serialize>(out: &mut Vec<u8>, value: &T) {
    if let Err(error) = serde_json::to_writer(&mut *out, value) {
        tracing::error!(%error, "failed to encode a receipt; please report this bug");
    }
    out.extend_from_slice(b"\r\n");
}
