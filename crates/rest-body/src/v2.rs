//! Parses the body of a v2 produce request without copying. JSON values keep their original bytes,
//! and base64 is decoded directly from the body.
//!
//! The whole body is validated before any record is sent, so one invalid record fails the request.

use std::borrow::Cow;
use std::fmt;

use serde::Deserialize;
use serde::de::{self, Deserializer, IgnoredAny, MapAccess, Visitor};
use serde_json::value::RawValue;
use trimaran_api::ApiError;
use trimaran_api::limits::Limit;
use trimaran_types::limits::REQUEST_RECORDS_MAX;
use trimaran_types::schemas::{SchemaId, SchemaType};

use crate::bounded_list::BoundedList;
use crate::header_list::{HeaderList, JsonHeader};
use crate::json_error;
use crate::json_scalar::{
    canonical_json_key, decode_base64, malformed, partition, string, string_bytes, timestamp,
};
use crate::schema_selector::{schema_number, schema_text};
use crate::{
    DataKind, Draft, DraftHeader, RecordError, SchemaSelector, SchemaSource, SubjectSource,
    split_json_value,
};

/// The records of a request body, and their schemas.
#[derive(Debug, Default)]
pub struct ParsedBody<'a> {
    /// The records. A key or value that has a schema is still JSON.
    pub drafts: Vec<Draft<'a>>,
    /// The schema of the keys.
    pub key_schema: Option<SchemaSelector>,
    /// The schema of the values.
    pub value_schema: Option<SchemaSelector>,
}

/// Parses the records of a request body.
///
/// # Errors
/// Returns 400 for malformed JSON, an unexpected structure, or a key or value that is invalid in
/// its format. Returns 413 for an oversized record. Returns 422 for an empty body, no records, too
/// many records, or an unknown field.
pub fn parse_records(body: &[u8], format: DataKind) -> Result<Vec<Draft<'_>>, ApiError> {
    if format == DataKind::Json
        && let Some(drafts) = parse_compact_json(body)
    {
        return Ok(drafts);
    }
    parse_general(body, format)
}

/// Parses a request body in a format with schemas.
///
/// # Errors
/// Fails as [`parse_records`] does. Returns 42201 for keys without a schema, and 42202 for values
/// without one.
pub fn parse_schema_records(
    body: &[u8],
    schema_type: SchemaType,
) -> Result<ParsedBody<'_>, ApiError> {
    let body = parse_body(body)?;
    let selector = |fields: SchemaFields<'_>, text_name, id_name| {
        let selector = fields.into_selector(schema_type, text_name, id_name);
        selector.map_err(|error| error.to_api_error(None))
    };
    let key_schema = selector(body.key_schema, "key_schema", "key_schema_id")?;
    let value_schema = selector(body.value_schema, "value_schema", "value_schema_id")?;
    let missing = |code, field: &str| {
        let message =
            format!("the request has {field}s, but neither {field}_schema nor {field}_schema_id");
        ApiError::new(code, message)
    };
    let mut drafts = Vec::with_capacity(body.records.count);
    for (index, mut record) in body.records.items.into_iter().enumerate() {
        if record.key.is_some() && key_schema.is_none() {
            return Err(missing(42201, "key"));
        }
        if record.value.is_some() && value_schema.is_none() {
            return Err(missing(42202, "value"));
        }
        // The key bypasses canonicalisation, which can change numbers.
        let key = (record.key.take()).map(|key| Cow::Borrowed(key.get().as_bytes()));
        let draft = record.into_draft(DataKind::Json);
        let draft = draft.map_err(|error| error.to_api_error(Some(index)))?;
        drafts.push(Draft { key, ..draft });
    }
    Ok(ParsedBody {
        drafts,
        key_schema,
        value_schema,
    })
}

/// Parses the form that bulk loaders send: no whitespace outside keys and values, and records with
/// an optional `key` followed by `value`. Returns `None` for any other body, valid or not, so that
/// [`parse_general`] reports every error.
fn parse_compact_json(body: &[u8]) -> Option<Vec<Draft<'_>>> {
    const TYPICAL_RECORD_BYTES: usize = 100;
    let mut rest = std::str::from_utf8(body.strip_prefix(b"{\"records\":[")?).ok()?;
    let mut drafts = Vec::with_capacity(REQUEST_RECORDS_MAX.min(rest.len() / TYPICAL_RECORD_BYTES));
    while drafts.len() < REQUEST_RECORDS_MAX {
        let (key, value) = match rest.strip_prefix("{\"key\":") {
            Some(key) => {
                let (key, after_key) = split_json_value(key)?;
                let value = after_key.strip_prefix(",\"value\":")?;
                let key: Option<&RawValue> = serde_json::from_str(key).ok()?;
                (decode_key(key, DataKind::Json).ok()?, value)
            }
            None => (None, rest.strip_prefix("{\"value\":")?),
        };
        let (value, after_value) = split_json_value(value)?;
        drafts.push(Draft {
            key,
            value: (value != "null").then_some(Cow::Borrowed(value.as_bytes())),
            ..Draft::default()
        });
        match after_value.strip_prefix("},") {
            Some(next) => rest = next,
            None => return (after_value == "}]}").then_some(drafts),
        }
    }
    None
}

/// Parses a body in any form, with the errors of [`parse_records`].
fn parse_general(body: &[u8], format: DataKind) -> Result<Vec<Draft<'_>>, ApiError> {
    let records = parse_body(body)?.records.items.into_iter().enumerate();
    records
        .map(|(index, record)| {
            record
                .into_draft(format)
                .map_err(|error| error.to_api_error(Some(index)))
        })
        .collect()
}

/// Parses the structure of a body, and checks the number of its records.
fn parse_body(body: &[u8]) -> Result<Body<'_>, ApiError> {
    json_error::require_non_empty(body)?;
    let body: Body<'_> = serde_json::from_slice(body).map_err(|error| {
        RecordError::from_unknown_field(&error).map_or_else(
            || json_error::invalid_json(&error),
            |record_error| record_error.to_api_error(None),
        )
    })?;
    let count = body.records.count;
    if count == 0 {
        return Err(ApiError::new(
            422,
            "'records' is empty or missing: there is nothing to produce",
        ));
    }
    if count > REQUEST_RECORDS_MAX {
        return Err(ApiError::new(
            422,
            format!("the request has {count} records, the limit is {REQUEST_RECORDS_MAX}"),
        )
        .with_limit(Limit::RequestItems));
    }
    Ok(body)
}

#[derive(Default)]
struct Body<'a> {
    records: Records<'a>,
    key_schema: SchemaFields<'a>,
    value_schema: SchemaFields<'a>,
}

/// The fields of a body that select the schema of its keys or of its values.
#[derive(Default)]
struct SchemaFields<'a> {
    text: Option<&'a RawValue>,
    id: Option<&'a RawValue>,
}

impl SchemaFields<'_> {
    /// The id takes precedence, because clients add it to their requests once they have learned it.
    fn into_selector(
        self,
        schema_type: SchemaType,
        text_name: &'static str,
        id_name: &'static str,
    ) -> Result<Option<SchemaSelector>, RecordError> {
        let source = match (self.id, self.text) {
            (Some(id), _) => {
                SchemaSource::Id(SchemaId(schema_number(id_name, id)?), Some(schema_type))
            }
            (None, Some(text)) => SchemaSource::Text(schema_type, schema_text(text_name, text)?),
            (None, None) => return Ok(None),
        };
        let subject = SubjectSource::TopicSetting;
        Ok(Some(SchemaSelector { subject, source }))
    }
}

type Records<'a> = BoundedList<RecordJson<'a>, REQUEST_RECORDS_MAX>;

#[derive(Default)]
struct RecordJson<'a> {
    key: Option<&'a RawValue>,
    value: Option<&'a RawValue>,
    partition: Option<&'a RawValue>,
    timestamp: Option<&'a RawValue>,
    headers: Option<&'a RawValue>,
    /// The first unknown field of the record.
    unknown_field: Option<String>,
}

/// The allowed fields of a record. The last two are not in Confluent's API, but other REST proxies
/// support them.
const RECORD_FIELDS: &str = "one of `key`, `value`, `partition`, `headers`, `timestamp`";

/// The fields of the body. As in Confluent's API, the schema fields are ignored for formats without
/// a schema; many clients always send them.
#[derive(Deserialize)]
#[serde(field_identifier, rename_all = "snake_case")]
enum BodyField {
    Records,
    KeySchema,
    KeySchemaId,
    ValueSchema,
    ValueSchemaId,
}

#[derive(Deserialize)]
#[serde(field_identifier, rename_all = "snake_case")]
enum RecordField {
    Key,
    Value,
    Partition,
    Timestamp,
    Headers,
    Other(String),
}

impl<'de> Deserialize<'de> for Body<'de> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct BodyVisitor;
        impl<'de> Visitor<'de> for BodyVisitor {
            type Value = Body<'de>;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("an object with 'records'")
            }

            fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Body<'de>, A::Error> {
                let mut records: Option<Records<'de>> = None;
                let mut body = Body::default();
                while let Some(field) = map.next_key()? {
                    match field {
                        BodyField::Records if records.is_some() => {
                            return Err(de::Error::duplicate_field("records"));
                        }
                        BodyField::Records => {
                            records = Some(map.next_value::<Option<_>>()?.unwrap_or_default());
                        }
                        BodyField::KeySchema => body.key_schema.text = map.next_value()?,
                        BodyField::KeySchemaId => body.key_schema.id = map.next_value()?,
                        BodyField::ValueSchema => body.value_schema.text = map.next_value()?,
                        BodyField::ValueSchemaId => body.value_schema.id = map.next_value()?,
                    }
                }
                body.records = records.unwrap_or_default();
                Ok(body)
            }
        }
        deserializer.deserialize_map(BodyVisitor)
    }
}

impl<'de> Deserialize<'de> for RecordJson<'de> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct RecordVisitor;
        impl<'de> Visitor<'de> for RecordVisitor {
            type Value = RecordJson<'de>;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a record: an object with 'value' and optionally 'key'")
            }

            fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<RecordJson<'de>, A::Error> {
                let mut record = RecordJson::default();
                let mut seen = [false; 5];
                while let Some(field) = map.next_key()? {
                    let (slot, index, name) = match field {
                        RecordField::Key => (&mut record.key, 0, "key"),
                        RecordField::Value => (&mut record.value, 1, "value"),
                        RecordField::Partition => (&mut record.partition, 2, "partition"),
                        RecordField::Timestamp => (&mut record.timestamp, 3, "timestamp"),
                        RecordField::Headers => (&mut record.headers, 4, "headers"),
                        RecordField::Other(name) => {
                            map.next_value::<IgnoredAny>()?;
                            record.unknown_field.get_or_insert(name);
                            continue;
                        }
                    };
                    if std::mem::replace(&mut seen[index], true) {
                        return Err(de::Error::duplicate_field(name));
                    }
                    *slot = map.next_value()?;
                }
                Ok(record)
            }
        }
        deserializer.deserialize_map(RecordVisitor)
    }
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct HeaderJson<'a> {
    #[serde(borrow, alias = "name")]
    key: Cow<'a, str>,
    #[serde(borrow, default)]
    value: Option<Cow<'a, str>>,
}

impl<'a> JsonHeader<'a> for HeaderJson<'a> {
    fn into_parts(self) -> (Cow<'a, str>, Option<Cow<'a, str>>) {
        (self.key, self.value)
    }
}

impl<'a> RecordJson<'a> {
    fn into_draft(self, format: DataKind) -> Result<Draft<'a>, RecordError> {
        if let Some(name) = self.unknown_field {
            return Err(RecordError::unknown_field(&name, RECORD_FIELDS));
        }
        Ok(Draft {
            partition: self
                .partition
                .map(|raw| partition("partition", raw))
                .transpose()?,
            key: decode_key(self.key, format)?,
            value: decode_embedded("value", self.value, format)?,
            headers: self
                .headers
                .map(parse_headers)
                .transpose()?
                .unwrap_or_default(),
            timestamp: self.timestamp.map(timestamp).transpose()?,
        })
    }
}

/// Returns the bytes to store for a key. A JSON key is canonicalised.
///
/// # Errors
/// Fails if the key is invalid in `format`, or too large to canonicalise.
pub fn decode_key(
    raw: Option<&RawValue>,
    format: DataKind,
) -> Result<Option<Cow<'_, [u8]>>, RecordError> {
    match (format, raw) {
        (DataKind::Json, Some(raw)) => canonical_json_key(raw).map(Some),
        _ => decode_embedded("key", raw, format),
    }
}

/// Returns the bytes to store for a key or value. JSON is stored exactly as it was sent.
fn decode_embedded<'a>(
    field_name: &'static str,
    raw: Option<&'a RawValue>,
    format: DataKind,
) -> Result<Option<Cow<'a, [u8]>>, RecordError> {
    let Some(raw) = raw else { return Ok(None) };
    let bytes = match format {
        DataKind::Json => Cow::Borrowed(raw.get().as_bytes()),
        DataKind::String => {
            string_bytes(raw).ok_or_else(|| malformed(field_name, "expected a JSON string"))?
        }
        DataKind::Binary => {
            let decoded = string(raw).and_then(|text| decode_base64(&text));
            Cow::Owned(decoded.ok_or_else(|| {
                malformed(
                    field_name,
                    "it is not a base64 string; for JSON values send \
                     Content-Type: application/vnd.kafka.json.v2+json",
                )
            })?)
        }
    };
    Ok(Some(bytes))
}

fn parse_headers(raw: &RawValue) -> Result<Vec<DraftHeader<'_>>, RecordError> {
    let parsed = serde_json::from_str::<HeaderList<'_, HeaderJson<'_>>>(raw.get());
    let headers = parsed.map_err(|error| {
        RecordError::from_unknown_field(&error).unwrap_or_else(|| {
            let cause = "expected an array of objects with 'key' and 'value'";
            malformed(
                "headers",
                format!("{cause}: {}", trimaran_api::describe_json_error(&error)),
            )
        })
    })?;
    headers.into_headers()
}

#[cfg(test)]
#[path = "v2_test.rs"]
mod tests;
