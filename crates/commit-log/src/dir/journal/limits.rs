//! [`JournalLimits`]: the size of a journal and the conditions for using it.

/// The default size of both halves together, in bytes.
pub const JOURNAL_BYTES_DEFAULT: u64 = 64 * 1024 * 1024;
/// The minimum size of both halves together, which fits a few entries.
pub const JOURNAL_BYTES_MIN: u64 = 1024 * 1024;
/// The maximum size of both halves together. Recovery reads the whole journal.
pub const JOURNAL_BYTES_MAX: u64 = 1024 * 1024 * 1024;

/// The number of logs that must be waiting for a flush before the journal is used. With fewer, it
/// would write every record twice and save almost no syncs.
const LOGS_MIN: usize = 4;

/// The size of a directory's journal, and which flushes use it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct JournalLimits {
    /// The maximum size of each file, in bytes, rounded down to a multiple of 4 KiB.
    pub half_bytes: u64,
    /// A flush of at least this many bytes syncs the segment file instead.
    pub flush_bytes_limit: usize,
    /// Once the journal has made this many of a log's bytes durable, the segment is synced in the background.
    /// Otherwise megabytes would be synced at once when a half of the journal is full, and every flush
    /// would wait for the device meanwhile.
    pub journalled_bytes_max: usize,
    /// The step by which the files are extended, in bytes.
    pub chunk_bytes: u64,
    /// The total bytes that all logs may buffer in memory for the journal.
    pub buffered_bytes_max: usize,
    /// The number of logs, including the flushing one, that must be waiting before a flush uses the
    /// journal.
    pub logs_min: usize,
}

impl JournalLimits {
    /// Returns the limits for a journal of `bytes` in total (`log.journal.bytes`), clamped between
    /// [`JOURNAL_BYTES_MIN`] and [`JOURNAL_BYTES_MAX`]. Returns `None` for 0, which disables the
    /// journal.
    pub fn from_size(bytes: u64) -> Option<Self> {
        (bytes > 0).then(|| Self {
            half_bytes: bytes.clamp(JOURNAL_BYTES_MIN, JOURNAL_BYTES_MAX) / 2,
            flush_bytes_limit: 64 * 1024,
            journalled_bytes_max: 512 * 1024,
            chunk_bytes: 1024 * 1024,
            buffered_bytes_max: 64 * 1024 * 1024,
            logs_min: LOGS_MIN,
        })
    }
}
