//! Records as JSON, straight from the bytes of the log into one buffer.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::value::RawValue;
use trimaran_api::ApiError;
use trimaran_records::{
    DecompressError, DecompressLimits, RecordBatch, RecordView, decompress, split,
};
use trimaran_types::limits::READ_BYTES_MAX;
use trimaran_types::{KafkaError, Offset, PartitionIndex, TopicName};

use super::aborted_batches::AbortedBatches;
use super::number_text;
use crate::http::content_type::EmbeddedFormat;
use crate::routing::Records;

/// No further record is added to an array of this size. The limit on keys and values does not bound the JSON of a
/// compressed batch that holds millions of empty records.
const ARRAY_BYTES_MAX: usize = 3 * READ_BYTES_MAX;

/// What was asked for.
#[derive(Debug, Clone, Copy)]
pub(super) struct Ask<'a> {
    pub(super) topic: &'a TopicName,
    pub(super) partition: PartitionIndex,
    /// First offset wanted.
    pub(super) offset: Offset,
    /// Soft bound of keys and values; the first record comes whatever its size.
    pub(super) bytes_max: usize,
    /// Most records.
    pub(super) records_max: usize,
    pub(super) format: EmbeddedFormat,
    /// Without topic, timestamp and headers, which v1 did not tell.
    pub(super) is_v1: bool,
}

/// What an array holds.
#[derive(Debug, Clone, Copy)]
pub(super) struct Written {
    pub(super) count: usize,
    /// Behind the last record; where the caller began when there is none.
    pub(super) next: Offset,
}

/// Writes the records that were asked for as a JSON array.
///
/// A record that the format cannot show ends the array before it; only when it comes first is it an
/// error, so that nothing before it is withheld and nothing is skipped in silence.
///
/// # Errors
/// 422/42203: the first record cannot be shown in this format, becomes too large, or lies in a batch
/// that was stored as it came and cannot be read by anybody; `next_offset` in the details goes on
/// behind such a batch. 500: damaged bytes.
pub(super) fn write_records(
    out: &mut Vec<u8>,
    ask: &Ask<'_>,
    records: &Records,
) -> Result<Written, ApiError> {
    let mut array = Array {
        out,
        ask,
        count: 0,
        next: ask.offset,
        payload_bytes: 0,
    };
    let limits = DecompressLimits::default();
    let aborted = AbortedBatches::new(&records.aborted);
    array.out.push(b'[');
    for batch in split(records.bytes.clone()) {
        let batch = match batch {
            Ok(batch) => batch,
            Err(_) if array.count > 0 => break,
            Err(error) => return Err(array.damaged(&error)),
        };
        if batch.header().attributes.is_control() || aborted.includes(batch.header()) {
            continue;
        }
        let plain = match decompress(&batch, &limits) {
            Ok(plain) => plain,
            Err(_) if array.count > 0 => break,
            Err(error @ DecompressError::TooLarge { .. }) => {
                return Err(array.unreadable(&batch, KafkaError::MessageTooLarge, &error));
            }
            Err(error) => {
                return Err(array.unreadable(&batch, KafkaError::CorruptMessage, &error));
            }
        };
        for view in plain.views() {
            let view = match view {
                Ok(view) => view,
                Err(_) if array.count > 0 => return Ok(array.end()),
                Err(error) => {
                    return Err(array.unreadable(&batch, KafkaError::CorruptMessage, &error));
                }
            };
            let is_wanted = view.offset >= ask.offset && view.offset < records.high_watermark;
            if is_wanted && !array.push(&view)? {
                return Ok(array.end());
            }
        }
    }
    Ok(array.end())
}

struct Array<'a> {
    out: &'a mut Vec<u8>,
    ask: &'a Ask<'a>,
    count: usize,
    next: Offset,
    payload_bytes: usize,
}

impl Array<'_> {
    fn end(self) -> Written {
        self.out.push(b']');
        Written {
            count: self.count,
            next: self.next,
        }
    }

    /// Appends a record; whether there is room for more.
    fn push(&mut self, record: &RecordView<'_>) -> Result<bool, ApiError> {
        let payload = record.key.map_or(0, <[u8]>::len) + record.value.map_or(0, <[u8]>::len);
        if self.count > 0 && self.payload_bytes.saturating_add(payload) > self.ask.bytes_max {
            return Ok(false);
        }
        let before = self.out.len();
        if let Err(refusal) = self.write(record) {
            self.out.truncate(before);
            return if self.count == 0 {
                Err(refusal)
            } else {
                Ok(false)
            };
        }
        self.count += 1;
        self.next = record.offset.next();
        self.payload_bytes += payload;
        Ok(self.payload_bytes < self.ask.bytes_max
            && self.count < self.ask.records_max
            && self.out.len() < ARRAY_BYTES_MAX)
    }

    fn write(&mut self, record: &RecordView<'_>) -> Result<(), ApiError> {
        if self.count > 0 {
            self.out.push(b',');
        }
        self.out.push(b'{');
        if !self.ask.is_v1 {
            self.out.extend_from_slice(b"\"topic\":\"");
            let topic = self.ask.topic.as_str().as_bytes();
            self.out.extend_from_slice(topic);
            self.out.extend_from_slice(b"\",");
        }
        self.out.extend_from_slice(b"\"key\":");
        self.embedded("key", record.key, record.offset)?;
        self.out.extend_from_slice(b",\"value\":");
        self.embedded("value", record.value, record.offset)?;
        self.out.extend_from_slice(b",\"partition\":");
        number_text::push(self.out, i64::from(self.ask.partition.0));
        self.out.extend_from_slice(b",\"offset\":");
        number_text::push(self.out, record.offset.0);
        if self.ask.is_v1 {
            self.out.push(b'}');
            return Ok(());
        }
        self.out.extend_from_slice(b",\"timestamp\":");
        number_text::push(self.out, record.timestamp.0);
        if record.headers.count_left() > 0 {
            self.headers(record)?;
        }
        self.out.push(b'}');
        Ok(())
    }

    fn headers(&mut self, record: &RecordView<'_>) -> Result<(), ApiError> {
        self.out.extend_from_slice(b",\"headers\":[");
        for (place, header) in record.headers.enumerate() {
            if place > 0 {
                self.out.push(b',');
            }
            self.out.extend_from_slice(b"{\"key\":");
            // Names are UTF-8 by contract; what is not is shown as far as it is.
            self.string(&String::from_utf8_lossy(header.key))?;
            self.out.extend_from_slice(b",\"value\":");
            match header.value {
                Some(value) => self.base64(value),
                None => self.out.extend_from_slice(b"null"),
            }
            self.out.push(b'}');
        }
        self.out.push(b']');
        Ok(())
    }

    fn embedded(
        &mut self,
        what: &str,
        bytes: Option<&[u8]>,
        offset: Offset,
    ) -> Result<(), ApiError> {
        let Some(bytes) = bytes else {
            self.out.extend_from_slice(b"null");
            return Ok(());
        };
        match self.ask.format {
            EmbeddedFormat::Binary => self.base64(bytes),
            EmbeddedFormat::Text => {
                let text = std::str::from_utf8(bytes);
                self.string(text.map_err(|_| self.unfit(what, offset, "UTF-8 text"))?)?;
            }
            EmbeddedFormat::Json => {
                let json: Result<&RawValue, _> = serde_json::from_slice(bytes);
                let json = json.map_err(|_| self.unfit(what, offset, "JSON"))?;
                self.out.extend_from_slice(json.get().as_bytes());
            }
        }
        Ok(())
    }

    fn base64(&mut self, bytes: &[u8]) {
        self.out.push(b'"');
        let start = self.out.len();
        let length = base64::encoded_len(bytes.len(), true).unwrap_or_default();
        self.out.resize(start + length, 0);
        let room = self.out.get_mut(start..).unwrap_or_default();
        let written = STANDARD
            .encode_slice(bytes, room)
            .expect("the room was made for exactly these bytes");
        self.out.truncate(start + written);
        self.out.push(b'"');
    }

    fn string(&mut self, text: &str) -> Result<(), ApiError> {
        serde_json::to_writer(&mut *self.out, text)
            .map_err(|error| ApiError::new(500, error.to_string()))
    }

    fn unfit(&self, what: &str, offset: Offset, form: &str) -> ApiError {
        let message = format!(
            "the {what} at offset {offset} is not {form}; ask with \
             Accept: application/vnd.kafka.binary.v2+json, or from the next offset on"
        );
        ApiError::new(42203, message).with_details(serde_json::json!({ "offset": offset }))
    }

    /// A batch whose checksum is right and whose records nobody can read, or that is too large for
    /// this listener. To ask again is of no use; to ask behind it is.
    fn unreadable(
        &self,
        batch: &RecordBatch,
        kafka_error: KafkaError,
        error: &dyn std::error::Error,
    ) -> ApiError {
        let header = batch.header();
        let (first, next) = (header.base_offset, header.next_offset());
        let message =
            format!("the batch at offset {first} cannot be read: {error}; ask from {next} on");
        let mut refusal = ApiError::new(42203, message);
        refusal.body.kafka_error = Some(kafka_error);
        refusal.with_details(serde_json::json!({ "offset": first, "next_offset": next }))
    }

    fn damaged(&self, error: &dyn std::error::Error) -> ApiError {
        let Ask {
            topic,
            partition,
            offset,
            ..
        } = self.ask;
        tracing::error!(
            %topic,
            %partition,
            %offset,
            %error,
            "a partition has damaged records: check the disk of its leader"
        );
        let message = format!("{topic}-{partition} holds damaged records: {error}");
        ApiError::kafka(KafkaError::CorruptMessage, message).with_code(50002)
    }
}

#[cfg(test)]
mod record_json_test;
