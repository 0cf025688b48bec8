//! Parses the strings, numbers, keys and base64 in a record's JSON, in the forms that clients send.

mod base64_text;
mod java_double;
mod json_key;

use std::borrow::Cow;

use serde_json::value::RawValue;
use trimaran_api::time_text;
use trimaran_types::{PartitionIndex, Timestamp};

use crate::RecordError;
pub(crate) use base64_text::decode as decode_base64;
pub use json_key::canonical as canonical_json_key;

/// Creates the error for a malformed field of a record.
pub(crate) fn malformed(what: &'static str, cause: impl Into<String>) -> RecordError {
    RecordError::Malformed {
        what,
        cause: cause.into(),
    }
}

/// Returns the contents of a JSON string, or `None` for any other value. Borrows the text if it has
/// no escapes.
pub(crate) fn string(raw: &RawValue) -> Option<Cow<'_, str>> {
    let inner = raw.get().strip_prefix('"')?.strip_suffix('"')?;
    if inner.as_bytes().contains(&b'\\') {
        return serde_json::from_str(raw.get()).ok().map(Cow::Owned);
    }
    Some(Cow::Borrowed(inner))
}

/// Returns the UTF-8 bytes of a JSON string.
pub(crate) fn string_bytes(raw: &RawValue) -> Option<Cow<'_, [u8]>> {
    Some(match string(raw)? {
        Cow::Borrowed(text) => Cow::Borrowed(text.as_bytes()),
        Cow::Owned(text) => Cow::Owned(text.into_bytes()),
    })
}

/// Returns the text of a number, which may be quoted: some clients, such as those of
/// `kafka-bridge`, send all numbers as strings.
pub(crate) fn lenient_text(raw: &RawValue) -> Cow<'_, str> {
    string(raw).unwrap_or(Cow::Borrowed(raw.get()))
}

/// Parses a partition index. `what` is the field name for error messages.
pub(crate) fn partition(what: &'static str, raw: &RawValue) -> Result<PartitionIndex, RecordError> {
    let number: i64 = lenient_text(raw)
        .parse()
        .map_err(|_| malformed(what, "expected a non-negative integer"))?;
    u32::try_from(number)
        .map(PartitionIndex)
        .map_err(|_| RecordError::InvalidPartitionIndex { number })
}

/// Parses a record timestamp.
pub(crate) fn timestamp(raw: &RawValue) -> Result<Timestamp, RecordError> {
    time_text::parse(&lenient_text(raw)).map_err(|error| malformed("timestamp", error.to_string()))
}
