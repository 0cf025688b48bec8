//! [`RecordLimit`]: the size of the largest record that is read from the input. It follows the topic's setting.

use std::time::Duration;

use trimaran_api::rest::TopicV2;
use trimaran_types::TopicName;
use trimaran_types::limits::BATCH_BYTES_MAX;

use crate::connection::Connection;

const MIB: usize = 1024 * 1024;
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(2);

/// A limit in bytes, at least 1 MiB. It bounds the memory for reading; the broker enforces the exact limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct RecordLimit(usize);

impl Default for RecordLimit {
    fn default() -> Self {
        Self(MIB)
    }
}

impl RecordLimit {
    /// Reads the topic's `max.message.bytes`. If that fails, the limit is the largest that any topic can have, and
    /// the first produce request reports the failure.
    pub(super) async fn fetch_for_topic(connection: &Connection, topic: &TopicName) -> Self {
        let lookup = connection.try_once::<TopicV2>(|http, base| {
            http.get(format!("{base}/topics/{topic}"))
                .timeout(LOOKUP_TIMEOUT)
        });
        let setting = |mut topic: TopicV2| topic.configs.remove("max.message.bytes")??.parse().ok();
        Self::new(
            lookup
                .await
                .ok()
                .and_then(setting)
                .unwrap_or(BATCH_BYTES_MAX),
        )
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
