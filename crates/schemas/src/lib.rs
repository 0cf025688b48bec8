//! Avro, Protobuf and JSON schemas: parsing, canonical text, compatibility, and the conversion of
//! payloads to and from JSON.
//!
//! The crate is pure. It never reads a clock, a file or the network, so the caller resolves
//! references and passes them as [`Dependency`] values. Schemas and payloads are untrusted input,
//! bounded by the [`limits`].

mod avro;
pub mod contract;
mod errors;
mod json;
mod json_text;
pub mod limits;
mod protobuf;
pub mod wire;

pub use avro::UtcOffset;
pub use errors::{DataError, Incompatibility, SchemaError};
pub use json_text::differ_only_in_fractions;
pub use trimaran_types::schemas::{CompatibilityPolicy, SchemaType};

use avro::AvroSchema;
use json::JsonSchema;
use limits::{DEPENDENCIES_MAX, DEPENDENCY_BYTES_MAX, SCHEMA_BYTES_MAX};
use protobuf::ProtobufSchema;

/// A resolved reference to another schema.
///
/// A list of dependencies is transitive, has no repeats, and lists each schema before its users.
#[derive(Clone, Copy, Debug)]
pub struct Dependency<'a> {
    /// The Avro full name, the Protobuf import path or the target of a JSON `$ref`.
    pub name: &'a str,
    /// The text of the referenced schema.
    pub text: &'a str,
}

/// Where the text of a schema comes from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Origin {
    /// It has an id, so records may depend on how an earlier release interpreted it.
    Stored,
    /// A client has sent it without an id.
    Submitted,
}

/// How closely a schema corresponds to a stored one, in ascending order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Equivalence {
    /// The declarations differ.
    Different,
    /// The declarations are equal, but the indexes of nested Protobuf messages differ.
    OtherIndexes,
    /// Those indexes differ only because an earlier release stored the text without its map entries.
    EarlierIndexes,
    /// Only the notation differs.
    Same,
}

/// A notation that the query parameter `format` selects.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TextFormat {
    /// Avro with its referenced types inlined.
    Resolved,
    /// Protobuf as a base64 `FileDescriptorProto`.
    Serialized,
    /// Protobuf without extensions and custom options.
    IgnoreExtensions,
}

/// A parsed schema of any type.
///
/// The parameter `message_indexes` is the path to a Protobuf message; `[0]` and an empty path
/// select the first message. The other schema types ignore it.
#[derive(Debug)]
pub struct Schema(Format);

#[derive(Debug)]
enum Format {
    Avro(Box<AvroSchema>),
    Protobuf(Box<ProtobufSchema>),
    Json(Box<JsonSchema>),
}

impl Schema {
    /// Parses a schema that a registry has stored.
    pub fn parse(
        schema_type: SchemaType,
        text: &str,
        dependencies: &[Dependency<'_>],
    ) -> Result<Self, SchemaError> {
        Self::parse_from(Origin::Stored, schema_type, text, dependencies)
    }

    /// Parses a schema. A leading byte-order mark is ignored.
    pub fn parse_from(
        origin: Origin,
        schema_type: SchemaType,
        text: &str,
        dependencies: &[Dependency<'_>],
    ) -> Result<Self, SchemaError> {
        let text = text.strip_prefix('\u{feff}').unwrap_or(text);
        check_size("the schema", text)?;
        check_dependency_sizes(dependencies)?;
        let schema = Self(match schema_type {
            SchemaType::Avro => Format::Avro(Box::new(AvroSchema::parse(text, dependencies)?)),
            SchemaType::Protobuf => {
                Format::Protobuf(Box::new(ProtobufSchema::parse(text, dependencies, origin)?))
            }
            SchemaType::Json => Format::Json(Box::new(JsonSchema::parse(text, dependencies)?)),
        });
        // The canonical text is stored and parsed again, and it can be longer than the input.
        check_size("the schema's canonical text", schema.canonical_text())?;
        Ok(schema)
    }

    /// Returns the type of the schema.
    pub fn schema_type(&self) -> SchemaType {
        match &self.0 {
            Format::Avro(_) => SchemaType::Avro,
            Format::Protobuf(_) => SchemaType::Protobuf,
            Format::Json(_) => SchemaType::Json,
        }
    }

    /// Returns the text that the registry stores. Parsing it again yields the same text.
    pub fn canonical_text(&self) -> &str {
        match &self.0 {
            Format::Avro(schema) => schema.canonical_text(),
            Format::Protobuf(schema) => schema.canonical_text(),
            Format::Json(schema) => schema.canonical_text(),
        }
    }

    /// Returns the text for `normalize=true`, which removes more differences in notation than the
    /// canonical text does. It can exceed the size limit, so parse it before storing it.
    pub fn normalized_text(&self) -> String {
        match &self.0 {
            Format::Avro(schema) => schema.normalized_text(),
            Format::Protobuf(schema) => schema.normalized_text(),
            Format::Json(schema) => schema.normalized_text(),
        }
    }

    /// Compares this schema with a stored one. Avro's referenced types are compared as if they were
    /// inlined, and the references of the other formats are not compared.
    pub fn equivalence(&self, stored: &Self) -> Equivalence {
        let is_same = match (&self.0, &stored.0) {
            (Format::Protobuf(own), Format::Protobuf(stored)) => return own.equivalence(stored),
            (Format::Avro(own), Format::Avro(stored)) => own
                .inlined_text()
                .is_some_and(|it| Some(it) == stored.inlined_text()),
            (Format::Json(own), Format::Json(stored)) => {
                own.canonical_text() == stored.canonical_text()
            }
            _ => false,
        };
        if is_same {
            Equivalence::Same
        } else {
            Equivalence::Different
        }
    }

    /// Compares only the message indexes with those of a stored schema that has the same types.
    pub fn index_equivalence(&self, stored: &Self) -> Equivalence {
        match (&self.0, &stored.0) {
            (Format::Protobuf(own), Format::Protobuf(stored)) => own.index_equivalence(stored),
            _ => Equivalence::Same,
        }
    }

    /// Checks that the names and namespaces of an Avro schema follow the specification. Parsing is
    /// more lenient, because other registries hold schemas that do not.
    pub fn check_names(&self) -> Result<(), SchemaError> {
        match &self.0 {
            Format::Avro(schema) => schema.check_names(),
            Format::Protobuf(_) | Format::Json(_) => Ok(()),
        }
    }

    /// Checks that each default of an Avro field has the field's type.
    pub fn check_defaults(&self) -> Result<(), SchemaError> {
        match &self.0 {
            Format::Avro(schema) => schema.check_defaults(),
            Format::Protobuf(_) | Format::Json(_) => Ok(()),
        }
    }

    /// Returns the names of the fields of the outermost record, messages or object.
    pub fn top_level_fields(&self) -> Vec<String> {
        match &self.0 {
            Format::Avro(schema) => schema.top_level_fields(),
            Format::Protobuf(schema) => schema.top_level_fields(),
            Format::Json(schema) => schema.top_level_fields(),
        }
    }

    /// Returns the estimated memory of the compiled types, without the texts that they contain.
    pub fn compiled_bytes(&self) -> usize {
        match &self.0 {
            Format::Avro(schema) => schema.compiled_bytes(),
            Format::Protobuf(schema) => schema.compiled_bytes(),
            Format::Json(schema) => schema.compiled_bytes(),
        }
    }

    /// Returns the text in a notation, or `None` if that belongs to another schema type.
    pub fn formatted_text(&self, format: TextFormat) -> Result<Option<String>, SchemaError> {
        match (&self.0, format) {
            (Format::Avro(schema), TextFormat::Resolved) => schema.resolved_text().map(Some),
            (Format::Protobuf(schema), TextFormat::Serialized) => {
                schema.serialized_text().map(Some)
            }
            (Format::Protobuf(schema), TextFormat::IgnoreExtensions) => {
                Ok(Some(schema.text_without_extensions()))
            }
            _ => Ok(None),
        }
    }

    /// Returns the name that the record name strategies use: the Avro full name, the Protobuf
    /// message name or the JSON title.
    pub fn record_name(&self, message_indexes: &[u32]) -> Option<String> {
        match &self.0 {
            Format::Avro(schema) => schema.record_name(),
            Format::Protobuf(schema) => schema.record_name(message_indexes),
            Format::Json(schema) => schema.record_name(),
        }
    }

    /// Returns the reasons why this schema cannot read data written with `writer`. The list is
    /// empty if it can.
    pub fn incompatibilities(&self, writer: &Self) -> Vec<Incompatibility> {
        self.incompatibilities_under(CompatibilityPolicy::Strict, writer)
    }

    /// Returns the incompatibilities that a policy reports. The policy affects only JSON Schema.
    pub fn incompatibilities_under(
        &self,
        policy: CompatibilityPolicy,
        writer: &Self,
    ) -> Vec<Incompatibility> {
        match (&self.0, &writer.0) {
            (Format::Avro(reader), Format::Avro(writer)) => reader.incompatibilities(writer),
            (Format::Protobuf(reader), Format::Protobuf(writer)) => {
                reader.incompatibilities(writer)
            }
            (Format::Json(reader), Format::Json(writer)) => {
                reader.incompatibilities(writer, policy)
            }
            _ => vec![Incompatibility {
                path: String::new(),
                rule: "SCHEMA_TYPE_CHANGED",
                message: "the schemas have different schema types; use another subject".to_owned(),
            }],
        }
    }

    /// Converts JSON, as Confluent's REST Proxy accepts it, and appends the payload without a
    /// prefix. After an error, `out` is unchanged.
    pub fn encode(
        &self,
        message_indexes: &[u32],
        json: &str,
        out: &mut Vec<u8>,
    ) -> Result<(), DataError> {
        append_or_restore(out, |out| match &self.0 {
            Format::Avro(schema) => schema.encode(json, out),
            Format::Protobuf(schema) => schema.encode(message_indexes, json, out),
            Format::Json(schema) => schema.encode(json, out),
        })
    }

    /// Works like [`encode`](Self::encode), but also accepts unwrapped union values, and strings
    /// in place of numbers and booleans, as CSV input supplies them. Avro's logical types have their
    /// readable form, and `utc_offset` applies to timestamps without a time zone.
    pub fn encode_plain(
        &self,
        message_indexes: &[u32],
        json: &str,
        utc_offset: Option<UtcOffset>,
        out: &mut Vec<u8>,
    ) -> Result<(), DataError> {
        append_or_restore(out, |out| match &self.0 {
            Format::Avro(schema) => schema.encode_plain(json, utc_offset, out),
            Format::Protobuf(schema) => schema.encode_plain(message_indexes, json, out),
            Format::Json(schema) => schema.encode_plain(json, out),
        })
    }

    /// Appends a payload without a prefix as JSON, as Confluent's REST Proxy returns it. After an
    /// error, `out` is unchanged.
    pub fn decode(
        &self,
        message_indexes: &[u32],
        payload: &[u8],
        out: &mut Vec<u8>,
    ) -> Result<(), DataError> {
        append_or_restore(out, |out| match &self.0 {
            Format::Avro(schema) => schema.decode(payload, out),
            Format::Protobuf(schema) => schema.decode(message_indexes, payload, out),
            Format::Json(schema) => schema.decode(payload, out),
        })
    }

    /// Works like [`decode`](Self::decode), but shows Avro's decimals, dates, times and UUIDs as text.
    pub fn decode_readable(
        &self,
        message_indexes: &[u32],
        payload: &[u8],
        out: &mut Vec<u8>,
    ) -> Result<(), DataError> {
        match &self.0 {
            Format::Avro(schema) => {
                append_or_restore(out, |out| schema.decode_readable(payload, out))
            }
            Format::Protobuf(_) | Format::Json(_) => self.decode(message_indexes, payload, out),
        }
    }

    /// Checks that a payload without a prefix matches the schema.
    pub fn validate(&self, message_indexes: &[u32], payload: &[u8]) -> Result<(), DataError> {
        match &self.0 {
            Format::Avro(schema) => schema.validate(payload),
            Format::Protobuf(schema) => schema.validate(message_indexes, payload),
            Format::Json(schema) => schema.validate(payload),
        }
    }
}

fn append_or_restore(
    out: &mut Vec<u8>,
    append: impl FnOnce(&mut Vec<u8>) -> Result<(), DataError>,
) -> Result<(), DataError> {
    let length = out.len();
    let result = append(out);
    if result.is_err() {
        out.truncate(length);
    }
    result
}

fn check_size(description: &str, text: &str) -> Result<(), SchemaError> {
    if text.len() > SCHEMA_BYTES_MAX {
        return Err(SchemaError::TooLarge(format!(
            "{description} has {} bytes, but the limit is {SCHEMA_BYTES_MAX}; split it into \
             schemas that reference each other",
            text.len()
        )));
    }
    Ok(())
}

fn check_dependency_sizes(dependencies: &[Dependency<'_>]) -> Result<(), SchemaError> {
    let count = dependencies.len();
    let bytes: usize = dependencies.iter().map(|item| item.text.len()).sum();
    if count > DEPENDENCIES_MAX || bytes > DEPENDENCY_BYTES_MAX {
        return Err(SchemaError::TooLarge(format!(
            "the schema references {count} schemas with {bytes} bytes, but the limits are \
             {DEPENDENCIES_MAX} schemas and {DEPENDENCY_BYTES_MAX} bytes; remove references"
        )));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn byte_order_mark_and_crlf_are_accepted() {
        let text = "\u{feff}{\r\n\"type\": \"string\"\r\n}\r\n";
        let schema = Schema::parse(SchemaType::Avro, text, &[]).unwrap();
        assert_eq!(schema.canonical_text(), "\"string\"");
    }

    #[test]
    fn oversized_schemas_and_reference_lists_are_rejected() {
        let text = format!("\"int\"{}", " ".repeat(SCHEMA_BYTES_MAX));
        let result = Schema::parse(SchemaType::Avro, &text, &[]);
        assert!(matches!(result, Err(SchemaError::TooLarge(_))));
        let dependency = Dependency {
            name: "a",
            text: "\"int\"",
        };
        let dependencies = vec![dependency; DEPENDENCIES_MAX + 1];
        let result = Schema::parse(SchemaType::Avro, "\"int\"", &dependencies);
        assert!(matches!(result, Err(SchemaError::TooLarge(_))));
    }

    #[test]
    fn schemas_of_different_types_are_incompatible() {
        let avro = Schema::parse(SchemaType::Avro, "\"string\"", &[]).unwrap();
        let json = Schema::parse(SchemaType::Json, r#"{"type":"string"}"#, &[]).unwrap();
        assert_eq!(avro.incompatibilities(&json)[0].rule, "SCHEMA_TYPE_CHANGED");
    }

    #[test]
    fn failed_conversion_leaves_the_output_unchanged() {
        let text = r#"{"type":"array","items":"int"}"#;
        let schema = Schema::parse(SchemaType::Avro, text, &[]).unwrap();
        let mut out = vec![7];
        schema.encode(&[], "[1,true]", &mut out).unwrap_err();
        schema.decode(&[], &[4, 2], &mut out).unwrap_err();
        assert_eq!(out, [7]);
    }

    #[test]
    fn json_schema_nests_sixty_nullable_objects() {
        let schema = |innermost: &str| {
            let open =
                r#"{"oneOf":[{"type":"null"},{"type":"object","properties":{"a":"#.repeat(60);
            Schema::parse(
                SchemaType::Json,
                &format!(r#"{open}{{"type":"{innermost}"}}{}"#, "}}]}".repeat(60)),
                &[],
            )
        };
        let (old, new) = (schema("integer").unwrap(), schema("number").unwrap());
        assert_eq!(new.incompatibilities(&old), []);
        assert!(!old.incompatibilities(&new).is_empty());
        let payload = r#"{"a":"#.repeat(60) + "1.5" + &"}".repeat(60);
        assert_eq!(new.validate(&[], payload.as_bytes()), Ok(()));
        assert!(old.validate(&[], payload.as_bytes()).is_err());
        assert!(schema("unknown").is_err());
    }
}
