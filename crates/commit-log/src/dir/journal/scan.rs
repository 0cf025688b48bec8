//! [`JournalScan`] finds the groups in both halves of a journal, and determines which of them are
//! live (must be replayed).
//!
//! Every block is examined, so a corrupt group does not hide later ones. Unreadable blocks are
//! skipped. Every valid group is an exact copy of log data, so all groups are live, in any order.
//!
//! **Earlier releases** left obsolete groups in the journal and invalidated them in later groups,
//! with a low-water mark (now always 0) and with forget entries. In their journals, only the groups
//! after the last gap in the sequence are live, because a lost group may have invalidated earlier
//! ones.

use std::collections::{BTreeMap, HashMap};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::format::{BLOCK, BLOCK_BYTES, DecodedEntry, Group, declared_blocks, decode};
use super::limits::JOURNAL_BYTES_MAX;
use crate::disk::change_error::{ChangeError, sync_data};
use crate::disk::{Disk, DiskFile, OpenMode, ignore_not_found, is_unreadable};

/// The file names of the two halves in a log directory.
pub(super) const HALVES: [&str; 2] = ["flush-journal.0", "flush-journal.1"];

/// The maximum size of a half. Nothing is written beyond it.
const HALF_BYTES_MAX: u64 = JOURNAL_BYTES_MAX / 2;

/// The maximum number of incomplete groups that are recorded for inspection.
const TORN_MAX: usize = 100;

/// The size of each read while scanning a half.
const WINDOW_BYTES: usize = 256 * BLOCK_BYTES;

/// The location of a group in the journal.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct GroupLocation {
    pub(super) half: usize,
    pub(super) position: u64,
    pub(super) blocks: usize,
    pub(super) low_water: u64,
}

/// The result of scanning both halves.
#[derive(Debug, Default)]
pub(super) struct JournalScan {
    files: [Option<Arc<dyn DiskFile>>; 2],
    groups: BTreeMap<u64, GroupLocation>,
    /// The half and position of each incomplete group.
    torn: Vec<(usize, u64)>,
    /// The sequence number of the first live group.
    first_live: u64,
    /// The group and entry index of each log's last forget entry. The log's entries up to that
    /// point are invalid.
    last_forget: HashMap<String, (u64, usize)>,
}

impl JournalScan {
    /// Scans both halves in `logs_dir`. A missing half counts as empty.
    pub(super) fn read(disk: &dyn Disk, logs_dir: &Path) -> io::Result<Self> {
        Self::read_files(disk, &HALVES.map(|name| logs_dir.join(name)))
    }

    /// Scans the two halves at the given paths.
    pub(super) fn read_files(disk: &dyn Disk, paths: &[PathBuf; 2]) -> io::Result<Self> {
        let mut scan = Self::default();
        for (half, path) in paths.iter().enumerate() {
            let Some(file) = ignore_not_found(disk.open(path, OpenMode::Existing))? else {
                continue;
            };
            // Bypass the page cache: after a failed write, it may hold pages that are marked clean
            // but are not on disk.
            file.drop_page_cache();
            let unreadable = scan.read_half(half, file.as_ref())?;
            if unreadable > 0 {
                tracing::error!(
                    file = %path.display(),
                    unreadable,
                    "blocks of a flush journal cannot be read: check the disk"
                );
            }
            scan.files[half] = Some(file);
        }
        scan.first_live = scan.find_first_live();
        Ok(scan)
    }

    /// Records the groups of one half and returns the number of unreadable blocks.
    fn read_half(&mut self, half: usize, file: &dyn DiskFile) -> io::Result<usize> {
        let end = file.bytes()?.min(HALF_BYTES_MAX);
        let (mut window, mut at, mut unreadable) = (Vec::new(), 0, 0);
        loop {
            unreadable += read_window(file, at, end, &mut window)?;
            let window_bytes = window.len();
            if window_bytes < BLOCK_BYTES {
                return Ok(unreadable);
            }
            let aligned_bytes = (window_bytes - window_bytes % BLOCK_BYTES) as u64;
            let mut next = at;
            while next < at + aligned_bytes {
                let from = usize::try_from(next - at).unwrap_or(usize::MAX);
                let group_end = match declared_blocks(&window[from..from + BLOCK_BYTES]) {
                    Some(blocks) => self.add_group(half, file, next, blocks)?,
                    None => None,
                };
                next = group_end.unwrap_or(next + BLOCK);
            }
            at = next;
        }
    }

    /// Records the group at `position` if it is valid, and returns its end position.
    fn add_group(
        &mut self,
        half: usize,
        file: &dyn DiskFile,
        position: u64,
        blocks: usize,
    ) -> io::Result<Option<u64>> {
        let Some(group) = read_group(file, position, blocks)? else {
            if self.torn.len() < TORN_MAX {
                self.torn.push((half, position));
            }
            return Ok(None);
        };
        let location = GroupLocation {
            half,
            position,
            blocks,
            low_water: group.low_water,
        };
        for (number, (name, entry)) in group.entries().enumerate() {
            if entry == DecodedEntry::Forget {
                let last = self.last_forget.entry(name.to_owned()).or_default();
                *last = (*last).max((group.sequence, number));
            }
        }
        self.groups.insert(group.sequence, location);
        Ok(Some(position + blocks as u64 * BLOCK))
    }

    /// Returns the sequence number and location of the newest group.
    pub(super) fn newest(&self) -> Option<(u64, GroupLocation)> {
        let (sequence, location) = self.groups.last_key_value()?;
        Some((*sequence, *location))
    }

    fn find_first_live(&self) -> u64 {
        let Some((newest, location)) = self.newest() else {
            return u64::MAX;
        };
        if location.low_water == 0 {
            return 0;
        }
        let mut first_live = newest;
        while first_live > location.low_water && self.groups.contains_key(&(first_live - 1)) {
            first_live -= 1;
        }
        first_live
    }

    /// Returns the sequence number of a corrupt or missing group in an earlier release's journal,
    /// if later groups exist.
    pub(super) fn missing_group(&self) -> Option<u64> {
        let (_, location) = self.newest()?;
        (self.first_live > location.low_water).then(|| self.first_live - 1)
    }

    /// Returns whether recovery replays the group, apart from its invalidated entries.
    pub(super) const fn is_group_live(&self, sequence: u64) -> bool {
        sequence >= self.first_live
    }

    /// Returns whether recovery replays the entry at `at` (group sequence number and entry index).
    pub(super) fn is_entry_live(&self, name: &str, at: (u64, usize)) -> bool {
        let last = self.last_forget.get(name);
        self.is_group_live(at.0) && last.is_none_or(|last| at > *last)
    }

    /// Reads the live groups, oldest first. Yields `None` for a group that was overwritten since
    /// the scan.
    pub(super) fn live_groups(&self) -> impl Iterator<Item = io::Result<Option<Group>>> + '_ {
        let locations = self.groups.range(self.first_live..);
        locations.map(|(sequence, location)| self.group(*sequence, *location))
    }

    /// Durably empties both halves. The half with the newest group goes last, because it may
    /// invalidate entries in the other.
    pub(super) fn empty(&self) -> Result<(), ChangeError> {
        let last = self.newest().map_or(0, |(_, location)| location.half);
        for half in [1 - last, last] {
            if let Some(file) = &self.files[half] {
                // Do this even for an empty file: a killed process may have truncated it without
                // syncing.
                file.truncate(0)?;
                sync_data(file.as_ref())?;
            }
        }
        Ok(())
    }

    /// Returns the location of every group, including obsolete ones, oldest first.
    pub(super) fn locations(&self) -> impl Iterator<Item = (u64, GroupLocation)> + '_ {
        let locations = self.groups.iter();
        locations.map(|(sequence, location)| (*sequence, *location))
    }

    /// Returns the half and position of up to 100 incomplete groups.
    pub(super) fn torn(&self) -> &[(usize, u64)] {
        &self.torn
    }

    /// Re-reads a group. Returns `None` if a running broker has overwritten it.
    pub(super) fn group(
        &self,
        sequence: u64,
        location: GroupLocation,
    ) -> io::Result<Option<Group>> {
        let Some(file) = &self.files[location.half] else {
            return Ok(None);
        };
        let group = read_group(file.as_ref(), location.position, location.blocks)?;
        Ok(group.filter(|group| group.sequence == sequence))
    }

    pub(super) const fn half_exists(&self, half: usize) -> bool {
        self.files[half].is_some()
    }
}

/// Reads a window of the range `at..end`. Unreadable blocks are replaced with zeros, which never
/// parse as a group. Returns the number of such blocks.
fn read_window(file: &dyn DiskFile, at: u64, end: u64, window: &mut Vec<u8>) -> io::Result<usize> {
    window.clear();
    let remaining = usize::try_from(end.saturating_sub(at)).unwrap_or(usize::MAX);
    let bytes = remaining.min(WINDOW_BYTES);
    match file.read_at(at, bytes, window) {
        Err(error) if is_unreadable(&error) => window.clear(),
        read => return read.map(|_| 0),
    }
    let mut unreadable = 0;
    while window.len() < bytes {
        let from = window.len();
        match file.read_at(at + from as u64, BLOCK_BYTES, window) {
            Ok(BLOCK_BYTES) => {}
            Ok(_) => break,
            Err(error) if is_unreadable(&error) => {
                window.truncate(from);
                window.resize(from + BLOCK_BYTES, 0);
                unreadable += 1;
            }
            Err(error) => return Err(error),
        }
    }
    Ok(unreadable)
}

fn read_group(file: &dyn DiskFile, position: u64, blocks: usize) -> io::Result<Option<Group>> {
    let claimed = blocks * BLOCK_BYTES;
    let mut bytes = Vec::new();
    // Do not allocate for a declared size that exceeds the file.
    if file.bytes()?.saturating_sub(position) < claimed as u64 {
        return Ok(None);
    }
    let read = retry_unreadable(|| {
        bytes.clear();
        file.read_at(position, claimed, &mut bytes)
    });
    match read {
        Ok(_) => Ok(decode(&bytes)),
        Err(error) if is_unreadable(&error) => Ok(None),
        Err(error) => Err(error),
    }
}

/// Retries a read once if the data is unreadable, so that a transient error does not count as
/// corruption.
pub(super) fn retry_unreadable<T>(mut read: impl FnMut() -> io::Result<T>) -> io::Result<T> {
    match read() {
        Err(error) if is_unreadable(&error) => read(),
        result => result,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::dir::parse_partition_dir;

    #[test]
    fn journal_file_names_cannot_collide_with_partition_directories() {
        assert!(parse_partition_dir("flush-journal-0").is_some());
        assert!(
            HALVES
                .iter()
                .all(|name| parse_partition_dir(name).is_none())
        );
    }
}
