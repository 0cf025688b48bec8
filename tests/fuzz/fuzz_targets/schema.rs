//! Parses an Avro, Protobuf or JSON schema, and converts an arbitrary payload with it.
//!
//! The first byte of the input selects the schema type. The schema's text follows, then a zero byte
//! and the payload. The payload also serves as a wire prefix, as JSON to encode, and as a second
//! schema for the compatibility check.

#![no_main]

use libfuzzer_sys::fuzz_target;
use serde_json::value::RawValue;
use trimaran_fuzz::memory::with_peak_memory;
use trimaran_schemas::limits::DECODED_BYTES_MAX;
use trimaran_schemas::{Schema, SchemaError, SchemaType, TextFormat, wire};

const SCHEMA_TYPES: [SchemaType; 3] = [SchemaType::Avro, SchemaType::Protobuf, SchemaType::Json];
/// A growing output buffer holds its old and its new allocation, which is twice as large.
const FIXED_BYTES: usize = 4 * DECODED_BYTES_MAX;

fuzz_target!(|data: &[u8]| {
    let Some((selector, rest)) = data.split_first() else {
        return;
    };
    let schema_type = SCHEMA_TYPES[usize::from(*selector) % SCHEMA_TYPES.len()];
    let mut sections = rest.splitn(2, |byte| *byte == 0);
    let text = sections.next().unwrap_or_default();
    let payload = sections.next().unwrap_or_default();
    check_wire(payload);
    let Some(schema) = parse(schema_type, text) else {
        return;
    };
    check_texts(&schema);
    check_payload(&schema, &[], payload);
    if schema_type == SchemaType::Protobuf
        && let Ok((indexes, payload)) = wire::split_message_indexes(payload)
    {
        schema.record_name(&indexes);
        check_payload(&schema, &indexes, payload);
    }
    if let Some(other) = parse(schema_type, payload) {
        schema.incompatibilities(&other);
        other.incompatibilities(&schema);
    }
});

fn parse(schema_type: SchemaType, text: &[u8]) -> Option<Schema> {
    Schema::parse(schema_type, str::from_utf8(text).ok()?, &[]).ok()
}

/// Checks that a prefix that was read is read again in the same way after it has been written.
fn check_wire(bytes: &[u8]) {
    let _ = wire::split_guid(bytes);
    if let Ok((id, rest)) = wire::split_id(bytes)
        && let Ok((indexes, _)) = wire::split_message_indexes(rest)
    {
        let mut prefix = Vec::new();
        wire::write_prefix(id, SchemaType::Protobuf, &indexes, &mut prefix);
        let (written_id, rest) = wire::split_id(&prefix).expect("a written id is valid");
        assert_eq!(written_id, id);
        assert_eq!(wire::split_message_indexes(rest), Ok((indexes, &[][..])));
    }
}

/// Checks that the canonical and normalised texts are fixed points, and that the schema can read
/// its own data.
fn check_texts(schema: &Schema) {
    let reparse = |text: &str| Schema::parse(schema.schema_type(), text, &[]);
    let stored = reparse(schema.canonical_text()).expect("the canonical text is valid");
    assert_eq!(stored.canonical_text(), schema.canonical_text());
    let _ = schema.check_names();
    let _ = schema.check_defaults();
    let _ = schema.formatted_text(TextFormat::Serialized);
    let normalized = schema.normalized_text();
    match reparse(&normalized) {
        Ok(again) => assert_eq!(again.normalized_text(), normalized),
        Err(SchemaError::TooLarge(_)) => {}
        Err(error) => panic!("the normalised text is invalid: {error}"),
    }
    for finding in stored.incompatibilities(schema) {
        assert!(finding.rule.contains("TOO_"), "{finding}");
    }
}

/// Checks that decoding yields JSON, and that encoding yields a valid payload.
fn check_payload(schema: &Schema, indexes: &[u32], payload: &[u8]) {
    let mut json = Vec::new();
    let decoded = with_peak_memory(payload.len(), FIXED_BYTES, || {
        let _ = schema.validate(indexes, payload);
        let _ = schema.decode_readable(indexes, payload, &mut Vec::new());
        schema.decode(indexes, payload, &mut json)
    });
    if decoded.is_ok() {
        serde_json::from_slice::<&RawValue>(&json).expect("a decoded payload is JSON");
    }
    for input in [payload, json.as_slice()] {
        let Ok(input) = str::from_utf8(input) else {
            continue;
        };
        for is_plain in [false, true] {
            let mut encoded = Vec::new();
            let result = match is_plain {
                true => schema.encode_plain(indexes, input, None, &mut encoded),
                false => schema.encode(indexes, input, &mut encoded),
            };
            if result.is_ok() {
                assert_eq!(schema.validate(indexes, &encoded), Ok(()));
            }
        }
    }
}
