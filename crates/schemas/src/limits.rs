//! Limits that bound the time, memory and stack that one schema or payload can use.

/// Maximum size of a schema's text, in bytes.
pub const SCHEMA_BYTES_MAX: usize = 1 << 20;

/// Maximum nesting depth of Protobuf messages, and of an option's value.
pub const PROTOBUF_DEPTH_MAX: usize = 64;

/// Maximum nesting depth of a JSON Schema's text, in which a nullable object takes four levels.
pub const JSON_SCHEMA_DEPTH_MAX: usize = 256;

/// Maximum nesting depth of an Avro schema's text, in which a nullable record takes four levels.
/// `apache-avro` parses at most 127.
pub const AVRO_DEPTH_MAX: usize = 120;

/// Maximum number of schemas that one schema references, directly or indirectly.
pub const DEPENDENCIES_MAX: usize = 256;

/// Maximum total size of the schemas that one schema references, in bytes.
pub const DEPENDENCY_BYTES_MAX: usize = 8 << 20;

/// Maximum nesting depth of a payload.
pub const DATA_DEPTH_MAX: usize = 100;

/// Maximum size of a payload after its conversion to or from JSON, in bytes.
pub const DECODED_BYTES_MAX: usize = 64 << 20;
