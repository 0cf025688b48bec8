//! Parses and validates the JSON of one v3 record.

use std::borrow::Cow;

use serde::{Deserialize, Deserializer};
use serde_json::value::RawValue;

use crate::header_list::{HeaderList, JsonHeader};
use crate::json_error;
use crate::json_scalar::{
    canonical_json_key, decode_base64, malformed, partition, string, string_bytes, timestamp,
};
use crate::{DataKind, Draft, RecordError};

/// The reason why an object is not a valid record.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum BadRecord {
    /// Only this record is invalid; the stream continues.
    Record(RecordError),
    /// The object is not valid JSON, so the start of the next record is unknown and the stream
    /// ends.
    Stream(String),
}

/// A parsed record and the encodings of its key and value.
#[derive(Debug)]
pub struct ParsedRecord<'a> {
    /// The record.
    pub draft: Draft<'a>,
    /// The key's encoding, or `None` if the record has no `key` field.
    pub key_kind: Option<DataKind>,
    /// The value's encoding, or `None` if the record has no `value` field.
    pub value_kind: Option<DataKind>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct RecordJson<'a> {
    #[serde(borrow, default)]
    partition_id: Option<&'a RawValue>,
    #[serde(borrow, default)]
    headers: Option<HeaderList<'a, HeaderJson<'a>>>,
    #[serde(borrow, default)]
    key: Option<DataJson<'a>>,
    #[serde(borrow, default)]
    value: Option<DataJson<'a>>,
    #[serde(borrow, default)]
    timestamp: Option<&'a RawValue>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct HeaderJson<'a> {
    #[serde(borrow)]
    name: Cow<'a, str>,
    #[serde(borrow, default)]
    value: Option<Cow<'a, str>>,
}

impl<'a> JsonHeader<'a> for HeaderJson<'a> {
    fn into_parts(self) -> (Cow<'a, str>, Option<Cow<'a, str>>) {
        (self.name, self.value)
    }
}

/// A key or value. All fields except `type` and `data` apply only to schema formats.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct DataJson<'a> {
    #[serde(borrow, default, rename = "type")]
    kind: Option<Cow<'a, str>>,
    /// `None` if the field is missing, and `Some(None)` if it is null.
    #[serde(borrow, default, deserialize_with = "present")]
    data: Option<Option<&'a RawValue>>,
    #[serde(borrow, default)]
    subject: Option<&'a RawValue>,
    #[serde(borrow, default)]
    subject_name_strategy: Option<&'a RawValue>,
    #[serde(borrow, default)]
    schema_id: Option<&'a RawValue>,
    #[serde(borrow, default)]
    schema_version: Option<&'a RawValue>,
    #[serde(borrow, default)]
    schema: Option<&'a RawValue>,
}

fn present<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<Option<Option<&'de RawValue>>, D::Error> {
    Option::deserialize(deserializer).map(Some)
}

impl DataJson<'_> {
    /// Returns the name of the first schema-only field that is present and not null.
    fn schema_field(&self) -> Option<&'static str> {
        [
            ("subject", self.subject),
            ("subject_name_strategy", self.subject_name_strategy),
            ("schema_id", self.schema_id),
            ("schema_version", self.schema_version),
            ("schema", self.schema),
        ]
        .into_iter()
        .find_map(|(name, value)| value.map(|_| name))
    }
}

/// An entry of a batch: a record and the id under which its result is reported.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct EntryJson<'a> {
    #[serde(borrow, default)]
    id: Option<&'a RawValue>,
    #[serde(borrow, default)]
    partition_id: Option<&'a RawValue>,
    #[serde(borrow, default)]
    headers: Option<HeaderList<'a, HeaderJson<'a>>>,
    #[serde(borrow, default)]
    key: Option<DataJson<'a>>,
    #[serde(borrow, default)]
    value: Option<DataJson<'a>>,
    #[serde(borrow, default)]
    timestamp: Option<&'a RawValue>,
}

/// A parsed entry of a batch.
#[derive(Debug)]
pub(super) struct Entry<'a> {
    /// The entry's id, or `None` if it is missing or not a string.
    pub(super) id: Option<Cow<'a, str>>,
    /// The entry's record or its validation error.
    pub(super) record: Result<ParsedRecord<'a>, RecordError>,
}

/// Parses one entry of a batch.
///
/// # Errors
/// Fails if the entry has an unexpected structure or an unknown field.
pub(super) fn parse_entry(entry: &RawValue) -> Result<Entry<'_>, RecordError> {
    let entry: EntryJson<'_> =
        serde_json::from_str(entry.get()).map_err(|error| structure_error(&error))?;
    let record = RecordJson {
        partition_id: entry.partition_id,
        headers: entry.headers,
        key: entry.key,
        value: entry.value,
        timestamp: entry.timestamp,
    };
    Ok(Entry {
        id: entry.id.and_then(string),
        record: record.into_parsed(),
    })
}

/// Parses one object of the stream.
///
/// # Errors
/// Fails if the object is not valid JSON, or not a valid record.
pub fn parse_record(object: &[u8]) -> Result<ParsedRecord<'_>, BadRecord> {
    let record: RecordJson<'_> =
        serde_json::from_slice(object).map_err(|error| classify_parse_error(object, &error))?;
    Ok(record.into_parsed()?)
}

impl<'a> RecordJson<'a> {
    fn into_parsed(self) -> Result<ParsedRecord<'a>, RecordError> {
        let (key, key_kind) = decode_datum("key", self.key, canonical_json_key)?;
        let (value, value_kind) = decode_datum("value", self.value, as_sent)?;
        let partition = self.partition_id.map(|raw| partition("partition_id", raw));
        let partition = partition.transpose()?;
        let headers = self.headers.unwrap_or_default();
        headers.check_values()?;
        let timestamp = self.timestamp.map(timestamp).transpose()?;
        let draft = Draft {
            partition,
            key,
            value,
            headers: headers.into_headers()?,
            timestamp,
        };
        Ok(ParsedRecord {
            draft,
            key_kind,
            value_kind,
        })
    }
}

impl From<RecordError> for BadRecord {
    fn from(error: RecordError) -> Self {
        Self::Record(error)
    }
}

/// Classifies a parse error. An object with an unexpected structure may also have a syntax error
/// further on, in which case the rest of the stream cannot be trusted.
fn classify_parse_error(object: &[u8], error: &serde_json::Error) -> BadRecord {
    if let Err(syntax_error) = serde_json::from_slice::<&RawValue>(object) {
        return BadRecord::Stream(json_error::invalid_json(&syntax_error).body.message);
    }
    BadRecord::Record(structure_error(error))
}

fn structure_error(error: &serde_json::Error) -> RecordError {
    RecordError::from_unknown_field(error)
        .unwrap_or_else(|| malformed("the record", trimaran_api::describe_json_error(error)))
}

type Datum<'a> = (Option<Cow<'a, [u8]>>, Option<DataKind>);

/// Converts a JSON value into the bytes to store.
type JsonEncoder = fn(&RawValue) -> Result<Cow<'_, [u8]>, RecordError>;

/// Returns the JSON exactly as it was sent.
fn as_sent(json: &RawValue) -> Result<Cow<'_, [u8]>, RecordError> {
    Ok(Cow::Borrowed(json.get().as_bytes()))
}

/// Returns the bytes to store for a key or value, and its encoding.
fn decode_datum<'a>(
    what: &'static str,
    raw: Option<DataJson<'a>>,
    json_bytes: JsonEncoder,
) -> Result<Datum<'a>, RecordError> {
    let Some(raw) = raw else {
        return Ok((None, None));
    };
    let kind = match raw.kind.as_deref() {
        Some("BINARY") => DataKind::Binary,
        Some("JSON") => DataKind::Json,
        Some("STRING") => DataKind::String,
        Some("AVRO" | "JSONSCHEMA" | "PROTOBUF") | None => {
            return Err(RecordError::SchemaRegistryRequired);
        }
        Some(other) => {
            let truncated: String = other.chars().take(64).collect();
            let cause = format!("type is '{truncated}', expected BINARY, JSON or STRING");
            return Err(malformed(what, cause));
        }
    };
    if let Some(field) = raw.schema_field() {
        let cause = format!("'{field}' is not used with type {}", kind.name());
        return Err(malformed(what, cause));
    }
    let Some(data) = raw.data else {
        let cause = "it has no 'data'; for a null key or value, send \"data\": null";
        return Err(malformed(what, cause));
    };
    let Some(data) = data else {
        return Ok((None, Some(kind)));
    };
    let bytes = match kind {
        DataKind::Json => json_bytes(data)?,
        DataKind::String => {
            string_bytes(data).ok_or_else(|| malformed(what, "expected a JSON string"))?
        }
        DataKind::Binary => string(data)
            .and_then(|text| decode_base64(&text))
            .map(Cow::Owned)
            .ok_or_else(|| malformed(what, "it is not a base64 string"))?,
    };
    Ok((Some(bytes), Some(kind)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use trimaran_types::PartitionIndex;

    #[test]
    fn each_data_type_is_decoded_to_the_expected_bytes() {
        let parsed = parse_record(
            br#"{"partition_id":3,"headers":[{"name":"h","value":"aGk="},{"name":"h"}],
                "key":{"type":"STRING","data":"k\n"},"value":{"type":"JSON","data":{"a": 1.0}},
                "timestamp":"1970-01-01T00:00:01.000Z"}"#,
        )
        .unwrap();
        let draft = parsed.draft;
        assert_eq!(draft.partition, Some(PartitionIndex(3)));
        assert_eq!(draft.key.as_deref(), Some(&b"k\n"[..]));
        assert_eq!(draft.value.as_deref(), Some(&br#"{"a": 1.0}"#[..]));
        assert_eq!(draft.headers.len(), 2);
        assert_eq!(draft.timestamp.map(|at| at.0), Some(1_000));
        assert_eq!(parsed.key_kind, Some(DataKind::String));
        assert_eq!(parsed.value_kind, Some(DataKind::Json));
        let empty = parse_record(b"{}").unwrap();
        assert_eq!(empty.draft, Draft::default());
        let tombstone =
            parse_record(br#"{"value":{"type":"BINARY","data":null,"schema_id":null}}"#).unwrap();
        assert_eq!(tombstone.draft.value, None);
        let json = parse_record(
            br#"{"key":{"type":"JSON","data":{"id": 1}},"value":{"type":"JSON","data":{"id": 1}}}"#,
        )
        .unwrap();
        assert_eq!(json.draft.key.as_deref(), Some(&br#"{"id":1}"#[..]));
        assert_eq!(json.draft.value.as_deref(), Some(&br#"{"id": 1}"#[..]));
    }

    #[test]
    fn record_errors_are_distinguished_from_stream_errors() {
        for (object, code) in [
            (r#"{"value":{"type":"BINARY","data":"!!"}}"#, 400),
            (r#"{"value":{"type":"BINARY","data":7}}"#, 400),
            (r#"{"value":{"type":"STRING","data":7}}"#, 400),
            (r#"{"value":{"type":"PICTURE","data":7}}"#, 400),
            (r#"{"value":{"type":"AVRO","data":7}}"#, 42206),
            (r#"{"value":{"schema_id":1,"data":7}}"#, 42206),
            (r#"{"value":7}"#, 400),
            (r#"{"colour":7}"#, 422),
            (r#"{"Value":{"type":"JSON","data":1}}"#, 422),
            (r#"{"value":{"type":"JSON","data":1,"Data":2}}"#, 422),
            (r#"{"headers":[{"key":"h"}]}"#, 422),
            (r#"{"value":{"type":"JSON"}}"#, 400),
            (r#"{"value":{"type":"JSON","data":1,"schema_id":5}}"#, 400),
            (r#"{"partition_id":-1}"#, 40402),
            (r#"{"timestamp":"soon"}"#, 400),
            (r#"{"headers":[{"name":"h","value":"%"}]}"#, 400),
        ] {
            match parse_record(object.as_bytes()) {
                Err(BadRecord::Record(error)) => {
                    assert_eq!(error.error_code(), code, "{object}: {error}");
                }
                other => panic!("{object}: {other:?}"),
            }
        }
        for object in [r#"{"a":]}"#, "{7}", r#"{"value":01}"#] {
            assert!(
                matches!(parse_record(object.as_bytes()), Err(BadRecord::Stream(_))),
                "{object}"
            );
        }
    }
}
