//! Receipts, the per-record results of a v3 produce request: one JSON object per record, in record
//! order.

use trimaran_api::ApiError;
use trimaran_api::rest::{ProducedData, ProducedRecord};
use trimaran_broker_ops::records::produce::{RecordError, RecordResult};
use trimaran_broker_ops::schemas::SubjectSchema;
use trimaran_broker_ops::wall_clock;
use trimaran_rest_body::DataKind;
use trimaran_rest_body::v3::ParsedRecord;
use trimaran_types::schemas::SchemaType;
use trimaran_types::{ClusterId, Timestamp, TopicName};

/// The versions of the schemas that encoded a record.
#[derive(Debug)]
pub(super) struct RecordVersions {
    pub(super) key: Option<SubjectSchema>,
    pub(super) value: Option<SubjectSchema>,
}

/// The properties of a record that its receipt reports.
#[derive(Debug, Clone)]
pub(super) struct RecordSummary {
    key: Option<FieldSummary>,
    value: Option<FieldSummary>,
    timestamp: Timestamp,
}

impl RecordSummary {
    pub(super) fn new(parsed: &ParsedRecord<'_>, versions: RecordVersions, now: Timestamp) -> Self {
        let summary = |kind: Option<DataKind>, bytes: Option<&[u8]>, version| {
            kind.map(|kind| FieldSummary {
                kind,
                size: bytes.map_or(0, <[u8]>::len),
                version,
            })
        };
        let draft = &parsed.draft;
        Self {
            key: summary(parsed.key_kind, draft.key.as_deref(), versions.key),
            value: summary(parsed.value_kind, draft.value.as_deref(), versions.value),
            timestamp: draft.timestamp.unwrap_or(now),
        }
    }
}

#[derive(Debug, Clone)]
struct FieldSummary {
    kind: DataKind,
    size: usize,
    version: Option<SubjectSchema>,
}

impl FieldSummary {
    fn to_data(&self) -> ProducedData {
        let version = self.version.as_ref();
        let kind = match version.map(|version| version.schema.definition.schema_type) {
            None => self.kind.name(),
            Some(SchemaType::Avro) => "AVRO",
            Some(SchemaType::Json) => "JSONSCHEMA",
            Some(SchemaType::Protobuf) => "PROTOBUF",
        };
        ProducedData {
            kind: kind.to_owned(),
            size: self.size,
            subject: version.map(|version| version.subject.to_string()),
            schema_id: version.map(|version| version.entry.id.0),
            schema_version: version.map(|version| version.entry.version.0),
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
        Ok(ProducedRecord {
            error_code: 200,
            cluster_id: self.cluster_id,
            topic_name: self.topic.clone(),
            partition_id: result.partition,
            offset,
            timestamp: wall_clock::to_rfc3339(append_time.unwrap_or(record.timestamp)),
            key: record.key.as_ref().map(FieldSummary::to_data),
            value: record.value.as_ref().map(FieldSummary::to_data),
        })
    }
}

/// Converts the error of a record that was not sent. As in Confluent's API, an unknown field and data
/// that does not match its schema have code 400 in a receipt, but status 422 when they fail a whole body.
pub(super) fn rejected_record_error(error: &RecordError) -> ApiError {
    let api_error = error.to_api_error(None);
    // A receipt is part of a successful response, whose errors are not reported otherwise.
    if let Some(limit) = api_error.body.exceeded_limit() {
        limit.report(error);
    }
    match error {
        RecordError::UnknownField { .. } | RecordError::SchemaMismatch { .. } => {
            api_error.with_code(400)
        }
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
