//! A full scan of a segment, which verifies the checksum, offset and epoch of every batch and
//! rebuilds the indexes.

use std::io;

use trimaran_records::{BATCH_HEADER_BYTES, BatchError, BatchHeader, RecordBatch};
use trimaran_types::{LeaderEpoch, Offset};

use crate::disk::DiskFile;
use crate::segment::damage::Damage;
use crate::segment::epochs::{EpochCache, EpochStart};
use crate::segment::index::{Indexer, OffsetEntry, TimeEntry};

const WINDOW_BYTES: usize = 1024 * 1024;

/// The settings for a scan.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ScanRules {
    /// Offsets may have gaps.
    pub compacted: bool,
    /// See `index.interval.bytes`.
    pub index_interval_bytes: u32,
}

/// The position and state from which a scan starts.
#[derive(Debug, Clone)]
pub(crate) struct ScanStart {
    pub position: u64,
    /// Base offset that the first batch must have.
    pub expected: Offset,
    /// The latest epoch before the start position.
    pub latest_epoch: Option<LeaderEpoch>,
    pub indexer: Indexer,
}

/// The result of a scan.
#[derive(Debug)]
pub(crate) struct ScanResult {
    /// New index entries, in order.
    pub offsets: Vec<OffsetEntry>,
    pub times: Vec<TimeEntry>,
    pub indexer: Indexer,
    /// The epochs that start within the scanned range.
    pub epochs: Vec<EpochStart>,
    pub batches: u64,
    /// Whether any scanned batch has a producer id.
    pub has_producers: bool,
    /// The file position after the last valid batch. `end` is the corresponding offset.
    pub position: u64,
    pub end: Offset,
    /// The file position and base offset of the last valid batch.
    pub last: Option<(u64, Offset)>,
    /// The corruption that stopped the scan before the end of the file, if any.
    pub damage: Option<Damage>,
}

/// A buffered window on a file. It never allocates more than the file's size.
struct Window<'a> {
    file: &'a dyn DiskFile,
    end: u64,
    buffer: Vec<u8>,
    at: u64,
}

impl Window<'_> {
    /// Returns the bytes from `position` onwards: at least `expected_bytes` bytes, unless the file
    /// ends first.
    fn bytes_from(&mut self, position: u64, need: usize) -> io::Result<&[u8]> {
        let buffered_offset = |window: &Self| {
            let skip = usize::try_from(position.checked_sub(window.at)?).ok()?;
            (window.buffer.len() >= skip.checked_add(need)?).then_some(skip)
        };
        let skip = match buffered_offset(self) {
            Some(skip) => skip,
            None => {
                self.buffer.clear();
                let read_bytes = need
                    .max(WINDOW_BYTES)
                    .min(remaining_bytes(position, self.end));
                self.file.read_at(position, read_bytes, &mut self.buffer)?;
                self.at = position;
                0
            }
        };
        Ok(&self.buffer[skip..])
    }
}

fn remaining_bytes(position: u64, end: u64) -> usize {
    usize::try_from(end.saturating_sub(position)).unwrap_or(usize::MAX)
}

/// Scans the batches of a file whose length is `bytes`.
pub(crate) fn scan(
    file: &dyn DiskFile,
    bytes: u64,
    start: ScanStart,
    rules: ScanRules,
) -> io::Result<ScanResult> {
    let mut window = Window {
        file,
        end: bytes,
        buffer: Vec::new(),
        at: 0,
    };
    let mut latest_epoch = start.latest_epoch;
    let mut result = ScanResult {
        offsets: Vec::new(),
        times: Vec::new(),
        indexer: start.indexer,
        epochs: Vec::new(),
        batches: 0,
        has_producers: false,
        position: start.position,
        end: start.expected,
        last: None,
        damage: None,
    };
    while result.position < bytes {
        let checked = read_batch(&mut window, result.position, bytes)?
            .and_then(|header| check_order(header, result.end, latest_epoch, rules.compacted));
        let (header, epoch) = match checked {
            Ok(good) => good,
            Err(damage) => {
                result.damage = Some(damage);
                break;
            }
        };
        if latest_epoch != Some(epoch) {
            result.epochs.push(EpochStart {
                epoch,
                start: header.base_offset,
            });
            latest_epoch = Some(epoch);
        }
        let (offsets, times) = (&mut result.offsets, &mut result.times);
        let interval_bytes = rules.index_interval_bytes;
        result
            .indexer
            .on_batch(&header, result.position, interval_bytes, offsets, times);
        result.batches += 1;
        result.has_producers |= header.producer.is_some();
        result.last = Some((result.position, header.base_offset));
        result.position += header.total_bytes() as u64;
        result.end = header.next_offset();
    }
    Ok(result)
}

fn read_batch(
    window: &mut Window<'_>,
    position: u64,
    bytes: u64,
) -> io::Result<Result<BatchHeader, Damage>> {
    let header = match BatchHeader::parse(window.bytes_from(position, BATCH_HEADER_BYTES)?) {
        Ok(header) => header,
        Err(error) => return Ok(Err(error.into())),
    };
    let need = header.total_bytes();
    let have = remaining_bytes(position, bytes);
    if need > have {
        return Ok(Err(BatchError::Truncated {
            actual_bytes: have,
            expected_bytes: need,
        }
        .into()));
    }
    Ok(RecordBatch::verify_first(window.bytes_from(position, need)?).map_err(Damage::from))
}

/// Checks a batch's offset and epoch against the preceding batch.
pub(crate) fn check_order(
    header: BatchHeader,
    expected: Offset,
    latest: Option<LeaderEpoch>,
    compacted: bool,
) -> Result<(BatchHeader, LeaderEpoch), Damage> {
    let actual = header.base_offset;
    if actual < expected || (actual != expected && !compacted) {
        return Err(Damage::OffsetOutOfOrder {
            expected,
            found: actual,
        });
    }
    match header.leader_epoch {
        Some(epoch) if latest.is_none_or(|latest| epoch >= latest) => Ok((header, epoch)),
        actual => Err(Damage::EpochOutOfOrder {
            latest,
            found: actual,
        }),
    }
}

/// Checks a batch's leader epoch against the epoch cache, if the cache covers its offset.
pub(crate) fn check_epoch(header: &BatchHeader, epochs: &EpochCache) -> Result<(), Damage> {
    let actual = header.leader_epoch;
    match epochs.epoch_at(header.base_offset) {
        Some(expected) if actual != Some(expected) => Err(Damage::EpochMismatch {
            expected,
            found: actual,
        }),
        _ => Ok(()),
    }
}

/// Searches from `position` for a valid batch whose base offset is at least `expected`. Such a
/// batch shows that the corruption before it is not a torn tail. Conservatively returns `true` if
/// the search exceeds its budget.
pub(crate) fn has_valid_batch_after(
    file: &dyn DiskFile,
    position: u64,
    bytes: u64,
    expected: Offset,
) -> io::Result<bool> {
    Ok(find_valid_batch(file, position, bytes, expected)? != BatchSearch::NotFound)
}

/// The result of [`find_valid_batch`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum BatchSearch {
    /// A valid batch starts at this position.
    Found(u64),
    NotFound,
    /// The search has exceeded its budget.
    Abandoned,
}

/// Searches from `position` for the first valid batch whose base offset is at least `expected`.
pub(crate) fn find_valid_batch(
    file: &dyn DiskFile,
    position: u64,
    bytes: u64,
    expected: Offset,
) -> io::Result<BatchSearch> {
    // Malicious records can embed any number of fake headers, and each one costs a checksum
    // computation.
    let mut budget = bytes.saturating_mul(4).saturating_add(64 << 20);
    let mut buffer = Vec::new();
    let mut batch_bytes = Vec::new();
    let mut at = position;
    while at.saturating_add(BATCH_HEADER_BYTES as u64) <= bytes {
        buffer.clear();
        file.read_at(
            at,
            WINDOW_BYTES.min(remaining_bytes(at, bytes)),
            &mut buffer,
        )?;
        let Some(candidates) = (buffer.len() + 1).checked_sub(BATCH_HEADER_BYTES) else {
            break;
        };
        for candidate in (0..candidates).filter(|candidate| buffer[candidate + 16] == 2) {
            let Ok(header) = BatchHeader::parse(&buffer[candidate..]) else {
                continue;
            };
            let start = at + candidate as u64;
            let total = header.total_bytes() as u64;
            if header.base_offset < expected
                || header.leader_epoch.is_none()
                || start + total > bytes
            {
                continue;
            }
            let Some(remaining_budget) = budget.checked_sub(total) else {
                return Ok(BatchSearch::Abandoned);
            };
            budget = remaining_budget;
            batch_bytes.clear();
            file.read_at(start, header.total_bytes(), &mut batch_bytes)?;
            if RecordBatch::verify_first(&batch_bytes).is_ok() {
                return Ok(BatchSearch::Found(start));
            }
        }
        if candidates == 0 {
            break;
        }
        at += candidates as u64;
    }
    Ok(BatchSearch::NotFound)
}
