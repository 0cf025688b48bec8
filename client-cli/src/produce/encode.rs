//! [`RecordEncoder`]: encodes keys and values with registered schemas, in Confluent's wire format.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use clap::Args;
use serde_json::value::RawValue;
use trimaran_api::rest::schemas::SchemaData;
use trimaran_rest_body::v2::decode_key;
use trimaran_schemas::{Schema, SchemaType, UtcOffset, wire};
use trimaran_types::TopicName;

use super::input::{RecordCallback, StopReason};
use super::{BadLine, DataFormat, Datum, ProduceRecord, RecordRef};
use crate::failure::{Failure, Result};
use crate::output::printable;
use crate::schema::{Registry, SubjectVersion, VersionSelector, optional};

/// The options of `trimaran produce` that select schemas.
#[derive(Debug, Args)]
pub(super) struct SchemaOptions {
    /// Encode values with the latest schema of the subject TOPIC-value, and keys with that of
    /// TOPIC-key if this subject exists. Strings, such as the fields of a table, are converted to
    /// the numbers, booleans, decimals, dates and times that the schema requires.
    #[arg(long)]
    encode: bool,
    /// Encode values with the latest schema of this subject, or with that of SUBJECT:VERSION.
    #[arg(long, value_name = "SUBJECT")]
    value_schema: Option<SubjectVersion>,
    /// Encode keys with the latest schema of this subject, or with that of SUBJECT:VERSION.
    #[arg(long, value_name = "SUBJECT")]
    key_schema: Option<SubjectVersion>,
    /// The top-level Protobuf message of values. Default: the first one in the schema.
    #[arg(long, value_name = "NAME")]
    value_message: Option<String>,
    /// The top-level Protobuf message of keys. Default: the first one in the schema.
    #[arg(long, value_name = "NAME")]
    key_message: Option<String>,
    /// The time zone of Avro timestamps that have none: UTC, or an offset such as +01:00.
    #[arg(long, value_name = "OFFSET", allow_hyphen_values = true)]
    utc_offset: Option<UtcOffset>,
    /// Read Avro's JSON encoding, in which unions are wrapped and a decimal is a string of bytes.
    #[arg(long, conflicts_with = "utc_offset")]
    avro_json: bool,
}

/// Encodes the keys, the values, both or neither.
#[derive(Debug)]
pub(super) struct RecordEncoder {
    key: Option<PartEncoder>,
    value: Option<PartEncoder>,
}

/// Encodes keys or values with one schema.
#[derive(Debug)]
struct PartEncoder {
    id: i32,
    schema: Schema,
    message_indexes: Vec<u32>,
    utc_offset: Option<UtcOffset>,
    is_avro_json: bool,
    /// Whether the input is text, even if it looks like JSON.
    is_text: bool,
    /// The subject and the version, for messages.
    label: String,
}

impl SchemaOptions {
    /// Fetches the selected schemas. It sends no request if there are none.
    pub(super) async fn encoder(
        &self,
        registry: Registry<'_>,
        topic: &TopicName,
        has_text_keys: bool,
    ) -> Result<RecordEncoder> {
        let latest = async |part: &str| {
            let subject = format!("{topic}-{part}");
            let version = registry.version::<SchemaData>(&subject, VersionSelector::Latest, false);
            optional(version.await)
        };
        let value = match &self.value_schema {
            Some(selected) => Some(fetch(registry, selected).await?),
            None if self.encode => Some(latest("value").await?.ok_or_else(|| {
                Failure::failed(format!("subject '{topic}-value' does not exist")).try_next(
                    format!(
                        "trimaran schema register {topic}-value FILE, or --value-schema SUBJECT"
                    ),
                )
            })?),
            None => None,
        };
        let key = match &self.key_schema {
            Some(selected) => Some(fetch(registry, selected).await?),
            None if self.encode => latest("key").await?,
            None => None,
        };
        let mut key = PartEncoder::load(self, registry, key, self.key_message.as_deref()).await?;
        if let Some(key) = &mut key {
            key.is_text = has_text_keys;
        }
        Ok(RecordEncoder {
            key,
            value: PartEncoder::load(self, registry, value, self.value_message.as_deref()).await?,
        })
    }
}

async fn fetch(registry: Registry<'_>, selected: &SubjectVersion) -> Result<SchemaData> {
    let subject = selected.subject.as_str();
    registry.version(subject, selected.version, false).await
}

impl PartEncoder {
    async fn load(
        options: &SchemaOptions,
        registry: Registry<'_>,
        data: Option<SchemaData>,
        message: Option<&str>,
    ) -> Result<Option<Self>> {
        let is_protobuf = (data.as_ref()).is_some_and(|it| it.schema_type == SchemaType::Protobuf);
        if message.is_some() && !is_protobuf {
            let cause = "--value-message and --key-message apply only to a Protobuf schema";
            return Err(Failure::usage(cause)
                .try_next("select one with --encode, --value-schema or --key-schema"));
        }
        let Some(data) = data else {
            return Ok(None);
        };
        let schema = registry.parse(&data).await?;
        let index = message.map(|name| message_index(&schema, name));
        let (subject, version) = (data.subject.unwrap_or_default(), data.version);
        Ok(Some(Self {
            id: data.id,
            is_text: false,
            utc_offset: options.utc_offset,
            is_avro_json: options.avro_json && data.schema_type == SchemaType::Avro,
            schema,
            message_indexes: vec![index.transpose()?.unwrap_or(0)],
            label: format!("{subject}:{}", version.unwrap_or_default()),
        }))
    }

    fn encode_json(&self, json: &str) -> Result<Vec<u8>, String> {
        let (indexes, mut bytes) = (&self.message_indexes, Vec::new());
        wire::write_prefix(self.id, self.schema.schema_type(), indexes, &mut bytes);
        let result = match self.is_avro_json {
            true => self.schema.encode(indexes, json, &mut bytes),
            false => self
                .schema
                .encode_plain(indexes, json, self.utc_offset, &mut bytes),
        };
        match result {
            Ok(()) => Ok(bytes),
            Err(error) => Err(format!("does not match schema {}: {error}", self.label)),
        }
    }

    /// Encodes a key or value that has the form `embedded` in a request of this format.
    fn encode(&self, embedded: &str, format: DataFormat, is_key: bool) -> Result<Vec<u8>, String> {
        // Text is embedded as a JSON string.
        if format != DataFormat::Binary {
            return self.encode_json(embedded);
        }
        // The binary format no longer tells JSON from text.
        let text = String::from_utf8(stored_bytes(embedded, format)?)
            .map_err(|_| "is binary data, which a schema cannot encode".to_owned())?;
        let as_string = || self.encode_json(&serde_json::Value::from(text.as_str()).to_string());
        if serde_json::from_str::<&RawValue>(&text).is_err() {
            return as_string();
        }
        if self.is_text
            && let Ok(bytes) = as_string()
        {
            return Ok(bytes);
        }
        match self.encode_json(&text) {
            // A text key such as 42 is also valid JSON.
            Err(error) if is_key => as_string().map_err(|_| error),
            result => result,
        }
    }
}

/// Returns the index of the top-level message with this full or unqualified name.
fn message_index(schema: &Schema, name: &str) -> Result<u32> {
    let mut names = Vec::new();
    for index in 0_u32.. {
        let Some(full_name) = schema.record_name(&[index]) else {
            break;
        };
        if full_name == name || full_name.rsplit('.').next() == Some(name) {
            return Ok(index);
        }
        names.push(full_name);
    }
    let message = format!("the schema has no top-level message '{name}'");
    Err(Failure::usage(message).try_next(format!("one of these: {}", names.join(", "))))
}

/// Returns the bytes that a broker stores for a value that has the form `embedded` in a request.
fn stored_bytes(embedded: &str, format: DataFormat) -> Result<Vec<u8>, String> {
    let text = || serde_json::from_str::<String>(embedded).ok();
    let bytes = match format {
        DataFormat::Json => Some(embedded.as_bytes().to_vec()),
        DataFormat::Text => text().map(String::into_bytes),
        DataFormat::Binary => text().and_then(|text| STANDARD.decode(text).ok()),
    };
    bytes.ok_or_else(|| "is malformed".to_owned())
}

impl RecordEncoder {
    /// Passes the encoded record to `on_record`. A null key or value stays null. An encoded one
    /// loses its schema header, which would override the id in its prefix.
    pub(super) fn emit(
        &self,
        line: u64,
        record: RecordRef<'_>,
        on_record: &mut RecordCallback<'_>,
    ) -> Result<(), StopReason> {
        if self.key.is_none() && self.value.is_none() {
            return on_record(line, record);
        }
        let bad_line = |part: &'static str, cause: String| {
            let cause = printable(&cause);
            BadLine::NotEncodable { line, part, cause }
        };
        let key = self.key_bytes(record).map_err(|it| bad_line("key", it))?;
        let value = (self.value_bytes(record)).map_err(|it| bad_line("value", it))?;
        let encoded = ProduceRecord::new(key.map(Datum::Bytes), value.map(Datum::Bytes));
        let mut headers = record.headers.to_vec();
        headers.retain(|header| match header.name() {
            wire::KEY_HEADER => self.key.is_none(),
            wire::VALUE_HEADER => self.value.is_none(),
            _ => true,
        });
        let encoded = RecordRef {
            partition: record.partition,
            timestamp: record.timestamp,
            headers: &headers,
            ..encoded.borrowed()
        };
        on_record(line, encoded)
    }

    fn key_bytes(&self, record: RecordRef<'_>) -> Result<Option<Vec<u8>>, String> {
        let Some(key) = record.key.filter(|key| key.get() != "null") else {
            return Ok(None);
        };
        match &self.key {
            Some(encoder) => encoder.encode(key.get(), record.format, true).map(Some),
            // A broker normalises a JSON key, and the key must select the same partition as there.
            None => match decode_key(Some(key), record.format.data_kind()) {
                Ok(bytes) => Ok(bytes.map(std::borrow::Cow::into_owned)),
                Err(error) => Err(format!("is invalid: {error}")),
            },
        }
    }

    fn value_bytes(&self, record: RecordRef<'_>) -> Result<Option<Vec<u8>>, String> {
        match &self.value {
            _ if record.value == "null" => Ok(None),
            Some(encoder) => encoder.encode(record.value, record.format, false).map(Some),
            None => stored_bytes(record.value, record.format).map(Some),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ORDER: &str = r#"{"type":"record","name":"O","fields":[{"name":"n","type":"int"}]}"#;

    fn avro(id: i32, text: &str) -> Option<PartEncoder> {
        Some(PartEncoder {
            is_avro_json: false,
            is_text: false,
            utc_offset: None,
            id,
            schema: Schema::parse(SchemaType::Avro, text, &[]).unwrap(),
            message_indexes: vec![0],
            label: "s:1".to_owned(),
        })
    }

    fn json(text: &str) -> Option<Datum> {
        Some(Datum::json(text, 1).unwrap())
    }

    fn bytes(bytes: &[u8]) -> Option<Datum> {
        Some(Datum::Bytes(bytes.to_vec()))
    }

    fn emit(encoder: &RecordEncoder, record: &ProduceRecord) -> Result<String, StopReason> {
        let mut emitted = String::new();
        encoder.emit(7, record.borrowed(), &mut |_, record| {
            emitted = record.to_json();
            Ok(())
        })?;
        Ok(emitted)
    }

    #[test]
    fn keys_and_values_get_the_prefix_and_tombstones_stay_null() {
        let encoder = RecordEncoder {
            key: avro(1, "\"string\""),
            value: avro(2, ORDER),
        };
        let text_key = || Some(Datum::Text("42".to_owned()));
        for (key, value, expected_value) in [
            (
                json("\"42\""),
                json(r#"{"n":"3"}"#),
                bytes(&[0, 0, 0, 0, 2, 6]),
            ),
            (text_key(), json(r#"{"n":3}"#), bytes(&[0, 0, 0, 0, 2, 6])),
            (text_key(), None, None),
        ] {
            let expected = ProduceRecord::new(bytes(b"\0\0\0\0\x01\x0442"), expected_value);
            let emitted = emit(&encoder, &ProduceRecord::new(key, value));
            assert_eq!(emitted, Ok(expected.borrowed().to_json()));
        }
    }

    #[test]
    fn text_key_that_looks_like_json_stays_a_string() {
        let mut key = avro(1, r#"["string","long"]"#);
        key.as_mut().unwrap().is_text = true;
        let encoder = RecordEncoder { key, value: None };
        for text in ["123", "\"q\""] {
            let record = ProduceRecord::new(Some(Datum::Text(text.to_owned())), json("1"));
            let control = ProduceRecord::new(Some(Datum::json_string(text)), json("1"));
            assert_eq!(emit(&encoder, &record), emit(&encoder, &control), "{text}");
        }
    }

    #[test]
    fn key_without_a_schema_is_stored_as_a_broker_would_store_it() {
        let (key, value) = (None, avro(2, "\"int\""));
        let record = ProduceRecord::new(json(r#"{ "a": 1 }"#), json("3"));
        let expected = ProduceRecord::new(bytes(br#"{"a":1}"#), bytes(&[0, 0, 0, 0, 2, 6]));
        let emitted = emit(&RecordEncoder { key, value }, &record);
        assert_eq!(emitted, Ok(expected.borrowed().to_json()));
    }

    #[test]
    fn only_the_schema_header_of_an_encoded_field_is_dropped() {
        let header = |name: &str| crate::produce::Header::new(name.to_owned(), None);
        let (key, value) = (None, avro(2, "\"int\""));
        let record = ProduceRecord::new(None, json("3"))
            .with_headers([wire::KEY_HEADER, wire::VALUE_HEADER, "a"].map(header));
        let expected = ProduceRecord::new(None, bytes(&[0, 0, 0, 0, 2, 6]))
            .with_headers([wire::KEY_HEADER, "a"].map(header));
        let emitted = emit(&RecordEncoder { key, value }, &record);
        assert_eq!(emitted, Ok(expected.borrowed().to_json()));
    }

    #[test]
    fn mismatch_names_the_line_the_schema_and_the_field() {
        let (key, value) = (None, avro(2, ORDER));
        let record = ProduceRecord::new(None, json(r#"{"n":"x"}"#));
        let Err(StopReason::Bad(bad)) = emit(&RecordEncoder { key, value }, &record) else {
            panic!("the record was accepted");
        };
        let expected = "line 7: the value does not match schema s:1: n: ";
        assert!(bad.to_string().starts_with(expected), "{bad}");
    }

    #[test]
    fn message_is_selected_by_its_full_or_unqualified_name() {
        let text = "syntax = \"proto3\"; package shop; message A {} message B {}";
        let schema = Schema::parse(SchemaType::Protobuf, text, &[]).unwrap();
        assert_eq!(message_index(&schema, "shop.A"), Ok(0));
        assert_eq!(message_index(&schema, "B"), Ok(1));
        let failure = message_index(&schema, "C").unwrap_err();
        assert!(failure.text().ends_with("shop.A, shop.B"));
    }
}
