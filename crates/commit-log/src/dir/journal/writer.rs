//! [`Writer`] writes groups to the journal halves one at a time, syncing each before it starts the
//! next.
//!
//! A group is written after the previous one, or at the start of the other half once all files with
//! entries in that half are synced. Old groups that are not yet overwritten remain valid.

use std::io;
use std::sync::Arc;

use parking_lot::Mutex;

use super::format::{BLOCK, GROUP_BLOCKS_MAX, GroupBuilder};
use super::limits::JournalLimits;
use super::unsynced_files::UnsyncedFiles;
use crate::disk::{DiskFile, is_exhausted, zeros};

/// The number of groups that are rejected after a disk-full error before the writer tries again.
const DISK_FULL_BACKOFF_GROUPS: u32 = 256;

/// The maximum capacity of the buffer that is reused between groups.
const REUSED_BUFFER_BYTES_MAX: usize = 1024 * 1024;

/// The two journal files and the current write position.
#[derive(Debug)]
pub(super) struct Writer {
    files: [Arc<dyn DiskFile>; 2],
    lengths: [u64; 2],
    limits: JournalLimits,
    /// The half that is being written.
    current: usize,
    /// The position after the last group in the active half.
    end: u64,
    /// The sequence number of the last group.
    last_sequence: u64,
    backoff_groups: u32,
    /// A buffer reused between groups.
    buffer: Vec<u8>,
    /// Whether the journal has been closed and accepts no more groups.
    pub(super) is_closed: bool,
}

pub(super) type UnsyncedFilesRef<'a> = &'a Mutex<UnsyncedFiles>;

impl Writer {
    /// Creates a writer for files that recovery has emptied.
    pub(super) fn new(files: [Arc<dyn DiskFile>; 2], limits: JournalLimits) -> Self {
        Self {
            files,
            lengths: [0; 2],
            limits,
            current: 0,
            end: 0,
            last_sequence: 0,
            backoff_groups: 0,
            buffer: Vec::new(),
            is_closed: false,
        }
    }

    /// The half that is not being written.
    pub(super) const fn inactive_half(&self) -> usize {
        1 - self.current
    }

    /// Returns an empty group builder.
    pub(super) fn new_group(&mut self) -> GroupBuilder {
        GroupBuilder::with_buffer(std::mem::take(&mut self.buffer))
    }

    /// Writes and syncs a group, and returns whether there was space for it. Calls `before_write`
    /// with the chosen half first.
    pub(super) fn try_write(
        &mut self,
        unsynced_files: UnsyncedFilesRef<'_>,
        group: GroupBuilder,
        before_write: impl FnOnce(usize),
    ) -> io::Result<bool> {
        let blocks = group.blocks() as u64;
        if self.is_closed {
            return Ok(false);
        }
        if self.backoff_groups > 0 {
            self.backoff_groups -= 1;
            return Ok(false);
        }
        if !self.ensure_space(self.current, self.end, blocks)? {
            let other = self.inactive_half();
            if !unsynced_files.lock().is_clean(other) || !self.ensure_space(other, 0, blocks)? {
                return Ok(false);
            }
            self.switch();
        }
        before_write(self.current);
        let is_written = self.write(group)?;
        self.backoff_groups = if is_written {
            0
        } else {
            DISK_FULL_BACKOFF_GROUPS
        };
        Ok(is_written)
    }

    /// Switches to the start of the other half, whose files must all be synced.
    pub(super) const fn switch(&mut self) {
        self.current = self.inactive_half();
        self.end = 0;
    }

    /// Durably empties a half. All files with entries in it must be synced.
    pub(super) fn empty(&mut self, half: usize) -> io::Result<()> {
        self.files[half].truncate(0)?;
        self.files[half].sync_data()?;
        self.lengths[half] = 0;
        Ok(())
    }

    /// Returns whether `blocks` fit into a half at `position`, extending the file if necessary.
    fn ensure_space(&mut self, half: usize, position: u64, blocks: u64) -> io::Result<bool> {
        let half_bytes_max = self.limits.half_bytes - self.limits.half_bytes % BLOCK;
        let end = position + blocks * BLOCK;
        if end > half_bytes_max || blocks > GROUP_BLOCKS_MAX as u64 {
            return Ok(false);
        }
        let length = self.lengths[half];
        if end <= length {
            return Ok(true);
        }
        let new_length = end
            .max(length.saturating_add(self.limits.chunk_bytes))
            .min(half_bytes_max);
        match zeros::write(self.files[half].as_ref(), length, new_length) {
            Ok(()) => {
                self.lengths[half] = new_length;
                Ok(true)
            }
            Err(error) if is_exhausted(&error) => {
                // Leave the remaining disk space for records.
                self.files[half].truncate(length)?;
                self.backoff_groups = DISK_FULL_BACKOFF_GROUPS;
                Ok(false)
            }
            Err(error) => Err(error),
        }
    }

    /// Writes and syncs a group. Returns `false` if the disk is full, which can happen on an
    /// overwrite on copy-on-write file systems. The next group then reuses the position.
    fn write(&mut self, group: GroupBuilder) -> io::Result<bool> {
        self.last_sequence += 1;
        self.buffer = group.finish(self.last_sequence, 0);
        let file = &self.files[self.current];
        match file.write_all_at(self.end, &self.buffer) {
            Err(error) if is_exhausted(&error) => return Ok(false),
            written => written?,
        }
        file.sync_data()?;
        self.end += self.buffer.len() as u64;
        if self.buffer.capacity() > REUSED_BUFFER_BYTES_MAX {
            self.buffer = Vec::new();
        }
        Ok(true)
    }
}
