//! [`EmbeddedFormat`]: the formats of keys and values in the v2 API.

use serde::{Deserialize, Serialize};

/// How keys and values are encoded in JSON.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum EmbeddedFormat {
    /// As base64 strings.
    Binary,
    /// As embedded JSON values.
    Json,
    /// As text strings.
    Text,
    /// As JSON that is decoded with Avro schemas.
    Avro,
    /// As JSON that is stored with the id of a JSON schema.
    JsonSchema,
    /// As JSON that is decoded with Protobuf schemas.
    Protobuf,
}

impl EmbeddedFormat {
    /// All formats.
    pub const ALL: [Self; 6] = [
        Self::Binary,
        Self::Json,
        Self::Text,
        Self::Avro,
        Self::JsonSchema,
        Self::Protobuf,
    ];

    /// Returns whether the format needs the schema registry. Brokers that do not support
    /// `metadata.version` 5 cannot parse such a format.
    pub const fn uses_schemas(self) -> bool {
        matches!(self, Self::Avro | Self::JsonSchema | Self::Protobuf)
    }

    /// Returns the name of the format.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Binary => "binary",
            Self::Json => "json",
            Self::Text => "text",
            Self::Avro => "avro",
            Self::JsonSchema => "jsonschema",
            Self::Protobuf => "protobuf",
        }
    }

    /// Returns the v2 media type of a response with records in this format.
    pub const fn content_type(self) -> &'static str {
        match self {
            Self::Json => "application/vnd.kafka.json.v2+json",
            Self::Binary => "application/vnd.kafka.binary.v2+json",
            Self::Text => "application/vnd.kafka.text.v2+json",
            Self::Avro => "application/vnd.kafka.avro.v2+json",
            Self::JsonSchema => "application/vnd.kafka.jsonschema.v2+json",
            Self::Protobuf => "application/vnd.kafka.protobuf.v2+json",
        }
    }

    /// Returns the v1 media type of a response with records in this format.
    pub const fn content_type_v1(self) -> &'static str {
        match self {
            Self::Json => "application/vnd.kafka.json.v1+json",
            Self::Binary => "application/vnd.kafka.binary.v1+json",
            Self::Text => "application/vnd.kafka.text.v1+json",
            Self::Avro => "application/vnd.kafka.avro.v1+json",
            Self::JsonSchema => "application/vnd.kafka.jsonschema.v1+json",
            Self::Protobuf => "application/vnd.kafka.protobuf.v1+json",
        }
    }
}
