//! [`ConsumerSettings`]: the settings of an HTTP consumer.

use std::num::NonZeroUsize;

use serde::{Deserialize, Serialize};
use trimaran_api::replica::Isolation;
use trimaran_api::rest::EmbeddedFormat;

/// The settings of an HTTP consumer, which are fixed at its creation.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ConsumerSettings {
    /// How values are encoded in JSON, and keys too unless they have a format of their own.
    pub format: EmbeddedFormat,
    /// How keys are encoded in JSON.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key_format: Option<EmbeddedFormat>,
    /// The maximum number of records of a poll that has no limit of its own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub poll_records_max: Option<NonZeroUsize>,
    /// How long a partition that must move waits for the consumer's next poll or commit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hand_over_timeout_ms: Option<u64>,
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

impl ConsumerSettings {
    /// Returns the names of the settings that have other values in `other`.
    pub(super) fn differences(&self, other: &Self) -> Vec<&'static str> {
        let key_format = |settings: &Self| settings.key_format.unwrap_or(settings.format);
        let comparisons = [
            ("format", self.format == other.format),
            ("key.format", key_format(self) == key_format(other)),
            (
                "max.poll.records",
                self.poll_records_max == other.poll_records_max,
            ),
            (
                "max.poll.interval.ms",
                self.hand_over_timeout_ms == other.hand_over_timeout_ms,
            ),
            ("auto.offset.reset", self.reset == other.reset),
            ("auto.commit.enable", self.auto_commit == other.auto_commit),
            (
                "fetch.min.bytes",
                self.fetch_min_bytes == other.fetch_min_bytes,
            ),
            (
                "consumer.request.timeout.ms",
                self.request_timeout_ms == other.request_timeout_ms,
            ),
            (
                "consumer.instance.timeout.ms",
                self.instance_timeout_ms == other.instance_timeout_ms,
            ),
            ("isolation.level", self.isolation == other.isolation),
        ];
        comparisons
            .into_iter()
            .filter_map(|(name, is_equal)| (!is_equal).then_some(name))
            .collect()
    }
}

/// Where to start in a partition that has no committed offset.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum OffsetReset {
    /// At the log start offset.
    Earliest,
    /// After the last record.
    Latest,
}
