//! [`UnreadScan`]: what lies between a reader's position and the end of a partition.
//!
//! The difference of the two offsets also counts transaction markers, aborted records and records that
//! compaction has removed. A reader that has processed everything would then lag for ever. The scan
//! finds those offsets near the position; further ahead, every offset counts as a record.

use trimaran_records::{RecordBatch, split};
use trimaran_types::replica::{Isolation, ReadQuery};
use trimaran_types::{Offset, Timestamp, TopicIdPartition};

use super::GroupOps;
use super::lag::age_seconds;
use crate::aborted_batches::AbortedBatches;

/// The size of the first read. It doubles for as long as no record is found.
const FIRST_READ_BYTES: usize = 16 * 1024;
const READS_MAX: usize = 9;

/// The result of reading the log from a position.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct UnreadScan {
    /// The offset after the last one that was read.
    end: Offset,
    /// The number of offsets before `end` that have no record for an application.
    pub(crate) empty_offsets: i64,
    /// The timestamp of the first record.
    first_timestamp: Option<Timestamp>,
    /// Whether the scan read only decided transactions, and stopped before the end of the log.
    is_final: bool,
}

impl UnreadScan {
    /// Returns the age of the first unread record in seconds, 0 if there is none before
    /// `high_watermark`, or `None` if the scan did not get that far.
    pub(crate) fn age_seconds(&self, high_watermark: Offset) -> Option<f64> {
        self.first_timestamp
            .map(age_seconds)
            .or((self.end >= high_watermark).then_some(0.0))
    }

    /// Returns whether another scan from the same position is unnecessary.
    pub(super) fn is_current(&self, high_watermark: Offset) -> bool {
        self.is_final || self.end == high_watermark
    }

    fn advance(&mut self, end: Offset, records: i64) {
        self.empty_offsets += (end.distance_from(self.end) - records).max(0);
        self.end = self.end.max(end);
    }

    fn add(&mut self, batch: &RecordBatch, aborted: &AbortedBatches) {
        let header = batch.header();
        let (count, timestamp) = match batch.record_views() {
            _ if header.attributes.is_control() || aborted.contains(header) => (0, None),
            Ok(records) => {
                let mut unread = records
                    .flatten()
                    .filter(|it| it.offset >= self.end)
                    .peekable();
                let timestamp = unread.peek().map(|it| it.timestamp);
                (unread.map(|_| 1).sum(), timestamp)
            }
            // The header of a compressed batch gives a good enough approximation.
            Err(_) => (header.record_count.into(), Some(header.max_timestamp)),
        };
        self.first_timestamp = self.first_timestamp.or(timestamp);
        self.advance(header.next_offset(), count);
    }
}

impl GroupOps {
    /// Reads a partition from `position`. Returns `None` if its leader does not respond.
    pub(crate) async fn scan_unread(
        &self,
        id: TopicIdPartition,
        position: Offset,
    ) -> Option<UnreadScan> {
        let mut scan = UnreadScan {
            end: position,
            empty_offsets: 0,
            first_timestamp: None,
            is_final: false,
        };
        let mut isolation = Isolation::ReadCommitted;
        for attempt in 0..READS_MAX {
            let query = ReadQuery {
                offset: scan.end,
                bytes_max: FIRST_READ_BYTES << attempt,
                bytes_min: 1,
                wait_ms: 0,
                isolation,
            };
            let read = Box::pin(self.router.read(id, query)).await.ok()?;
            if read.bytes.is_empty() {
                scan.advance(read.last_stable, 0);
            }
            let aborted = AbortedBatches::new(&read.aborted);
            for batch in split(read.bytes) {
                scan.add(&batch.ok()?, &aborted);
            }
            scan.is_final = isolation == Isolation::ReadCommitted && scan.end < read.last_stable;
            if scan.first_timestamp.is_some() || scan.end >= read.high_watermark {
                break;
            }
            if scan.end >= read.last_stable {
                isolation = Isolation::ReadUncommitted;
            }
        }
        Some(scan)
    }
}
