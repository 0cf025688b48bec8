//! [`SchemaSelector`]: how a produce request names the schema of a key or value.

use std::sync::Arc;

use serde_json::value::RawValue;
use trimaran_types::schemas::{SchemaId, SchemaType, SchemaVersion, SubjectName};

use crate::RecordError;
use crate::json_scalar::{lenient_text, malformed, string};

/// The schema with which the JSON of a key or value is encoded.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct SchemaSelector {
    /// The subject that has the schema.
    pub subject: SubjectSource,
    /// The schema within the subject.
    pub source: SchemaSource,
}

/// How the subject of a schema is determined.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum SubjectSource {
    /// By the topic's subject name strategy.
    TopicSetting,
    /// By the strategy `TOPIC_NAME`.
    TopicName,
    /// By the strategy `RECORD_NAME`.
    RecordName,
    /// By the strategy `TOPIC_RECORD_NAME`.
    TopicRecordName,
    /// The request names it.
    Named(SubjectName),
}

/// How a schema is selected within its subject.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum SchemaSource {
    /// By its text. The schema is registered if the subject does not have it.
    Text(SchemaType, Arc<str>),
    /// By its id, with the type that the request requires, if any.
    Id(SchemaId, Option<SchemaType>),
    /// By its version.
    Version(SchemaVersion),
    /// The latest version.
    Latest,
}

/// Parses a schema's text. `what` is the field name for error messages.
pub(crate) fn schema_text(what: &'static str, raw: &RawValue) -> Result<Arc<str>, RecordError> {
    let text =
        string(raw).ok_or_else(|| malformed(what, "expected the schema as a JSON string"))?;
    Ok(Arc::from(&*text))
}

/// Parses a schema id or version. `what` is the field name for error messages.
pub(crate) fn schema_number(what: &'static str, raw: &RawValue) -> Result<i32, RecordError> {
    let number = lenient_text(raw).parse();
    number.map_err(|_| malformed(what, "expected a 32-bit integer"))
}
