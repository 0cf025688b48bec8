//! Parses and validates the JSON of one v3 record.

use std::borrow::Cow;

use serde::{Deserialize, Deserializer};
use serde_json::value::RawValue;
use trimaran_types::schemas::{SchemaId, SchemaType, SchemaVersion, SubjectName};

use crate::header_list::{HeaderList, JsonHeader};
use crate::json_error;
use crate::json_scalar::{
    canonical_json_key, decode_base64, malformed, partition, string, string_bytes, timestamp,
};
use crate::schema_selector::{schema_number, schema_text};
use crate::{DataKind, Draft, RecordError, SchemaSelector, SchemaSource, SubjectSource};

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
    /// The schema with which the key's JSON has yet to be encoded.
    pub key_schema: Option<SchemaSelector>,
    /// The schema with which the value's JSON has yet to be encoded.
    pub value_schema: Option<SchemaSelector>,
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

    /// Returns the schema that the fields select. `schema_type` is the parsed `type`.
    fn schema_selector(
        &self,
        what: &'static str,
        schema_type: Option<SchemaType>,
    ) -> Result<SchemaSelector, RecordError> {
        let source = match (
            schema_type,
            self.schema,
            self.schema_id,
            self.schema_version,
        ) {
            (Some(schema_type), Some(text), None, None) => {
                SchemaSource::Text(schema_type, schema_text("schema", text)?)
            }
            (None, None, Some(id), None) => {
                SchemaSource::Id(SchemaId(schema_number("schema_id", id)?), None)
            }
            (None, None, None, Some(version)) => {
                SchemaSource::Version(SchemaVersion(schema_number("schema_version", version)?))
            }
            (None, None, None, None) => SchemaSource::Latest,
            _ => {
                let cause = "send either 'type' with 'schema', or 'schema_id', or \
                             'schema_version', or none of them for the latest version";
                return Err(malformed(what, cause));
            }
        };
        let subject = self.subject_source(what)?;
        Ok(SchemaSelector { subject, source })
    }

    fn subject_source(&self, what: &'static str) -> Result<SubjectSource, RecordError> {
        match (self.subject, self.subject_name_strategy) {
            (None, None) => Ok(SubjectSource::TopicSetting),
            (Some(raw), None) => {
                let name = string(raw).ok_or_else(|| malformed("subject", "expected a string"))?;
                let subject = SubjectName::new(&name).map(SubjectSource::Named);
                subject.map_err(|error| malformed("subject", error.to_string()))
            }
            (None, Some(raw)) => match string(raw).as_deref() {
                Some("TOPIC_NAME") => Ok(SubjectSource::TopicName),
                Some("RECORD_NAME") => Ok(SubjectSource::RecordName),
                Some("TOPIC_RECORD_NAME") => Ok(SubjectSource::TopicRecordName),
                _ => {
                    let cause = "expected TOPIC_NAME, RECORD_NAME or TOPIC_RECORD_NAME";
                    Err(malformed("subject_name_strategy", cause))
                }
            },
            (Some(_), Some(_)) => {
                let cause = "send only one of 'subject' and 'subject_name_strategy'";
                Err(malformed(what, cause))
            }
        }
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
        let (key, key_kind, key_schema) = decode_datum("key", self.key, canonical_json_key)?;
        let (value, value_kind, value_schema) = decode_datum("value", self.value, as_sent)?;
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
            key_schema,
            value_schema,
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

type Datum<'a> = (
    Option<Cow<'a, [u8]>>,
    Option<DataKind>,
    Option<SchemaSelector>,
);

/// Converts a JSON value into the bytes to store.
type JsonEncoder = fn(&RawValue) -> Result<Cow<'_, [u8]>, RecordError>;

/// Returns the JSON exactly as it was sent.
fn as_sent(json: &RawValue) -> Result<Cow<'_, [u8]>, RecordError> {
    Ok(Cow::Borrowed(json.get().as_bytes()))
}

/// Returns the bytes to store for a key or value, its encoding, and its schema.
fn decode_datum<'a>(
    what: &'static str,
    raw: Option<DataJson<'a>>,
    json_bytes: JsonEncoder,
) -> Result<Datum<'a>, RecordError> {
    let Some(raw) = raw else {
        return Ok((None, None, None));
    };
    let with_schema = |schema_type| {
        let selector = raw.schema_selector(what, schema_type);
        selector.map(|selector| (DataKind::Json, Some(selector)))
    };
    let (kind, schema) = match raw.kind.as_deref() {
        Some("BINARY") => (DataKind::Binary, None),
        Some("JSON") => (DataKind::Json, None),
        Some("STRING") => (DataKind::String, None),
        Some("AVRO") => with_schema(Some(SchemaType::Avro))?,
        Some("JSONSCHEMA") => with_schema(Some(SchemaType::Json))?,
        Some("PROTOBUF") => with_schema(Some(SchemaType::Protobuf))?,
        None => with_schema(None)?,
        Some(other) => {
            let cause = format!(
                "type is '{other:.64}', expected BINARY, JSON, STRING, AVRO, JSONSCHEMA or PROTOBUF"
            );
            return Err(malformed(what, cause));
        }
    };
    if let Some(field) = raw.schema_field().filter(|_| schema.is_none()) {
        let cause = format!("'{field}' is not used with type {}", kind.name());
        return Err(malformed(what, cause));
    }
    let Some(data) = raw.data else {
        let cause = "it has no 'data'; for a null key or value, send \"data\": null";
        return Err(malformed(what, cause));
    };
    let Some(data) = data else {
        return Ok((None, Some(kind), schema));
    };
    let bytes = match kind {
        DataKind::Json if schema.is_some() => as_sent(data)?,
        DataKind::Json => json_bytes(data)?,
        DataKind::String => {
            string_bytes(data).ok_or_else(|| malformed(what, "expected a JSON string"))?
        }
        DataKind::Binary => string(data)
            .and_then(|text| decode_base64(&text))
            .map(Cow::Owned)
            .ok_or_else(|| malformed(what, "it is not a base64 string"))?,
    };
    Ok((Some(bytes), Some(kind), schema))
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
    fn schema_fields_select_a_schema_and_a_subject() {
        let named = SubjectSource::Named(SubjectName::new("s").unwrap());
        for (fields, subject, source) in [
            ("", SubjectSource::TopicSetting, SchemaSource::Latest),
            (
                r#""subject":"s","schema_version":2,"#,
                named,
                SchemaSource::Version(SchemaVersion(2)),
            ),
            (
                r#""subject_name_strategy":"RECORD_NAME","schema_id":3,"#,
                SubjectSource::RecordName,
                SchemaSource::Id(SchemaId(3), None),
            ),
            (
                r#""type":"JSONSCHEMA","schema":"{}","#,
                SubjectSource::TopicSetting,
                SchemaSource::Text(SchemaType::Json, "{}".into()),
            ),
        ] {
            let object = format!(r#"{{"key":{{{fields}"data":[1, 2]}}}}"#);
            let parsed = parse_record(object.as_bytes()).unwrap();
            assert_eq!(parsed.key_schema, Some(SchemaSelector { subject, source }));
            assert_eq!(parsed.draft.key.as_deref(), Some(&b"[1, 2]"[..]));
        }
    }

    #[test]
    fn record_errors_are_distinguished_from_stream_errors() {
        for (object, code) in [
            (r#"{"value":{"type":"BINARY","data":"!!"}}"#, 400),
            (r#"{"value":{"type":"BINARY","data":7}}"#, 400),
            (r#"{"value":{"type":"STRING","data":7}}"#, 400),
            (r#"{"value":{"type":"PICTURE","data":7}}"#, 400),
            (r#"{"value":{"type":"AVRO","data":7}}"#, 400),
            (r#"{"value":{"type":"AVRO","schema_id":1,"data":7}}"#, 400),
            (r#"{"value":{"schema":"1","data":7}}"#, 400),
            (r#"{"value":{"subject":"","data":7}}"#, 400),
            (r#"{"value":{"subject_name_strategy":"X","data":7}}"#, 400),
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
