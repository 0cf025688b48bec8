//! A record as one line of JSON: `trimaran consume` writes it, `trimaran produce` reads it back.
//!
//! `key` and `value` are written in the requested form, or else in the most readable one. `key_type` and
//! `value_type` name that form, so that the bytes can be recovered. A tombstone has neither a value nor a
//! value type.

use std::borrow::Cow;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::value::RawValue;
use trimaran_rest_body::DataKind;
use trimaran_types::{Offset, PartitionIndex, Timestamp};

use crate::one_line::one_line;
use crate::partition_reader::ReadRecord;
use crate::produce::{Datum, Header};

/// The JSON output form of a record.
#[derive(Debug, Serialize)]
pub(crate) struct RecordJson<'a> {
    partition: PartitionIndex,
    offset: Offset,
    timestamp: Timestamp,
    key: Data<'a>,
    value: Data<'a>,
    key_type: Option<DataType>,
    value_type: Option<DataType>,
    /// The exact bytes, present if whitespace was removed from the JSON in `key` because it was
    /// padded or had several lines.
    #[serde(skip_serializing_if = "Option::is_none")]
    key_base64: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    value_base64: Option<String>,
    headers: Vec<HeaderJson<'a>>,
}

#[derive(Debug, Serialize)]
struct HeaderJson<'a> {
    key: &'a str,
    value: Data<'a>,
}

/// A key or value in its most readable lossless encoding.
#[derive(Debug, Serialize)]
#[serde(untagged)]
enum Data<'a> {
    Null,
    Json(Cow<'a, RawValue>),
    Text(&'a str),
    Binary { base64: String },
}

/// The encoding of a key or value, named as in the REST API v3.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
enum DataType {
    /// The bytes are the JSON text.
    Json,
    /// The bytes are the contents of the string, without quotes.
    String,
    /// The bytes are encoded in the `base64` field.
    Binary,
}

/// The form in which keys or values are sent or shown.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum DataFormat {
    /// A string, even if the text looks like a number or other JSON.
    Text,
    /// The JSON value that the bytes spell.
    Json,
    /// The bytes in base64.
    Binary,
}

impl DataFormat {
    /// Returns the broker's name for this format.
    pub(crate) const fn data_kind(self) -> DataKind {
        match self {
            Self::Json => DataKind::Json,
            Self::Text => DataKind::String,
            Self::Binary => DataKind::Binary,
        }
    }

    /// Returns the content type for this format.
    pub(crate) const fn content_type(self) -> &'static str {
        match self {
            Self::Json => "application/vnd.kafka.json.v2+json",
            Self::Text => "application/vnd.kafka.text.v2+json",
            Self::Binary => "application/vnd.kafka.binary.v2+json",
        }
    }
}

/// The requested forms of keys and values; `None` chooses the most readable form for each record.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct DataFormats {
    pub(crate) key: Option<DataFormat>,
    pub(crate) value: Option<DataFormat>,
}

impl RecordJson<'_> {
    /// Returns `"key"` or `"value"` if that part did not fit the requested form and was written in another.
    pub(crate) fn mismatched_part(&self, formats: DataFormats) -> Option<&'static str> {
        let is_mismatch = |format, input| match (format, input) {
            (Some(DataFormat::Text), Some(input)) => input != DataType::String,
            (Some(DataFormat::Json), Some(input)) => input != DataType::Json,
            _ => false,
        };
        if is_mismatch(formats.key, self.key_type) {
            return Some("key");
        }
        is_mismatch(formats.value, self.value_type).then_some("value")
    }
}

/// The JSON form of `record`. Bytes that do not fit the requested form get one that preserves them.
pub(crate) fn json(record: &ReadRecord, formats: DataFormats) -> RecordJson<'_> {
    let (key, key_type, key_base64) = encode_with_type(record.key.as_deref(), formats.key);
    let (value, value_type, value_base64) =
        encode_with_type(record.value.as_deref(), formats.value);
    let headers = record.headers.iter().map(|(key, value)| HeaderJson {
        key,
        value: value.as_deref().map_or(Data::Null, text_or_binary),
    });
    RecordJson {
        partition: record.partition,
        offset: record.offset,
        timestamp: record.timestamp,
        key,
        value,
        key_type,
        value_type,
        key_base64,
        value_base64,
        headers: headers.collect(),
    }
}

fn encode_with_type(
    bytes: Option<&[u8]>,
    format: Option<DataFormat>,
) -> (Data<'_>, Option<DataType>, Option<String>) {
    let Some(bytes) = bytes else {
        return (Data::Null, None, None);
    };
    if format == Some(DataFormat::Binary) {
        let base64 = STANDARD.encode(bytes);
        return (Data::Binary { base64 }, Some(DataType::Binary), None);
    }
    if format != Some(DataFormat::Text)
        && let Ok(json) = serde_json::from_slice::<&RawValue>(bytes)
    {
        let json = one_line(json);
        let is_lossless = json.get().len() == bytes.len();
        let base64 = (!is_lossless).then(|| STANDARD.encode(bytes));
        return (Data::Json(json), Some(DataType::Json), base64);
    }
    let data = text_or_binary(bytes);
    let kind = match data {
        Data::Text(_) => DataType::String,
        _ => DataType::Binary,
    };
    (data, Some(kind), None)
}

fn text_or_binary(bytes: &[u8]) -> Data<'_> {
    std::str::from_utf8(bytes).map_or_else(
        |_| Data::Binary {
            base64: STANDARD.encode(bytes),
        },
        Data::Text,
    )
}

/// A record parsed from the JSON format, ready to be produced again.
#[derive(Debug)]
pub(crate) struct CopiedRecord {
    /// The source partition.
    pub(crate) partition: Option<PartitionIndex>,
    pub(crate) key: Option<Datum>,
    pub(crate) value: Option<Datum>,
    pub(crate) headers: Vec<Header>,
    pub(crate) timestamp: Option<Timestamp>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct RecordInput<'a> {
    #[serde(default)]
    partition: Option<PartitionIndex>,
    #[serde(default)]
    offset: Option<Offset>,
    #[serde(default)]
    timestamp: Option<Timestamp>,
    #[serde(borrow, default)]
    key: Option<&'a RawValue>,
    #[serde(borrow)]
    value: &'a RawValue,
    /// May be absent in hand-written records. The key is then JSON, and null means no key.
    #[serde(default, deserialize_with = "present")]
    key_type: Option<Option<DataType>>,
    #[serde(default, deserialize_with = "present")]
    value_type: Option<Option<DataType>>,
    #[serde(default)]
    key_base64: Option<String>,
    #[serde(default)]
    value_base64: Option<String>,
    #[serde(borrow, default)]
    headers: Vec<HeaderInput<'a>>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct HeaderInput<'a> {
    #[serde(borrow)]
    key: Cow<'a, str>,
    #[serde(default)]
    value: Option<TextOrBinary>,
}

#[derive(Deserialize)]
#[serde(untagged)]
enum TextOrBinary {
    Text(String),
    Binary { base64: String },
}

/// Returns whether `text` is a complete record as written by [`json`].
pub(crate) fn is_exported_record(text: &str) -> bool {
    serde_json::from_str::<RecordInput<'_>>(text).is_ok_and(|input| {
        input.partition.is_some()
            && input.offset.is_some()
            && input.key_type.is_some()
            && input.value_type.is_some()
    })
}

/// Parses a record written by [`json`], or by hand in that format.
pub(crate) fn parse_record(text: &str) -> Result<CopiedRecord, String> {
    let input: RecordInput<'_> = serde_json::from_str(text).map_err(|error| error.to_string())?;
    let headers = input.headers.into_iter().map(|header| {
        let value = match header.value {
            None => None,
            Some(TextOrBinary::Text(text)) => Some(text.into_bytes()),
            Some(TextOrBinary::Binary { base64 }) => Some(decode_base64("a header", &base64)?),
        };
        Ok(Header::new(header.key.into_owned(), value.as_deref()))
    });
    Ok(CopiedRecord {
        partition: input.partition,
        key: parse_datum("key", input.key, input.key_type, input.key_base64)?,
        value: parse_datum(
            "value",
            Some(input.value),
            input.value_type,
            input.value_base64,
        )?,
        headers: headers.collect::<Result<_, String>>()?,
        timestamp: input.timestamp,
    })
}

fn parse_datum(
    field: &str,
    input: Option<&RawValue>,
    kind: Option<Option<DataType>>,
    base64: Option<String>,
) -> Result<Option<Datum>, String> {
    let input = input.unwrap_or(RawValue::NULL);
    if let Some(base64) = base64 {
        let exact = decode_base64(field, &base64)?;
        if kind.is_none() || !is_edited(input, &exact) {
            return Ok(Some(Datum::Bytes(exact)));
        }
    }
    let type_mismatch =
        |expected: &str| format!("{field} is not {expected}, which {field}_type requires");
    let bytes = match kind {
        None if input.get() == "null" => return Ok(None),
        None => return Ok(Some(Datum::Json(input.to_owned()))),
        Some(None) if input.get() == "null" => return Ok(None),
        Some(None) => return Err(type_mismatch("null")),
        Some(Some(DataType::Json)) => input.get().as_bytes().to_vec(),
        Some(Some(DataType::String)) => serde_json::from_str::<String>(input.get())
            .map_err(|_| type_mismatch("a string"))?
            .into_bytes(),
        Some(Some(DataType::Binary)) => match serde_json::from_str(input.get()) {
            Ok(TextOrBinary::Binary { base64 }) => decode_base64(field, &base64)?,
            _ => return Err(type_mismatch("an object with 'base64'")),
        },
    };
    Ok(Some(Datum::Bytes(bytes)))
}

/// Returns whether `shown` is no longer the JSON of the exported bytes. A tool such as jq may change only its layout.
fn is_edited(shown: &RawValue, exact: &[u8]) -> bool {
    let Ok(original) = serde_json::from_slice::<&RawValue>(exact) else {
        return false;
    };
    let parse = |json: &RawValue| serde_json::from_str::<serde_json::Value>(json.get()).ok();
    one_line(original).get() != shown.get()
        && parse(original).is_none_or(|original| Some(original) != parse(shown))
}

fn decode_base64(field: &str, base64: &str) -> Result<Vec<u8>, String> {
    STANDARD
        .decode(base64)
        .map_err(|error| format!("{field} is not base64: {error}"))
}

/// Distinguishes a null field from an absent one.
fn present<'de, D, T>(deserializer: D) -> Result<Option<T>, D::Error>
where
    D: Deserializer<'de>,
    T: Deserialize<'de>,
{
    T::deserialize(deserializer).map(Some)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn record(key: Option<&[u8]>, value: Option<&[u8]>) -> ReadRecord {
        ReadRecord {
            partition: PartitionIndex(1),
            offset: Offset(7),
            timestamp: Timestamp(5),
            key: key.map(<[u8]>::to_vec),
            value: value.map(<[u8]>::to_vec),
            headers: vec![
                ("t".to_owned(), Some(b"a \"b\"".to_vec())),
                ("b".to_owned(), Some(vec![0xff])),
                ("n".to_owned(), None),
            ],
        }
    }

    #[test]
    fn every_encoding_round_trips() {
        for (bytes, form, kind) in [
            (None, "null", "null"),
            (Some(&b"null"[..]), "null", "\"JSON\""),
            (Some(b"{\"a\": 1.0}"), "{\"a\": 1.0}", "\"JSON\""),
            (Some(b"\"N1\""), "\"N1\"", "\"JSON\""),
            (Some(b"N1"), "\"N1\"", "\"STRING\""),
            (Some(b"{\n}"), "{}", "\"JSON\""),
            (Some(b"a\nb"), "\"a\\nb\"", "\"STRING\""),
            (Some(b""), "\"\"", "\"STRING\""),
            (Some(&[0xff, 0xfe]), "{\"base64\":\"//4=\"}", "\"BINARY\""),
            (
                Some(b"{\"base64\":\"//4=\"}"),
                "{\"base64\":\"//4=\"}",
                "\"JSON\"",
            ),
            (Some(b" 1e400 "), "1e400", "\"JSON\""),
        ] {
            for (key, value) in [(None, bytes), (bytes, None)] {
                let record = record(key, value);
                let text = serde_json::to_string(&json(&record, DataFormats::default())).unwrap();
                let field = if key.is_some() { "key" } else { "value" };
                assert!(text.contains(&format!("\"{field}\":{form},")), "{text}");
                assert!(
                    text.contains(&format!("\"{field}_type\":{kind},")),
                    "{text}"
                );
                assert!(is_exported_record(&text));
                let copied = parse_record(&text).unwrap();
                let bytes = |datum: Option<Datum>| match datum {
                    None => None,
                    Some(Datum::Bytes(bytes)) => Some(bytes),
                    other => panic!("{other:?}"),
                };
                assert_eq!(bytes(copied.key), record.key, "{text}");
                assert_eq!(bytes(copied.value), record.value, "{text}");
                assert_eq!(copied.timestamp, Some(Timestamp(5)));
                assert_eq!(copied.partition, Some(PartitionIndex(1)));
                let headers = record.headers.iter();
                let headers =
                    headers.map(|(key, value)| Header::new(key.clone(), value.as_deref()));
                assert_eq!(copied.headers, headers.collect::<Vec<_>>());
            }
        }
    }

    #[test]
    fn a_requested_format_decides_the_type_unless_the_bytes_do_not_fit() {
        use DataFormat::{Binary, Json, Text};
        for (format, bytes, form, kind, fits) in [
            (Text, &b"01069"[..], r#""01069""#, "STRING", true),
            (Text, b"12435", r#""12435""#, "STRING", true),
            (Text, b" null ", r#"" null ""#, "STRING", true),
            (Text, b"\xff", r#"{"base64":"/w=="}"#, "BINARY", false),
            (Json, b"12435", "12435", "JSON", true),
            (Json, b"01069", r#""01069""#, "STRING", false),
            (Binary, b"1", r#"{"base64":"MQ=="}"#, "BINARY", true),
            (Binary, b"", r#"{"base64":""}"#, "BINARY", true),
        ] {
            for (part, key, value) in [("key", Some(format), None), ("value", None, Some(format))] {
                let formats = DataFormats { key, value };
                let record = record(Some(bytes), Some(bytes));
                let input = json(&record, formats);
                assert_eq!(input.mismatched_part(formats), (!fits).then_some(part));
                let text = serde_json::to_string(&input).unwrap();
                assert!(text.contains(&format!(r#""{part}":{form},"#)), "{text}");
                assert!(
                    text.contains(&format!(r#""{part}_type":"{kind}","#)),
                    "{text}"
                );
                let copied = parse_record(&text).unwrap();
                for datum in [copied.key, copied.value] {
                    assert!(
                        matches!(datum, Some(Datum::Bytes(it)) if it == bytes),
                        "{text}"
                    );
                }
            }
        }
    }

    #[test]
    fn edited_json_replaces_the_exported_bytes() {
        let original = b"{\"id\": 1, \"email\": \"a\"}\n";
        let exported = record(Some(original), Some(original));
        let text = serde_json::to_string(&json(&exported, DataFormats::default())).unwrap();
        for (edit, expected) in [
            (r#"{"email":"a","id":1}"#, &original[..]),
            (r#"{"id":1}"#, br#"{"id":1}"#),
        ] {
            let copied = parse_record(&text.replace(r#"{"id": 1, "email": "a"}"#, edit)).unwrap();
            for datum in [copied.key, copied.value] {
                assert!(
                    matches!(datum, Some(Datum::Bytes(bytes)) if bytes == expected),
                    "{edit}"
                );
            }
        }
    }

    #[test]
    fn untyped_fields_are_json_and_invalid_records_are_rejected() {
        let copied = parse_record(r#"{"key":"a","value":null}"#).unwrap();
        assert!(matches!(copied.key, Some(Datum::Json(_))));
        assert!(copied.value.is_none());
        for (text, part) in [
            (r#"{"key":"a"}"#, "missing field `value`"),
            (r#"{"value":1,"Key":2}"#, "unknown field `Key`"),
            (
                r#"{"value":1,"value_type":"STRING"}"#,
                "value is not a string",
            ),
            (r#"{"value":1,"value_type":null}"#, "value is not null"),
            (
                r#"{"value":{"base64":"%"},"value_type":"BINARY"}"#,
                "value is not base64",
            ),
        ] {
            assert!(!is_exported_record(text));
            let error = parse_record(text).unwrap_err();
            assert!(error.contains(part), "{text}: {error}");
        }
    }
}
