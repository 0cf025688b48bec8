//! Truncates a log's transaction indexes and writes their checksums.

use std::io;
use std::sync::Arc;

use trimaran_types::Offset;

use crate::disk::{DiskFile, OpenMode, is_unreadable};
use crate::log::Log;
use crate::log::reader::ReadError;
use crate::log::shared::{ReadState, SegmentView};
use crate::log::sync::checkpoint::CloseError;
use crate::log::truncate::TruncateError;
use crate::segment::aborted::{TxnIndexChecksum, TxnIndexChecksums, TxnIndexTail, format_sums};
use crate::segment::damage::Damage;
use crate::segment::names::{SegmentFile, TXN_INDEX_CHECKSUMS};

/// A transaction index file to truncate, with the checksum of its retained entries.
#[derive(Debug)]
pub(crate) struct TxnIndexTruncation {
    file: Arc<dyn DiskFile>,
    retained: TxnIndexChecksum,
}

impl TxnIndexTruncation {
    /// Removes the entries that [`ReadState::truncate_txn_index`] has hidden from readers.
    pub(crate) fn truncate_file(&self) -> io::Result<()> {
        // This cannot overflow, because the entries came from the file.
        self.file.truncate(self.retained.bytes().unwrap_or(0))
    }
}

impl ReadState {
    /// Removes the transactions aborted at or after `end` from the index of the segment that
    /// becomes active. `is_active` is set if it already was.
    ///
    /// The list of segments must change under the same lock. Otherwise a reader would miss the
    /// retained transactions, or verify this segment's index against another's checksum.
    pub(crate) fn truncate_txn_index(
        &mut self,
        segment: &SegmentView,
        end: Offset,
        is_active: bool,
        file: Option<&TxnIndexTruncation>,
    ) {
        let _ = self.sealed_txn_checksums.split_off(&segment.base);
        if !is_active {
            self.aborted = TxnIndexTail::default();
        }
        self.aborted.pending.retain(|entry| entry.last < end);
        self.aborted.written = file.map(|file| file.retained).unwrap_or_default();
    }
}

impl Log {
    /// Opens a segment's transaction index, if it has one, and determines what a truncation to
    /// `end` retains.
    pub(crate) fn open_txn_index(
        &self,
        segment: &SegmentView,
        end: Offset,
        is_active: bool,
    ) -> Result<Option<TxnIndexTruncation>, TruncateError> {
        let sum = {
            let state = self.shared.read();
            match is_active {
                true => state.aborted.written,
                false => state
                    .sealed_txn_checksums
                    .get(&segment.base)
                    .copied()
                    .unwrap_or_default(),
            }
        };
        if sum.entries == 0 {
            return Ok(None);
        }
        let path = || self.shared.path(SegmentFile::TxnIndex, segment.base);
        let read_error = |source| ReadError::Io {
            path: path(),
            source,
        };
        let segment_remains = end > segment.base;
        let opened = self
            .shared
            .file(segment, SegmentFile::TxnIndex, OpenMode::Existing);
        let file = match opened {
            Ok(file) => file,
            Err(error) if !segment_remains && error.kind() == io::ErrorKind::NotFound => {
                return Ok(None);
            }
            Err(error) if is_unreadable(&error) => return Err(read_error(error).into()),
            Err(error) => return Err(self.close_error(error).into()),
        };
        if !segment_remains {
            let retained = TxnIndexChecksum::default();
            return Ok(Some(TxnIndexTruncation { file, retained }));
        }
        // Verify the entries first, because the retained ones get a new checksum.
        let entries = sum.read_from(file.as_ref()).map_err(read_error)?;
        let entries = entries.ok_or_else(|| ReadError::Corrupt {
            file: path(),
            position: 0,
            offset: segment.base,
            cause: Damage::AbortedTransactions,
        })?;
        let retained = entries.partition_point(|entry| entry.last < end);
        let retained = TxnIndexChecksum::from_entries(&entries[..retained]);
        Ok(Some(TxnIndexTruncation { file, retained }))
    }

    /// Returns the current checksums of all transaction index files.
    fn txn_checksums(&self) -> TxnIndexChecksums {
        let state = self.shared.read();
        // Retention has removed the files of earlier segments.
        let first = state.segments[0].base;
        let sealed = state.sealed_txn_checksums.range(first..);
        let mut sums: TxnIndexChecksums = sealed.map(|(base, sum)| (*base, *sum)).collect();
        if state.aborted.written.entries > 0 {
            sums.insert(self.active.base, state.aborted.written);
        }
        sums
    }

    /// Makes the next checkpoint write `txnindex-checksums` even if it is empty. Only that file shows a
    /// salvage that no transaction was aborted.
    pub(crate) fn require_txn_checksums(&mut self) {
        if !std::mem::replace(&mut self.has_appended_marker, true) {
            self.txn_checksums_on_disk.take_if(|sums| sums.is_empty());
        }
    }

    pub(crate) fn txn_checksums_changed(&self) -> bool {
        self.txn_checksums_on_disk.as_ref() != Some(&self.txn_checksums())
    }

    /// Durably writes `txnindex-checksums` if it has changed. Pending entries are not included.
    pub(crate) fn write_txn_checksums(&mut self) -> Result<(), CloseError> {
        let sums = self.txn_checksums();
        if self.txn_checksums_on_disk.as_ref() == Some(&sums) {
            return Ok(());
        }
        let path = self.dir().join(TXN_INDEX_CHECKSUMS);
        self.txn_checksums_on_disk = None;
        self.replace_file(&path, format_sums(&sums).as_bytes())?;
        self.txn_checksums_on_disk = Some(sums);
        Ok(())
    }
}
