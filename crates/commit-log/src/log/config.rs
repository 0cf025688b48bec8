//! [`LogConfig`]: the settings of one log. Each field names the Kafka setting that it implements.

use trimaran_records::TimestampType;
use trimaran_types::limits::{BATCH_BYTES_DEFAULT, BATCH_BYTES_MAX};

/// Settings of one log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LogConfig {
    /// A segment is rolled before it would exceed this size (`segment.bytes`). At most `i32::MAX`,
    /// because indexes store positions in 31 bits.
    pub segment_bytes: u64,
    /// A segment is rolled when its first append reaches this age (`segment.ms`).
    pub segment_ms: u64,
    /// The minimum number of batch bytes between index entries (`index.interval.bytes`).
    pub index_interval_bytes: u32,
    /// The maximum index file size; a segment is rolled when its index is full
    /// (`segment.index.bytes`).
    pub index_bytes_max: u32,
    /// The largest batch that a leader accepts (`max.message.bytes`).
    pub batch_bytes_max: usize,
    /// A flush is due after this many records (`flush.messages`). 1 means before every
    /// acknowledgement, `u64::MAX` never.
    pub flush_messages: u64,
    /// A flush is due after this many milliseconds (`flush.ms`); the owner keeps the timer.
    pub flush_ms: Option<u64>,
    /// The source of record timestamps (`message.timestamp.type`). With `LogAppendTime`, the leader
    /// sets the timestamp of every batch that it appends.
    pub timestamp_type: TimestampType,
    /// A producer's state expires after this much inactivity (`producer.id.expiration.ms`).
    pub producer_id_expiration_ms: u64,
    /// Whether compaction may leave offset gaps (`cleanup.policy` includes `compact`). Once enabled
    /// for a log, this stays enabled.
    pub compacted: bool,
    /// In a compacted log, a segment is also rolled at this age (`max.compaction.lag.ms`), because
    /// the active segment is never cleaned.
    pub compaction_lag_ms_max: u64,
    /// The maximum size of the in-memory cache of the newest batches.
    pub tail_bytes_max: usize,
    /// Each segment rolls up to this much earlier than `segment_ms`, by a varying amount, so that
    /// logs do not all roll at once (`segment.jitter.ms`).
    pub segment_jitter_ms: u64,
    /// Whether time and size retention apply (`cleanup.policy` includes `delete`).
    pub deletes: bool,
    /// Segments whose records are older than this are deleted (`retention.ms`); `None` means no
    /// limit.
    pub retention_ms: Option<u64>,
    /// The oldest segments are deleted as long as the rest holds at least this much
    /// (`retention.bytes`); `None` means no limit.
    pub retention_bytes: Option<u64>,
    /// The delay between renaming a deleted segment's files and removing them
    /// (`file.delete.delay.ms`).
    pub file_delete_delay_ms: u64,
    /// Whether a log with small flushes writes zeros after its data, so that a sync does not have
    /// to extend the file (`preallocate`). In Kafka this setting preallocates a whole segment and
    /// is off by default.
    pub preallocate: bool,
}

impl Default for LogConfig {
    fn default() -> Self {
        Self {
            segment_bytes: 1 << 30,
            segment_ms: 7 * 24 * 60 * 60 * 1000,
            index_interval_bytes: 4096,
            index_bytes_max: 10 * 1024 * 1024,
            batch_bytes_max: BATCH_BYTES_DEFAULT,
            flush_messages: 1,
            flush_ms: None,
            timestamp_type: TimestampType::CreateTime,
            producer_id_expiration_ms: 24 * 60 * 60 * 1000,
            compacted: false,
            compaction_lag_ms_max: u64::MAX,
            tail_bytes_max: 4 * 1024 * 1024,
            segment_jitter_ms: 0,
            deletes: true,
            retention_ms: Some(7 * 24 * 60 * 60 * 1000),
            retention_bytes: None,
            file_delete_delay_ms: 60_000,
            preallocate: true,
        }
    }
}

/// A setting is out of bounds.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{name} is {value}, but must lie between {min} and {max}")]
pub struct InvalidLogConfig {
    /// Kafka's name of the setting.
    pub name: &'static str,
    /// Its value.
    pub value: u64,
    /// The smallest valid value.
    pub min: u64,
    /// The largest valid value.
    pub max: u64,
}

impl LogConfig {
    /// Returns the age at which a segment is rolled.
    pub const fn segment_age_ms_max(&self) -> u64 {
        if self.compacted && self.compaction_lag_ms_max < self.segment_ms {
            self.compaction_lag_ms_max
        } else {
            self.segment_ms
        }
    }

    /// Checks every setting against its bounds.
    ///
    /// # Errors
    /// Returns the first setting that is out of bounds.
    pub fn check(&self) -> Result<(), InvalidLogConfig> {
        BOUNDS
            .iter()
            .try_for_each(|bounds| bounds.check((bounds.get)(self)))
    }

    /// Clamps each out-of-bounds setting to the nearest valid value, and also returns the
    /// violations. Other settings are unchanged, so that an invalid segment size, for example,
    /// cannot affect retention.
    #[must_use]
    pub fn clamped(mut self) -> (Self, Vec<InvalidLogConfig>) {
        let mut violations = Vec::new();
        for bounds in &BOUNDS {
            if let Err(error) = bounds.check((bounds.get)(&self)) {
                (bounds.set)(&mut self, error.value.clamp(bounds.min, bounds.max));
                violations.push(error);
            }
        }
        (self, violations)
    }
}

/// The valid range of a setting.
struct Bounds {
    name: &'static str,
    min: u64,
    max: u64,
    get: fn(&LogConfig) -> u64,
    set: fn(&mut LogConfig, u64),
}

impl Bounds {
    const fn check(&self, value: u64) -> Result<(), InvalidLogConfig> {
        if value < self.min || value > self.max {
            return Err(InvalidLogConfig {
                name: self.name,
                value,
                min: self.min,
                max: self.max,
            });
        }
        Ok(())
    }
}

const POSITION_MAX: u64 = i32::MAX as u64;

const BOUNDS: [Bounds; 6] = [
    Bounds {
        name: "segment.bytes",
        min: 1024,
        max: POSITION_MAX,
        get: |log| log.segment_bytes,
        set: |log, value| log.segment_bytes = value,
    },
    Bounds {
        name: "segment.ms",
        min: 1,
        max: u64::MAX,
        get: |log| log.segment_ms,
        set: |log, value| log.segment_ms = value,
    },
    Bounds {
        name: "segment.index.bytes",
        min: 24,
        max: POSITION_MAX,
        get: |log| u64::from(log.index_bytes_max),
        set: |log, value| log.index_bytes_max = u32::try_from(value).unwrap_or(u32::MAX),
    },
    Bounds {
        name: "max.message.bytes",
        min: 1,
        max: BATCH_BYTES_MAX as u64,
        get: |log| log.batch_bytes_max as u64,
        set: |log, value| log.batch_bytes_max = usize::try_from(value).unwrap_or(usize::MAX),
    },
    Bounds {
        name: "flush.messages",
        min: 1,
        max: u64::MAX,
        get: |log| log.flush_messages,
        set: |log, value| log.flush_messages = value,
    },
    Bounds {
        name: "producer.id.expiration.ms",
        min: 1,
        max: u64::MAX,
        get: |log| log.producer_id_expiration_ms,
        set: |log, value| log.producer_id_expiration_ms = value,
    },
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn defaults_are_valid_and_errors_report_the_bounds() {
        assert_eq!(LogConfig::default().check(), Ok(()));
        let error = LogConfig {
            segment_bytes: 1 << 31,
            ..LogConfig::default()
        }
        .check();
        let name = "segment.bytes";
        let expected = InvalidLogConfig {
            name,
            value: 1 << 31,
            min: 1024,
            max: (1 << 31) - 1,
        };
        assert_eq!(error, Err(expected));
    }

    #[test]
    fn only_out_of_bounds_settings_are_clamped() {
        let valid = LogConfig {
            compacted: true,
            deletes: false,
            retention_ms: None,
            flush_messages: 7,
            ..LogConfig::default()
        };
        assert_eq!(valid.clone().clamped(), (valid.clone(), Vec::new()));
        let (clamped, violations) = LogConfig {
            segment_bytes: 14,
            batch_bytes_max: 0,
            index_bytes_max: u32::MAX,
            ..valid
        }
        .clamped();
        let names: Vec<_> = violations.iter().map(|error| error.name).collect();
        let expected = ["segment.bytes", "segment.index.bytes", "max.message.bytes"];
        assert_eq!(names, expected);
        let expected = LogConfig {
            segment_bytes: 1024,
            batch_bytes_max: 1,
            index_bytes_max: i32::MAX.unsigned_abs(),
            ..valid
        };
        assert_eq!(clamped, expected);
        assert_eq!(clamped.check(), Ok(()));
    }
}
