//! [`RecordTimes`]: the largest record timestamp of a segment, read from the records instead of the batch headers.
//!
//! Releases that did not validate records stored batches whose maximum timestamp is -1 or too low, and replication
//! copies these batches unchanged. Retention and the minimum compaction lag must not act early on them.
//!
//! No record counts as newer than the last write to its segment. The records are therefore read only if the headers
//! say that a segment is old although it was written recently, for example after a backfill or a replica rebuild.
//! The result is cached, so each byte is read at most once.

use std::collections::BTreeMap;
use std::io;

use trimaran_records::{
    DecompressError, DecompressLimits, RecordBatch, ScanError, TimestampType, scan_records,
};
use trimaran_types::{Offset, Timestamp};

use crate::disk::{DiskFile, OpenMode};
use crate::log::reader::{LogReader, largest_timestamp};
use crate::log::shared::{SegmentView, Shared};
use crate::segment::header_iter::{HeaderIter, HeaderIterError};
use crate::segment::names::SegmentFile;
use crate::segment::open_files::SegmentId;

/// Stands for the timestamps of a batch that cannot be read. Callers replace future times with the write time.
const UNKNOWN: Timestamp = Timestamp(i64::MAX);

/// The scan results of one log.
#[derive(Debug)]
pub(crate) struct RecordTimes {
    /// By the segment's base offset.
    scans: BTreeMap<Offset, Scan>,
    /// The segment that retention is waiting for.
    requested: Option<SegmentView>,
}

impl RecordTimes {
    pub(crate) const fn new() -> Self {
        Self {
            scans: BTreeMap::new(),
            requested: None,
        }
    }
}

/// The result for the first `bytes` of a segment. It is valid until the log is truncated.
#[derive(Debug, Clone, Copy)]
struct Scan {
    id: SegmentId,
    truncations: u64,
    bytes: u64,
    largest: Timestamp,
}

impl Scan {
    /// Continues to `end`, or until about `budget` bytes were read or decompressed.
    fn extend(&mut self, file: &dyn DiskFile, end: u64, mut budget: usize) -> io::Result<()> {
        for placed in HeaderIter::new(file, self.bytes, end) {
            let placed = match placed {
                Ok(placed) => placed,
                Err(HeaderIterError::Io(error)) => return Err(error),
                Err(HeaderIterError::Batch { .. }) => {
                    (self.bytes, self.largest) = (end, UNKNOWN);
                    break;
                }
            };
            let batch_bytes = placed.header.total_bytes();
            if batch_bytes > budget {
                break;
            }
            let scanned = match placed.read(file)? {
                Ok(batch) => scan_batch(&batch, budget),
                Err(_) => Some((UNKNOWN, 0)),
            };
            let Some((largest, plain_bytes)) = scanned else {
                break;
            };
            budget = budget.saturating_sub(plain_bytes.max(batch_bytes));
            self.largest = self.largest.max(largest);
            self.bytes += batch_bytes as u64;
        }
        Ok(())
    }
}

/// The batch's largest timestamp and its uncompressed size; `None` if that size exceeds `budget`.
fn scan_batch(batch: &RecordBatch, budget: usize) -> Option<(Timestamp, usize)> {
    let header = batch.header();
    let mut largest = header.max_timestamp;
    if header.attributes.timestamp_type() == TimestampType::LogAppendTime {
        return Some((largest, 0));
    }
    let bytes_max = DecompressLimits::default().bytes_max.min(budget);
    let scanned = scan_records(batch, &DecompressLimits { bytes_max }, |record| {
        largest = largest.max(record.timestamp);
    });
    match scanned {
        Ok(plain_bytes) => Some((largest, plain_bytes)),
        Err(ScanError::Decompress(DecompressError::TooLarge { .. })) if bytes_max == budget => None,
        Err(_) => Some((UNKNOWN, 0)),
    }
}

impl Shared {
    /// The largest timestamp of the segment's records; `None` if finding it takes more than `budget` bytes of work.
    /// It lies in the future if a batch is unreadable, and is negative if no record has a timestamp.
    pub(crate) fn largest_record_timestamp(
        &self,
        segment: &SegmentView,
        budget: usize,
    ) -> io::Result<Option<Timestamp>> {
        let truncations = self.read().truncations;
        let cached = self.record_times.lock().scans.get(&segment.base).copied();
        let mut scan = cached
            .filter(|scan| scan.id == segment.id && scan.truncations == truncations)
            .unwrap_or(Scan {
                id: segment.id,
                truncations,
                bytes: 0,
                largest: Timestamp(-1),
            });
        if scan.bytes < segment.bytes {
            let file = self.file(segment, SegmentFile::Log, OpenMode::Existing)?;
            scan.extend(file.as_ref(), segment.bytes, budget)?;
            self.cache_scan(segment.base, scan);
        }
        Ok((scan.bytes >= segment.bytes).then_some(scan.largest))
    }

    fn cache_scan(&self, base: Offset, scan: Scan) {
        let segments = self.read().segments.clone();
        let scans = &mut self.record_times.lock().scans;
        scans.retain(|base, _| segments.binary_search_by_key(base, |it| it.base).is_ok());
        scans.insert(base, scan);
    }

    /// Asks for [`LogReader::scan_for_retention`] on this segment, or withdraws the request.
    pub(crate) fn request_record_scan(&self, segment: Option<SegmentView>) {
        self.record_times.lock().requested = segment;
    }

    /// The time from which the minimum compaction lag of a finished segment counts; `None` if it cannot be read now.
    /// May read the whole segment.
    pub(crate) fn compaction_lag_start(
        &self,
        segment: &SegmentView,
        lag_ms: u64,
        now: Timestamp,
    ) -> Option<Timestamp> {
        let by_headers = largest_timestamp(self, segment).ok().flatten()?;
        let file = self.file(segment, SegmentFile::Log, OpenMode::Existing);
        let written = file.ok()?.modified_at().ok()?;
        let is_recent = |time: Timestamp| time.0.saturating_add_unsigned(lag_ms) > now.0;
        let Some(written) = written.filter(|time| is_recent(*time) && !is_recent(by_headers))
        else {
            return Some(by_headers);
        };
        let by_records = self.largest_record_timestamp(segment, usize::MAX).ok()??;
        let is_usable = (0..=now.0).contains(&by_records.0);
        Some(if is_usable { by_records } else { written })
    }
}

impl LogReader {
    /// The base offset of the segment that the last [`Log::apply_retention`](crate::Log::apply_retention) kept only because its record
    /// timestamps have not been read yet.
    pub fn pending_retention_scan(&self) -> Option<Offset> {
        Some(self.shared.record_times.lock().requested?.base)
    }

    /// Reads the record timestamps of that segment, so that the next call of `retain` can decide. It blocks for as
    /// long as it takes to read the segment.
    ///
    /// # Errors
    /// The segment cannot be read now.
    pub fn scan_for_retention(&self) -> io::Result<()> {
        let requested = self.shared.record_times.lock().requested.take();
        if let Some(segment) = requested {
            self.shared.largest_record_timestamp(&segment, usize::MAX)?;
        }
        Ok(())
    }
}
