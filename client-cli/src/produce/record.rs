//! [`ProduceRecord`]: a validated record that is ready to send.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::Serialize;
use serde_json::value::{RawValue, to_raw_value};
use trimaran_types::{PartitionIndex, Timestamp};

use super::input::KeyFormat;
use super::key_field::find_field;
use super::{BadLine, DataFormat, RecordRef};

/// A key or value, tagged with its input format. A null key or value is represented by `None`.
#[derive(Debug, Clone)]
pub(crate) enum Datum {
    /// JSON, stored exactly as written.
    Json(Box<RawValue>),
    /// Text, stored without quotes.
    Text(String),
    /// Bytes, stored unchanged.
    Bytes(Vec<u8>),
}

/// A record header. Its value is base64-encoded, or null.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(crate) struct Header {
    key: String,
    value: Option<String>,
}

/// A record in the JSON representation of the REST API.
#[derive(Debug, Clone)]
pub(crate) struct ProduceRecord {
    /// If absent, the key or the broker determines the partition.
    partition: Option<PartitionIndex>,
    pub(crate) key: Option<Box<RawValue>>,
    /// The encoded value. JSON null means a tombstone in every format.
    pub(crate) value: Box<RawValue>,
    timestamp: Option<Timestamp>,
    headers: Vec<Header>,
    format: DataFormat,
}

impl Datum {
    /// Parses `text`, from input line `line`, as a JSON value.
    pub(crate) fn json(text: &str, line: u64) -> Result<Self, BadLine> {
        serde_json::from_str(text.trim())
            .map(Self::Json)
            .map_err(|error| BadLine::json(line, text, &error))
    }

    /// Encodes `text` as a JSON string.
    pub(crate) fn json_string(text: &str) -> Self {
        Self::Json(quoted(text))
    }

    /// Converts a JSON datum, or bytes that hold exactly one non-null JSON value, to raw JSON.
    /// Returns any other datum as the error.
    pub(crate) fn into_json(self) -> Result<Box<RawValue>, Self> {
        let bytes = match self {
            Self::Json(json) => return Ok(json),
            Self::Bytes(bytes) => bytes,
            Self::Text(_) => return Err(self),
        };
        match serde_json::from_slice::<&RawValue>(&bytes) {
            Ok(json) if json.get().len() == bytes.len() && json.get() != "null" => {
                Ok(json.to_owned())
            }
            _ => Err(Self::Bytes(bytes)),
        }
    }

    fn is_json_null(&self) -> bool {
        matches!(self, Self::Json(json) if json.get() == "null")
    }

    fn encode_as(self, format: DataFormat) -> Box<RawValue> {
        match (self, format) {
            (Self::Json(json), DataFormat::Json) => json,
            (Self::Text(text), DataFormat::Text) => quoted(&text),
            (Self::Json(json), _) => quoted(&STANDARD.encode(json.get())),
            (Self::Text(text), _) => quoted(&STANDARD.encode(text)),
            (Self::Bytes(bytes), _) => quoted(&STANDARD.encode(bytes)),
        }
    }
}

impl Header {
    pub(crate) fn new(name: String, value: Option<&[u8]>) -> Self {
        Self {
            key: name,
            value: value.map(|value| STANDARD.encode(value)),
        }
    }

    pub(super) fn name(&self) -> &str {
        &self.key
    }

    /// Returns the length of the name and the encoded value.
    pub(super) fn text_bytes(&self) -> usize {
        self.key.len() + self.value.as_ref().map_or(0, String::len)
    }
}

impl ProduceRecord {
    /// Creates a record with an explicit key. A record without a value is a tombstone.
    ///
    /// # Errors
    /// Fails if the key is JSON and the value is JSON null. Brokers normalise JSON keys, which
    /// needs the JSON format, but that format cannot express a JSON null value.
    pub(crate) fn keyed(
        key: Option<Datum>,
        value: Option<Datum>,
        line: u64,
    ) -> Result<Self, BadLine> {
        let is_json = matches!(key, Some(Datum::Json(_)));
        if is_json && value.as_ref().is_some_and(Datum::is_json_null) {
            return Err(BadLine::KeyedNull { line });
        }
        Ok(Self::new(key, value))
    }

    /// Creates a record. A record without a value is a tombstone.
    pub(crate) fn new(key: Option<Datum>, value: Option<Datum>) -> Self {
        let format = select_format(key.as_ref(), value.as_ref());
        Self {
            partition: None,
            key: key.map(|key| key.encode_as(format)),
            value: value.map_or_else(
                || RawValue::NULL.to_owned(),
                |value| value.encode_as(format),
            ),
            timestamp: None,
            headers: Vec::new(),
            format,
        }
    }

    /// Creates a record whose key is `field` of `value`. If the field is null, the record has no
    /// key.
    pub(crate) fn with_key_field(
        value: Box<RawValue>,
        line: u64,
        field: &str,
        format: KeyFormat,
    ) -> Result<Self, BadLine> {
        let key = find_field(value.get(), field).ok_or_else(|| BadLine::no_key(line, field))?;
        let key = match format {
            _ if key.get() == "null" => None,
            KeyFormat::Json => Some(Datum::Json(key.to_owned())),
            KeyFormat::JsonString | KeyFormat::Text => {
                let string: Option<String> = serde_json::from_str(key.get()).ok();
                Some(format.key(string.as_deref().unwrap_or(key.get()), line)?)
            }
        };
        Ok(Self::new(key, Some(Datum::Json(value))))
    }

    /// Appends `headers` to the record's headers.
    pub(crate) fn with_headers(mut self, headers: impl IntoIterator<Item = Header>) -> Self {
        self.headers.extend(headers);
        self
    }

    /// Sets the record's timestamp.
    pub(crate) fn with_timestamp(mut self, timestamp: Option<Timestamp>) -> Self {
        self.timestamp = timestamp;
        self
    }

    /// Sets the partition that the record had in its source topic. Keyed records ignore it and are
    /// partitioned by key, like later records with that key.
    pub(crate) fn with_source_partition(mut self, partition: Option<PartitionIndex>) -> Self {
        self.partition = partition.filter(|_| self.key.is_none());
        self
    }

    pub(super) fn borrowed(&self) -> RecordRef<'_> {
        RecordRef {
            partition: self.partition,
            key: self.key.as_deref(),
            value: self.value.get(),
            timestamp: self.timestamp,
            headers: &self.headers,
            format: self.format,
        }
    }

    pub(super) fn from_borrowed(record: RecordRef<'_>) -> Self {
        Self {
            partition: record.partition,
            key: record.key.map(RawValue::to_owned),
            value: RawValue::from_string(record.value.to_owned()).expect("a value is always JSON"),
            timestamp: record.timestamp,
            headers: record.headers.to_vec(),
            format: record.format,
        }
    }
}

/// Returns the most readable format that can carry both key and value. Null in a request means a
/// tombstone, so a JSON null value is sent as binary.
fn select_format(key: Option<&Datum>, value: Option<&Datum>) -> DataFormat {
    let is_json = |datum: &Datum| matches!(datum, Datum::Json(_));
    let is_text = |datum: &Datum| matches!(datum, Datum::Text(_));
    if value.is_some_and(Datum::is_json_null) {
        DataFormat::Binary
    } else if key.is_none_or(is_json) && value.is_none_or(is_json) {
        DataFormat::Json
    } else if key.is_none_or(is_text) && value.is_none_or(is_text) {
        DataFormat::Text
    } else {
        DataFormat::Binary
    }
}

fn quoted(text: &str) -> Box<RawValue> {
    to_raw_value(text).expect("a string is always JSON")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn json(text: &str) -> Option<Datum> {
        Some(Datum::json(text, 7).unwrap())
    }

    fn text(text: &str) -> Option<Datum> {
        Some(Datum::Text(text.to_owned()))
    }

    #[test]
    fn key_field_is_extracted_and_value_is_unchanged() {
        for (text, field, expected) in [
            (
                r#" {"k": "x" , "z":1e400} "#,
                "k",
                r#"{"key":"x","value":{"k": "x" , "z":1e400}}"#,
            ),
            (
                r#"{"k":{"n":[1]}}"#,
                "k",
                r#"{"key":{"n":[1]},"value":{"k":{"n":[1]}}}"#,
            ),
            (r#"{"k":null}"#, "k", r#"{"value":{"k":null}}"#),
            (r#"{"\u006b":5}"#, "k", r#"{"key":5,"value":{"\u006b":5}}"#),
        ] {
            let value = serde_json::from_str(text.trim()).unwrap();
            let record = ProduceRecord::with_key_field(value, 7, field, KeyFormat::Json).unwrap();
            assert_eq!(record.borrowed().to_json(), expected, "{text}");
        }
        for text in [r#"{"a":1}"#, "[1]", "7"] {
            let value = serde_json::from_str(text).unwrap();
            let error = ProduceRecord::with_key_field(value, 7, "k", KeyFormat::Json).unwrap_err();
            assert!(error.to_string().contains("line 7 has no field 'k'"));
        }
    }

    #[test]
    fn embedded_format_preserves_key_and_value_bytes() {
        use DataFormat as F;
        for (key, value, format, expected) in [
            (
                None,
                json("{\"a\": 1.0}"),
                F::Json,
                r#"{"value":{"a": 1.0}}"#,
            ),
            (json("7"), None, F::Json, r#"{"key":7,"value":null}"#),
            (text("k"), None, F::Text, r#"{"key":"k","value":null}"#),
            (None, text("a \"b\""), F::Text, r#"{"value":"a \"b\""}"#),
            (None, json("null"), F::Binary, r#"{"value":"bnVsbA=="}"#),
            (
                text("k"),
                json("7"),
                F::Binary,
                r#"{"key":"aw==","value":"Nw=="}"#,
            ),
            (
                None,
                Some(Datum::Bytes(vec![0xff])),
                F::Binary,
                r#"{"value":"/w=="}"#,
            ),
        ] {
            let record = ProduceRecord::new(key, value);
            assert_eq!(record.borrowed().to_json(), expected);
            assert_eq!(record.format, format, "{expected}");
        }
    }

    #[test]
    fn only_keyless_records_keep_their_source_partition() {
        let partition = Some(PartitionIndex(7));
        let record = ProduceRecord::new(None, json("1")).with_source_partition(partition);
        let wrapped = record.borrowed().with_partition_modulo(Some(3)).unwrap();
        assert_eq!(wrapped.to_json(), r#"{"partition":1,"value":1}"#);
        let keyed = ProduceRecord::new(json("1"), json("1")).with_source_partition(partition);
        assert_eq!(keyed.partition, None);
    }

    #[test]
    fn headers_and_timestamp_are_serialised() {
        let headers = [
            Header::new("h".to_owned(), Some(b"hi")),
            Header::new("n".to_owned(), None),
        ];
        let record = ProduceRecord::new(None, json("1"))
            .with_headers(headers)
            .with_timestamp(Some(Timestamp(5)));
        assert_eq!(
            record.borrowed().to_json(),
            r#"{"value":1,"timestamp":5,"headers":[{"key":"h","value":"aGk="},{"key":"n","value":null}]}"#
        );
    }
}
