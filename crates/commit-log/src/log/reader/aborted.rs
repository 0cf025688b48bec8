//! Finds the aborted transactions that overlap an offset range.
//!
//! Entries are in marker order. The search starts at the segment of the first offset, and stops at
//! an entry whose last stable offset is at or beyond the end of the range, because no later
//! transaction can start within it (`TransactionIndex.java`). Only segments with a recorded index
//! are searched, and their files must exist.
//!
//! A file that is read completely is verified against its checksum. That applies to small files,
//! and to all files that the cleaner reads, because it removes records based on them. In larger
//! files, which were verified at startup, a reader reads only the entries that it needs.

use std::sync::Arc;

use trimaran_types::Offset;

use super::ReadError;
use crate::disk::{DiskFile, OpenMode};
use crate::log::shared::{SegmentView, Shared};
use crate::segment::aborted::{AbortedTransaction, TxnIndexChecksum};
use crate::segment::damage::Damage;
use crate::segment::index::IndexEntry;
use crate::segment::names::SegmentFile;

/// The number of entries per read.
const CHUNK: usize = 256;

/// Files with up to this many entries (68 KiB) are always read completely.
const WHOLE_ENTRIES_MAX: usize = 8 * CHUNK;

/// The maximum number of attempts for a search that races with truncations.
const ATTEMPTS_MAX: u32 = 100;

/// A snapshot of the indexes to search, taken under the lock.
struct SearchPlan {
    generation: u64,
    /// The segments that have an index file, oldest first, with its checksum.
    files: Vec<(SegmentView, TxnIndexChecksum)>,
    /// The entries not yet written to a file.
    pending: Vec<AbortedTransaction>,
}

impl SearchPlan {
    fn new(shared: &Shared, hidden_from: Option<Offset>, from: Offset) -> Self {
        let state = shared.read();
        // Data below the log start offset was deleted, but may partly remain on disk.
        let from = from.max(state.readable_start(hidden_from));
        let first = state
            .segments
            .partition_point(|segment| segment.base <= from)
            .saturating_sub(1);
        let active = state.segments.len() - 1;
        let has_file = |(at, view): (usize, &SegmentView)| {
            let sum = match at == active {
                true => state.aborted.written,
                false => *state.sealed_txn_checksums.get(&view.base)?,
            };
            (sum.entries > 0).then_some((*view, sum))
        };
        Self {
            generation: state.generation,
            files: state
                .segments
                .iter()
                .enumerate()
                .skip(first)
                .filter_map(has_file)
                .collect(),
            pending: state.aborted.pending.clone(),
        }
    }
}

/// Returns the aborted transactions that have records or a marker in `from..before`, in marker
/// order.
///
/// # Errors
/// Fails if an index is corrupt, or on an I/O error.
pub(crate) fn aborted_between(
    shared: &Shared,
    hidden_from: Option<Offset>,
    from: Offset,
    before: Offset,
) -> Result<Vec<AbortedTransaction>, ReadError> {
    for _ in 0..ATTEMPTS_MAX {
        let plan = SearchPlan::new(shared, hidden_from, from);
        if shared.is_retired() {
            break;
        }
        let generation = plan.generation;
        let result = search(shared, plan, from, before);
        if shared.read().generation == generation {
            return result;
        }
    }
    Err(ReadError::Truncating)
}

fn search(
    shared: &Shared,
    plan: SearchPlan,
    from: Offset,
    before: Offset,
) -> Result<Vec<AbortedTransaction>, ReadError> {
    let mut matching = Vec::new();
    // Collects an overlapping entry, and returns whether the search can stop.
    let mut collect_entry = |entry: &AbortedTransaction| {
        if entry.last >= from && entry.first < before {
            matching.push(*entry);
        }
        entry.last_stable >= before
    };
    let mut is_done = false;
    for (segment, sum) in plan.files {
        let mut entries = TxnIndexReader::open(shared, &segment, sum)?;
        // The cleaner searches from offset 0, so it always verifies the checksum.
        if sum.entries > WHOLE_ENTRIES_MAX && from > Offset::ZERO {
            entries.skip_before(from)?;
        }
        while (!is_done || entries.verifies_checksum())
            && let Some(chunk) = entries.next_chunk()?
        {
            is_done = is_done || chunk.iter().any(&mut collect_entry);
        }
        if is_done {
            break;
        }
    }
    let mut pending = plan.pending.iter();
    while !is_done && let Some(entry) = pending.next() {
        is_done = collect_entry(entry);
    }
    Ok(matching)
}

/// Reads the entries of one transaction index.
struct TxnIndexReader<'a> {
    shared: &'a Shared,
    base: Offset,
    file: Arc<dyn DiskFile>,
    at: usize,
    /// The expected entry count and checksum.
    sum: TxnIndexChecksum,
    /// The checksum of the entries read so far, or `None` if some were skipped.
    running_checksum: Option<TxnIndexChecksum>,
}

impl<'a> TxnIndexReader<'a> {
    fn open(
        shared: &'a Shared,
        segment: &SegmentView,
        sum: TxnIndexChecksum,
    ) -> Result<Self, ReadError> {
        let opened = shared.file(segment, SegmentFile::TxnIndex, OpenMode::Existing);
        let file = opened.map_err(|source| ReadError::Io {
            path: shared.path(SegmentFile::TxnIndex, segment.base),
            source,
        })?;
        Ok(Self {
            shared,
            base: segment.base,
            file,
            at: 0,
            sum,
            running_checksum: Some(TxnIndexChecksum::default()),
        })
    }

    /// Returns whether the file is read completely, so that its checksum is verified at the last
    /// chunk.
    const fn verifies_checksum(&self) -> bool {
        self.running_checksum.is_some()
    }

    fn corrupt(&self, position: u64) -> ReadError {
        ReadError::Corrupt {
            file: self.shared.path(SegmentFile::TxnIndex, self.base),
            position,
            offset: self.base,
            cause: Damage::AbortedTransactions,
        }
    }

    fn read(&self, at: usize, count: usize) -> Result<Vec<AbortedTransaction>, ReadError> {
        let position = (at * AbortedTransaction::BYTES) as u64;
        let mut raw = Vec::new();
        self.file
            .read_at(position, count * AbortedTransaction::BYTES, &mut raw)
            .map_err(|source| ReadError::Io {
                path: self.shared.path(SegmentFile::TxnIndex, self.base),
                source,
            })?;
        let (chunks, _) = raw.as_chunks::<{ AbortedTransaction::BYTES }>();
        let entries: Vec<_> = chunks
            .iter()
            .map_while(|chunk| AbortedTransaction::decode(chunk))
            .collect();
        if entries.len() == count {
            return Ok(entries);
        }
        Err(self.corrupt(position))
    }

    /// Seeks to the first entry whose marker is at or after `from`, which disables checksum
    /// verification.
    fn skip_before(&mut self, from: Offset) -> Result<(), ReadError> {
        let (mut low, mut high) = (0, self.sum.entries);
        while low < high {
            let middle = low + (high - low) / 2;
            if self.read(middle, 1)?.iter().all(|entry| entry.last < from) {
                low = middle + 1;
            } else {
                high = middle;
            }
        }
        self.at = low;
        self.running_checksum = None;
        Ok(())
    }

    fn next_chunk(&mut self) -> Result<Option<Vec<AbortedTransaction>>, ReadError> {
        let count = (self.sum.entries - self.at).min(CHUNK);
        if count == 0 {
            return Ok(None);
        }
        let chunk = self.read(self.at, count)?;
        self.at += count;
        self.running_checksum = self.running_checksum.map(|sum| sum.extended_by(&chunk));
        let is_mismatch = self.running_checksum.is_some_and(|sum| sum != self.sum);
        if self.at == self.sum.entries && is_mismatch {
            return Err(self.corrupt(0));
        }
        Ok(Some(chunk))
    }
}
