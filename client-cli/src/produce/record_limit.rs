//! [`RecordLimit`]: the size of the largest record that is read from the input. It follows the topic's setting.

use trimaran_api::rest::TopicV2;
use trimaran_types::limits::BATCH_BYTES_MAX;

const MIB: usize = 1024 * 1024;

/// A limit in bytes, at least 1 MiB. It bounds the memory for reading; the broker enforces the exact limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct RecordLimit(usize);

impl Default for RecordLimit {
    fn default() -> Self {
        Self(MIB)
    }
}

impl RecordLimit {
    /// Returns the topic's `max.message.bytes`. If that is unknown, the limit is the largest that any topic can
    /// have.
    pub(super) fn for_topic(topic: Option<&TopicV2>) -> Self {
        let setting = |topic: &TopicV2| {
            let value = topic.configs.get("max.message.bytes")?.as_ref()?;
            value.parse().ok()
        };
        Self::new(topic.and_then(setting).unwrap_or(BATCH_BYTES_MAX))
    }

    pub(super) fn new(bytes: usize) -> Self {
        Self(bytes.clamp(MIB, BATCH_BYTES_MAX))
    }

    /// Returns the maximum size of a record's value, in bytes.
    pub(super) const fn record_bytes(self) -> usize {
        self.0
    }

    /// The longest line or table row, which allows for escapes and base64.
    pub(super) fn line_bytes(self) -> usize {
        (2 * self.0).max(8 * MIB)
    }

    /// The longest JSON value that spans several lines, which allows for indentation.
    pub(super) fn indented_bytes(self) -> usize {
        (4 * self.0).max(32 * MIB)
    }
}
