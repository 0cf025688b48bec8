//! [`HeaderIter`] iterates over the batch headers in a segment without reading the records.
//!
//! It does not verify checksums, so the caller must verify any batch that it serves or relies on.

use std::io;

use trimaran_records::{BATCH_HEADER_BYTES, BatchError, BatchHeader, RecordBatch};
use trimaran_types::Timestamp;

use crate::disk::DiskFile;

const BLOCK_BYTES: usize = 4096;

/// A batch header and the batch's position in its file.
#[derive(Debug, Clone, Copy)]
pub(crate) struct PositionedHeader {
    pub position: u64,
    pub header: BatchHeader,
}

impl PositionedHeader {
    /// Reads the whole batch and verifies its checksum.
    pub(crate) fn read(&self, file: &dyn DiskFile) -> io::Result<Result<RecordBatch, BatchError>> {
        let mut raw = Vec::new();
        file.read_at(self.position, self.header.total_bytes(), &mut raw)?;
        Ok(RecordBatch::parse(raw.into()))
    }
}

/// An error that ends the iteration.
#[derive(Debug)]
pub(crate) enum HeaderIterError {
    Io(io::Error),
    Batch { position: u64, cause: BatchError },
}

/// An iterator over batch headers.
pub(crate) struct HeaderIter<'a> {
    file: &'a dyn DiskFile,
    position: u64,
    end: u64,
    block: Vec<u8>,
    block_at: u64,
}

impl<'a> HeaderIter<'a> {
    /// Iterates over the batches of `file` between `position` and `end`.
    pub(crate) const fn new(file: &'a dyn DiskFile, position: u64, end: u64) -> Self {
        Self {
            file,
            position,
            end,
            block: Vec::new(),
            block_at: 0,
        }
    }

    /// Returns the largest timestamp of the remaining batches. Any error fails the whole call,
    /// because the batches before the error may be much older than those after it.
    pub(crate) fn largest_timestamp(self) -> Result<Option<Timestamp>, HeaderIterError> {
        let mut largest = None;
        for positioned in self {
            largest = largest.max(Some(positioned?.header.max_timestamp));
        }
        Ok(largest)
    }

    fn result(&mut self) -> Result<PositionedHeader, HeaderIterError> {
        let position = self.position;
        let truncated = |need: usize| HeaderIterError::Batch {
            position,
            cause: BatchError::Truncated {
                actual_bytes: usize::try_from(self.end - position).unwrap_or(usize::MAX),
                expected_bytes: need,
            },
        };
        if self.end - position < BATCH_HEADER_BYTES as u64 {
            return Err(truncated(BATCH_HEADER_BYTES));
        }
        let in_block = |block_at: u64, block: &[u8]| {
            let at = usize::try_from(position.checked_sub(block_at)?).ok()?;
            (block.len() >= at.checked_add(BATCH_HEADER_BYTES)?).then_some(at)
        };
        let at = match in_block(self.block_at, &self.block) {
            Some(at) => at,
            None => {
                self.block.clear();
                self.file
                    .read_at(position, BLOCK_BYTES, &mut self.block)
                    .map_err(HeaderIterError::Io)?;
                self.block_at = position;
                0
            }
        };
        let header = BatchHeader::parse(&self.block[at..])
            .map_err(|cause| HeaderIterError::Batch { position, cause })?;
        let next = position + header.total_bytes() as u64;
        if next > self.end {
            return Err(truncated(header.total_bytes()));
        }
        self.position = next;
        Ok(PositionedHeader { position, header })
    }
}

impl Iterator for HeaderIter<'_> {
    type Item = Result<PositionedHeader, HeaderIterError>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.position >= self.end {
            return None;
        }
        let result = self.result();
        if result.is_err() {
            self.position = self.end;
        }
        Some(result)
    }
}
