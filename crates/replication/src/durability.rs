//! [`Durability`]: which of a replica's positions counts for the high watermark.

use trimaran_types::Offset;

/// The condition under which a record counts as replicated to a replica.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Durability {
    /// The record is on the replica's disk. This is the default, `flush.messages=1`.
    Synced,
    /// The replica has written the record, possibly only to the page cache, as in Kafka.
    Written,
}

impl Durability {
    /// Returns the offset that counts towards the high watermark: the flushed end offset or the log
    /// end offset.
    pub fn effective_end(self, flushed_end: Offset, log_end: Offset) -> Offset {
        match self {
            Self::Synced => flushed_end.min(log_end),
            Self::Written => log_end,
        }
    }
}
