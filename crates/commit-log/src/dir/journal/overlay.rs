//! [`ReadThroughJournal`]: a read-only view of a log directory as it will be after journal replay.
//!
//! It runs the first step of recovery, [`ReplayedJournal::replay`], on an in-memory overlay. A
//! running broker may overwrite a half in the meantime, which is safe because every entry is valid
//! by itself.

use std::io;
use std::path::Path;
use std::sync::Arc;

use trimaran_types::{Offset, TopicPartition};

use super::limits::JOURNAL_BYTES_MAX;
use super::replay::ReplayedJournal;
use crate::dir::is_marked_clean;
use crate::disk::Disk;
use crate::disk::change_error::ChangeError;
use crate::disk::overlay::OverlayDisk;
use crate::segment::names::SegmentFile;

/// The memory limit for the overlay's pages. It exceeds the journal size because entries only
/// partly fill their first and last pages.
const PAGES_BYTES_MAX: u64 = 2 * JOURNAL_BYTES_MAX;

/// A log directory with its journal replayed in memory.
#[derive(Debug)]
pub struct ReadThroughJournal {
    overlay: Arc<OverlayDisk>,
    replayed: ReplayedJournal,
}

impl ReadThroughJournal {
    /// Replays the journal in `logs_dir`, if there is one, into memory.
    pub fn open(disk: Arc<dyn Disk>, logs_dir: &Path) -> io::Result<Self> {
        let was_clean = is_marked_clean(disk.as_ref(), logs_dir)?;
        let overlay = Arc::new(OverlayDisk::new(disk, PAGES_BYTES_MAX));
        let replayed = ReplayedJournal::replay(overlay.as_ref(), logs_dir, was_clean);
        let replayed = replayed.map_err(ChangeError::into_io)?;
        overlay.forget_unchanged();
        Ok(Self { overlay, replayed })
    }

    /// Returns a disk that shows the replayed directory. Writes to it stay in memory.
    pub fn disk(&self) -> Arc<dyn Disk> {
        Arc::<OverlayDisk>::clone(&self.overlay)
    }

    /// Returns a lower bound on a log's flushed end offset, according to its journal entries.
    pub fn flushed_end(&self, partition: &TopicPartition) -> Option<Offset> {
        self.replayed.flushed.get(partition).copied()
    }

    /// Returns how many bytes of the log in `dir` are in the journal but not in its segments.
    pub fn journal_only_bytes(&self, dir: &Path) -> u64 {
        let is_segment =
            |name: &str| matches!(SegmentFile::parse(name), Some((SegmentFile::Log, _)));
        self.overlay.written_bytes_in(dir, is_segment)
    }
}
