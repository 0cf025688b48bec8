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

/// Placeholder for the timestamps of an unreadable batch. Callers replace a future timestamp with
/// the segment's last write time.
const UNKNOWN_TIMESTAMP: Timestamp = Timestamp(i64::MAX);

/// The cached results of scanning one log's records for their largest timestamps.
#[derive(Debug)]
pub(crate) struct RecordTimes {
    /// The scan results, keyed by segment base offset.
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

/// The scan result for the first `bytes` bytes of a segment. It is valid until the log is
/// truncated.
#[derive(Debug, Clone, Copy)]
struct Scan {
    id: SegmentId,
    truncations: u64,
    bytes: u64,
    largest: Timestamp,
}

impl Scan {
    /// Continues the scan up to file position `end`, or until about `budget` bytes have been read
    /// or decompressed.
    fn extend(&mut self, file: &dyn DiskFile, end: u64, mut budget: usize) -> io::Result<()> {
        for positioned in HeaderIter::new(file, self.bytes, end) {
            let positioned = match positioned {
                Ok(positioned) => positioned,
                Err(HeaderIterError::Io(error)) => return Err(error),
                Err(HeaderIterError::Batch { .. }) => {
                    (self.bytes, self.largest) = (end, UNKNOWN_TIMESTAMP);
                    break;
                }
            };
            let batch_bytes = positioned.header.total_bytes();
            if batch_bytes > budget {
                break;
            }
            let scanned = match positioned.read(file)? {
                Ok(batch) => scan_batch(&batch, budget),
                Err(_) => Some((UNKNOWN_TIMESTAMP, 0)),
            };
            let Some((largest, uncompressed_bytes)) = scanned else {
                break;
            };
            budget = budget.saturating_sub(uncompressed_bytes.max(batch_bytes));
            self.largest = self.largest.max(largest);
            self.bytes += batch_bytes as u64;
        }
        Ok(())
    }
}

/// Returns the batch's largest timestamp and its uncompressed size, or `None` if that size exceeds
/// `budget`.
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
        Ok(uncompressed_bytes) => Some((largest, uncompressed_bytes)),
        Err(ScanError::Decompress(DecompressError::TooLarge { .. })) if bytes_max == budget => None,
        Err(_) => Some((UNKNOWN_TIMESTAMP, 0)),
    }
}

impl Shared {
    /// Returns the largest timestamp of the segment's records, or `None` if finding it requires
    /// reading or decompressing more than `budget` bytes. The timestamp is in the future if a batch
    /// is unreadable, and negative if no record has one.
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

    /// Requests that [`LogReader::scan_for_retention`] scan this segment. `None` cancels the
    /// request.
    pub(crate) fn request_record_scan(&self, segment: Option<SegmentView>) {
        self.record_times.lock().requested = segment;
    }

    /// Returns the time from which the minimum compaction lag of a sealed segment is measured, or
    /// `None` if the segment cannot currently be read. This may read the whole segment.
    pub(crate) fn compaction_lag_start(
        &self,
        segment: &SegmentView,
        lag_ms: u64,
        now: Timestamp,
    ) -> Option<Timestamp> {
        let by_headers = largest_timestamp(self, segment).ok().flatten()?;
        let file = self.file(segment, SegmentFile::Log, OpenMode::Existing);
        let modified_at = file.ok()?.modified_at().ok()?;
        let is_recent = |time: Timestamp| time.0.saturating_add_unsigned(lag_ms) > now.0;
        let Some(modified_at) =
            modified_at.filter(|time| is_recent(*time) && !is_recent(by_headers))
        else {
            return Some(by_headers);
        };
        let by_records = self.largest_record_timestamp(segment, usize::MAX).ok()??;
        let is_usable = (0..=now.0).contains(&by_records.0);
        Some(if is_usable { by_records } else { modified_at })
    }
}

impl LogReader {
    /// Returns the base offset of the segment that the last
    /// [`Log::apply_retention`](crate::Log::apply_retention) retained only because its record
    /// timestamps have not been read yet.
    pub fn pending_retention_scan(&self) -> Option<Offset> {
        Some(self.shared.record_times.lock().requested?.base)
    }

    /// Reads the record timestamps of the segment that retention is waiting for, so that the next
    /// retention check can decide whether to delete it. Blocks until the segment has been read.
    ///
    /// # Errors
    /// Returns the I/O error if the segment cannot be read.
    pub fn scan_for_retention(&self) -> io::Result<()> {
        let requested = self.shared.record_times.lock().requested.take();
        if let Some(segment) = requested {
            self.shared.largest_record_timestamp(&segment, usize::MAX)?;
        }
        Ok(())
    }
}
