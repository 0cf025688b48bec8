//! [`SegmentBatches`] reads and verifies the batches of one segment in order.

use std::path::PathBuf;
use std::sync::Arc;

use bytes::Bytes;
use trimaran_records::{BATCH_HEADER_BYTES, BatchError, BatchHeader, RecordBatch};
use trimaran_types::{Offset, Timestamp};

use super::CleanError;
use crate::disk::{DiskFile, OpenMode};
use crate::log::shared::{SegmentView, Shared};
use crate::segment::damage::Damage;
use crate::segment::names::SegmentFile;

#[derive(Debug)]
pub(super) struct SegmentBatches {
    file: Arc<dyn DiskFile>,
    path: PathBuf,
    end: u64,
    /// The next segment's base offset, at which the last batch must end.
    next_base: Option<Offset>,
    position: u64,
    expected: Offset,
    window: Bytes,
    io_bytes: usize,
    read_bytes: u64,
}

impl SegmentBatches {
    pub(super) fn open(
        shared: &Shared,
        segment: &SegmentView,
        next_base: Offset,
        io_bytes: usize,
    ) -> Result<Self, CleanError> {
        let path = shared.path(SegmentFile::Log, segment.base);
        let file = shared
            .file(segment, SegmentFile::Log, OpenMode::Existing)
            .map_err(|source| CleanError::Read {
                path: path.clone(),
                source,
            })?;
        Ok(Self {
            file,
            path,
            end: segment.bytes,
            next_base: Some(next_base),
            position: 0,
            expected: segment.base,
            window: Bytes::new(),
            io_bytes,
            read_bytes: 0,
        })
    }

    /// Limits reading to the file position `end`.
    pub(super) const fn up_to(mut self, end: u64) -> Self {
        self.end = end;
        self.next_base = None;
        self
    }

    /// Returns the file's path, for error messages.
    pub(super) const fn path(&self) -> &PathBuf {
        &self.path
    }

    /// Returns the segment's modification time, if available.
    pub(super) fn modified_at(&self) -> Option<Timestamp> {
        self.file.modified_at().ok().flatten()
    }

    /// Returns the file position of the next batch.
    pub(super) const fn position(&self) -> u64 {
        self.position
    }

    /// Returns the number of bytes read since the last call.
    pub(super) const fn take_read_bytes(&mut self) -> u64 {
        std::mem::replace(&mut self.read_bytes, 0)
    }

    /// Returns the next batch, or `None` at the end. Fails if the segment ends before the next one
    /// starts: it has then lost batches, and a copy would disguise that as a compaction gap.
    pub(super) fn next(&mut self) -> Result<Option<RecordBatch>, CleanError> {
        if self.position >= self.end {
            let expected = self.expected;
            return match self.next_base {
                Some(found) if found != expected => {
                    Err(self.corrupt(Damage::SegmentNotContiguous { expected, found }))
                }
                _ => Ok(None),
            };
        }
        self.fill(BATCH_HEADER_BYTES)?;
        let header =
            BatchHeader::parse(&self.window).map_err(|error| self.corrupt(error.into()))?;
        self.fill(header.total_bytes())?;
        if self.window.len() < header.total_bytes() {
            let cause = BatchError::Truncated {
                actual_bytes: self.window.len(),
                expected_bytes: header.total_bytes(),
            };
            return Err(self.corrupt(cause.into()));
        }
        let bytes = self.window.split_to(header.total_bytes());
        let batch = RecordBatch::parse(bytes).map_err(|error| self.corrupt(error.into()))?;
        let found = batch.header().base_offset;
        if found < self.expected {
            let expected = self.expected;
            return Err(self.corrupt(Damage::OffsetOutOfOrder { expected, found }));
        }
        self.position += batch.bytes().len() as u64;
        self.expected = batch.header().next_offset();
        Ok(Some(batch))
    }

    /// Buffers at least `expected_bytes` bytes, unless the segment ends first.
    fn fill(&mut self, need: usize) -> Result<(), CleanError> {
        if self.window.len() >= need {
            return Ok(());
        }
        let remaining = usize::try_from(self.end - self.position).unwrap_or(usize::MAX);
        let mut buffer = Vec::new();
        self.file
            .read_at(
                self.position,
                need.max(self.io_bytes).min(remaining),
                &mut buffer,
            )
            .map_err(|source| CleanError::Read {
                path: self.path.clone(),
                source,
            })?;
        self.read_bytes += buffer.len() as u64;
        self.window = Bytes::from(buffer);
        Ok(())
    }

    fn corrupt(&self, cause: Damage) -> CleanError {
        CleanError::Corrupt {
            path: self.path.clone(),
            position: self.position,
            offset: self.expected,
            cause,
        }
    }
}
