//! [`SkippedRecord`]: the reason why replay ignored a record.

/// The reason why replay ignored a record.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SkippedRecord {
    /// This release does not know the key's version. The record is left in the log.
    #[error("the key's version {version} is unknown")]
    UnknownKind {
        /// The version in the key.
        version: i16,
    },
    /// The record has a known type but cannot be decoded.
    #[error("{record_type} cannot be read: {reason}")]
    Unreadable {
        /// The record type.
        record_type: &'static str,
        /// The decoding error.
        reason: String,
    },
}
