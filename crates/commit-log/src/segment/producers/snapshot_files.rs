//! [`SnapshotFiles`] manages the producer `.snapshot` files of one log.
//!
//! As in Kafka, a snapshot is named after the log end offset at the time, is written in place, and
//! is used only if its checksum matches. Losing one only slows down recovery. A snapshot is written
//! when a segment is rolled and when the log is closed. The log keeps those at segment base
//! offsets, and the latest. Truncation first removes the snapshots beyond the new end, so that none
//! ever describes truncated records.

use std::collections::BTreeSet;
use std::io;
use std::path::Path;
use std::sync::Arc;

use trimaran_types::Offset;

use super::snapshot::{SNAPSHOT_BYTES_MAX, format, parse};
use super::{ProducerStates, SnapshotProducer};
use crate::disk::{Disk, DiskFile, OpenMode, ignore_not_found};
use crate::segment::names::SegmentFile;

/// The offsets of a log's snapshots.
#[derive(Debug, Clone, Default)]
pub(crate) struct SnapshotFiles {
    ends: BTreeSet<Offset>,
}

impl SnapshotFiles {
    pub(crate) const fn new(ends: BTreeSet<Offset>) -> Self {
        Self { ends }
    }

    /// Returns the offset of the latest snapshot.
    pub(crate) fn latest(&self) -> Option<Offset> {
        self.ends.last().copied()
    }

    /// Writes a snapshot for the log end offset `end` and returns the file, which is not yet
    /// synced.
    pub(crate) fn write(
        &mut self,
        disk: &dyn Disk,
        dir: &Path,
        states: &ProducerStates,
        end: Offset,
    ) -> io::Result<Arc<dyn DiskFile>> {
        let file = disk.open(&SegmentFile::Snapshot.path(dir, end), OpenMode::Empty)?;
        self.ends.insert(end);
        file.write_all_at(0, &format(states))?;
        Ok(file)
    }

    /// Loads the latest valid snapshot at or before `up_to`, and returns it with its offset.
    /// Removes any corrupt snapshots that it encounters.
    pub(crate) fn load(
        &mut self,
        disk: &dyn Disk,
        dir: &Path,
        up_to: Offset,
    ) -> io::Result<Option<(ProducerStates, Offset)>> {
        while let Some(end) = self.ends.range(..=up_to).next_back().copied() {
            if let Some(states) = load_snapshot(disk, dir, end)? {
                return Ok(Some((states, end)));
            }
            let path = SegmentFile::Snapshot.path(dir, end);
            tracing::warn!(
                file = %path.display(),
                "removed a damaged producer snapshot; an earlier one is used"
            );
            self.remove(disk, dir, end)?;
        }
        Ok(None)
    }

    /// Removes the snapshots beyond `end` and returns whether there were any.
    pub(crate) fn remove_beyond(
        &mut self,
        disk: &dyn Disk,
        dir: &Path,
        end: Offset,
    ) -> io::Result<bool> {
        let beyond: Vec<_> = self.ends.range(end.next()..).copied().collect();
        for end in beyond.iter().rev() {
            self.remove(disk, dir, *end)?;
        }
        Ok(!beyond.is_empty())
    }

    /// Removes all snapshots except the latest and those at one of the segment base offsets in
    /// `bases`.
    pub(crate) fn remove_strays(
        &mut self,
        disk: &dyn Disk,
        dir: &Path,
        bases: &BTreeSet<Offset>,
    ) -> io::Result<()> {
        let latest = self.latest();
        let strays: Vec<_> = self.ends.difference(bases).copied().collect();
        for end in strays.into_iter().filter(|end| Some(*end) != latest) {
            self.remove(disk, dir, end)?;
        }
        Ok(())
    }

    /// Stops tracking a snapshot that was deleted along with its segment.
    pub(crate) fn forget(&mut self, end: Offset) {
        self.ends.remove(&end);
    }

    /// Removes a snapshot. Succeeds if the file does not exist.
    pub(crate) fn remove(&mut self, disk: &dyn Disk, dir: &Path, end: Offset) -> io::Result<()> {
        ignore_not_found(disk.remove_file(&SegmentFile::Snapshot.path(dir, end)))?;
        self.ends.remove(&end);
        Ok(())
    }
}

/// Loads the snapshot at offset `end`. Returns `None` if it is missing or corrupt.
pub(crate) fn load_snapshot(
    disk: &dyn Disk,
    dir: &Path,
    end: Offset,
) -> io::Result<Option<ProducerStates>> {
    let path = SegmentFile::Snapshot.path(dir, end);
    let Some(file) = ignore_not_found(disk.open(&path, OpenMode::Existing))? else {
        return Ok(None);
    };
    Ok(parse(&read_bounded(file.as_ref())?))
}

/// Reads a snapshot file. An oversized file is read only in part, so its checksum fails.
fn read_bounded(file: &dyn DiskFile) -> io::Result<Vec<u8>> {
    let file_bytes = usize::try_from(file.bytes()?).unwrap_or(usize::MAX);
    let mut bytes = Vec::new();
    file.read_at(0, file_bytes.min(SNAPSHOT_BYTES_MAX + 1), &mut bytes)?;
    Ok(bytes)
}

/// Returns the producers in a snapshot, sorted by id, or `None` if it is corrupt.
pub(crate) fn read_snapshot(file: &dyn DiskFile) -> io::Result<Option<Vec<SnapshotProducer>>> {
    Ok(parse(&read_bounded(file)?).map(|states| states.all()))
}
