//! Journal replay, which runs at startup before any log is opened. It writes missing bytes to the
//! segments, syncs them and then empties the journal.
//!
//! Replay is idempotent: bytes that already match are not rewritten, and the journal is emptied
//! only after all files are synced.

use std::collections::{BTreeMap, HashMap};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use trimaran_records::BatchHeader;
use trimaran_types::{Offset, TopicPartition};

use super::format::{BLOCK, DecodedEntry};
use super::scan::{JournalScan, retry_unreadable};
use crate::dir::parse_partition_dir;
use crate::disk::change_error::{ChangeError, sync_data};
use crate::disk::{Disk, DiskFile, OpenMode, is_exhausted, is_unreadable};
use crate::segment::names::SegmentFile;

/// The maximum number of segment files that replay keeps open.
const FILES_MAX: usize = 256;

/// A journal that has been replayed but not yet emptied.
#[derive(Debug)]
pub(crate) struct ReplayedJournal {
    scanned: JournalScan,
    /// The end offset of each log's last entry, which is a lower bound on its flushed end offset.
    /// Recovery uses it to detect data lost to a corrupt group or to an entry that could not be
    /// replayed.
    pub(crate) flushed: BTreeMap<TopicPartition, Offset>,
}

impl ReplayedJournal {
    /// Replays the journal that the previous process left in `logs_dir`. After a clean shutdown
    /// nothing is replayed: the segments are complete, and another release may have modified them
    /// since.
    ///
    /// # Errors
    /// Returns the I/O error. The call may be retried unless a sync failed.
    pub(crate) fn replay(
        disk: &dyn Disk,
        logs_dir: &Path,
        was_clean: bool,
    ) -> Result<Self, ChangeError> {
        let scanned = JournalScan::read(disk, logs_dir)?;
        if let Some(group) = scanned.missing_group().filter(|_| !was_clean) {
            tracing::error!(
                dir = %logs_dir.display(),
                group,
                "a flush journal group is damaged or missing, so earlier groups are ignored: check \
                 the disk. Logs that lost synced records will be replicated again"
            );
        }
        let mut replay = Replayer {
            disk,
            open: HashMap::new(),
            flushed: BTreeMap::new(),
            files: 0,
            bytes: 0,
        };
        if !was_clean {
            replay.run(logs_dir, &scanned)?;
        }
        Ok(Self {
            scanned,
            flushed: replay.flushed,
        })
    }

    /// Durably empties the journal. Logs may be modified only after this.
    pub(crate) fn empty(&self) -> Result<(), ChangeError> {
        self.scanned.empty()
    }
}

struct Replayer<'a> {
    disk: &'a dyn Disk,
    /// Files that are not synced yet.
    open: HashMap<PathBuf, Arc<dyn DiskFile>>,
    flushed: BTreeMap<TopicPartition, Offset>,
    files: usize,
    bytes: u64,
}

impl Replayer<'_> {
    fn run(&mut self, logs_dir: &Path, scanned: &JournalScan) -> Result<(), ChangeError> {
        for group in scanned.live_groups() {
            let Some(group) = group? else { continue };
            for (number, (name, entry)) in group.entries().enumerate() {
                if let DecodedEntry::Bytes {
                    base,
                    position,
                    bytes,
                } = entry
                    && scanned.is_entry_live(name, (group.sequence, number))
                {
                    let path = SegmentFile::Log.path(&logs_dir.join(name), base);
                    self.record_flushed_end(name, bytes);
                    self.restore(&path, position, bytes)?;
                }
            }
        }
        self.sync()?;
        if self.files > 0 {
            let (files, bytes) = (self.files, self.bytes);
            tracing::info!(
                dir = %logs_dir.display(), files, bytes,
                "copied the flush journal into the segments"
            );
        }
        Ok(())
    }

    fn record_flushed_end(&mut self, name: &str, bytes: &[u8]) {
        if let (Some(partition), Some(end)) = (parse_partition_dir(name), end_offset(bytes)) {
            let flushed = self.flushed.entry(partition).or_insert(end);
            *flushed = end.max(*flushed);
        }
    }

    /// Writes an entry's bytes to its segment. If the segment is unreadable or ends before
    /// `position`, the entry is skipped, and opening the log detects the damage.
    fn restore(&mut self, path: &Path, position: u64, bytes: &[u8]) -> Result<(), ChangeError> {
        let file = match self.open_segment(path) {
            Ok(Some(file)) => file,
            // The segment was deleted by retention or with its log.
            Ok(None) => return Ok(()),
            Err(ChangeError::Io(error)) if is_unreadable(&error) => return Ok(()),
            Err(error) => return Err(error),
        };
        match retry_unreadable(|| needs_restore(file.as_ref(), position, bytes)) {
            Ok(true) => {
                file.write_all_at(position, bytes)?;
                self.bytes += bytes.len() as u64;
                Ok(())
            }
            Ok(false) => Ok(()),
            Err(error) if is_unreadable(&error) => Ok(()),
            Err(error) => Err(error.into()),
        }
    }

    /// Opens a segment file and queues it for a sync. It is synced even if nothing is written,
    /// because readable data may exist only in the page cache.
    fn open_segment(&mut self, path: &Path) -> Result<Option<Arc<dyn DiskFile>>, ChangeError> {
        if let Some(file) = self.open.get(path) {
            return Ok(Some(Arc::clone(file)));
        }
        if self.open.len() >= FILES_MAX {
            self.sync()?;
        }
        let open = || self.disk.open(path, OpenMode::Existing);
        let mut opened = retry_unreadable(open);
        if matches!(&opened, Err(error) if is_exhausted(error)) && !self.open.is_empty() {
            // Syncing closes all open files, which frees descriptors.
            self.sync()?;
            opened = open();
        }
        match opened {
            Ok(file) => {
                file.drop_page_cache();
                self.open.insert(path.to_owned(), Arc::clone(&file));
                self.files += 1;
                Ok(Some(file))
            }
            Err(error)
                if matches!(
                    error.kind(),
                    io::ErrorKind::NotFound | io::ErrorKind::NotADirectory
                ) =>
            {
                Ok(None)
            }
            Err(error) => Err(error.into()),
        }
    }

    fn sync(&mut self) -> Result<(), ChangeError> {
        for (_, file) in self.open.drain() {
            sync_data(file.as_ref())?;
        }
        Ok(())
    }
}

/// Returns the offset after the last of the concatenated batches.
fn end_offset(mut batches: &[u8]) -> Option<Offset> {
    let mut end = None;
    while let Ok(header) = BatchHeader::parse(batches) {
        end = Some(header.next_offset());
        batches = batches.get(header.total_bytes()..).unwrap_or_default();
    }
    end
}

/// Returns whether the segment reaches `position` but does not have `bytes` there.
fn needs_restore(file: &dyn DiskFile, position: u64, bytes: &[u8]) -> io::Result<bool> {
    if file.bytes()? < position {
        return Ok(false);
    }
    // Read from the start of the block: a partial write has to read that block too, and it may be
    // unreadable.
    let block_offset = position % BLOCK;
    let skipped = usize::try_from(block_offset).unwrap_or(usize::MAX);
    let mut existing = Vec::with_capacity(skipped + bytes.len());
    file.read_at(
        position - block_offset,
        skipped + bytes.len(),
        &mut existing,
    )?;
    Ok(existing.get(skipped..) != Some(bytes))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::dir::journal::format::GroupBuilder;
    use crate::dir::journal::scan::HALVES;
    use crate::disk::RealDisk;

    /// Sequence number, low-water mark, log name, and the position and bytes (`None` for a forget
    /// entry).
    type Group<'a> = (u64, u64, &'a str, Option<(u64, &'a [u8])>);

    /// Replays the groups into two empty logs and returns the content of their segments.
    fn replay_groups(groups: &[Group<'_>]) -> [Vec<u8>; 2] {
        let root = tempfile::tempdir().unwrap();
        let segments = ["t-0", "t-1"].map(|name| {
            std::fs::create_dir(root.path().join(name)).unwrap();
            SegmentFile::Log.path(&root.path().join(name), Offset::ZERO)
        });
        for segment in &segments {
            std::fs::write(segment, b"").unwrap();
        }
        let mut journal = Vec::new();
        for &(number, low_water, name, entry) in groups {
            let mut group = GroupBuilder::new();
            match entry {
                Some((position, bytes)) => {
                    let bytes = bytes::Bytes::copy_from_slice(bytes);
                    group.push_bytes(name, Offset::ZERO, position, &[bytes]);
                }
                None => group.push_forget(name),
            }
            journal.extend(group.finish(number, low_water));
        }
        std::fs::write(root.path().join(HALVES[0]), journal).unwrap();
        std::fs::write(root.path().join(HALVES[1]), b"").unwrap();
        let replayed = ReplayedJournal::replay(&RealDisk, root.path(), false).unwrap();
        replayed.empty().unwrap();
        for half in HALVES {
            assert!(std::fs::read(root.path().join(half)).unwrap().is_empty());
        }
        segments.map(|segment| std::fs::read(segment).unwrap())
    }

    const A: Option<(u64, &[u8])> = Some((0, b"a"));
    const B: Option<(u64, &[u8])> = Some((1, b"b"));

    #[test]
    fn every_valid_group_is_replayed() {
        let both = [b"ab".to_vec(), b"a".to_vec()];
        assert_eq!(
            replay_groups(&[(1, 0, "t-0", A), (2, 0, "t-1", A), (3, 0, "t-0", B)]),
            both
        );
        // Gaps and the order of sequence numbers do not matter.
        assert_eq!(
            replay_groups(&[(7, 0, "t-0", A), (3, 0, "t-1", A), (9, 0, "t-0", B)]),
            both
        );
    }

    #[test]
    fn entries_invalidated_by_an_earlier_release_are_not_replayed() {
        let second = [Vec::new(), b"ab".to_vec()];
        let by_mark = [(1, 1, "t-0", A), (2, 1, "t-1", A), (3, 2, "t-1", B)];
        assert_eq!(replay_groups(&by_mark), second);
        let forgotten = [
            (1, 1, "t-0", A),
            (2, 1, "t-1", A),
            (3, 1, "t-0", None),
            (4, 1, "t-1", B),
        ];
        assert_eq!(replay_groups(&forgotten), second);
        let with_gap = [(1, 1, "t-0", A), (3, 1, "t-1", A), (4, 1, "t-1", B)];
        assert_eq!(replay_groups(&with_gap), second);
    }
}
