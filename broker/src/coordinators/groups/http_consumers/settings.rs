//! [`ConsumerSettings`]: the settings of an HTTP consumer.

use serde::{Deserialize, Serialize};
use trimaran_api::replica::Isolation;

/// The settings of an HTTP consumer, which are fixed at its creation.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ConsumerSettings {
    /// How keys and values are encoded in JSON.
    pub format: RecordFormat,
    /// Where to start in a partition that has no committed offset.
    pub reset: OffsetReset,
    /// Whether processed offsets are committed automatically.
    pub auto_commit: bool,
    /// The number of record bytes that a poll waits for. By default, one record is enough.
    pub fetch_min_bytes: Option<u64>,
    /// How long a poll waits if it has no timeout of its own. The default is one second.
    pub request_timeout_ms: Option<u64>,
    /// The consumer is deleted after this long without a request.
    pub instance_timeout_ms: u64,
    /// The isolation level, which decides whether uncommitted records are visible.
    #[serde(default)]
    pub isolation: Isolation,
}

/// How keys and values are encoded in JSON.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum RecordFormat {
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

impl RecordFormat {
    /// All formats.
    pub(crate) const ALL: [Self; 6] = [
        Self::Binary,
        Self::Json,
        Self::Text,
        Self::Avro,
        Self::JsonSchema,
        Self::Protobuf,
    ];

    /// Returns whether the format needs the schema registry. Brokers that do not support
    /// `metadata.version` 5 cannot parse such a format.
    pub(crate) const fn uses_schemas(self) -> bool {
        matches!(self, Self::Avro | Self::JsonSchema | Self::Protobuf)
    }

    /// Returns the name of the format.
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Binary => "binary",
            Self::Json => "json",
            Self::Text => "text",
            Self::Avro => "avro",
            Self::JsonSchema => "jsonschema",
            Self::Protobuf => "protobuf",
        }
    }
}

/// Where to start in a partition that has no committed offset.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum OffsetReset {
    /// At the log start offset.
    Earliest,
    /// After the last record.
    Latest,
}
