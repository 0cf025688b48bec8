//! [`IndexPrefix`]: the index entries that are retained when the end of a segment is rescanned, and the position at which that scan starts.
//!
//! The last entry of each index is verified against its batch. The scan resumes at the offset
//! entry, with the time entry as the largest timestamp so far. If either is wrong, no entries are
//! retained. No entries are retained either if the time entry after the prefix is wrong and may have
//! held the largest timestamp.

use std::io;

use trimaran_records::{BATCH_HEADER_BYTES, BatchHeader};
use trimaran_types::{LeaderEpoch, Offset};

use crate::disk::DiskFile;
use crate::segment::header_iter::{HeaderIter, HeaderIterError};
use crate::segment::index::{Indexer, OffsetEntry, TimeEntry};
use crate::segment::scan::ScanStart;

/// The retained index entries, and the batch that the last one points to.
#[derive(Debug)]
pub(crate) struct IndexPrefix {
    pub(crate) offsets: Vec<OffsetEntry>,
    pub(crate) times: Vec<TimeEntry>,
    /// The time entry after the prefix, if there is exactly one. Closing the log adds such an
    /// entry.
    pub(crate) closing: Option<TimeEntry>,
    /// The file position at which the scan starts.
    pub(crate) position: u64,
    /// The base offset of the batch at `position`.
    pub(crate) expected: Offset,
}

impl IndexPrefix {
    /// Returns an empty prefix, so that the scan covers the whole segment.
    pub(crate) const fn empty(base: Offset) -> Self {
        Self {
            offsets: Vec::new(),
            times: Vec::new(),
            closing: None,
            position: 0,
            expected: base,
        }
    }

    /// Returns the start state for scanning the rest of the segment at `base`.
    pub(crate) fn scan_start(&self, base: Offset, latest_epoch: Option<LeaderEpoch>) -> ScanStart {
        ScanStart {
            position: self.position,
            expected: self.expected,
            latest_epoch,
            indexer: Indexer::new(base, self.times.last().copied()),
        }
    }

    /// Selects and verifies the entries for batches below `target` within the first `bytes` of the
    /// segment at `base`.
    pub(crate) fn verified(
        file: &dyn DiskFile,
        base: Offset,
        bytes: u64,
        target: Offset,
        mut offsets: Vec<OffsetEntry>,
        mut times: Vec<TimeEntry>,
    ) -> io::Result<Self> {
        let absolute = |last: u32| base.plus(i64::from(last));
        offsets.truncate(offsets.partition_point(|entry| absolute(entry.last) < target));
        let Some(entry) = offsets.last().copied() else {
            return Ok(Self {
                closing: only(&times),
                ..Self::empty(base)
            });
        };
        let position = u64::from(entry.position);
        if position >= bytes {
            return Ok(Self::empty(base));
        }
        let mut raw = Vec::new();
        file.read_at(position, BATCH_HEADER_BYTES, &mut raw)?;
        let expected = match BatchHeader::parse(&raw) {
            Ok(header)
                if header.last_offset() == absolute(entry.last) && header.base_offset >= base =>
            {
                header.base_offset
            }
            _ => return Ok(Self::empty(base)),
        };
        let later =
            times.split_off(times.partition_point(|time| time.relative_offset <= entry.last));
        // An offset entry implies a time entry, but a power failure may have lost only the time
        // index.
        let is_valid = match times.last().copied() {
            Some(largest) => matches_batch(file, base, bytes, &offsets, largest)?,
            None => false,
        };
        if !is_valid {
            return Ok(Self::empty(base));
        }
        if let Some(next) = later.first()
            && !matches_batch(file, base, bytes, &offsets, *next)?
            && !is_largest_timestamp(file, bytes, base, &offsets, times.last())?
        {
            return Ok(Self::empty(base));
        }
        Ok(Self {
            offsets,
            times,
            closing: only(&later),
            position,
            expected,
        })
    }
}

/// Returns the entry if there is exactly one.
const fn only(entries: &[TimeEntry]) -> Option<TimeEntry> {
    match entries {
        [entry] => Some(*entry),
        _ => None,
    }
}

/// Whether there is a batch that ends with the entry's offset and has its timestamp.
fn matches_batch(
    file: &dyn DiskFile,
    base: Offset,
    bytes: u64,
    offsets: &[OffsetEntry],
    time: TimeEntry,
) -> io::Result<bool> {
    let near = offsets.partition_point(|entry| entry.last <= time.relative_offset);
    let near = near.checked_sub(1).and_then(|at| offsets.get(at));
    let from = near.map_or(0, |entry| u64::from(entry.position));
    let last = base.plus(i64::from(time.relative_offset));
    for positioned in HeaderIter::new(file, from, bytes) {
        match positioned {
            Ok(positioned) if positioned.header.last_offset() < last => {}
            Ok(positioned) => {
                let header = positioned.header;
                return Ok(header.last_offset() == last && header.max_timestamp == time.timestamp);
            }
            Err(HeaderIterError::Io(error)) => return Err(error),
            Err(HeaderIterError::Batch { .. }) => return Ok(false),
        }
    }
    Ok(false)
}

/// Returns whether the verified time entry has the largest timestamp of all batches up to the last
/// offset entry.
fn is_largest_timestamp(
    file: &dyn DiskFile,
    bytes: u64,
    base: Offset,
    offsets: &[OffsetEntry],
    time: Option<&TimeEntry>,
) -> io::Result<bool> {
    let Some(end) = offsets.last() else {
        return Ok(true);
    };
    let at_time =
        |time: &TimeEntry| offsets.partition_point(|entry| entry.last <= time.relative_offset);
    let near = time.map_or(0, at_time).checked_sub(1);
    let near = near.and_then(|at| offsets.get(at));
    let from = near.map_or(0, |entry| u64::from(entry.position));
    let last = base.plus(i64::from(end.last));
    for positioned in HeaderIter::new(file, from, bytes) {
        match positioned {
            Ok(positioned) if positioned.header.last_offset() > last => return Ok(true),
            Ok(positioned)
                if time.is_none_or(|it| positioned.header.max_timestamp > it.timestamp) =>
            {
                return Ok(false);
            }
            Ok(_) => {}
            Err(HeaderIterError::Io(error)) => return Err(error),
            Err(HeaderIterError::Batch { .. }) => return Ok(false),
        }
    }
    Ok(true)
}
