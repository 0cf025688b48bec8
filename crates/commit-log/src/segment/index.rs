//! The two indexes of a segment: offset to file position, and timestamp to offset.
//!
//! The files use Kafka's format: big-endian entries of 8 and 12 bytes, with both fields increasing.
//! They have no checksum, so a reader must check an entry against the batch that it points to. New
//! entries are buffered in memory and written a few hundred at a time, for both indexes together.

use std::io;

use trimaran_records::BatchHeader;
use trimaran_types::{Offset, Timestamp};

use crate::disk::DiskFile;

/// The timestamp value that means "no timestamp".
const NO_TIMESTAMP: Timestamp = Timestamp(-1);

/// One entry of an index file.
pub(crate) trait IndexEntry: Copy + PartialEq {
    /// The encoded size of an entry.
    const BYTES: usize;
    fn encode(self, into: &mut Vec<u8>);
    /// Decodes an entry from exactly [`Self::BYTES`].
    fn decode(bytes: &[u8]) -> Option<Self>;
    /// Returns whether `self` may directly follow `previous`.
    fn follows(self, previous: Self) -> bool;
}

/// A batch's last offset, relative to the segment's base, and where the batch starts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct OffsetEntry {
    pub last: u32,
    pub position: u32,
}

/// The largest timestamp so far, and the last offset of the batch that has it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct TimeEntry {
    pub timestamp: Timestamp,
    pub relative_offset: u32,
}

impl IndexEntry for OffsetEntry {
    const BYTES: usize = 8;

    fn encode(self, into: &mut Vec<u8>) {
        into.extend_from_slice(&self.last.to_be_bytes());
        into.extend_from_slice(&self.position.to_be_bytes());
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        let (relative_offset, position) = bytes.split_first_chunk()?;
        Some(Self {
            last: u32::from_be_bytes(*relative_offset),
            position: u32::from_be_bytes(position.try_into().ok()?),
        })
    }

    fn follows(self, previous: Self) -> bool {
        self.last > previous.last && self.position > previous.position
    }
}

impl IndexEntry for TimeEntry {
    const BYTES: usize = 12;

    fn encode(self, into: &mut Vec<u8>) {
        into.extend_from_slice(&self.timestamp.0.to_be_bytes());
        into.extend_from_slice(&self.relative_offset.to_be_bytes());
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        let (timestamp, relative_offset) = bytes.split_first_chunk()?;
        Some(Self {
            timestamp: Timestamp(i64::from_be_bytes(*timestamp)),
            relative_offset: u32::from_be_bytes(relative_offset.try_into().ok()?),
        })
    }

    fn follows(self, previous: Self) -> bool {
        self.timestamp > previous.timestamp && self.relative_offset > previous.relative_offset
    }
}

/// An index of the active segment: the number of entries in the file, and the entries not yet
/// written.
#[derive(Debug, Clone)]
pub(crate) struct IndexTail<E> {
    pub written: usize,
    pub pending: Vec<E>,
}

impl<E> Default for IndexTail<E> {
    fn default() -> Self {
        Self {
            written: 0,
            pending: Vec::new(),
        }
    }
}

impl<E: IndexEntry> IndexTail<E> {
    /// Returns the size of the index, including pending entries.
    pub(crate) const fn bytes(&self) -> usize {
        (self.written + self.pending.len()) * E::BYTES
    }

    /// Encodes the pending entries in the file format.
    pub(crate) fn encode_pending(&self) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(self.pending.len() * E::BYTES);
        self.pending
            .iter()
            .for_each(|entry| entry.encode(&mut bytes));
        bytes
    }
}

/// Reads the entry with the given zero-based index from an index file.
fn entry_at<E: IndexEntry>(file: &dyn DiskFile, index: usize) -> io::Result<Option<E>> {
    let mut bytes = Vec::with_capacity(E::BYTES);
    file.read_at((index * E::BYTES) as u64, E::BYTES, &mut bytes)?;
    Ok(E::decode(&bytes))
}

/// Binary-searches the first `count` entries for the last one that satisfies `is_at_most`. The
/// predicate must hold for a prefix of the entries.
pub(crate) fn floor_in_file<E: IndexEntry>(
    file: &dyn DiskFile,
    count: usize,
    is_at_most: impl Fn(E) -> bool,
) -> io::Result<Option<E>> {
    Ok(floor_and_next_in_file(file, count, is_at_most)?.0)
}

/// Returns the entry that `floor_in_file` finds, and the entry after it.
pub(crate) fn floor_and_next_in_file<E: IndexEntry>(
    file: &dyn DiskFile,
    count: usize,
    is_at_most: impl Fn(E) -> bool,
) -> io::Result<(Option<E>, Option<E>)> {
    let (mut low, mut high) = (0, count);
    let (mut floor, mut next) = (None, None);
    while low < high {
        let middle = low + (high - low) / 2;
        match entry_at::<E>(file, middle)? {
            Some(entry) if is_at_most(entry) => {
                floor = Some(entry);
                low = middle + 1;
            }
            entry => {
                next = entry;
                high = middle;
            }
        }
    }
    Ok((floor, next))
}

/// Returns the last complete entry of an index file.
pub(crate) fn last_in_file<E: IndexEntry>(file: &dyn DiskFile) -> io::Result<Option<E>> {
    match count_in_file::<E>(file)?.checked_sub(1) {
        Some(index) => entry_at(file, index),
        None => Ok(None),
    }
}

/// Returns the number of complete entries in an index file.
pub(crate) fn count_in_file<E: IndexEntry>(file: &dyn DiskFile) -> io::Result<usize> {
    Ok(usize::try_from(file.bytes()?).unwrap_or(0) / E::BYTES)
}

/// Loads all entries of an index file. Returns `None` if the file exceeds `bytes_max`, ends in a
/// partial entry, or is not increasing.
pub(crate) fn load<E: IndexEntry>(
    file: &dyn DiskFile,
    bytes_max: u64,
) -> io::Result<Option<Vec<E>>> {
    let bytes = file.bytes()?;
    if bytes > bytes_max || bytes % E::BYTES as u64 != 0 {
        return Ok(None);
    }
    let mut raw = Vec::new();
    file.read_at(0, usize::try_from(bytes).unwrap_or(0), &mut raw)?;
    let entries: Vec<E> = raw.chunks_exact(E::BYTES).filter_map(E::decode).collect();
    let is_increasing = entries.windows(2).all(|pair| pair[1].follows(pair[0]));
    Ok(is_increasing.then_some(entries))
}

/// Decides which batches get an index entry. Appends and index rebuilds both use it.
#[derive(Debug, Clone)]
pub(crate) struct Indexer {
    base: Offset,
    bytes_since_entry: u64,
    /// The segment's largest timestamp, and the last offset of the first batch that has it. As in
    /// Kafka, batches without a timestamp (a negative value) are ignored.
    largest: Option<(Timestamp, Offset)>,
    last_time_entry: Option<Timestamp>,
}

impl Indexer {
    /// Creates an indexer for the segment at `base`. It starts either at the first batch, or at the
    /// batch just after `last_time_entry` was created.
    pub(crate) fn new(base: Offset, last_time_entry: Option<TimeEntry>) -> Self {
        Self {
            base,
            bytes_since_entry: 0,
            largest: last_time_entry
                .map(|e| (e.timestamp, base.plus(i64::from(e.relative_offset)))),
            last_time_entry: last_time_entry.map(|e| e.timestamp),
        }
    }

    /// Processes the batch at `position` and pushes any index entries that are due.
    pub(crate) fn on_batch(
        &mut self,
        header: &BatchHeader,
        position: u64,
        interval_bytes: u32,
        offsets: &mut Vec<OffsetEntry>,
        times: &mut Vec<TimeEntry>,
    ) {
        let largest_so_far = self
            .largest
            .map_or(NO_TIMESTAMP, |(timestamp, _)| timestamp);
        if header.max_timestamp > largest_so_far {
            self.largest = Some((header.max_timestamp, header.last_offset()));
        }
        if self.bytes_since_entry > u64::from(interval_bytes)
            && let (Some(relative_offset), Ok(position)) =
                (self.relative(header.last_offset()), u32::try_from(position))
        {
            offsets.push(OffsetEntry {
                last: relative_offset,
                position,
            });
            times.extend(self.take_time_entry());
            self.bytes_since_entry = 0;
        }
        self.bytes_since_entry += header.total_bytes() as u64;
    }

    /// Returns an entry for the largest timestamp, unless the index already has one.
    pub(crate) fn take_time_entry(&mut self) -> Option<TimeEntry> {
        let (timestamp, offset) = self.largest?;
        if self.last_time_entry.is_some_and(|last| last >= timestamp) {
            return None;
        }
        let relative_offset = self.relative(offset)?;
        self.last_time_entry = Some(timestamp);
        Some(TimeEntry {
            timestamp,
            relative_offset,
        })
    }

    /// Returns the largest timestamp so far, or `None` if no record has a timestamp.
    pub(crate) fn largest_timestamp(&self) -> Option<Timestamp> {
        self.largest.map(|(timestamp, _)| timestamp)
    }

    fn relative(&self, offset: Offset) -> Option<u32> {
        u32::try_from(offset.distance_from(self.base)).ok()
    }
}
