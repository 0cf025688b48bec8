//! Encodes records as JSON, directly from the log's bytes into one buffer.
//!
//! The encoding is part of the operations because the limits of a read apply to its output, and
//! because a consumer's poll runs on its coordinator, whichever broker received the request.

pub mod number_text;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use trimaran_api::rest::EmbeddedFormat;
use trimaran_records::{
    DecompressError, DecompressLimits, RecordBatch, RecordView, decompress, split,
};
use trimaran_types::limits::READ_BYTES_MAX;
use trimaran_types::{KafkaError, LeaderEpoch, Offset, PartitionIndex, TopicName};

use super::{PartitionRead, PartitionRecords};
use crate::aborted_batches::AbortedBatches;
use crate::schemas::{Field, RecordSchemas};
use crate::{OpError, OpResult, Reason};

/// No further record is added to an array of this size. The limit on keys and values does not bound the JSON of a
/// compressed batch that holds millions of empty records.
const ARRAY_BYTES_MAX: usize = 3 * READ_BYTES_MAX;

/// How a key or value is represented in JSON.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum JsonRepresentation {
    /// The stored bytes, which must be a JSON value.
    Json,
    /// The stored bytes in base64.
    Binary,
    /// The stored bytes, which must be UTF-8, as a string.
    Text,
    /// The JSON form of the stored bytes, which must carry the id of a schema of any type.
    Schema,
}

impl From<EmbeddedFormat> for JsonRepresentation {
    fn from(format: EmbeddedFormat) -> Self {
        match format {
            EmbeddedFormat::Binary => Self::Binary,
            EmbeddedFormat::Json => Self::Json,
            EmbeddedFormat::Text => Self::Text,
            EmbeddedFormat::Avro | EmbeddedFormat::JsonSchema | EmbeddedFormat::Protobuf => {
                Self::Schema
            }
        }
    }
}

/// The form in which a read returns its records.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct JsonEncoder {
    /// The representation of values.
    pub format: JsonRepresentation,
    /// The representation of keys.
    pub key_format: JsonRepresentation,
    /// Whether to omit the topic, the timestamp and the headers, as the v1 API does.
    pub is_v1: bool,
}

/// Turns the batches of one read into a part of a response.
pub(crate) trait PageEncoder: Clone + Send + Sync + 'static {
    /// Whether [`EncodedRecords::next`] also passes the offsets that yield no record.
    const PASSES_SKIPPED: bool = false;

    /// Returns whether keys or values need the registry.
    fn uses_schemas(&self) -> bool;

    /// Appends the visible records of `read` to `out`.
    fn encode(
        &self,
        out: &mut Vec<u8>,
        read: &PartitionRead,
        records: &PartitionRecords,
        schemas: Option<&mut RecordSchemas>,
    ) -> OpResult<EncodedRecords>;
}

impl PageEncoder for JsonEncoder {
    fn uses_schemas(&self) -> bool {
        [self.format, self.key_format].contains(&JsonRepresentation::Schema)
    }

    /// Appends the visible records of `read` to `out` as one array; see [`write_records`].
    fn encode(
        &self,
        out: &mut Vec<u8>,
        read: &PartitionRead,
        records: &PartitionRecords,
        schemas: Option<&mut RecordSchemas>,
    ) -> OpResult<EncodedRecords> {
        let params = EncodeParams {
            topic: &read.topic,
            partition: read.id.partition,
            offset: read.offset,
            bytes_max: read.payload_bytes_max,
            records_max: read.records_max,
            format: self.format,
            key_format: self.key_format,
            is_v1: self.is_v1,
        };
        write_records(out, &params, records, schemas)
    }
}

impl JsonEncoder {
    /// Appends one record to `out` as an object. After an error, `out` may end with a part of it.
    pub(crate) fn encode_record(
        self,
        out: &mut Vec<u8>,
        topic: &TopicName,
        partition: PartitionIndex,
        record: &RecordView<'_>,
        schemas: Option<&mut RecordSchemas>,
    ) -> OpResult<()> {
        let params = EncodeParams {
            topic,
            partition,
            offset: record.offset,
            bytes_max: usize::MAX,
            records_max: 1,
            format: self.format,
            key_format: self.key_format,
            is_v1: self.is_v1,
        };
        ArrayWriter::new(out, &params, schemas).write(record)
    }
}

/// Appends the items of the JSON array `more` to the JSON array `array`.
pub fn append_json_array(array: &mut Vec<u8>, more: &[u8]) {
    let items = more
        .get(1..more.len().saturating_sub(1))
        .unwrap_or_default();
    if items.is_empty() {
        return;
    }
    array.pop();
    if array.len() > 1 {
        array.push(b',');
    }
    array.extend_from_slice(items);
    array.push(b']');
}

/// Which records to encode, and in which format.
#[derive(Debug, Clone, Copy)]
struct EncodeParams<'a> {
    topic: &'a TopicName,
    partition: PartitionIndex,
    /// The first offset to include.
    offset: Offset,
    /// Soft limit on the total size of keys and values. The first record is included regardless of
    /// its size.
    bytes_max: usize,
    /// Maximum number of records.
    records_max: usize,
    format: JsonRepresentation,
    key_format: JsonRepresentation,
    /// Whether to use the v1 format, which omits the topic, timestamp and headers.
    is_v1: bool,
}

/// A summary of the encoded array.
#[derive(Debug, Clone, Copy)]
pub(crate) struct EncodedRecords {
    /// The leader epoch of the record before `next`, if the encoder tracks it.
    pub(super) record_epoch: Option<LeaderEpoch>,
    pub(super) count: usize,
    /// The offset after the last encoded record, or the start offset if there is none.
    pub(super) next: Offset,
    /// Whether the batches have no further visible record.
    pub(super) is_complete: bool,
}

/// Encodes the requested records as a JSON array.
///
/// A record that cannot be represented in the format ends the array. It causes an error only if it
/// is the first record, so that earlier records are still delivered and no record is silently
/// skipped.
///
/// # Errors
/// Fails if the first record cannot be represented in the format, is too large after decompression,
/// or is in an undecodable batch that was stored as received. For such a batch, `next_offset` in the
/// details is the offset after it. Also fails for corrupt bytes.
fn write_records(
    out: &mut Vec<u8>,
    params: &EncodeParams<'_>,
    records: &PartitionRecords,
    schemas: Option<&mut RecordSchemas>,
) -> OpResult<EncodedRecords> {
    let mut array = ArrayWriter::new(out, params, schemas);
    let limits = DecompressLimits::default();
    let aborted = AbortedBatches::new(&records.aborted);
    let mut is_full = false;
    array.out.push(b'[');
    for batch in split(records.bytes.clone()) {
        let batch = match batch {
            Ok(batch) => batch,
            Err(_) if array.count > 0 => return Ok(array.finish()),
            Err(error) => return Err(array.corruption_error(&error)),
        };
        if batch.header().attributes.is_control() || aborted.contains(batch.header()) {
            continue;
        }
        if is_full {
            return Ok(array.finish());
        }
        let decompressed = match decompress(&batch, &limits) {
            Ok(decompressed) => decompressed,
            Err(_) if array.count > 0 => return Ok(array.finish()),
            Err(error @ DecompressError::TooLarge { .. }) => {
                return Err(array.unreadable_batch_error(
                    &batch,
                    KafkaError::MessageTooLarge,
                    &error,
                ));
            }
            Err(error) => {
                return Err(array.unreadable_batch_error(
                    &batch,
                    KafkaError::CorruptMessage,
                    &error,
                ));
            }
        };
        for view in decompressed.views() {
            let view = match view {
                Ok(view) => view,
                Err(_) if array.count > 0 => return Ok(array.finish()),
                Err(error) => {
                    return Err(array.unreadable_batch_error(
                        &batch,
                        KafkaError::CorruptMessage,
                        &error,
                    ));
                }
            };
            let is_in_range = view.offset >= params.offset && view.offset < records.high_watermark;
            is_full = is_in_range && !array.push(&view)?;
            // After a whole batch, only markers may follow.
            if is_full && array.next < batch.header().next_offset() {
                return Ok(array.finish());
            }
        }
    }
    Ok(EncodedRecords {
        is_complete: true,
        ..array.finish()
    })
}

struct ArrayWriter<'a> {
    out: &'a mut Vec<u8>,
    params: &'a EncodeParams<'a>,
    /// The registry, which the format `Schema` needs.
    schemas: Option<&'a mut RecordSchemas>,
    count: usize,
    next: Offset,
    payload_bytes: usize,
}

impl<'a> ArrayWriter<'a> {
    const fn new(
        out: &'a mut Vec<u8>,
        params: &'a EncodeParams<'a>,
        schemas: Option<&'a mut RecordSchemas>,
    ) -> Self {
        Self {
            out,
            params,
            schemas,
            count: 0,
            next: params.offset,
            payload_bytes: 0,
        }
    }

    fn finish(self) -> EncodedRecords {
        self.out.push(b']');
        EncodedRecords {
            count: self.count,
            record_epoch: None,
            next: self.next,
            is_complete: false,
        }
    }

    /// Appends a record if it fits, and returns whether more records may follow.
    fn push(&mut self, record: &RecordView<'_>) -> OpResult<bool> {
        let payload = record.key.map_or(0, <[u8]>::len) + record.value.map_or(0, <[u8]>::len);
        if self.count > 0 && self.payload_bytes.saturating_add(payload) > self.params.bytes_max {
            return Ok(false);
        }
        let before = self.out.len();
        if let Err(error) = self.write(record) {
            self.out.truncate(before);
            return if self.count == 0 {
                Err(error)
            } else {
                Ok(false)
            };
        }
        self.count += 1;
        self.next = record.offset.next();
        // Decoded records can be many times larger than stored ones.
        self.payload_bytes += match (self.params.key_format, self.params.format) {
            (JsonRepresentation::Schema, _) | (_, JsonRepresentation::Schema) => {
                payload.max(self.out.len() - before)
            }
            _ => payload,
        };
        Ok(self.payload_bytes < self.params.bytes_max
            && self.count < self.params.records_max
            && self.out.len() < ARRAY_BYTES_MAX)
    }

    fn write(&mut self, record: &RecordView<'_>) -> OpResult<()> {
        if self.count > 0 {
            self.out.push(b',');
        }
        self.out.push(b'{');
        if !self.params.is_v1 {
            self.out.extend_from_slice(b"\"topic\":\"");
            let topic = self.params.topic.as_str().as_bytes();
            self.out.extend_from_slice(topic);
            self.out.extend_from_slice(b"\",");
        }
        self.out.extend_from_slice(b"\"key\":");
        self.write_embedded(Field::Key, record.key, record)?;
        self.out.extend_from_slice(b",\"value\":");
        self.write_embedded(Field::Value, record.value, record)?;
        self.out.extend_from_slice(b",\"partition\":");
        number_text::push(self.out, i64::from(self.params.partition.0));
        self.out.extend_from_slice(b",\"offset\":");
        number_text::push(self.out, record.offset.0);
        if self.params.is_v1 {
            self.out.push(b'}');
            return Ok(());
        }
        self.out.extend_from_slice(b",\"timestamp\":");
        number_text::push(self.out, record.timestamp.0);
        if record.headers.remaining_count() > 0 {
            self.write_headers(record)?;
        }
        self.out.push(b'}');
        Ok(())
    }

    fn write_headers(&mut self, record: &RecordView<'_>) -> OpResult<()> {
        self.out.extend_from_slice(b",\"headers\":[");
        for (index, header) in record.headers.enumerate() {
            if index > 0 {
                self.out.push(b',');
            }
            self.out.extend_from_slice(b"{\"key\":");
            // Header names should be UTF-8; invalid bytes are replaced.
            self.write_string(&String::from_utf8_lossy(header.key))?;
            self.out.extend_from_slice(b",\"value\":");
            match header.value {
                Some(value) => self.write_base64(value),
                None => self.out.extend_from_slice(b"null"),
            }
            self.out.push(b'}');
        }
        self.out.push(b']');
        Ok(())
    }

    fn write_embedded(
        &mut self,
        field: Field,
        bytes: Option<&[u8]>,
        record: &RecordView<'_>,
    ) -> OpResult<()> {
        let (what, offset) = (field.name(), record.offset);
        let Some(bytes) = bytes else {
            self.out.extend_from_slice(b"null");
            return Ok(());
        };
        let format = match field {
            Field::Key => self.params.key_format,
            Field::Value => self.params.format,
        };
        match format {
            JsonRepresentation::Binary => self.write_base64(bytes),
            JsonRepresentation::Schema => self.write_decoded(field, record)?,
            JsonRepresentation::Text => {
                let text = std::str::from_utf8(bytes);
                self.write_string(
                    text.map_err(|_| self.format_mismatch_error(what, offset, "UTF-8 text"))?,
                )?;
            }
            JsonRepresentation::Json => {
                let json: Result<&RawValue, _> = serde_json::from_slice(bytes);
                let json = json.map_err(|_| self.format_mismatch_error(what, offset, "JSON"))?;
                self.out.extend_from_slice(json.get().as_bytes());
            }
        }
        Ok(())
    }

    fn write_decoded(&mut self, field: Field, record: &RecordView<'_>) -> OpResult<()> {
        let (Some(schemas), Some(data)) = (self.schemas.as_deref_mut(), field.read(record)) else {
            return Err(self.format_mismatch_error(field.name(), record.offset, "decodable"));
        };
        match schemas.decode((self.params.topic, field), data, false, self.out) {
            Ok(_) => Ok(()),
            Err(error) if error.code == KafkaError::InvalidRecord => {
                let form = format!("decodable ({error})");
                Err(self.format_mismatch_error(field.name(), record.offset, &form))
            }
            Err(error) => Err(error),
        }
    }

    fn write_base64(&mut self, bytes: &[u8]) {
        self.out.push(b'"');
        let start = self.out.len();
        let length = base64::encoded_len(bytes.len(), true).unwrap_or_default();
        self.out.resize(start + length, 0);
        let destination = self.out.get_mut(start..).unwrap_or_default();
        let written = STANDARD
            .encode_slice(bytes, destination)
            .expect("the buffer was resized to the encoded length");
        self.out.truncate(start + written);
        self.out.push(b'"');
    }

    fn write_string(&mut self, text: &str) -> OpResult<()> {
        serde_json::to_writer(&mut *self.out, text)
            .map_err(|error| OpError::new(KafkaError::UnknownServerError, error.to_string()))
    }

    fn format_mismatch_error(&self, what: &str, offset: Offset, form: &str) -> OpError {
        let (topic, partition) = (self.params.topic, self.params.partition);
        let next = offset.next();
        let message = format!(
            "the {what} at offset {offset} is not {form}; read {topic}-{partition} with another {what} \
             format, such as binary, or continue at offset {next}"
        );
        OpError::new(KafkaError::InvalidRequest, message)
            .with_reason(Reason::FormatMismatch)
            .with_details(self.position_details(offset, next))
    }

    /// Returns the details with which a program can skip the offsets from `first` up to `next`.
    fn position_details(&self, first: Offset, next: Offset) -> serde_json::Value {
        serde_json::json!({
            "topic": self.params.topic,
            "partition": self.params.partition,
            "offset": first,
            "next_offset": next,
        })
    }

    /// Creates the error for a batch that has a valid checksum but is undecodable or too large for
    /// this listener. A retry fails again, so the client has to skip the batch.
    fn unreadable_batch_error(
        &self,
        batch: &RecordBatch,
        kafka_error: KafkaError,
        error: &dyn std::error::Error,
    ) -> OpError {
        let header = batch.header();
        let (first, next) = (header.base_offset, header.next_offset());
        let (topic, partition) = (self.params.topic, self.params.partition);
        let message = format!(
            "in {topic}-{partition}, the batch at offset {first} cannot be read: {error}; continue at offset {next}"
        );
        OpError::new(kafka_error, message)
            .with_reason(Reason::UnreadableRecord)
            .with_retriable(false)
            .with_details(self.position_details(first, next))
    }

    fn corruption_error(&self, error: &dyn std::error::Error) -> OpError {
        let EncodeParams {
            topic,
            partition,
            offset,
            ..
        } = self.params;
        tracing::error!(
            %topic,
            %partition,
            %offset,
            %error,
            "a partition has damaged records: check the disk of its leader"
        );
        let message = format!("{topic}-{partition} holds damaged records: {error}");
        OpError::new(KafkaError::CorruptMessage, message).with_reason(Reason::CorruptLog)
    }
}

#[cfg(test)]
mod json_test;
