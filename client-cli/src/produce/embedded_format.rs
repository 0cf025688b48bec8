//! [`EmbeddedFormat`]: the encoding of keys and values in REST requests.

use trimaran_rest_body::DataKind;

/// The encoding of keys and values in the REST API. All records of a request share one format.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum EmbeddedFormat {
    /// JSON values, stored as they are written.
    Json,
    /// UTF-8 text, stored without quotes.
    Text,
    /// Any bytes, as base64.
    Binary,
}

impl EmbeddedFormat {
    /// Returns the broker's name for this format.
    pub(super) const fn data_kind(self) -> DataKind {
        match self {
            Self::Json => DataKind::Json,
            Self::Text => DataKind::String,
            Self::Binary => DataKind::Binary,
        }
    }

    /// Returns the content type for this format.
    pub(crate) const fn content_type(self) -> &'static str {
        match self {
            Self::Json => "application/vnd.kafka.json.v2+json",
            Self::Text => "application/vnd.kafka.text.v2+json",
            Self::Binary => "application/vnd.kafka.binary.v2+json",
        }
    }
}
