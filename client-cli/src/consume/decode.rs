//! `trimaran consume --decode`: converts keys and values that name a registered schema to JSON.

use std::collections::HashMap;

use serde_json::value::RawValue;
use trimaran_api::rest::schemas::SchemaData;
use trimaran_schemas::wire::{self, KEY_HEADER, VALUE_HEADER};
use trimaran_schemas::{DataError, Schema, SchemaType};
use trimaran_types::TopicName;
use trimaran_types::schemas::SchemaGuid;

use crate::connection::Connection;
use crate::failure::Result;
use crate::one_line::one_line;
use crate::output::{notice, printable};
use crate::partition_reader::ReadRecord;
use crate::schema::{Registry, optional};

/// The cache is emptied at this size, because arbitrary binary data can look like any schema id.
const CACHED_SCHEMAS_MAX: usize = 1_000;

/// Decodes records, and fetches each schema when it is first needed.
#[derive(Debug)]
pub(super) struct RecordDecoder {
    connection: Connection,
    topic: TopicName,
    /// Whether Avro's logical types are shown as text.
    is_readable: bool,
    /// The schemas of keys and of values. `None` marks a schema that the registry does not have.
    schemas: HashMap<(&'static str, SchemaKey), Option<Schema>>,
    /// The parts that are printed, and so decoded.
    parts: &'static [Part],
    /// The parts for which undecodable data has been reported.
    reported: Vec<Part>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Part {
    Key,
    Value,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum SchemaKey {
    Id(i32),
    Guid(SchemaGuid),
}

/// A key or value, split into the identity of its schema and the rest.
#[derive(Debug)]
struct Framed<'a> {
    schema: SchemaKey,
    /// The rest of the header, if a header identifies the schema. It has the message indexes.
    header_rest: Option<&'a [u8]>,
    data: &'a [u8],
}

impl RecordDecoder {
    pub(super) fn new(
        connection: &Connection,
        topic: &TopicName,
        decodes_keys: bool,
        is_readable: bool,
    ) -> Self {
        Self {
            topic: topic.clone(),
            is_readable,
            connection: connection.starting_at(0),
            schemas: HashMap::new(),
            parts: match decodes_keys {
                true => &[Part::Key, Part::Value],
                false => &[Part::Value],
            },
            reported: Vec::new(),
        }
    }

    /// Replaces the record's key and value with JSON. Data that cannot be decoded is left unchanged.
    ///
    /// # Errors
    /// Fails if the registry is unavailable or denies access.
    pub(super) async fn decode(&mut self, record: &mut ReadRecord) -> Result {
        for &part in self.parts {
            let (name, header_name, data) = match part {
                Part::Key => ("key", KEY_HEADER, &mut record.key),
                Part::Value => ("value", VALUE_HEADER, &mut record.value),
            };
            let header = record.headers.iter().rfind(|(it, _)| it == header_name);
            let header = header.and_then(|(_, value)| value.as_deref());
            let Some(framed) = data.as_deref().and_then(|it| Framed::split(it, header)) else {
                continue;
            };
            let is_readable = self.is_readable;
            let json = match self.schema((name, framed.schema)).await? {
                Some(schema) => framed.to_json(schema, is_readable),
                None => Err(DataError::new("its schema is not registered")),
            };
            match json {
                Ok(json) => {
                    *data = Some(json);
                    // A copy of the decoded record must not claim to have the schema's encoding.
                    record.headers.retain(|(it, _)| it != header_name);
                }
                Err(error) if !self.reported.contains(&part) => {
                    self.reported.push(part);
                    notice(&printable(&format!(
                        "cannot decode the {name} at offset {} of partition {}: {error}; such \
                         {name}s are written unchanged",
                        record.offset, record.partition
                    )));
                }
                Err(_) => {}
            }
        }
        Ok(())
    }

    async fn schema(&mut self, key: (&'static str, SchemaKey)) -> Result<Option<&Schema>> {
        if !self.schemas.contains_key(&key) {
            let subject = format!("{}-{}", self.topic, key.0);
            let schema = Box::pin(fetch(Registry::new(&self.connection), key.1, subject)).await?;
            if self.schemas.len() >= CACHED_SCHEMAS_MAX {
                self.schemas.clear();
            }
            self.schemas.insert(key, schema);
        }
        Ok(self.schemas.get(&key).and_then(Option::as_ref))
    }
}

/// The subject selects the context of an id.
async fn fetch(registry: Registry<'_>, key: SchemaKey, subject: String) -> Result<Option<Schema>> {
    let path = match key {
        SchemaKey::Id(id) => format!("schemas/ids/{id}"),
        SchemaKey::Guid(guid) => format!("schemas/guids/{guid}"),
    };
    let query = [
        ("subject", subject),
        ("referenceFormat", "qualified".to_owned()),
    ];
    let Some(data) = optional(registry.get::<SchemaData>(&path, &query).await)? else {
        return Ok(None);
    };
    registry.parse(&data).await.map(Some)
}

/// Returns the GUID or the id in a schema header, and the rest of the header.
fn split_header(header: &[u8]) -> Option<(SchemaKey, &[u8])> {
    if let Ok((guid, rest)) = wire::split_guid(header) {
        return Some((SchemaKey::Guid(SchemaGuid(guid)), rest));
    }
    let (id, rest) = wire::split_id(header).ok()?;
    Some((SchemaKey::Id(id), rest))
}

impl<'a> Framed<'a> {
    /// Returns `None` if neither the header nor a prefix identifies a schema. The header takes
    /// precedence, as in Confluent's deserialisers.
    fn split(data: &'a [u8], header: Option<&'a [u8]>) -> Option<Self> {
        if let Some((schema, rest)) = header.and_then(split_header) {
            return Some(Self {
                schema,
                header_rest: Some(rest),
                data,
            });
        }
        let (id, data) = wire::split_id(data).ok()?;
        Some(Self {
            schema: SchemaKey::Id(id),
            header_rest: None,
            data,
        })
    }

    /// Returns the payload as one line of JSON.
    fn to_json(&self, schema: &Schema, is_readable: bool) -> Result<Vec<u8>, DataError> {
        let (indexes, payload) = match (schema.schema_type(), self.header_rest) {
            (SchemaType::Protobuf, None) => wire::split_message_indexes(self.data)?,
            (SchemaType::Protobuf, Some(rest)) => (wire::split_message_indexes(rest)?.0, self.data),
            (SchemaType::Avro | SchemaType::Json, _) => (Vec::new(), self.data),
        };
        let mut json = Vec::new();
        let decode = if is_readable {
            Schema::decode_readable
        } else {
            Schema::decode
        };
        decode(schema, &indexes, payload, &mut json)?;
        if schema.schema_type() != SchemaType::Json {
            return Ok(json);
        }
        // The payload of a JSON schema is returned as it is, with any line breaks.
        let value: &RawValue =
            serde_json::from_slice(&json).map_err(|error| DataError::new(error.to_string()))?;
        Ok(one_line(value).get().as_bytes().to_vec())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MESSAGES: &str =
        "syntax = \"proto3\"; message A { int32 a = 1; } message B { int32 b = 1; }";

    fn decode(schema: &Schema, data: &[u8], header: Option<&[u8]>) -> (SchemaKey, String) {
        let framed = Framed::split(data, header).unwrap();
        let json = String::from_utf8(framed.to_json(schema, true).unwrap()).unwrap();
        (framed.schema, json)
    }

    #[test]
    fn message_indexes_follow_the_id_or_the_guid() {
        let schema = Schema::parse(SchemaType::Protobuf, MESSAGES, &[]).unwrap();
        let expected = r#"{"b":5}"#.to_owned();
        let prefixed = decode(&schema, &[0, 0, 0, 0, 7, 2, 2, 8, 5], None);
        assert_eq!(prefixed, (SchemaKey::Id(7), expected.clone()));
        let id_header = [0_u8, 0, 0, 0, 7, 2, 2];
        assert_eq!(decode(&schema, &[8, 5], Some(&id_header)), prefixed);
        let header = [&[1_u8][..], &[9; 16], &[2, 2]].concat();
        let guid = SchemaKey::Guid(SchemaGuid([9; 16]));
        assert_eq!(decode(&schema, &[8, 5], Some(&header)), (guid, expected));
    }

    #[test]
    fn json_payload_becomes_one_line() {
        let schema = Schema::parse(SchemaType::Json, "{}", &[]).unwrap();
        let (_, json) = decode(&schema, b"\0\0\0\0\x01 {\r\n \"a\": \"b c\"\n}\n", None);
        assert_eq!(json, r#"{"a":"b c"}"#);
    }

    #[test]
    fn data_without_a_prefix_names_no_schema() {
        assert!(Framed::split(b"{\"a\":1}", None).is_none());
        assert!(Framed::split(&[0, 0, 1], Some(b"no GUID")).is_none());
    }
}
