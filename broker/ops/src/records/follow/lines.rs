//! [`LineEncoder`]: filters records, and writes each as one line of JSON that every common parser accepts.

use std::fmt;
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use http::StatusCode;
use serde::de::{self, DeserializeSeed, MapAccess, SeqAccess, Visitor};
use trimaran_api::ApiError;
use trimaran_api::rest::native::FieldFormat;
use trimaran_records::{DecompressLimits, RecordBatch, RecordView, decompress, split};
use trimaran_types::{KafkaError, Offset, PartitionIndex, Timestamp, TopicName};

use crate::aborted_batches::AbortedBatches;
use crate::records::json::{EncodedRecords, PageEncoder, number_text};
use crate::records::search::filter::Filter;
use crate::records::{PartitionRead, PartitionRecords};
use crate::schemas::{Field, FieldData, RecordSchemas};
use crate::security::Allowance;
use crate::{OpError, OpResult};

/// A page starts no further batch after this many uncompressed bytes.
const SCANNED_BYTES_MAX: usize = 16 * 1024 * 1024;
/// The deepest JSON that is embedded. With its envelope, it stays within the 64 levels that .NET parses.
const DEPTH_MAX: usize = 60;

/// Which records a follower gets, and in which form.
#[derive(Debug)]
pub(crate) struct View {
    pub(super) filters: Vec<Filter>,
    /// The key of the follower's token. Unlike a filter, it matches only the same bytes.
    pub(super) fixed_key: Option<String>,
    pub(super) key_format: Option<FieldFormat>,
    pub(super) format: Option<FieldFormat>,
}

impl View {
    pub(crate) const fn unfiltered(
        key_format: Option<FieldFormat>,
        format: Option<FieldFormat>,
    ) -> Self {
        Self {
            filters: Vec::new(),
            fixed_key: None,
            key_format,
            format,
        }
    }

    pub(crate) fn uses_schemas(&self) -> bool {
        [self.format, self.key_format].contains(&Some(FieldFormat::Schema))
    }
}

/// The encoder of one round of reads. Its limits apply to each partition.
#[derive(Debug, Clone)]
pub(super) struct LineEncoder {
    pub(super) view: Arc<View>,
    pub(super) records_max: usize,
    pub(super) bytes_max: usize,
    /// The quota for the bytes that the filters omit. The front end counts those that it sends.
    pub(super) quota: Option<Allowance>,
}

impl PageEncoder for LineEncoder {
    const PASSES_SKIPPED: bool = true;

    fn uses_schemas(&self) -> bool {
        self.view.uses_schemas()
    }

    fn encode(
        &self,
        out: &mut Vec<u8>,
        read: &PartitionRead,
        records: &PartitionRecords,
        schemas: Option<&mut RecordSchemas>,
    ) -> OpResult<EncodedRecords> {
        let written = EncodedRecords {
            count: 0,
            next: read.offset,
            record_epoch: None,
            is_complete: false,
        };
        let mut page = Page {
            encoder: self,
            read,
            lines: LineWriter {
                view: &self.view,
                topic: &read.topic,
                partition: read.id.partition,
                out,
                schemas,
            },
            written,
            scanned_bytes: 0,
            omitted_bytes: 0,
        };
        let result = page.write_batches(records);
        if let Some(quota) = &self.quota {
            quota.spend_bytes(page.omitted_bytes.min(records.bytes.len()));
        }
        match result {
            // The records before an error are delivered first.
            Err(error) if page.written.next == read.offset => Err(error),
            _ => Ok(page.written),
        }
    }
}

struct Page<'a> {
    encoder: &'a LineEncoder,
    read: &'a PartitionRead,
    lines: LineWriter<'a>,
    written: EncodedRecords,
    scanned_bytes: usize,
    omitted_bytes: usize,
}

impl Page<'_> {
    fn is_full(&self) -> bool {
        self.written.count >= self.encoder.records_max
            || self.lines.out.len() >= self.encoder.bytes_max
    }

    fn write_batches(&mut self, records: &PartitionRecords) -> OpResult<()> {
        if records.bytes.is_empty() {
            // Compaction has removed all remaining batches.
            self.written.next = self.written.next.max(records.last_stable);
        }
        let aborted = AbortedBatches::new(&records.aborted);
        for batch in split(records.bytes.clone()) {
            let batch = batch.map_err(|error| {
                OpError::new(
                    KafkaError::CorruptMessage,
                    format!("a log of {} is damaged: {error}", self.read.topic),
                )
            })?;
            let header = batch.header();
            // The records of a page have one epoch, so that a position between them is known too.
            if self.written.count > 0 && header.leader_epoch != self.written.record_epoch {
                break;
            }
            let is_visible = !header.attributes.is_control() && !aborted.contains(header);
            if is_visible
                && (self.is_full()
                    || self.scanned_bytes >= SCANNED_BYTES_MAX
                    || !self.write_batch(&batch)?)
            {
                break;
            }
            self.advance(&batch, header.next_offset());
        }
        Ok(())
    }

    fn advance(&mut self, batch: &RecordBatch, next: Offset) {
        self.written.next = self.written.next.max(next);
        self.written.record_epoch = batch.header().leader_epoch;
    }

    /// Returns whether the page has passed the whole batch.
    fn write_batch(&mut self, batch: &RecordBatch) -> OpResult<bool> {
        let plain = decompress(batch, &DecompressLimits::default());
        let Ok(plain) = plain.inspect_err(|error| self.write_unreadable(batch, error)) else {
            return Ok(true);
        };
        self.scanned_bytes += plain.bytes().len();
        for record in plain.views() {
            if self.is_full() {
                return Ok(false);
            }
            let Ok(record) = record.inspect_err(|error| self.write_unreadable(batch, error)) else {
                break;
            };
            if record.offset >= self.written.next {
                if self.lines.write_record(&record)? {
                    self.written.count += 1;
                } else {
                    let headers = record.headers.filter_map(|header| header.value);
                    let fields = record.key.into_iter().chain(record.value).chain(headers);
                    self.omitted_bytes += 1 + fields.map(<[u8]>::len).sum::<usize>();
                }
                self.advance(batch, record.offset.next());
            }
        }
        Ok(true)
    }

    /// Reports the rest of a batch that has a valid checksum but cannot be decoded.
    fn write_unreadable(&mut self, batch: &RecordBatch, error: &dyn fmt::Display) {
        let header = batch.header();
        self.written.count += 1;
        let start = self.lines.begin_line(
            header.base_offset.max(self.written.next),
            header.max_timestamp,
        );
        let message = format!(
            "the records up to offset {} cannot be read: {error}",
            header.next_offset()
        );
        self.lines.end_line(start, Some(&message));
    }
}

/// Writes the records of one partition. Every route under `/v1` that returns records uses it.
pub(crate) struct LineWriter<'a> {
    pub(crate) view: &'a View,
    pub(crate) topic: &'a TopicName,
    pub(crate) partition: PartitionIndex,
    pub(crate) out: &'a mut Vec<u8>,
    pub(crate) schemas: Option<&'a mut RecordSchemas>,
}

impl LineWriter<'_> {
    fn end_line(&mut self, start: usize, error: Option<&str>) {
        if let Some(error) = error {
            self.out.extend_from_slice(br#","error":"#);
            push_string(self.out, error);
        }
        self.out.extend_from_slice(b"}\n");
        escape_line_separators(self.out, start);
    }

    /// Returns where the line starts.
    fn begin_line(&mut self, offset: Offset, timestamp: Timestamp) -> usize {
        let start = self.out.len();
        for (prefix, number) in [
            (r#"{"partition":"#, self.partition.0.into()),
            (r#","offset":"#, offset.0),
            (r#","timestamp":"#, timestamp.0),
        ] {
            self.out.extend_from_slice(prefix.as_bytes());
            number_text::push(self.out, number);
        }
        start
    }

    /// Writes a record, and returns `false` if the view omits it instead.
    pub(crate) fn write_record(&mut self, stored: &RecordView<'_>) -> OpResult<bool> {
        let view = self.view;
        let mut denial = None;
        let key = self.decode(Field::Key, view.key_format, stored, &mut denial)?;
        let is_key_denied = denial.is_some();
        let value = self.decode(Field::Value, view.format, stored, &mut denial)?;
        let record = RecordView {
            key: key.as_deref().or(stored.key),
            value: value.as_deref().or(stored.value),
            ..*stored
        };
        let is_in_scope = view
            .fixed_key
            .as_ref()
            .is_none_or(|key| stored.key == Some(key.as_bytes()));
        // A filter must not omit a record for a field that the caller may not decode.
        let is_undecidable = |filter: &Filter| match filter {
            Filter::Header { .. } => false,
            Filter::Key(_) => is_key_denied,
            Filter::Text(_) | Filter::Json(_) => denial.is_some(),
        };
        if !is_in_scope
            || !view
                .filters
                .iter()
                .all(|filter| is_undecidable(filter) || filter.matches(&record))
        {
            return Ok(false);
        }
        let start = self.begin_line(record.offset, record.timestamp);
        let key_format = view
            .key_format
            .filter(|format| *format != FieldFormat::Schema || key.is_some());
        self.write_field(
            ("key", "key_format"),
            record.key,
            key_format.unwrap_or(FieldFormat::Text),
        );
        let format = view
            .format
            .filter(|format| *format != FieldFormat::Schema || value.is_some());
        self.write_field(
            ("value", "format"),
            record.value,
            format.unwrap_or_else(|| default_format(&record)),
        );
        self.write_headers(&record);
        self.end_line(start, denial.as_ref().map(|denial| denial.message.as_str()));
        Ok(true)
    }

    /// Returns a field as JSON, if the view requests its schema and that decodes it. Sets `denial` if the
    /// caller may not read the schema.
    fn decode(
        &mut self,
        field: Field,
        format: Option<FieldFormat>,
        record: &RecordView<'_>,
        denial: &mut Option<OpError>,
    ) -> OpResult<Option<Vec<u8>>> {
        let Some(schemas) = self
            .schemas
            .as_deref_mut()
            .filter(|_| format == Some(FieldFormat::Schema))
        else {
            return Ok(None);
        };
        let Some(data) = field.read(record).filter(FieldData::may_have_schema) else {
            return Ok(None);
        };
        schemas.check_deadline()?;
        let mut json = Vec::new();
        match schemas.decode((self.topic, field), data, true, &mut json) {
            Ok(_) => Ok(is_portable_json(&json).then_some(json)),
            // It is uncertain whether the schema exists.
            Err(error) if error.is_retriable => Err(error),
            Err(error) if ApiError::from(error.clone()).status == StatusCode::FORBIDDEN => {
                *denial = Some(error);
                Ok(None)
            }
            Err(_) => Ok(None),
        }
    }

    fn write_field(
        &mut self,
        (name, format_name): (&str, &str),
        bytes: Option<&[u8]>,
        preferred: FieldFormat,
    ) {
        push_all(self.out, [",\"", name, "\":"]);
        if let Some(format) = push_value(self.out, bytes, preferred) {
            push_all(self.out, [",\"", format_name, "\":\"", format.name(), "\""]);
        }
    }

    fn write_headers(&mut self, record: &RecordView<'_>) {
        for (index, header) in record.headers.enumerate() {
            push_all(
                self.out,
                [
                    if index == 0 { r#","headers":["# } else { "," },
                    r#"{"name":"#,
                ],
            );
            push_string(self.out, &String::from_utf8_lossy(header.key));
            self.out.extend_from_slice(br#","value":"#);
            if push_value(self.out, header.value, FieldFormat::Text) == Some(FieldFormat::Binary) {
                self.out.extend_from_slice(br#","format":"binary""#);
            }
            self.out.push(b'}');
        }
        if record.headers.remaining_count() > 0 {
            self.out.push(b']');
        }
    }
}

/// Returns JSON, except for what its sender has called text and could only pass for a number or another scalar.
fn default_format(record: &RecordView<'_>) -> FieldFormat {
    let is_structure = matches!(
        record.value.map(<[u8]>::trim_ascii_start),
        Some([b'{' | b'[', ..])
    );
    let mut content_types = record
        .headers
        .filter(|header| header.key == b"content-type")
        .filter_map(|header| header.value);
    match !is_structure && content_types.any(|content_type| content_type.starts_with(b"text/")) {
        true => FieldFormat::Text,
        false => FieldFormat::Json,
    }
}

/// Writes bytes in the preferred format, or else as text, or else in base64. Returns the format unless they are null.
fn push_value(
    out: &mut Vec<u8>,
    bytes: Option<&[u8]>,
    preferred: FieldFormat,
) -> Option<FieldFormat> {
    let Some(bytes) = bytes else {
        out.extend_from_slice(b"null");
        return None;
    };
    if preferred == FieldFormat::Schema
        || (preferred == FieldFormat::Json && is_portable_json(bytes))
    {
        // JSON has line breaks only between its tokens.
        out.extend(bytes.trim_ascii().iter().map(|byte| {
            if matches!(byte, b'\n' | b'\r') {
                b' '
            } else {
                *byte
            }
        }));
        return Some(preferred);
    }
    // Small integers and encoded records are often valid UTF-8, but text has none of the first control characters.
    if preferred != FieldFormat::Binary
        && bytes.iter().all(|byte| *byte >= b'\t')
        && let Ok(text) = str::from_utf8(bytes)
    {
        push_string(out, text);
        return Some(FieldFormat::Text);
    }
    push_all(out, ["\"", &STANDARD.encode(bytes), "\""]);
    Some(FieldFormat::Binary)
}

/// Escapes U+0085, U+2028 and U+2029 in the JSON from `start` on. JSON allows them in strings, but some readers,
/// such as those of httpx and requests, end a line at them.
pub fn escape_line_separators(json: &mut Vec<u8>, start: usize) {
    const ESCAPES: [(&str, &str); 3] = [
        ("\u{85}", "\\u0085"),
        ("\u{2028}", "\\u2028"),
        ("\u{2029}", "\\u2029"),
    ];
    if json[start..].is_ascii() {
        return;
    }
    let unescaped = json.split_off(start);
    let mut rest = unescaped.as_slice();
    while let Some(index) = rest.iter().position(|byte| matches!(byte, 0xc2 | 0xe2)) {
        json.extend_from_slice(&rest[..index]);
        rest = &rest[index..];
        let separator = ESCAPES
            .into_iter()
            .find(|(character, _)| rest.starts_with(character.as_bytes()));
        let (length, bytes) = separator.map_or((1, &rest[..1]), |(character, escape)| {
            (character.len(), escape.as_bytes())
        });
        json.extend_from_slice(bytes);
        rest = &rest[length..];
    }
    json.extend_from_slice(rest);
}

/// Returns the offset of the record in a line.
pub(super) fn line_offset(line: &[u8]) -> Option<Offset> {
    let field = line.split(|byte| *byte == b',').nth(1)?;
    str::from_utf8(field.strip_prefix(br#""offset":"#)?)
        .ok()?
        .parse()
        .ok()
        .map(Offset)
}

fn push_string(out: &mut Vec<u8>, text: &str) {
    serde_json::to_writer(out, text).expect("a string serialises");
}

fn push_all<const N: usize>(out: &mut Vec<u8>, parts: [&str; N]) {
    for part in parts {
        out.extend_from_slice(part.as_bytes());
    }
}

/// Returns whether bytes are JSON without deep nesting, unpaired surrogates or numbers beyond a double's range.
/// Any of these would make some clients reject the whole response.
fn is_portable_json(bytes: &[u8]) -> bool {
    let mut parser = serde_json::Deserializer::from_slice(bytes);
    Depth(DEPTH_MAX).deserialize(&mut parser).is_ok() && parser.end().is_ok()
}

/// Accepts any JSON value with at most this many levels.
#[derive(Clone, Copy)]
struct Depth(usize);

impl<'de> DeserializeSeed<'de> for Depth {
    type Value = ();

    fn deserialize<D: de::Deserializer<'de>>(self, deserializer: D) -> Result<(), D::Error> {
        let remaining = self
            .0
            .checked_sub(1)
            .ok_or_else(|| de::Error::custom("too deep"))?;
        deserializer.deserialize_any(Self(remaining))
    }
}

impl<'de> Visitor<'de> for Depth {
    type Value = ();

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("any value")
    }

    fn visit_unit<E>(self) -> Result<(), E> {
        Ok(())
    }

    fn visit_bool<E>(self, _: bool) -> Result<(), E> {
        Ok(())
    }

    fn visit_i64<E>(self, _: i64) -> Result<(), E> {
        Ok(())
    }

    fn visit_u64<E>(self, _: u64) -> Result<(), E> {
        Ok(())
    }

    fn visit_f64<E>(self, _: f64) -> Result<(), E> {
        Ok(())
    }

    fn visit_str<E>(self, _: &str) -> Result<(), E> {
        Ok(())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<(), A::Error> {
        while items.next_element_seed(self)?.is_some() {}
        Ok(())
    }

    fn visit_map<A: MapAccess<'de>>(self, mut members: A) -> Result<(), A::Error> {
        while members.next_entry_seed(self, self)?.is_some() {}
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_unicode_line_separators_are_escaped() {
        let text = "\u{2028}\"a\u{85}\u{a3}\u{2028}\u{2027}\u{2029}\"";
        let mut json = text.as_bytes().to_vec();
        escape_line_separators(&mut json, 3);
        assert_eq!(
            String::from_utf8(json).unwrap(),
            "\u{2028}\"a\\u0085\u{a3}\\u2028\u{2027}\\u2029\""
        );
    }

    #[test]
    fn no_value_can_break_a_line_or_a_parser() {
        let deep = "[".repeat(100) + &"]".repeat(100);
        let rows: [(&[u8], FieldFormat); 9] = [
            (b"{\r\n\"a\": [1.5, null]}\n", FieldFormat::Json),
            (b"1}\n\ndata: 2", FieldFormat::Text),
            (b"", FieldFormat::Text),
            (b"1e999", FieldFormat::Text),
            (br#""\ud800""#, FieldFormat::Text),
            (br#"{"\ud800":1}"#, FieldFormat::Text),
            (deep.as_bytes(), FieldFormat::Text),
            (b"\"\xff\"", FieldFormat::Binary),
            (b"\0\0\0\x07", FieldFormat::Binary),
        ];
        for (bytes, format) in rows {
            let mut out = Vec::new();
            assert_eq!(
                push_value(&mut out, Some(bytes), FieldFormat::Json),
                Some(format),
                "{bytes:?}"
            );
            assert!(!out.contains(&b'\n') && !out.contains(&b'\r'));
            serde_json::from_slice::<serde_json::Value>(&out).unwrap();
        }
    }
}
