//! [`Preallocated`]: the zeros written after the data of the active segment.
//!
//! Syncing a write that extends a file also commits the file system's journal, while syncing an
//! overwrite does not. A log with small flushes therefore writes zeros ahead in chunks, and appends
//! over them.
//!
//! * Only zeros follow the active segment's data, never old batches.
//! * A sealed, closed or idle segment has no preallocated space. It is truncated before its file is
//!   closed, and that truncation is synced before anything later counts as durable.
//! * Preallocated space never exceeds `segment.bytes`, and the directory's budget limits the total.
//! * If space cannot be preallocated, the file grows with each write. The append fails only if the
//!   disk does.

use std::io;
use std::sync::Arc;

use crate::dir::preallocation_budget::PreallocationBudget;
use crate::disk::{DiskFile, is_exhausted, zeros};
use crate::log::Log;

/// Chunks end on a page boundary, so that no page is written twice.
const PAGE_BYTES: u64 = 4096;

/// The zeros after a segment's data, which count against the directory's budget.
#[derive(Debug)]
pub(crate) struct Preallocated {
    bytes: u64,
    budget: Arc<PreallocationBudget>,
}

impl Preallocated {
    pub(crate) const fn none(budget: Arc<PreallocationBudget>) -> Self {
        Self { bytes: 0, budget }
    }

    /// Acquires `bytes` from the budget, if available.
    fn try_acquire(budget: &Arc<PreallocationBudget>, bytes: u64) -> Option<Self> {
        budget.try_acquire(bytes).then(|| Self {
            bytes,
            budget: Arc::clone(budget),
        })
    }

    /// Returns the number of zeros after the data.
    pub(crate) const fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Records that `bytes` of the zeros were overwritten with data.
    pub(crate) fn consume(&mut self, bytes: u64) {
        let used = self.bytes.min(bytes);
        self.bytes -= used;
        self.budget.release(used);
    }

    /// Records that the zeros were truncated.
    pub(crate) fn release_all(&mut self) {
        self.consume(self.bytes);
    }
}

impl Drop for Preallocated {
    fn drop(&mut self) {
        self.release_all();
    }
}

impl Log {
    /// Preallocates a chunk after position `end` in `file`, if the log's flushes are small. On a
    /// full disk it preallocates nothing.
    pub(crate) fn new_preallocated(
        &mut self,
        file: &dyn DiskFile,
        end: u64,
    ) -> io::Result<Option<Preallocated>> {
        let budget = Arc::clone(&self.context().preallocated);
        let chunk_bytes = self.flush_sizes.chunk_bytes(budget.limits());
        let Some(chunk_bytes) = chunk_bytes.filter(|_| self.config.preallocate) else {
            return Ok(None);
        };
        let unaligned_end = end.saturating_add(chunk_bytes);
        let chunk_end = (unaligned_end - unaligned_end % PAGE_BYTES).min(self.config.segment_bytes);
        let Some(preallocated) = chunk_end
            .checked_sub(end)
            .filter(|bytes| *bytes > 0)
            .and_then(|bytes| Preallocated::try_acquire(&budget, bytes))
        else {
            return Ok(None);
        };
        match zeros::write(file, end, chunk_end) {
            Ok(()) => Ok(Some(preallocated)),
            Err(error) if is_exhausted(&error) => {
                // Leave the remaining disk space for records.
                file.truncate(end)?;
                tracing::debug!(
                    dir = %self.dir().display(), %error,
                    "cannot preallocate space; continuing without preallocation"
                );
                self.flush_sizes.reset();
                Ok(None)
            }
            Err(error) => Err(error),
        }
    }

    /// Removes the preallocated space of the active segment. The truncation is durable with the next flush.
    pub(crate) fn truncate_preallocated(&mut self) -> io::Result<()> {
        self.truncate_preallocated_after(self.active.bytes)?;
        if self.active.preallocated.bytes() > 0 {
            self.active.preallocated.release_all();
            self.flush.record_preallocation_truncation();
        }
        Ok(())
    }

    /// Truncates any preallocated space after position `end` of the active segment.
    pub(crate) fn truncate_preallocated_after(&self, end: u64) -> io::Result<()> {
        let has_remainder = self
            .active
            .bytes
            .saturating_add(self.active.preallocated.bytes())
            > end;
        match &self.active.file {
            Some(file) if has_remainder => file.truncate(end),
            _ => Ok(()),
        }
    }
}
