//! [`SegmentCopy`] writes the files of a cleaned segment.
//!
//! The files have the suffix `.cleaned` and are ignored until they are swapped in. An interrupted
//! copy is removed at the next start, or overwritten by the next pass.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use trimaran_records::RecordBatch;
use trimaran_types::{Offset, Timestamp};

use super::CleanError;
use crate::disk::atomic_file::suffixed;
use crate::disk::change_error::{ChangeError, sync_data, sync_entries};
use crate::disk::{DiskFile, OpenMode, ignore_not_found};
use crate::log::shared::Shared;
use crate::segment::aborted::AbortedTransaction;
use crate::segment::index::{IndexEntry, Indexer, OffsetEntry, TimeEntry};
use crate::segment::names::{CLEANED_SUFFIX, SegmentFile};

#[derive(Debug)]
pub(super) struct SegmentCopy<'a> {
    shared: &'a Shared,
    base: Offset,
    path: PathBuf,
    file: Arc<dyn DiskFile>,
    buffer: Vec<u8>,
    written: u64,
    synced: u64,
    io_bytes: usize,
    interval_bytes: u32,
    indexer: Indexer,
    offsets: Vec<OffsetEntry>,
    times: Vec<TimeEntry>,
}

impl<'a> SegmentCopy<'a> {
    pub(super) fn create(
        shared: &'a Shared,
        base: Offset,
        io_bytes: usize,
        interval_bytes: u32,
    ) -> Result<Self, CleanError> {
        // Not every copy has every index, so remove leftovers that could be mistaken for this
        // copy's files.
        remove_copy(shared, base);
        let path = suffixed(&shared.path(SegmentFile::Log, base), CLEANED_SUFFIX);
        let file = shared
            .context
            .open(&path, OpenMode::Empty)
            .map_err(|error| CleanError::from_write_error(&shared.context.health, &path, error))?;
        Ok(Self {
            shared,
            base,
            path,
            file,
            buffer: Vec::new(),
            written: 0,
            synced: 0,
            io_bytes,
            interval_bytes,
            indexer: Indexer::new(base, None),
            offsets: Vec::new(),
            times: Vec::new(),
        })
    }

    /// Appends a batch, and returns the number of bytes that this call wrote to the file.
    pub(super) fn push(&mut self, batch: &RecordBatch) -> Result<u64, CleanError> {
        let position = self.written + self.buffer.len() as u64;
        self.indexer.on_batch(
            batch.header(),
            position,
            self.interval_bytes,
            &mut self.offsets,
            &mut self.times,
        );
        self.buffer.extend_from_slice(batch.bytes());
        if self.buffer.len() >= self.io_bytes {
            self.flush()
        } else {
            Ok(0)
        }
    }

    fn flush(&mut self) -> Result<u64, CleanError> {
        let bytes = self.buffer.len() as u64;
        self.file
            .write_all_at(self.written, &self.buffer)
            .map_err(|error| self.write_error(&self.path, error))?;
        self.written += bytes;
        self.buffer.clear();
        // Sync in steps, because one large sync at the end would stall other syncs.
        if self.written - self.synced >= self.shared.context.unsynced.limits().step_bytes {
            self.sync(&self.path, self.file.as_ref())?;
            self.synced = self.written;
        }
        Ok(bytes)
    }

    fn write_error(&self, path: &Path, error: impl Into<ChangeError>) -> CleanError {
        CleanError::from_write_error(&self.shared.context.health, path, error)
    }

    /// Writes the remaining data and the indexes, syncs the files and the directory, and returns
    /// the copy's size. Sets the modification time to `modified_at`, which retention uses when a
    /// record's timestamp is in the future.
    pub(super) fn finish(
        mut self,
        aborted: &[AbortedTransaction],
        modified_at: Option<Timestamp>,
    ) -> Result<u64, CleanError> {
        let dir = &self.shared.dir;
        let dir_handle = self.shared.context.open_dir(dir);
        let dir_handle = dir_handle.map_err(|error| self.write_error(dir, error))?;
        self.flush()?;
        if let Some(at) = modified_at
            && let Err(error) = self.file.set_modified_at(at)
        {
            tracing::warn!(
                file = %self.path.display(),
                %error,
                "cannot set the mtime of a compacted segment; retention may delete it late"
            );
        }
        self.times.extend(self.indexer.take_time_entry());
        self.sync(&self.path, self.file.as_ref())?;
        self.write_index(SegmentFile::OffsetIndex, &self.offsets)?;
        self.write_index(SegmentFile::TimeIndex, &self.times)?;
        if !aborted.is_empty() {
            self.write_index(SegmentFile::TxnIndex, aborted)?;
        }
        sync_entries(dir_handle.as_ref()).map_err(|error| self.write_error(dir, error))?;
        Ok(self.written)
    }

    fn sync(&self, path: &Path, file: &dyn DiskFile) -> Result<(), CleanError> {
        sync_data(file).map_err(|error| self.write_error(path, error))
    }

    fn write_index<E: IndexEntry>(
        &self,
        kind: SegmentFile,
        entries: &[E],
    ) -> Result<(), CleanError> {
        let path = suffixed(&self.shared.path(kind, self.base), CLEANED_SUFFIX);
        let mut bytes = Vec::with_capacity(entries.len() * E::BYTES);
        entries.iter().for_each(|entry| entry.encode(&mut bytes));
        let file = self.shared.context.open(&path, OpenMode::Empty);
        let file = file.map_err(|error| self.write_error(&path, error))?;
        file.write_all_at(0, &bytes)
            .map_err(|error| self.write_error(&path, error))?;
        self.sync(&path, file.as_ref())
    }
}

/// Removes the files of an interrupted copy. Any that cannot be removed now are removed at the next
/// start.
///
/// Does nothing in a failed directory: a swap may be half done there, and the leftover files show
/// recovery that it was not committed.
pub(super) fn remove_copy(shared: &Shared, base: Offset) {
    if shared.context.health.check().is_err() {
        return;
    }
    for kind in SegmentFile::ALL {
        let path = suffixed(&shared.path(kind, base), CLEANED_SUFFIX);
        if let Err(error) = ignore_not_found(shared.context.disk.remove_file(&path)) {
            tracing::warn!(
                file = %path.display(),
                %error,
                "cannot remove an unfinished copy of a segment, which takes space until the next \
                 start"
            );
        }
    }
}
