//! Types that exist only to generate the schemas of produce request bodies. The handlers parse
//! those bodies directly from the bytes.
//!
//! A test checks that the parsers accept the examples in the description.

#![expect(dead_code, reason = "these types are only used to generate schemas")]

use schemars::JsonSchema;
use serde_json::Value;

const BASE64: &str = "^([A-Za-z0-9+/]{4})*([A-Za-z0-9+/]{2}==|[A-Za-z0-9+/]{3}=)?$";

/// The records to write, with keys and values in the format selected by the body's media type.
#[derive(JsonSchema)]
#[schemars(deny_unknown_fields, inline)]
struct ProduceBody<T> {
    /// Up to 10,000 records. If any record is invalid, none is written.
    #[schemars(length(min = 1, max = 10_000))]
    records: Vec<Record<T>>,
    /// The schema of the keys as a string, which is registered if necessary. The formats without a
    /// schema ignore all schema fields.
    key_schema: Option<Value>,
    /// The id of the keys' schema. It takes precedence over `key_schema`.
    key_schema_id: Option<Value>,
    /// The schema of the values as a string, which is registered if necessary.
    value_schema: Option<Value>,
    /// The id of the values' schema. It takes precedence over `value_schema`.
    value_schema_id: Option<Value>,
}

// Each media type has its own name, because generated clients choose the media type by the type of the body.
#[derive(JsonSchema)]
pub(super) struct JsonRecords(ProduceBody<Json>);
#[derive(JsonSchema)]
pub(super) struct BinaryRecords(ProduceBody<Base64>);
#[derive(JsonSchema)]
pub(super) struct TextRecords(ProduceBody<Text>);
#[derive(JsonSchema)]
pub(super) struct AvroRecords(ProduceBody<Json>);
#[derive(JsonSchema)]
pub(super) struct JsonSchemaRecords(ProduceBody<Json>);
#[derive(JsonSchema)]
pub(super) struct ProtobufRecords(ProduceBody<Json>);

/// One record.
#[derive(JsonSchema)]
#[schemars(deny_unknown_fields, rename = "{T}Record")]
struct Record<T> {
    /// Records with the same key go to the same partition, in order.
    key: Option<T>,
    /// Null is a tombstone: on a compacted topic it deletes the key.
    value: Option<T>,
    /// The target partition. By default it is chosen from the key, or by the broker if there is no
    /// key.
    partition: Option<u32>,
    /// The record timestamp. Defaults to the current time.
    timestamp: Option<Time>,
    /// Record headers, with base64-encoded values.
    headers: Option<Vec<Header>>,
}

/// A header of a record.
#[derive(JsonSchema)]
#[schemars(deny_unknown_fields)]
struct Header {
    /// The header name.
    key: String,
    /// The header value.
    value: Option<Base64>,
}

/// Base64-encoded bytes.
#[derive(JsonSchema)]
#[schemars(inline, extend("contentEncoding" = "base64", "pattern" = BASE64))]
struct Base64(String);

/// Any JSON value.
#[derive(JsonSchema)]
#[schemars(inline)]
struct Json(Value);

/// A string, stored as its UTF-8 bytes.
#[derive(JsonSchema)]
#[schemars(inline)]
struct Text(String);

/// Milliseconds since the Unix epoch, or a date and time such as `2026-01-31T12:00:00Z`.
#[derive(JsonSchema)]
#[schemars(inline, untagged)]
enum Time {
    Milliseconds(#[schemars(range(min = 0, max = 253_402_300_799_999_i64))] i64),
    Text(#[schemars(extend("format" = "date-time"))] String),
}

/// One record of a stream. The request body is a sequence of these JSON objects.
#[derive(JsonSchema)]
#[schemars(deny_unknown_fields)]
pub(super) struct StreamedRecord {
    /// The target partition. By default it is chosen from the key, or by the broker if there is no
    /// key.
    partition_id: Option<u32>,
    /// Record headers, with base64-encoded values.
    headers: Option<Vec<StreamedHeader>>,
    /// Records with the same key go to the same partition, in order.
    key: Option<Datum>,
    /// If absent, the record is a tombstone: on a compacted topic it deletes the key.
    value: Option<Datum>,
    /// The record timestamp. Defaults to the current time.
    timestamp: Option<Time>,
}

/// A batch of records. The response reports the result of each record under its id.
#[derive(JsonSchema)]
#[schemars(deny_unknown_fields)]
pub(super) struct Batch {
    /// Up to 1,000 entries.
    #[schemars(length(min = 1, max = 1_000))]
    entries: Vec<Entry>,
}

/// A record with an id.
#[derive(JsonSchema)]
struct Entry {
    /// An id that is unique within the batch.
    #[schemars(regex(pattern = "^[a-zA-Z0-9_-]{1,80}$"))]
    id: String,
    #[schemars(flatten)]
    record: StreamedRecord,
}

/// A header of a streamed record.
#[derive(JsonSchema)]
#[schemars(deny_unknown_fields)]
struct StreamedHeader {
    /// The header name.
    name: String,
    /// The header value.
    value: Option<Base64>,
}

/// A key or value, with or without a schema.
#[derive(JsonSchema)]
#[schemars(untagged)]
enum Datum {
    Plain(PlainDatum),
    WithSchema(SchemaDatum),
}

/// A key or value that is encoded with a schema. It has either `type` and `schema`, or `schema_id`, or
/// `schema_version`, or none of them for the subject's latest version.
#[derive(JsonSchema)]
#[schemars(deny_unknown_fields)]
struct SchemaDatum {
    /// The type of `schema`.
    #[schemars(rename = "type", regex(pattern = "^(AVRO|JSONSCHEMA|PROTOBUF)$"))]
    kind: Option<String>,
    /// The schema, which is registered if necessary.
    schema: Option<String>,
    /// The id of a schema of the subject.
    schema_id: Option<i32>,
    /// A version of the subject.
    schema_version: Option<i32>,
    /// The subject. By default, the topic's subject name strategy derives it.
    subject: Option<String>,
    /// How to derive the subject, in place of `subject`.
    #[schemars(regex(pattern = "^(TOPIC_NAME|RECORD_NAME|TOPIC_RECORD_NAME)$"))]
    subject_name_strategy: Option<String>,
    /// The data in the JSON form of the schema.
    data: Value,
}

/// A key or value without a schema, tagged with its encoding.
#[derive(JsonSchema)]
#[schemars(tag = "type", content = "data")]
enum PlainDatum {
    /// Any JSON value.
    #[schemars(rename = "JSON")]
    Json(Value),
    /// A string, stored as its UTF-8 bytes.
    #[schemars(rename = "STRING")]
    String(Option<String>),
    /// Base64-encoded bytes.
    #[schemars(rename = "BINARY")]
    Binary(Option<Base64>),
}
